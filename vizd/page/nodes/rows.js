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
import { fittedNames } from "../ui/fitted-names.js";
import { isThin } from "../ui/layout.js";

/** A row with less height, in pixels, has a smaller line spacing. */
const LOW_ROW = 60;
/** The look of a node whose verdict has not arrived yet. */
const LOADING = { colour: "", word: "loading", glyph: "connected" };
const NOT_LOADED = { colour: "", word: "not known", glyph: "nodata" };

export class Rows {
  constructor(/** @type {Page} */ page, pointer) {
    this.page = page;
    this.pointer = pointer;
  }

  /**
   * @param {RowLayout} layout
   * @param {number} at the shown time
   * @param {Map} sides by node, its side of a partition
   * @param {string} field the measure of the plots
   */
  draw({ rows, rowHeight: height }, at, sides, field) {
    const { page } = this;
    const create = (currentNode) => this.#create(currentNode);
    showEach(byId("rows"), rows, create, (row, node) => {
      setStyles(row, { height });
      setAttributes(row, {
        "data-low": height < LOW_ROW && !page.sizes.isPhone,
        "data-thin": isThin(height),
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
      const isOnName = event.clientY < row.getBoundingClientRect().top + page.sizes.nameLine;
      if (isPlainClick && !isOnName && this.pointer.goTo(event)) return;
      page.toggleNode(currentNode().id, event.shiftKey);
    });
  }

  #fill(row, node, at, side, field) {
    const { page } = this;
    const [symbol, name, status, value, detail] = row.children;
    const state = rowState(page, node, at);
    const { shown } = state;
    const { sizes } = page;

    setPieces(symbol, ["glyph", state.glyph]);
    setText(name, fittedNames(page).get(node.id));
    setAttribute(name, "title", node.name);
    setPieces(status, ...statusPieces(shown, field, state, sizes), side && ["side", `, side ${side}`]);
    setAttribute(status, "title", shown.fault?.text);
    setPieces(value, valuePiece(shown, field, state, sizes));
    setHidden(value, !sizes.hasReadouts);
    setPieces(detail, unsuccessfulPiece(shown, field) ?? agePiece("for ", state));
    setHidden(detail, !sizes.hasReadouts);
  }
}

/**
 * The status of a node in its row: `glyph`, `word` and its `style`, and the `age` of a problem. It is that of the time
 * that is pointed at, or else of `at`. `shown` is the node at this time.
 */
export function rowState(/** @type {Page} */ page, node, at) {
  const { readouts, time } = page;
  const shown = readouts.find(({ id }) => id === node.id) ?? node;
  const isLoading = page.isLoading || shown.isPending || (node.verdict === undefined && !page.hasHistory);
  const lookWithoutVerdict = page.isStuck ? NOT_LOADED : LOADING;
  const look = isLoading ? lookWithoutVerdict : lookWithFault(shown);
  // The word for a fault at the pointer stays: it has no past tense, and "had a fault" would hide which one.
  const isFormerVerdict = look === shown.look && look.word !== lookWithFault(node).word;
  const word = (page.isOld || isFormerVerdict) && !isLoading ? pastWord(shown) : look.word;
  const age = problemAge(shown, look, time.hover ?? at);
  return { shown, glyph: look.glyph, word, style: look.colour || "word", age, isLoading };
}

/** While its fault at the pointer `isPending`, that is not known. */
const isWell = (node) => node.verdict === "up" && !node.fault && !node.isPending;

/** The word for a node in old data, or at the pointer. */
function pastWord({ verdict, fault, look }) {
  // The words for faults, such as `disk hangs`, are in the present tense.
  if (verdict === "up") return fault ? "had a fault" : "was up";
  // A word without a colour, such as `left`, says what has happened.
  return look.colour ? `was ${look.word}` : look.word;
}

/** The text below the name. Without room at the right of the plot, it also has the value, or the age of the problem. */
function statusPieces(node, field, state, { hasReadouts }) {
  const wordPiece = [state.style, state.word];
  if (hasReadouts) return [wordPiece];
  if (isWell(node) && !state.isLoading) return [measuredPiece(node, field)];
  return [wordPiece, agePiece(", ", state)];
}

/** The text at the right of the plot. A phone has no room for the status, so it shows a problem here. */
function valuePiece(node, field, { style, word, isLoading }, { isPhone }) {
  if (isPhone && !isWell(node)) return [style, word];
  if (node.look.sendsData) return measuredPiece(node, field);
  // Without its verdict, it is not known whether the node sends data.
  return isLoading ? "" : "no data";
}

const agePiece = (prefix, { style, age }) => age && [style, prefix + age];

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
  const isIdle = isWell(node) && node.idleMs > 0;
  if (field === "p99" && isIdle) return `idle for ${formatShortDuration(node.idleMs)}`;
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
