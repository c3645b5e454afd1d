/**
 * Rows on the page's time axis: what the lanes and the heat map share. It has the names and values beside the rows, the
 * lines of the shown and the pointed time, and a cursor for pointer, keyboard and screen reader.
 *
 * Only the data is on the canvas. So playback and the pointer move elements, and paint nothing. Lengths are CSS pixels.
 */
import { Memo, clamp, sum } from "../data/lists.js";
import { drawAxis } from "../nodes/axis.js";
import {
  DECORATION,
  add,
  element,
  setAttribute,
  setHidden,
  setSlider,
  setStyles,
  setText,
  setTexts,
  showEach,
} from "../ui/dom.js";
import { LEAST_SPAN, clipped, prepare, scaleOf } from "../ui/draw.js";
import { alwaysScrolls } from "../ui/layout.js";
import { theme } from "../ui/theme.js";
import { MOVES, carriedOver, cursorIn, itemAt, moved } from "./cursor.js";

/** The height of a name. */
export const LABEL = 14;
/** A phone shows no values, and has this width for the names. */
const PHONE_GUTTER = 104;
/** The pointer is at an item within this distance. */
const NEAR = 5;
/** As in `storage.css`. */
const TIP_WIDTH = 340;

/** @returns {Plot} the area of a picture */
export function plotOf(/** @type {Page} */ page) {
  const { time, sizes } = page;
  const [from, to] = time.range(sizes.width);
  const { x, width } = sizes.isPhone ? { x: PHONE_GUTTER, width: sizes.total - PHONE_GUTTER } : sizes;
  return {
    ...sizes,
    x,
    width,
    y: 0,
    from,
    to,
    until: Math.min(to, page.knownUntil()),
    scale: scaleOf(from, to, width, x),
  };
}

/** `[left, width]` of a time in whole pixels. It is at least `least` wide, and is cut where the data ends. */
export function boxOf(/** @type {Plot} */ plot, { from, to }, least = LEAST_SPAN) {
  const start = to < plot.from ? from : Math.max(from, plot.from);
  const left = Math.round(plot.scale(start));
  return [left, Math.max(least, Math.round(plot.scale(Math.min(to, plot.until))) - left)];
}

export class Picture {
  /** @type {PictureRow[]} */
  #rows = [];
  /** @type {Plot} */
  #plot;
  /** `{row, item}` that the user is at; undefined: none. */
  #cursor;
  /** Whether a click acts. The first tap of a finger only points. */
  #isArmed = false;
  #painted = new Memo();

  constructor(/** @type {Page} */ page, parent, name) {
    this.page = page;
    this.root = add(parent, "div.picture");
    this.canvas = add(this.root, "canvas");
    this.labels = add(this.root, "div.labels");
    this.veil = add(this.root, "i.veil");
    this.hairline = add(this.root, "i.hairline");
    this.frame = add(this.root, "i.cursor");
    this.slider = add(this.root, "div", undefined, { tabindex: 0, role: "slider", "aria-label": name });
    this.axis = add(this.root, "div.axis", undefined, DECORATION);
    this.tip = add(this.root, "p.tip", undefined, DECORATION);
    const listeners = {
      pointermove: (event) => this.#hover(event, this.#cursorAt(event), this.#timeAt(event.offsetX)),
      pointerleave: (event) => this.#hover(event),
      pointerdown: (event) => this.#press(event),
      click: (event) => this.#isArmed && this.#act(this.#instantOf(event)),
      keydown: (event) => this.#key(event),
      blur: () => this.#point(undefined),
    };
    for (const [type, listener] of Object.entries(listeners)) this.slider.addEventListener(type, listener);
  }

  /** `rows` must be the same list until its content changes. */
  draw(/** @type {Plot} */ plot, /** @type {PictureRow[]} */ rows) {
    const { time } = this.page;
    const hasOtherHeight = plot.shardsHeight !== this.#plot?.shardsHeight;
    this.#plot = plot;
    if (rows !== this.#rows) this.#setRows(rows);
    this.#drawCursor();
    const shard = this.#cursor?.item.span?.shard ?? undefined;
    this.#painted.get([rows, plot.from, plot.to, plot.total, theme.version, shard], () => this.#paint(shard));
    setHidden(this.veil, time.isLive);
    if (!time.isLive) {
      const [left, width] = boxOf(plot, { from: time.instant, to: plot.to });
      setStyles(this.veil, { left: left - 1, width: width + 1 });
    }
    setHidden(this.hairline, time.hover === undefined);
    if (time.hover !== undefined) setStyles(this.hairline, { left: Math.round(plot.scale(time.hover)) });
    drawAxis(this.page, plot, this.axis);
    // The picture grows when the page starts to scroll, which can move the keyboard's cursor behind the time line.
    const hasGrown = hasOtherHeight && plot.isPageScrolling && !alwaysScrolls(plot.isPhone);
    if (hasGrown && this.slider.matches(":focus-visible")) this.frame.scrollIntoView({ block: "nearest" });
  }

  #setRows(rows) {
    let y = 0;
    for (const row of rows) {
      row.y = y;
      y += row.height;
    }
    this.#rows = rows;
    this.#cursor &&= carriedOver(rows, this.#cursor);
    setHidden(this.root, !rows.length);
    const createLabel = () => element("p", [element("span"), element("span")]);
    showEach(
      this.labels,
      rows.filter((row) => row.label),
      createLabel,
      (label, row) => {
        setTexts(label, row.label, row.value ?? "");
        setAttribute(label, "class", row.style);
        setStyles(label, { top: Math.round(row.y + (row.height - LABEL) / 2) });
      },
    );
  }

  #paint(shard) {
    const plot = this.#plot;
    const height = sum(this.#rows.map((row) => row.height));
    const context = prepare(this.canvas, plot.total, height);
    context.font = `11px ${theme.font}`;
    context.textBaseline = "middle";
    const areaOf = (row) => ({ ...plot, y: row.y, height: row.height });
    for (const row of this.#rows) row.paintGround?.(context, areaOf(row));
    clipped(context, plot.x, 0, plot.width, height, () => {
      for (const row of this.#rows) row.paint?.(context, areaOf(row), shard);
    });
  }

  #drawCursor() {
    const { row, item } = this.#cursor ?? {};
    setHidden(this.frame, !item);
    setHidden(this.tip, !item);
    if (!item) {
      setSlider(this.slider, 0, 0, "Arrow keys select, Enter opens");
      return;
    }
    const text = row.describe(item);
    const [left, width] = boxOf(this.#plot, item);
    const height = row.height / (row.tracks ?? 1);
    const top = row.y + (item.track ?? 0) * height;
    // The tip is fixed, so that the scrolling box does not cut it. It is below the item, whose causes are above.
    const box = this.slider.getBoundingClientRect();
    const tipLeft = clamp(box.left + left, 0, innerWidth - TIP_WIDTH);
    setStyles(this.tip, { left: tipLeft, top: box.top + row.y + row.height + NEAR });
    setStyles(this.frame, { left, width, top, height });
    setText(this.tip, text);
    setSlider(this.slider, row.items.indexOf(item), row.items.length - 1, [row.group, text].filter(Boolean).join(": "));
  }

  /** A function that returns the time at a position, which changes as the plot moves. */
  #timeAt(offsetX) {
    return () => this.#instantOf({ offsetX });
  }

  /** The time at the pointer; undefined beside the plot. */
  #instantOf({ offsetX }) {
    const { x, width, from, to } = this.#plot;
    const share = (offsetX - x) / width;
    return share >= 0 && share <= 1 ? from + share * (to - from) : undefined;
  }

  #cursorAt(event) {
    const { width, from, to } = this.#plot;
    const y = event.offsetY;
    const at = this.#instantOf(event);
    // A name can be higher than its row, and is then easier to hit.
    const isNamed = (row) => row.label && Math.abs(row.y + row.height / 2 - y) <= LABEL / 2;
    const row = at === undefined ? this.#rows.find(isNamed) : this.#rows.findLast((each) => each.y <= y);
    if (!row) return undefined;
    const track = Math.floor(((y - row.y) / row.height) * (row.tracks ?? 1));
    const onTrack = row.items.filter((item) => (item.track ?? 0) === track);
    const item = at === undefined ? row.named : itemAt(onTrack, at, (NEAR * (to - from)) / width);
    return item && { row, item };
  }

  #point(cursor) {
    this.#cursor = cursor;
    this.page.invalidate();
  }

  #hover({ pointerType }, cursor = undefined, timeAtPointer = undefined) {
    if (pointerType !== "mouse") return;
    this.#point(cursor);
    this.page.hover(timeAtPointer);
  }

  #press(event) {
    const cursor = this.#cursorAt(event);
    // A live heat map moves between two taps, so any cell of the same shard counts.
    const [now, before] = [cursor, this.#cursor].map((each) => each?.item.shard ?? each?.item);
    this.#isArmed = event.pointerType === "mouse" || now === before;
    this.#point(cursor);
  }

  /** Open the shard of the item at the cursor. If it has none, or that is open, go to the time `at`. */
  #act(at) {
    const { page } = this;
    const { item } = this.#cursor ?? {};
    const shard = (item?.span ?? item)?.shard ?? page.selection.shard;
    if (shard === page.selection.shard) {
      page.goTo(at);
      return;
    }
    this.#cursor = undefined;
    page.hover(undefined);
    page.toggleShard(shard);
  }

  #key(event) {
    const cursor = this.#cursor;
    const first = this.#rows.find((row) => row.items.length);
    if (event.key === "Enter" && cursor) this.#act(cursor.item.from);
    else if (event.key === "Escape" && cursor) this.#point(undefined);
    else if (event.key in MOVES && first && !event.altKey) {
      this.#point(cursor ? moved(this.#rows, cursor, event.key) : cursorIn(first, this.page.time.at));
      this.#drawCursor();
      this.frame.scrollIntoView({ block: "nearest" });
    } else return;
    event.preventDefault();
  }
}
