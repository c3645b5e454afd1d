/** The page before the first node connects: how to connect one, and the daemon's statistics. */
import { sum } from "../data/lists.js";
import { formatCount } from "../text/numbers.js";
import { add, byId, copyText, definitions, element, rebuild, setText } from "../ui/dom.js";
import { manualLink } from "../ui/manual.js";

/** For how long a button says that it has copied. */
const COPIED_MS = 1_500;
/** Shown until the daemon has named its port. */
const DEFAULT_GRPC_PORT = 9091;

export class Empty {
  root = byId("empty");

  /** Show or hide this view. */
  draw(/** @type {boolean} */ isEmpty, /** @type {Stats | undefined} */ stats) {
    this.root.hidden = !isEmpty;
    if (!isEmpty) return;
    if (!this.root.children.length) this.#build();
    const { address, isLocal } = grpcAddress(stats?.grpc);
    setText(this.watch, `vizctl watch --grpc ${address} 10.0.1.10,10.0.1.11,10.0.1.12`);
    setText(this.address, `${location.protocol}//${address}`);
    setText(this.simulate, `vizctl simulate --grpc ${address} --nodes 5 --shards 24`);
    if (stats) this.#drawStats(stats, address, isLocal);
  }

  #build() {
    add(this.root, "h2", "Connect the nodes");
    this.watch = this.#addCommand("Watch unmodified NoriKV nodes. Replace the addresses by theirs:");
    const publisher = manualLink("add the Rust publisher", "connecting-a-node");
    this.address = this.#addCommand(["Or ", publisher, " to each node, and give it this address:"]);
    this.simulate = this.#addCommand("Without a cluster, simulate one with 5 nodes and 24 shards:");
    const tail = this.#addCommand("Show in a terminal what arrives:");
    setText(tail, `curl "${new URL("api/history?limit=20", document.baseURI)}"`);
    add(this.root, "p", "The page shows the cluster as soon as the first event arrives.");
    this.stats = add(this.root, "dl.sees");
  }

  /** Add a line for a command, with a button that copies it. Returns the element for its text. */
  #addCommand(caption) {
    const code = element("code");
    const copy = element("button.button", "Copy");
    copy.addEventListener("click", async () => {
      const isCopied = await copyText(code.textContent);
      copy.textContent = isCopied ? "Copied" : "Not copied";
      setTimeout(() => setText(copy, "Copy"), COPIED_MS);
    });
    this.root.append(element("p", caption), element("div.command", [code, copy]));
    return code;
  }

  #drawStats(stats, address, isLocal) {
    // Requests for unknown paths say nothing about nodes that cannot connect.
    const refused = sum(Object.values({ ...stats.refusals, not_found: 0 }));
    const port = isLocal ? `${address}, for this machine only` : address;
    const rows = [
      ["gRPC port", port],
      ["Connections now", formatCount(stats.connected_publishers)],
      ["Refused so far", formatCount(refused)],
      ["Buffer", `${formatCount(stats.buffer_events)} events`],
    ];
    rebuild(this.stats, rows, () => definitions(rows));
  }
}

/** From `/api/stats`: the address for nodes, and whether it accepts only local connections. */
function grpcAddress(grpc) {
  const port = grpc?.port ?? DEFAULT_GRPC_PORT;
  const external = grpc?.interfaces?.find((host) => !isLoopback(host));
  if (external === undefined) return { address: `127.0.0.1:${port}`, isLocal: true };
  const isEveryInterface = external === "0.0.0.0" || external === "::";
  const host = isEveryInterface ? location.hostname : external;
  return { address: `${host}:${port}`, isLocal: false };
}

const isLoopback = (host) => host === "::1" || host.startsWith("127.");
