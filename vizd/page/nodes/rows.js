/**
 * The words beside the plots of the nodes: name, status and newest values. Each row is a button that opens its node.
 */
import { formatMs, formatPercent, formatShortDuration } from "../text/numbers.js";
import {
  byId,
  nested,
  onClick,
  setAttribute,
  setAttributes,
  setHidden,
  setPieces,
  setStyles,
  setText,
  showEach,
} from "../ui/dom.js";
import { fittedNames } from "../ui/layout.js";

/** Lower rows have a smaller line spacing. */
const LOW_ROW = 60;

export class Rows {
  constructor(/** @type {Page} */ page, pointer) {
    this.page = page;
    this.pointer = pointer;
  }

  /** @param {{rows: any[], height: number}} layout @param {number} at ms @param {Map} sides of a partition */
  draw({ rows, height }, at, sides) {
    const show = (row, node) => this.#fill(row, node, height, at, sides.get(node.id));
    showEach(byId("rows"), rows, (node) => this.#make(node), show);
  }

  #make(node) {
    const row = nested("button.row span.symbol b.name span.status span.fsync span.pressure");
    row.addEventListener("pointerenter", () => this.page.pointAtNode(node()?.id));
    row.addEventListener("pointerleave", () => this.page.pointAtNode(undefined));
    return onClick(row, (event) => {
      // Keyboard input has no position in the plot.
      if (!event.detail || event.shiftKey || !this.pointer.goTo(event)) this.page.openNode(node().id, event.shiftKey);
    });
  }

  #fill(row, node, height, at, side) {
    const { page } = this;
    const { place, isLoading } = page;
    const [symbol, name, status, fsync, pressure] = row.children;
    const read = page.readouts?.byNode.get(node.id) ?? node;
    const { word, colour, glyph } = isLoading ? { colour: "", word: "loading", glyph: "connected" } : read.look;
    const age = colour && at - read.since >= 1_000 && [colour, `, ${formatShortDuration(at - read.since)}`];
    const sideOf = side && ["side", `, side ${side}`];
    const p99 = [read.isSlow ? "amber" : "text", formatMs(read.p99)];
    setStyles(row, { height });
    setAttribute(row, "data-low", height < LOW_ROW && !place.isPhone);
    setAttributes(row, { "aria-pressed": page.isOpen(node.id), "data-node": node.id });
    setPieces(symbol, ["glyph", glyph]);
    setText(name, fittedNames(page).get(node.id));
    setAttribute(name, "title", node.name);
    if (read.verdict === "up" && !place.hasReadouts && !isLoading) setPieces(status, p99, sideOf);
    else setPieces(status, [colour || "word", word], age, sideOf);
    for (const each of [fsync, pressure]) setHidden(each, !place.hasReadouts);
    if (read.look.sendsData) {
      setPieces(fsync, place.isPhone ? "fsync " : "fsync p99 ", p99);
      setPieces(pressure, "write pressure ", [read.isPressed ? "amber" : "text", formatPercent(read.pressure * 100)]);
    } else {
      setPieces(fsync, place.isPhone ? word : "no data");
      setPieces(pressure);
    }
  }
}
