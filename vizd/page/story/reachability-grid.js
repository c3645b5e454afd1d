/**
 * Reachability: a row for each node that reports, a column for each node that it reports on. The nodes of each side of
 * a partition are adjacent.
 */
import { element, rebuild } from "../ui/dom.js";

/** More nodes do not fit; the sentences name their sides. */
export const MAX_NODES = 12;

export class ReachabilityGrid {
  constructor(box) {
    this.box = box;
  }

  /** @param {{nodes: object[], reports: object[], sides: number[][]}} reachability as `/api/reachability` returns it */
  draw({ nodes, reports, sides }, { byNode }) {
    const order = sides.flat();
    const failed = new Set(reports.map((each) => `${each.from}/${each.to}`));
    const connected = new Set(nodes.filter((each) => each.connected).map((each) => each.node));
    const sideOf = new Map(sides.flatMap((side, index) => side.map((node) => [node, index])));
    const name = (node) => byNode.get(node)?.title ?? `Node ${node}`;
    rebuild(this.box, [order, [...failed].sort(), [...connected], order.map(name)], () => {
      const isFirst = (node, index) => index > 0 && sideOf.get(node) !== sideOf.get(order[index - 1]);
      const cell = (tag, className, text, attributes) => element(tag, className, text, attributes);
      const head = element("tr", "", [cell("td"), ...order.map((node, index) => cell("th", isFirst(node, index) ? "first" : "", `to ${name(node).replace(/^Node /, "")}`, { scope: "col" })), cell("td")]);
      const rows = order.map((from, row) => {
        const cells = order.map((to, index) => {
          const place = isFirst(to, index) ? " first" : "";
          if (from === to || !connected.has(from)) return cell("td", `none${place}`);
          const isFailed = failed.has(`${from}/${to}`);
          return cell("td", `${isFailed ? "failed" : "reached"}${place}`, isFailed ? "✕" : "✓", { "aria-label": isFailed ? "no answer" : "reached" });
        });
        const side = isFirst(from, row) || row === 0 ? [cell("th", "side-name", `Side ${"ABCDEFGHIJKL"[sideOf.get(from)]}`, { rowspan: sides[sideOf.get(from)].length })] : [];
        return element("tr", isFirst(from, row) ? "first" : "", [cell("th", "", name(from), { scope: "row" }), ...cells, ...side]);
      });
      return [element("table", "reachability", [element("thead", "", [head]), element("tbody", "", rows)])];
    });
  }
}
