/**
 * The words beside the plots of the nodes: name, status and newest value. Each row is a button that opens its node.
 */
import { sortedBy } from "../data/lists.js";
import { MEASURES } from "../data/measures.js";
import { lookWithFault } from "../data/model.js";
import { formatRate, formatShortDuration } from "../text/numbers.js";
import {
  byId,
  element,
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

/** A row with less height, in pixels, has a smaller line spacing. */
const LOW_ROW = 60;
/** The look of a node whose verdict has not arrived yet. */
const LOADING = { colour: "", word: "loading", glyph: "connected" };

export class Rows {
  constructor(/** @type {Page} */ page, pointer) {
    this.page = page;
    this.pointer = pointer;
  }

  /**
   * @param {{rows: any[], height: number}} layout
   * @param {number} at the shown time
   * @param {Map} sides by node, its side of a partition
   * @param {string} field the measure of the plots
   */
  draw({ rows, height }, at, sides, field) {
    const { page } = this;
    const create = (currentNode) => this.#create(currentNode);
    showEach(byId("rows"), rows, create, (row, node) => {
      setStyles(row, { height });
      setAttributes(row, {
        "data-low": height < LOW_ROW && !page.sizes.isPhone,
        "aria-pressed": page.isOpen(node.id),
        "data-node": node.id,
      });
      this.#fill(row, node, at, sides.get(node.id), field);
    });
  }

  #create(currentNode) {
    const { page } = this;
    const row = element("button.row", [
      element("span.symbol"),
      element("b.name"),
      element("span.status"),
      element("span.value"),
      element("span.detail"),
    ]);
    row.addEventListener("pointerenter", () => page.pointAtNode(currentNode()?.id));
    row.addEventListener("pointerleave", () => page.pointAtNode(undefined));
    return onClick(row, (event) => {
      // The row covers its plot, where a click goes to a time. A click by keyboard has `detail` 0, and no position.
      const isPlainClick = event.detail > 0 && !event.shiftKey;
      if (isPlainClick && this.pointer.goTo(event)) return;
      page.openNode(currentNode().id, event.shiftKey);
    });
  }

  #fill(row, node, at, side, field) {
    const { page } = this;
    const { hasReadouts, isPhone } = page.sizes;
    const [symbol, name, status, value, detail] = row.children;
    // While the pointer is on a plot, the rows have the values of its time.
    const shown = page.readouts.find(({ id }) => id === node.id) ?? node;
    const isLoading = page.isLoading || (node.verdict === undefined && !page.hasHistory);
    const look = isLoading ? LOADING : lookWithFault(shown);
    setPieces(symbol, ["glyph", look.glyph]);
    setText(name, fittedNames(page).get(node.id));
    setAttribute(name, "title", node.name);

    const isWell = shown.verdict === "up" && !shown.fault;
    const isOld = page.isStale && page.time.isLive;
    const style = look.colour || "word";
    const word = isWell && isOld ? "was up" : look.word;
    const age = problemAge(shown, look, at);
    const sidePiece = side && ["side", `, side ${side}`];
    const measured = measuredPiece(shown, field);
    setAttribute(status, "title", shown.fault?.text);
    // Without room at the right of the plot, the status also has the value, or the age of the problem.
    if (hasReadouts) setPieces(status, [style, word], sidePiece);
    else if (isWell && !isLoading) setPieces(status, measured, sidePiece);
    else setPieces(status, [style, word], age && [style, `, ${age}`], sidePiece);

    setHidden(value, !hasReadouts);
    // A phone has no room for the status.
    if (isPhone && !isWell) setPieces(value, [style, word]);
    else if (shown.look.sendsData) setPieces(value, measured);
    else setPieces(value, "no data");

    const unsuccessful = unsuccessfulPiece(shown, field);
    setHidden(detail, !hasReadouts);
    if (unsuccessful) setPieces(detail, unsuccessful);
    else setPieces(detail, age && [style, `for ${age}`]);
  }
}

/** For how long a node has had its problem; empty if it has none, and in the first second. */
function problemAge(node, look, at) {
  if (!node.fault && !look.colour) return "";
  const ageMs = at - (node.fault?.since ?? node.since);
  return ageMs >= 1_000 ? formatShortDuration(ageMs) : "";
}

/** The piece of text with the value of the measure, amber if that is over its limit. */
function measuredPiece(node, field) {
  const { isOfStorage, format } = MEASURES[field];
  if (node.isWatched && isOfStorage) return "not available";
  const isOver = (field === "p99" && node.isSlow) || (field === "pressure" && node.isPressed);
  const style = isOver ? "amber" : "text";
  return [style, format(node[field])];
}

/** The piece of text about the requests that have not succeeded: the most frequent failure, or else the redirects. */
function unsuccessfulPiece(node, field) {
  const outcomes = (MEASURES[field].others ?? []).filter((outcome) => node[outcome.field] > 0);
  const failures = outcomes.filter((outcome) => outcome.isFailure);
  const shown = sortedBy(failures, (outcome) => -node[outcome.field])[0] ?? outcomes[0];
  if (!shown) return undefined;
  const style = shown.isFailure ? "red" : "word";
  return [style, `${formatRate(node[shown.field])} ${shown.words}`];
}
