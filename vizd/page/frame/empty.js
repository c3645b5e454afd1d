/** The page before the first node connects: how to connect one, and the daemon's statistics. */
import { sum } from "../data/lists.js";
import { formatCount } from "../text/numbers.js";
import { add, byId, copyText, definitions, element, rebuild, setText } from "../ui/dom.js";
import { manualLink } from "../ui/manual.js";

export class Empty {
  node = byId("empty");

  /** Show or hide this view. @param {boolean} isEmpty @param {Stats} [stats] */
  draw(isEmpty, stats) {
    this.node.hidden = !isEmpty;
    if (!isEmpty) return;
    if (!this.node.children.length) this.#make();
    const [address, isHere] = grpcAddress(stats?.grpc);
    setText(this.watch, `vizctl watch --grpc ${address} 10.0.1.10,10.0.1.11,10.0.1.12`);
    setText(this.address, `${location.protocol}//${address}`);
    setText(this.simulate, `vizctl simulate --grpc ${address} --nodes 5 --shards 24`);
    if (stats) this.#drawStats(stats, isHere ? `${address}, for this machine only` : address);
  }

  #make() {
    add(this.node, "h2", "Connect the nodes");
    this.watch = this.#command("Watch unmodified NoriKV nodes. Replace the addresses by theirs:");
    const publisher = manualLink("add the Rust publisher", "connecting-a-node");
    this.address = this.#command(["Or ", publisher, " to each node, and give it this address:"]);
    this.simulate = this.#command("Without a cluster, simulate one with 5 nodes and 24 shards:");
    const tail = this.#command("Show in a terminal what arrives:");
    setText(tail, `curl "${new URL("api/history?limit=20", document.baseURI)}"`);
    add(this.node, "p", "The page shows the cluster as soon as the first event arrives.");
    this.sees = add(this.node, "dl.sees");
  }

  #command(caption) {
    const code = element("code");
    const copy = element("button.button", "Copy");
    copy.addEventListener("click", async () => {
      copy.textContent = (await copyText(code.textContent)) ? "Copied" : "Not copied";
      setTimeout(() => (copy.textContent = "Copy"), 1_500);
    });
    this.node.append(element("p", caption), element("div.command", [code, copy]));
    return code;
  }

  #drawStats(stats, address) {
    const refused = sum(Object.values({ ...stats.refusals, not_found: 0 }));
    const rows = [
      ["gRPC port", address],
      ["Connections now", formatCount(stats.connected_publishers)],
      ["Refused so far", formatCount(refused)],
      ["Buffer", `${formatCount(stats.buffer_events)} events`],
    ];
    rebuild(this.sees, rows, () => definitions(rows));
  }
}

/** `[address, isHere]` from `/api/stats`: the address for nodes, and whether it accepts only local connections. */
function grpcAddress(grpc) {
  const port = grpc?.port ?? 9091;
  const interfaces = grpc?.interfaces ?? [];
  const isLoopback = (each) => each === "::1" || each.startsWith("127.");
  if (interfaces.every(isLoopback)) return [`127.0.0.1:${port}`, true];
  const own = interfaces.find((each) => !isLoopback(each));
  return [`${own === "0.0.0.0" || own === "::" ? location.hostname : own}:${port}`, false];
}
