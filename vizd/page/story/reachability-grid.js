/**
 * The table of who reaches whom during a partition: a row for each node that reports, and a column for each node that
 * it reports on. The nodes of each side are adjacent.
 */
import { Memo } from "../data/lists.js";
import { SIDE_NAMES } from "../data/partition.js";
import { atBeginning, shortLabel } from "../text/names.js";
import { add, element, part, setAttribute, setAttributes, setHidden, setText } from "../ui/dom.js";
import { setWholeText, shortNamesOf } from "../ui/fitted-names.js";

/** With more nodes, the table does not fit. The incident's sentences name the sides anyway. */
export const MAX_NODES = 12;
const TITLE = "Who can’t reach whom";
/** The story has at least so many pixels of padding at its right. A table that reaches into it is still in view. */
const STORY_PADDING = 16;
/** While the table scrolls, the names of its rows stay in view if they take at most this share of the width. */
const MOST_KEPT_SHARE = 2 / 3;

export class ReachabilityGrid {
  #drawn = new Memo();

  constructor(/** @type {Page} */ page, parent) {
    this.page = page;
    const { root, body } = part(parent, TITLE, "✕ no answer");
    this.root = root;
    // A phone shows no scroll bar.
    this.hint = add(body, "p.explained", "Scroll sideways for the rest of the table.");
    this.box = add(body, "div");
    // While it has the focus, the arrow keys scroll it, and do not move the page in time.
    this.box.addEventListener("keydown", (event) => event.key.startsWith("Arrow") && event.stopPropagation());
  }

  /** Show an answer of `/api/reachability`. The root must not be hidden. */
  draw({ nodes, reports, sides: numberedSides }, /** @type {Model} */ model) {
    const sides = numberedSides.map((side) => this.page.nodeLabels.inOrder(side));
    const names = shortNamesOf(model);
    const order = sides.flat().map((id) => ({ id, label: model.name(id) }));
    const failed = new Set(reports.map((report) => `${report.from}/${report.to}`));
    const connected = new Set(nodes.filter((status) => status.connected).map((status) => status.node));
    const content = JSON.stringify([sides, [...failed].sort(), [...connected], order]);
    this.#drawn.get([content, names, this.page.sizes.storyWidth], () => {
      const { scrollLeft } = this.box;
      const table = createTable(sides, failed, connected);
      this.box.replaceChildren(table);
      this.#fit(table, order, names);
      this.box.scrollLeft = scrollLeft;
    });
  }

  /** Write the names. If the table is too wide, shorten those of its columns, then those of its rows, then scroll. */
  #fit(table, order, /** @type {ShortNames} */ names) {
    const { box } = this;
    const { lastStep } = names;
    const columnNames = table.querySelectorAll("[scope=col] span");
    const rowNames = table.querySelectorAll("[scope=row]");
    // Each call leaves its names in the table, so the last one decides.
    const fitsWith = (columnStep, rowStep, spare = 0) => {
      order.forEach((node, index) => {
        // Beside shortened names, `2` would look like `…2`.
        const columnName = columnStep ? names.at(node, columnStep) : shortLabel(node.label);
        setText(columnNames[index], columnName);
        setWholeText(columnNames[index], shortLabel(node.label));
        setText(rowNames[index], atBeginning(names.at(node, rowStep)));
        setWholeText(rowNames[index], atBeginning(node.label));
      });
      return table.offsetWidth <= box.clientWidth + spare;
    };
    const fitsAtSomeStep = (fits) => names.firstStep(fits) !== undefined;

    const fitsAsItIs = fitsWith(0, 0, STORY_PADDING);
    setAttribute(table, "data-narrow", !fitsAsItIs);
    const fitsWithWholeRows = fitsAsItIs || fitsAtSomeStep((step) => fitsWith(step, 0));
    const fits = fitsWithWholeRows || fitsAtSomeStep((step) => fitsWith(lastStep, step));
    const scrolls = !fits && !fitsWith(lastStep, lastStep, STORY_PADDING);
    this.#setScrolling(scrolls, rowNames[0].offsetWidth);
  }

  #setScrolling(scrolls, rowNameWidth) {
    const { box } = this;
    setAttributes(box, {
      "data-sideways": scrolls,
      "data-keeps-names": scrolls && rowNameWidth <= MOST_KEPT_SHARE * box.clientWidth,
      tabindex: scrolls ? 0 : undefined,
      role: scrolls ? "group" : undefined,
      "aria-label": scrolls ? TITLE : undefined,
    });
    setHidden(this.hint, !scrolls);
  }
}

/** The table without the names of the nodes. `failed` has the broken links as `from/to`. */
function createTable(sides, failed, connected) {
  const order = sides.flat();
  // The first node of each further side has a line before its row and its column.
  const startsSide = (node) => node !== order[0] && sides.some((side) => side[0] === node);
  const lineClass = (node) => (startsSide(node) ? ".first" : "");
  const column = (node) => element(`th${lineClass(node)}`, ["to ", element("span")], { scope: "col" });
  const cell = (from, to) => {
    // A node that is not connected reports nothing, so it is not known whom it reaches.
    if (from === to || !connected.has(from)) return element(`td.none${lineClass(to)}`);
    if (failed.has(`${from}/${to}`)) return element(`td.failed${lineClass(to)}`, "✕", { "aria-label": "no answer" });
    return element(`td.reached${lineClass(to)}`, "✓", { "aria-label": "reached" });
  };
  const row = (from) => {
    const cells = [element("th", "", { scope: "row" }), ...order.map((to) => cell(from, to))];
    // The first row of a side has a cell with its name, which spans all its rows.
    const side = sides.findIndex((members) => members[0] === from);
    if (side >= 0) cells.push(element("th.side-name", `Side ${SIDE_NAMES[side]}`, { rowspan: sides[side].length }));
    return element(`tr${lineClass(from)}`, cells);
  };
  const head = element("tr", [element("td"), ...order.map(column), element("td")]);
  return element("table.reachability", [element("thead", [head]), element("tbody", order.map(row))]);
}
