/**
 * The time line: the whole history buffer with its incidents and the events per second. It is dragged to see an earlier
 * time.
 */
import { endOf, lossText } from "../data/incidents.js";
import { formatClock, formatCount } from "../text/numbers.js";
import { byId, element, pool, setAttribute, setHidden, setLabels, setStyle, setText } from "../ui/dom.js";
import { hatch, prepare, ticks } from "../ui/draw.js";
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
  #context = document.createElement("canvas").getContext("2d");
  #lastRate = NaN;
  #widths = new Map();

  constructor(page) {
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
    const scale = (at) => ((at - from) / (to - from)) * width;
    if (!isPhone) {
      const left = byId("cluster").offsetWidth - place.total >= 40 ? 20 : 16;
      this.left = left + place.x;
      setStyle(this.node, "left", `${this.left}px`);
      setStyle(this.node, "width", `${width}px`);
    } else {
      this.left = 16;
      for (const name of ["left", "width"]) setStyle(this.node, name, "");
    }
    const context = prepare(this.canvas, width, height);
    setHidden(byId("timeline-note"), !page.before);
    setText(byId("timeline-note"), page.before ? `Nothing is stored before ${formatClock(page.before)}.` : "");
    const begin = page.isEmpty ? width : scale(page.oldestAt ?? from);
    if (begin > 2) hatch(context, 0, sizes.rate[0], begin, sizes.rate[1] - sizes.rate[0], theme.line, 7);
    if (!page.isEmpty) {
      this.#paintRate(context, scale, sizes.rate);
      this.#paintWindow(context, scale, width, height);
    }
    context.fillStyle = theme.line2;
    context.fillRect(0, sizes.rate[1], width, 1);
    const { hover } = page.time;
    if (hover !== undefined) {
      context.fillStyle = theme.text;
      context.fillRect(Math.round(scale(hover)), 0, 1, height);
    }
    this.#drawBlocks(scale, width);
    this.#drawText(scale, width);
  }

  /** Events per second, on a logarithmic scale. */
  #paintRate(context, scale, [top, bottom]) {
    const { page } = this;
    const { tape } = page.store;
    const until = Math.min(page.knownUntil(), this.shown.to);
    const toY = (rate) => bottom - Math.min(1, Math.log10(Math.max(1, rate)) / DECADES) * (bottom - top);
    context.fillStyle = theme.fill;
    for (let step = tape.first; step < tape.behind && step * tape.stepMs < until; step++) {
      // The newest step is not over: its rate would seem to fall.
      const isPart = (step + 1) * tape.stepMs > until - 2_000;
      const rate = (tape.count(isPart ? step - 1 : step) / tape.stepMs) * 1_000;
      if (Number.isNaN(rate)) continue;
      const [x, end] = [Math.max(0, scale(step * tape.stepMs)), scale(Math.min(until, (step + 1) * tape.stepMs))];
      context.fillRect(x, toY(rate), end - x + 0.5, bottom - toY(rate));
    }
  }

  #paintWindow(context, scale, width, height) {
    const [from, to] = this.page.time.range(this.page.place.width);
    const end = Math.min(width, Math.round(scale(to)));
    const x = Math.max(0, Math.min(Math.round(scale(from)), end - LEAST_WINDOW_PX));
    context.strokeStyle = theme.text;
    context.lineWidth = 1.5;
    context.globalAlpha = 0.07;
    context.fillStyle = theme.text;
    context.fillRect(x, 2, end - x, height - 3);
    context.globalAlpha = 1;
    context.strokeRect(x + 0.75, 2.75, end - x - 1.5, height - 4);
  }

  #drawBlocks(scale, width) {
    const { page, sizes, left } = this;
    const measure = (text) => this.#measure(text);
    const blocks = arrangeBlocks([...page.store.incidents.byId.values()], { scale, width, measure, selected: page.time.isLive && page.selection.incident === undefined ? undefined : page.incident?.id, isShort: page.isPhone });
    const buttons = pool(byId("blocks"), blocks.length, () => this.#makeBlock());
    blocks.forEach((block, index) => {
      const button = buttons[index];
      button.incident = block.newest;
      setText(button, block.text);
      setAttribute(button, "data-state", block.state);
      setAttribute(button, "data-right", block.isRight);
      setAttribute(button, "title", block.title);
      setStyle(button, "left", `${left + block.x}px`);
      setStyle(button, "width", `${block.width}px`);
      setStyle(button, "top", `${sizes.block[0]}px`);
      setStyle(button, "height", `${sizes.block[1]}px`);
    });
  }

  /** The width of a title. There are hundreds of incidents, and few different titles. */
  #measure(text) {
    if (this.#widths.size > MAX_WIDTHS) this.#widths.clear();
    if (!this.#widths.has(text)) {
      this.#context.font = `600 12px ${theme.font}`;
      this.#widths.set(text, this.#context.measureText(text).width);
    }
    return this.#widths.get(text);
  }

  #makeBlock() {
    const button = element("button", "", undefined, { type: "button" });
    button.addEventListener("click", () => this.page.openIncident(button.incident));
    return button;
  }

  #drawText(scale, width) {
    const { page } = this;
    const { time } = page;
    const { from, to } = this.shown;
    const labels = ticks(from, to, page.isPhone ? 2 : 6).filter(({ at }) => scale(at) > 16 && scale(at) < width - 56);
    const now = page.isStale ? formatClock(page.receivedAt) : "now";
    setLabels(byId("timeline-axis"), [...labels.map(({ at, text }) => ({ x: this.left + scale(at), text })), { x: this.left + width, text: now, className: "end" }]);
    const rate = page.isEmpty ? 0 : page.store.rate(time.at);
    if (!Number.isNaN(rate)) this.#lastRate = rate;
    const hasRoom = page.place.total > page.place.x + width;
    setText(byId("rate"), hasRoom && !Number.isNaN(this.#lastRate) ? `${formatCount(Math.round(this.#lastRate))} a second` : "");
    setStyle(byId("rate"), "left", `${this.left + width + 8}px`);
    setAttribute(this.node, "aria-valuemax", String(Math.round((to - from) / 1_000)));
    setAttribute(this.node, "aria-valuenow", String(Math.max(0, Math.round((time.at - from) / 1_000))));
    setAttribute(this.node, "aria-valuetext", time.isLive ? `live, ${formatClock(time.at)}` : formatClock(time.at));
  }

  #listen() {
    const { page, node } = this;
    const at = (event) => {
      const x = event.clientX - node.getBoundingClientRect().left;
      return this.shown.from + (Math.max(0, Math.min(this.width, x)) / this.width) * (this.shown.to - this.shown.from);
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

// The positions of the incidents on the time line. Blocks that would overlap are merged.

const PADDING = 16;
const GAP = 4;
const MOST_WIDTH = 190;
/** On a phone an ended incident is a mark without text. */
const MARK_WIDTH = 4;

/**
 * @param {object[]} incidents
 * @param {{scale: Function, width: number, measure: (text: string) => number, selected?: string, isShort: boolean}} plot
 * @returns {{x: number, width: number, text: string, title: string, state: string, isRight: boolean, newest: object}[]}
 *   `state`: `critical` or `warning` for an open one, `selected` or `ended`. `isRight`: it begins at its right edge.
 */
export function arrangeBlocks(incidents, { scale, width, measure, selected, isShort }) {
  const blocks = [];
  const shown = incidents.filter((each) => scale(endOf(each) ?? Infinity) >= 0).sort((one, other) => one.from_ms - other.from_ms);
  for (const incident of shown) {
    const block = blockOf([incident], { scale, width, measure, selected, isShort });
    let before = blocks.at(-1);
    let merged = block;
    while (before && before.x + before.width + GAP > merged.x) {
      blocks.pop();
      merged = blockOf([...before.incidents, ...merged.incidents], { scale, width, measure, selected, isShort });
      before = blocks.at(-1);
    }
    blocks.push(merged);
  }
  return blocks;
}

function blockOf(incidents, { scale, width, measure, selected, isShort }) {
  const open = incidents.filter((each) => endOf(each) === undefined);
  const isSelected = incidents.some((each) => each.id === selected);
  const state = open.some((each) => each.severity === "critical") ? "critical" : open.length ? "warning" : isSelected ? "selected" : "ended";
  const newest = incidents.find((each) => each.id === selected) ?? open.at(-1) ?? incidents.at(-1);
  const name = incidents.length > 1 ? `${incidents.length} incidents` : incidents[0].title.replace(/\.$/, "");
  // The end of a long text is cut off.
  const text = [incidents.map(lossText).find(Boolean), name].filter(Boolean).join(" ");
  const title = incidents.flatMap((each) => [each.title, lossText(each)]).filter(Boolean).join(" ");
  const begin = Math.max(0, scale(incidents[0].from_ms));
  const blockWidth = isShort && !open.length ? MARK_WIDTH : Math.min(MOST_WIDTH, measure(text) + PADDING);
  // Near the present there is room only at the left.
  const isRight = begin + blockWidth > width;
  const x = isRight ? Math.max(0, width - blockWidth) : begin;
  return { x, width: blockWidth, text: blockWidth === MARK_WIDTH ? "" : text, title, state, isRight, newest, incidents };
}
