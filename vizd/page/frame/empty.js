/** The page before the first node connects: how to connect one, and the daemon's statistics. */
import { sum } from "../data/lists.js";
import { formatCount } from "../text/numbers.js";
import { add, byId, copyText, definitions, element, rebuild, setText } from "../ui/dom.js";
import { manualLink } from "../ui/manual.js";

/** For how long a button says that it has copied. */
const COPIED_MS = 1_500;

export class Empty {
  constructor() {
    const root = byId("empty");
    add(root, "h2", "Connect the nodes");
    this.watch = addCommand(root, "Watch unmodified NoriKV nodes. Replace the addresses by theirs:");
    const publisher = manualLink("add the Rust publisher", "connecting-a-node");
    this.address = addCommand(root, ["Or ", publisher, " to each node, and give it this address:"]);
    this.simulate = addCommand(root, "Without a cluster, simulate one with 5 nodes and 24 shards:");
    const tail = addCommand(root, "Show in a terminal what arrives:");
    setText(tail, `curl "${new URL("api/history?limit=20", document.baseURI)}"`);
    add(root, "p", "The page shows the cluster as soon as the first event arrives.");
    this.stats = add(root, "dl.sees");
  }

  draw(/** @type {Stats} */ stats) {
    const { address, isLocal } = grpcAddress(stats.grpc, location.hostname);
    // A shell would read the brackets of an IPv6 address as a pattern for file names.
    const argument = address.startsWith("[") ? `"${address}"` : address;
    setText(this.watch, `vizctl watch --grpc ${argument} 10.0.1.10,10.0.1.11,10.0.1.12`);
    setText(this.address, `${location.protocol}//${address}`);
    setText(this.simulate, `vizctl simulate --grpc ${argument} --nodes 5 --shards 24`);
    const rows = [
      ["gRPC port", isLocal ? `${address}, for this machine only` : address],
      ["Connections now", formatCount(stats.connected_publishers)],
      ["Refused so far", formatCount(countGrpcRefusals(stats.refusals))],
      ["Buffer", `${formatCount(stats.buffer_events)} events`],
    ];
    if (stats.refusals.grpc_port) rows.push(["Wrong port", `A node has tried the HTTP port. Give it ${address}.`]);
    rebuild(this.stats, rows, () => definitions(rows));
  }
}

/** Add a line for a command to `parent`, with a button that copies it. Returns the element for its text. */
function addCommand(parent, caption) {
  const code = element("code");
  const copy = element("button.button", "Copy");
  copy.addEventListener("click", async () => {
    const isCopied = await copyText(code.textContent);
    copy.textContent = isCopied ? "Copied" : "Not copied";
    setTimeout(() => setText(copy, "Copy"), COPIED_MS);
  });
  parent.append(element("p", caption), element("div.command", [code, copy]));
  return code;
}

/** The number of refused gRPC calls. `refusals` also has those of HTTP, which say nothing about the nodes. */
export function countGrpcRefusals(/** @type {Stats["refusals"]} */ refusals) {
  const reasons = Object.keys(refusals).filter((reason) => reason.startsWith("grpc_"));
  return sum(reasons.map((reason) => refusals[reason]));
}

/**
 * Return the `address` for nodes, and whether it accepts only local connections.
 * @param {Stats["grpc"]} grpc
 * @param {string} pageHost the host in the URL of the page. It is used if the daemon listens on all interfaces.
 */
export function grpcAddress({ interfaces, port }, pageHost) {
  const chosen = interfaces.find((ip) => !isLoopback(ip)) ?? interfaces[0];
  const isEveryInterface = chosen === "0.0.0.0" || chosen === "::";
  const host = isEveryInterface ? pageHost : asHost(chosen);
  return { address: `${host}:${port}`, isLocal: isLoopback(chosen) };
}

const isLoopback = (ip) => ip === "::1" || ip.startsWith("127.");

/** Before a port, an IPv6 address needs brackets. */
const asHost = (ip) => (ip.includes(":") ? `[${ip}]` : ip);
