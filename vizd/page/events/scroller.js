/**
 * Scrolls through any number of rows, of which only those near the view are in the document.
 *
 * Rows have the height that their text needs, so the browser lays them out as usual. Before rows are added or removed,
 * the position of one in view is measured, and it is restored afterwards.
 */
import { clamp } from "../data/lists.js";
import { add, element, setStyles, setText } from "../ui/dom.js";
import { nearestRow } from "./rows.js";

/** The rows in the document: three screens of the highest kind. */
const DRAWN_ROWS = 200;
/** The drawn rows change in steps of this many, and not with each row that is scrolled. */
const STEP_ROWS = 25;
/** Browsers round the position, so a smaller difference is no movement. */
const ROUNDING_PX = 1.5;
/** An open row needs this height for its cells, its buttons, and the first line of its JSON. */
const OPEN_ROW_PX = 90;
/** By key, how many rows the focus moves. */
const MOVES = { ArrowUp: -1, ArrowDown: 1, PageUp: -20, PageDown: 20 };

export class Scroller {
  /** Whether the pointer is down on a row or on the scrollbar. */
  isPressed = false;
  /** @type {Map<string, RowView>} by id, in the order of the document */
  #views = new Map();
  /** The position that this class has last set or reported. Another one means that the user has scrolled. */
  #knownTop = 0;
  /** The `anchor` of the last drawing, its `top`, the `width` of the view then, and the `arrival` that it showed. */
  #lastPlace;

  /**
   * @param {string[]} headings of the columns
   * @param {{create: (row: Row) => RowView, scrolled: () => void, moved: (row: Row) => void, released: () => void}} on
   *   `scrolled` is called when the user has scrolled, `moved` when a key has moved the focus to a row, and `released`
   *   when `isPressed` ends
   */
  constructor(parent, headings, on) {
    this.on = on;
    const label = "Events, the oldest first. The arrow keys select a row";
    this.root = add(parent, "div.event-scroller", undefined, { tabindex: 0, role: "group", "aria-label": label });
    const cells = headings.map((text) => element("span", text, { role: "columnheader" }));
    this.head = element("div.event-head", cells, { role: "row" });
    this.body = element("div.event-rows", undefined, { role: "rowgroup" });
    this.above = add(this.root, "p.event-edge.above");
    add(this.root, "div.event-table", [this.head, this.body], { role: "table", "aria-label": "Events" });
    this.below = add(this.root, "p.event-edge.below");
    this.root.addEventListener("scroll", () => this.#onScroll());
    this.root.addEventListener("keydown", (event) => this.selectByKey(event));
    this.root.addEventListener("pointerdown", () => (this.isPressed = true));
    for (const name of ["pointerup", "pointercancel", "contextmenu"]) addEventListener(name, () => this.#release());
    // A browser need not report the release of its scrollbar.
    addEventListener("pointermove", ({ buttons }) => {
      if (!buttons) this.#release();
    });
  }

  get views() {
    return [...this.#views.values()];
  }

  /** The rows of which a part is in view. */
  get visibleRows() {
    const top = this.head.getBoundingClientRect().bottom;
    const { bottom } = this.root.getBoundingClientRect();
    const isVisible = ({ root }) => {
      const box = root.getBoundingClientRect();
      return box.bottom > top && box.top < bottom;
    };
    return this.views.filter(isVisible).map((view) => view.row);
  }

  /** The row with this id if it is in view, or else the one in the middle. */
  rowInView(id = undefined) {
    const rows = this.visibleRows;
    return rows.find((row) => row.id === id) ?? rows[Math.floor(rows.length / 2)];
  }

  get focusedRow() {
    return this.views.find((view) => view.root.contains(document.activeElement))?.row;
  }

  /** If another width has changed the heights of the rows since they were drawn, `{anchor, top}` of that time. */
  get placeBeforeResize() {
    const { anchor, top, width } = this.#lastPlace ?? {};
    if (!anchor || width === this.root.clientWidth) return undefined;
    return { anchor, top: Math.min(top, this.root.clientHeight / 2) };
  }

  get isAtBottom() {
    const { scrollHeight, scrollTop, clientHeight } = this.root;
    return scrollHeight - scrollTop - clientHeight < ROUNDING_PX;
  }

  /** The distance of a row from the top of the view; undefined if it is not drawn. */
  topOf(id) {
    const view = this.#views.get(id);
    return view && view.root.getBoundingClientRect().top - this.root.getBoundingClientRect().top;
  }

  /**
   * Draw the rows around a place. The texts are for the ends of `rows`.
   * @param {Row[]} rows
   * @param {{place: TablePlace, above: string, below: string, update: (view: RowView) => void}} options
   */
  draw(rows, { place, above, below, update }) {
    const { anchor, top, isWhole } = this.#positionOf(place, rows);
    const { focusedRow } = this;
    const hadFocus = this.root.contains(document.activeElement);
    const index = anchor ? rows.findIndex((row) => row.id === anchor.id) : rows.length;
    const centred = Math.round(index / STEP_ROWS) * STEP_ROWS - DRAWN_ROWS / 2;
    const first = clamp(centred, 0, rows.length - DRAWN_ROWS);
    this.#setRows(rows.slice(first, first + DRAWN_ROWS));
    this.#views.forEach(update);
    setText(this.above, first === 0 ? above : "");
    setText(this.below, first + DRAWN_ROWS >= rows.length ? below : "");
    if (anchor) this.#place(anchor.id, top);
    else this.#scrollToBottom();
    if (isWhole) this.reveal(anchor.id);
    this.#knownTop = this.root.scrollTop;
    this.#lastPlace = { anchor, top: this.topOf(anchor?.id), width: this.root.clientWidth, arrival: place.arrival };
    const hasLostFocus = hadFocus && !this.root.contains(document.activeElement);
    if (!hasLostFocus) return;
    // The row with the focus has been closed or replaced, or has not passed the filter.
    const successor = focusedRow && this.#views.get(nearestRow(rows, focusedRow)?.id);
    if (successor) successor.focus();
    else this.root.focus({ preventScroll: true });
  }

  /**
   * The `anchor` among `rows`, and the `top` that it has to get. Without an anchor, the newest rows are shown. Without
   * a top, it is as near to the middle as the rows allow.
   * @returns {{anchor?: Row, top?: number, isWhole?: boolean}}
   */
  #positionOf(/** @type {TablePlace} */ { isLive, target, arrival }, rows) {
    if (isLive) return {};
    if (arrival && arrival !== this.#lastPlace?.arrival) {
      const top = arrival.isCentred ? this.root.clientHeight / 2 : this.topOf(arrival.replacedId);
      return { anchor: arrival.row, top, isWhole: arrival.isWhole };
    }
    const inView = this.rowInView(target.id);
    const present = this.placeBeforeResize ?? { anchor: inView, top: this.topOf(inView?.id) };
    const canStay = rows.some((row) => row.id === present.anchor?.id);
    return canStay ? present : { anchor: nearestRow(rows, target) };
  }

  /** A row that was opened stays under the pointer, unless its JSON would be out of view. */
  revealIfCramped(id) {
    if (this.root.clientHeight - this.topOf(id) < OPEN_ROW_PX) this.reveal(id);
  }

  /** Scroll as little as needed to show the whole row. */
  reveal(id) {
    this.#views.get(id)?.root.scrollIntoView({ block: "nearest" });
    this.#knownTop = this.root.scrollTop;
  }

  /** Rows that stay are not touched, so they keep the focus and selected text. */
  #setRows(rows) {
    const views = new Map(rows.map((row) => [row.id, this.#views.get(row.id) ?? this.on.create(row)]));
    for (const [id, view] of this.#views) {
      if (!views.has(id)) view.root.remove();
    }
    let next = this.body.firstChild;
    for (const { root } of views.values()) {
      if (root === next) next = root.nextSibling;
      else this.body.insertBefore(root, next);
    }
    this.#views = views;
  }

  #place(id, top) {
    const { root, below } = this;
    if (top === undefined) setStyles(below, { marginBottom: 0 });
    const distance = this.topOf(id) - (top ?? root.clientHeight / 2);
    // Setting the position would end a smooth scroll. Most browsers have already kept the row in its place.
    if (Math.abs(distance) < 1) return;
    const wanted = root.scrollTop + distance;
    root.scrollTop = wanted;
    const missing = wanted - root.scrollTop;
    if (top === undefined || missing < 1) return;
    // Too few rows follow the anchor to keep it that high. Empty space takes their place.
    const rowsEnd = below.getBoundingClientRect().bottom - root.getBoundingClientRect().top;
    setStyles(below, { marginBottom: Math.ceil(root.clientHeight - rowsEnd + missing) });
    root.scrollTop = wanted;
  }

  #scrollToBottom() {
    setStyles(this.below, { marginBottom: 0 });
    this.root.scrollTop = this.root.scrollHeight;
  }

  #release() {
    if (this.isPressed) this.on.released();
    this.isPressed = false;
  }

  #onScroll() {
    const hasMoved = Math.abs(this.root.scrollTop - this.#knownTop) >= ROUNDING_PX;
    if (!hasMoved || this.placeBeforeResize) return;
    this.#knownTop = this.root.scrollTop;
    this.on.scrolled();
  }

  selectByKey(event) {
    const move = MOVES[event.key];
    const { views } = this;
    if (!move || !views.length) return;
    event.preventDefault();
    const focused = views.findIndex((view) => view.root.contains(document.activeElement));
    const first = this.isAtBottom ? views.at(-1).row : this.rowInView();
    const view = focused < 0 ? this.#views.get(first.id) : views[clamp(focused + move, 0, views.length - 1)];
    view.focus();
    this.reveal(view.row.id);
    this.on.moved(view.row);
  }
}
