/**
 * The table of who reaches whom during a partition: a row for each node that reports, and a column for each node that
 * it reports on. The nodes of each side are adjacent.
 */
import { SIDE_NAMES } from "../data/partition.js";
import { element, rebuild } from "../ui/dom.js";

/** With more nodes, the table does not fit. The incident's sentences name the sides anyway. */
export const MAX_NODES = 12;

/** Show an answer of `/api/reachability` in `box`. */
export function drawReachability(box, { nodes, reports, sides }, /** @type {Model} */ { byNode }) {
  const order = sides.flat();
  const failed = new Set(reports.map((report) => `${report.from}/${report.to}`));
  const connected = new Set(nodes.filter((status) => status.connected).map((status) => status.node));
  const name = (node) => byNode.get(node)?.title ?? `Node ${node}`;
  // The first node of each further side has a line before its row and its column.
  const startsSide = (node) => node !== order[0] && sides.some((side) => side[0] === node);
  const lineClass = (node) => (startsSide(node) ? ".first" : "");
  const column = (node) => element(`th${lineClass(node)}`, `to ${name(node).replace(/^Node /, "")}`, { scope: "col" });
  const cell = (from, to) => {
    // A node that is not connected reports nothing, so it is not known whom it reaches.
    if (from === to || !connected.has(from)) return element(`td.none${lineClass(to)}`);
    if (failed.has(`${from}/${to}`)) return element(`td.failed${lineClass(to)}`, "✕", { "aria-label": "no answer" });
    return element(`td.reached${lineClass(to)}`, "✓", { "aria-label": "reached" });
  };
  const row = (from) => {
    const cells = [element("th", name(from), { scope: "row" }), ...order.map((to) => cell(from, to))];
    // The first row of a side has a cell with its name, which spans all its rows.
    const side = sides.findIndex((members) => members[0] === from);
    if (side >= 0) cells.push(element("th.side-name", `Side ${SIDE_NAMES[side]}`, { rowspan: sides[side].length }));
    return element(`tr${lineClass(from)}`, cells);
  };
  rebuild(box, [sides, [...failed].sort(), [...connected], order.map(name)], () => {
    const head = element("tr", [element("td"), ...order.map(column), element("td")]);
    return [element("table.reachability", [element("thead", [head]), element("tbody", order.map(row))])];
  });
}
