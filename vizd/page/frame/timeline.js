/**
 * The time line: the whole history buffer with its incidents and the events per second. It is dragged to see an earlier
 * time.
 */
import { endOf, lossText } from "../data/incidents.js";
import { clamp, sortedBy } from "../data/lists.js";
import { formatClock, formatCount } from "../text/numbers.js";
import {
  byId,
  element,
  onClick,
  setAttributes,
  setHidden,
  setLabels,
  setSlider,
  setStyles,
  setText,
  showEach,
} from "../ui/dom.js";
import { faintly, fill, frame, hatch, prepare, scaleOf, ticks } from "../ui/draw.js";
import { textWidth } from "../ui/layout.js";
import { theme } from "../ui/theme.js";

/** `[height, top and bottom of the events, top and height of the blocks]`. */
const USUAL = { height: 74, rate: [44, 72], block: [10, 24] };
const PHONE = { height: 42, rate: [26, 42], block: [4, 18] };
const LEAST_WINDOW_PX = 7;
const DECADES = 4;
/** The width of the area that represents the present. */
const LIVE_PX = 3;
const MAX_WIDTHS = 1_000;

export class Timeline {
  #lastRate = NaN;
  #widths = new Map();

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.node = byId("timeline-plot");
    this.canvas = byId("timeline-canvas");
    this.#listen();
  }

  draw() {
    const { page } = this;
    const { place, isPhone } = page;
    const sizes = (this.sizes = isPhone ? PHONE : USUAL);
    const { height } = sizes;
    const width = (this.width = isPhone ? this.node.clientWidth : place.width);
    const [from, to] = page.bufferRange();
    this.shown = { from, to };
    const scale = scaleOf(from, to, width);
    this.left = isPhone ? 16 : (byId("cluster").offsetWidth - place.total >= 40 ? 20 : 16) + place.x;
    setStyles(this.node, isPhone ? { left: "", width: "" } : { left: this.left, width });
    const context = prepare(this.canvas, width, height);
    setHidden(byId("timeline-note"), !page.before);
    setText(byId("timeline-note"), page.before ? `Nothing is stored before ${formatClock(page.before)}.` : "");
    const begin = page.isEmpty ? width : scale(page.oldestAt ?? from);
    if (begin > 2) hatch(context, 0, sizes.rate[0], begin, sizes.rate[1] - sizes.rate[0], theme.line, 7);
    if (!page.isEmpty) {
      this.#paintRate(context, scale);
      this.#paintWindow(context, scale, width, height);
    }
    fill(context, theme.line2, 0, sizes.rate[1], width, 1);
    const { hover } = page.time;
    if (hover !== undefined) fill(context, theme.text, Math.round(scale(hover)), 0, 1, height);
    this.#drawBlocks(scale, width);
    this.#drawText(scale, width);
  }

  /** Events per second, on a logarithmic scale. */
  #paintRate(context, scale) {
    const { page } = this;
    const [top, bottom] = this.sizes.rate;
    const { overview } = page.store;
    const until = Math.min(page.knownUntil(), this.shown.to);
    const toY = (rate) => bottom - Math.min(1, Math.log10(Math.max(1, rate)) / DECADES) * (bottom - top);
    context.fillStyle = theme.fill;
    for (let step = overview.first; step < overview.behind && step * overview.stepMs < until; step++) {
      // The newest step is not over: its rate would seem to fall.
      const isPart = (step + 1) * overview.stepMs > until - 2_000;
      const rate = (overview.count(isPart ? step - 1 : step) / overview.stepMs) * 1_000;
      if (Number.isNaN(rate)) continue;
      const x = Math.max(0, scale(step * overview.stepMs));
      const end = scale(Math.min(until, (step + 1) * overview.stepMs));
      context.fillRect(x, toY(rate), end - x + 0.5, bottom - toY(rate));
    }
  }

  #paintWindow(context, scale, width, height) {
    const [from, to] = this.page.time.range(this.page.place.width);
    const end = Math.min(width, Math.round(scale(to)));
    const x = Math.max(0, Math.min(Math.round(scale(from)), end - LEAST_WINDOW_PX));
    faintly(context, 0.07, () => fill(context, theme.text, x, 2, end - x, height - 3));
    frame(context, x, 2, end - x, height - 2.5, theme.text, 1.5);
  }

  #drawBlocks(scale, width) {
    const { page, sizes, left } = this;
    const selected = page.time.isLive && page.selection.incident === undefined ? undefined : page.incident?.id;
    const plot = { scale, width, measure: (text) => this.#measure(text), selected, isShort: page.isPhone };
    const make = (block) => onClick(element("button"), () => page.openIncident(block().newest));
    showEach(byId("blocks"), arrangeBlocks([...page.store.incidents.byId.values()], plot), make, (button, block) => {
      setText(button, block.text);
      setAttributes(button, { "data-state": block.state, "data-right": block.isRight, title: block.title });
      setStyles(button, { left: left + block.x, width: block.width, top: sizes.block[0], height: sizes.block[1] });
    });
  }

  /** The width of a title. There are hundreds of incidents, and few different titles. */
  #measure(text) {
    if (this.#widths.size > MAX_WIDTHS) this.#widths.clear();
    if (!this.#widths.has(text)) this.#widths.set(text, textWidth(text, 12));
    return this.#widths.get(text);
  }

  #drawText(scale, width) {
    const { page } = this;
    const { time } = page;
    const { from, to } = this.shown;
    const right = width - (time.file ? 90 : 56);
    const free = ticks(from, to, page.isPhone ? 2 : 6).filter(({ at }) => scale(at) > 16 && scale(at) < right);
    const end = { x: this.left + width, text: page.endLabel, className: "end" };
    setLabels(byId("timeline-axis"), [...free.map(({ at, text }) => ({ x: this.left + scale(at), text })), end]);
    const rate = page.isEmpty ? 0 : page.store.rate(time.at);
    if (!Number.isNaN(rate)) this.#lastRate = rate;
    const hasRate = page.place.total > page.place.x + width && !Number.isNaN(this.#lastRate);
    setText(byId("rate"), hasRate ? `${formatCount(Math.round(this.#lastRate))} a second` : "");
    setStyles(byId("rate"), { left: this.left + width + 8 });
    const seconds = (at) => Math.round((at - from) / 1_000);
    setSlider(
      this.node,
      seconds(time.at),
      seconds(to),
      `${time.isLive && !time.file ? "live, " : ""}${formatClock(time.at)}`,
    );
  }

  #listen() {
    const { page, node } = this;
    const at = (event) => {
      const x = event.clientX - node.getBoundingClientRect().left;
      return this.shown.from + (clamp(x, 0, this.width) / this.width) * (this.shown.to - this.shown.from);
    };
    const go = (event) => {
      const instant = at(event);
      if (instant >= page.time.now - ((this.shown.to - this.shown.from) / this.width) * LIVE_PX) page.goLive();
      else page.goTo(instant);
    };
    let isDragging = false;
    node.addEventListener("pointerdown", (event) => {
      if (!this.shown || page.isEmpty || event.button) return;
      node.setPointerCapture(event.pointerId);
      isDragging = true;
      go(event);
    });
    node.addEventListener("pointermove", (event) => {
      if (isDragging) go(event);
      else if (event.pointerType === "mouse" && this.shown) page.hover(at(event));
    });
    for (const name of ["pointerup", "pointercancel"]) node.addEventListener(name, () => (isDragging = false));
    node.addEventListener("pointerleave", () => page.hover(undefined));
  }
}

const PADDING = 16;
const GAP = 4;
const MOST_WIDTH = 190;
/** On a phone an ended incident is a mark without text. */
const MARK_WIDTH = 4;

/**
 * The positions of the incidents on the time line. Blocks that would overlap are merged. The `state` of a block is
 * `critical` or `warning` for an open one, `selected` or `ended`. `isRight`: it begins at its right edge.
 * @param {any[]} incidents
 * @param {{scale: Function, width: number, measure: Function, selected: string, isShort: boolean}} plot
 */
export function arrangeBlocks(incidents, plot) {
  const blocks = [];
  const shown = incidents.filter((each) => plot.scale(endOf(each) ?? Infinity) >= 0);
  for (const incident of sortedBy(shown, (each) => each.from_ms)) {
    let block = blockOf([incident], plot);
    while (blocks.length && blocks.at(-1).x + blocks.at(-1).width + GAP > block.x) {
      block = blockOf([...blocks.pop().incidents, ...block.incidents], plot);
    }
    blocks.push(block);
  }
  return blocks;
}

function blockOf(incidents, { scale, width, measure, selected, isShort }) {
  const open = incidents.filter((each) => endOf(each) === undefined);
  const chosen = incidents.find((each) => each.id === selected);
  const severity = open.some((each) => each.severity === "critical") ? "critical" : "warning";
  const state = open.length ? severity : chosen ? "selected" : "ended";
  const newest = chosen ?? open.at(-1) ?? incidents.at(-1);
  const name = incidents.length > 1 ? `${incidents.length} incidents` : incidents[0].title.replace(/\.$/, "");
  // The end of a long text is cut off.
  const text = [incidents.map(lossText).find(Boolean), name].filter(Boolean).join(" ");
  const title = incidents.map((each) => `${each.title} ${lossText(each)}`.trim()).join(" ");
  const begin = Math.max(0, scale(incidents[0].from_ms));
  const blockWidth = isShort && !open.length ? MARK_WIDTH : Math.min(MOST_WIDTH, measure(text) + PADDING);
  // Near the present there is room only at the left.
  const isRight = begin + blockWidth > width;
  const x = isRight ? Math.max(0, width - blockWidth) : begin;
  const shown = blockWidth === MARK_WIDTH ? "" : text;
  return { x, width: blockWidth, text: shown, title, state, isRight, newest, incidents };
}
