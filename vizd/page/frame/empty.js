/**
 * The page before the first node connects: how to connect one, and the daemon's statistics.
 */
import { formatCount } from "../text/numbers.js";
import { byId, copyText, element, setText } from "../ui/dom.js";

export class Empty {
  constructor() {
    this.node = byId("empty");
  }

  /** Show or hide this view. @param {object | undefined} stats of `/api/stats` */
  draw(isEmpty, stats) {
    this.node.hidden = !isEmpty;
    if (!isEmpty) return;
    if (!this.node.children.length) this.#make();
    const [address, isHere] = grpcAddress(stats?.grpc);
    setText(this.address, address);
    setText(this.simulate, `python -m vizd.sim --grpc ${address} --nodes 5 --shards 24`);
    if (stats) this.#drawStats(stats, isHere ? `${address}, for this machine only` : address);
  }

  #make() {
    this.node.append(element("h2", "", "Connect a node"));
    this.address = this.#command("Give every NoriKV node this address to publish to:");
    this.simulate = this.#command("Without a cluster, simulate one with 5 nodes and 24 shards:");
    this.tail = this.#command("Show in a terminal what arrives:");
    setText(this.tail, `curl "${new URL("api/history?limit=20", document.baseURI)}"`);
    this.node.append(element("p", "", "The page shows the cluster as soon as the first event arrives."));
    this.sees = this.node.appendChild(element("dl", "sees"));
  }

  #command(caption) {
    const code = element("code");
    const copy = element("button", "button", "Copy", { type: "button" });
    copy.addEventListener("click", async () => {
      copy.textContent = (await copyText(code.textContent)) ? "Copied" : "Not copied";
      setTimeout(() => (copy.textContent = "Copy"), 1_500);
    });
    this.node.append(element("p", "", caption), element("div", "command", [code, copy]));
    return code;
  }

  #drawStats(stats, address) {
    const refused = Object.entries(stats.refusals ?? {}).reduce((sum, [reason, count]) => (reason === "not_found" ? sum : sum + count), 0);
    const rows = [
      ["gRPC port", address],
      ["Connections now", formatCount(stats.connected_publishers)],
      ["Refused so far", formatCount(refused)],
      ["Buffer", `${formatCount(stats.buffer_events)} events`],
    ];
    const key = JSON.stringify(rows);
    if (key === this.shown) return;
    this.shown = key;
    this.sees.replaceChildren(...rows.flatMap(([name, value]) => [element("dt", "", name), element("dd", "", value)]));
  }
}

/** `[address, isHere]` from `/api/stats`: the address for nodes, and whether it accepts only local connections. */
export function grpcAddress(grpc) {
  const port = grpc?.port ?? 9091;
  const interfaces = grpc?.interfaces ?? [];
  const isLoopback = (each) => each === "::1" || each.startsWith("127.");
  if (!interfaces.length || interfaces.every(isLoopback)) return [`127.0.0.1:${port}`, true];
  const own = interfaces.find((each) => !isLoopback(each));
  return [`${own === "0.0.0.0" || own === "::" ? location.hostname : own}:${port}`, false];
}
