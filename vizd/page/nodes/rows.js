/**
 * The words beside the plots of the nodes: name, status and newest values. Each row is a button that opens its node.
 */
import { formatMs, formatPercent, formatShortDuration } from "../text/numbers.js";
import { byId, element, pool, setAttribute, setHidden, setPieces, setStyle, setText } from "../ui/dom.js";
import { fittedNames } from "../ui/layout.js";

/** Between the symbol and the plot. */
const NAME_INSET = 24;
/** Lower rows have a smaller line spacing. */
const LOW_ROW = 60;

export class Rows {
  /** @param {object} page @param {object} pointer of the plots */
  constructor(page, pointer) {
    this.page = page;
    this.pointer = pointer;
  }

  /** @param {{rows: object[], height: number}} layout @param {number} at ms @param {Map} sides of a partition */
  draw(layout, at, sides) {
    const rows = pool(byId("rows"), layout.rows.length, () => this.#make());
    layout.rows.forEach((node, index) => this.#fill(rows[index], node, layout.height, at, sides.get(node.id)));
  }

  #make() {
    const row = element("button", "row", [element("span", "symbol"), element("b", "name"), element("span", "status"), element("span", "fsync"), element("span", "pressure")], { type: "button" });
    row.addEventListener("click", (event) => {
      // Keyboard input has no position in the plot.
      if (event.detail && !event.shiftKey && this.pointer.goTo(event)) return;
      this.page.openNode(row.nodeId, event.shiftKey);
    });
    row.addEventListener("pointerenter", () => this.page.pointAtNode(row.nodeId));
    row.addEventListener("pointerleave", () => this.page.pointAtNode(undefined));
    return row;
  }

  #fill(row, node, height, at, side) {
    const { page } = this;
    const { place, selection, isLoading } = page;
    const [symbol, name, status, fsync, pressure] = row.children;
    const read = page.readouts?.byNode.get(node.id) ?? node;
    const { isSlow, look } = read;
    const word = isLoading ? "loading" : look.word;
    const colour = isLoading ? undefined : look.colour;
    const hasReadouts = place.total > place.x + place.width;
    const age = colour && at - read.since >= 1_000 ? `, ${formatShortDuration(at - read.since)}` : "";
    const sideOf = side ? [["side", `, side ${side}`]] : [];
    row.nodeId = node.id;
    setStyle(row, "height", `${height}px`);
    setAttribute(row, "data-low", height < LOW_ROW && !place.isPhone);
    setAttribute(row, "aria-pressed", selection.node === node.id || selection.secondNode === node.id);
    setAttribute(row, "data-node", node.id);
    setPieces(symbol, [["glyph", isLoading ? "connected" : look.glyph]]);
    setText(name, fittedNames(page.nodeLabels.nodes, place.x - NAME_INSET).get(node.id));
    setAttribute(name, "title", node.name);
    if (read.verdict === "up" && !hasReadouts && !isLoading) setPieces(status, [[isSlow ? "amber" : "text", formatMs(read.p99)], ...sideOf]);
    else setPieces(status, [[colour || "word", word], ...(age ? [[colour, age]] : []), ...sideOf]);
    const isSilent = !look.sendsData;
    for (const each of [fsync, pressure]) setHidden(each, !hasReadouts);
    setPieces(fsync, isSilent ? [["", place.isPhone ? word : "no data"]] : [["", place.isPhone ? "fsync " : "fsync p99 "], [isSlow ? "amber" : "text", formatMs(read.p99)]]);
    setPieces(pressure, isSilent ? [] : [["", "write pressure "], [read.isPressed ? "amber" : "text", formatPercent(read.pressure * 100)]]);
  }
}
