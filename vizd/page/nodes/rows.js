/**
 * The words beside the plots of the nodes: name, status and newest value. Each row is a button that opens its node.
 */
import { MEASURES } from "../data/measures.js";
import { lookWithFault } from "../data/model.js";
import { formatRate, formatShortDuration } from "../text/numbers.js";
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
  draw({ rows, height }, at, sides, field) {
    const show = (row, node) => this.#fill(row, node, height, at, sides.get(node.id), field);
    showEach(byId("rows"), rows, (node) => this.#make(node), show);
  }

  #make(node) {
    const row = nested("button.row span.symbol b.name span.status span.value span.detail");
    row.addEventListener("pointerenter", () => this.page.pointAtNode(node()?.id));
    row.addEventListener("pointerleave", () => this.page.pointAtNode(undefined));
    return onClick(row, (event) => {
      // Keyboard input has no position in the plot.
      if (!event.detail || event.shiftKey || !this.pointer.goTo(event)) this.page.openNode(node().id, event.shiftKey);
    });
  }

  #fill(row, node, height, at, side, field) {
    const { page } = this;
    const { place } = page;
    const isLoading = page.isLoading || (node.verdict === undefined && !page.hasHistory);
    const [symbol, name, status, value, detail] = row.children;
    const read = page.readouts.find((each) => each.id === node.id) ?? node;
    const { word, colour, glyph } = isLoading
      ? { colour: "", word: "loading", glyph: "connected" }
      : lookWithFault(read);
    const isOld = page.isStale && page.time.isLive;
    const since = read.fault?.since ?? (colour ? read.since : NaN);
    const age = at - since >= 1_000 && formatShortDuration(at - since);
    const sideOf = side && ["side", `, side ${side}`];
    const isOver = { p99: read.isSlow, pressure: read.isPressed }[field];
    const isBlind = read.isWatched && MEASURES[field].isOfStorage;
    const measured = isBlind ? "not available" : [isOver ? "amber" : "text", MEASURES[field].format(read[field])];
    setStyles(row, { height });
    setAttribute(row, "data-low", height < LOW_ROW && !place.isPhone);
    setAttributes(row, { "aria-pressed": page.isOpen(node.id), "data-node": node.id });
    setPieces(symbol, ["glyph", glyph]);
    setText(name, fittedNames(page).get(node.id));
    setAttribute(name, "title", node.name);
    setAttribute(status, "title", read.fault?.text);
    const isWell = read.verdict === "up" && !read.fault;
    const stated = [colour || "word", isOld && isWell ? "was up" : word];
    if (place.hasReadouts) setPieces(status, stated, sideOf);
    else if (isWell && !isLoading) setPieces(status, measured, sideOf);
    else setPieces(status, stated, age && [colour || "word", `, ${age}`], sideOf);
    for (const each of [value, detail]) setHidden(each, !place.hasReadouts);
    // A phone has no room for the status.
    if (place.isPhone && !isWell) setPieces(value, stated);
    else setPieces(value, read.look.sendsData ? measured : "no data");
    setPieces(detail, mostFrequentOther(read, field) || (age && [colour || "word", `for ${age}`]));
  }
}

/** The piece of text about the requests that have not succeeded: the most frequent failure, or else the redirects. */
function mostFrequentOther(read, field) {
  const seen = (MEASURES[field].others ?? []).filter((each) => read[each.field] > 0);
  const failures = seen.filter((each) => each.isFailure).sort((one, other) => read[other.field] - read[one.field]);
  const shown = failures[0] ?? seen[0];
  return shown && [shown.isFailure ? "red" : "word", `${formatRate(read[shown.field])} ${shown.words}`];
}
