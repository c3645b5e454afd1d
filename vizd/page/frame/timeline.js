/**
 * The time line: the whole buffer, with a block for each incident, a curve of the events per second, and a frame around
 * the window of the plots. The user drags on it to see an earlier time. Lengths are CSS pixels.
 */
import { eventRate } from "../data/rates.js";
import { clamp } from "../data/lists.js";
import { formatClock } from "../text/clocks.js";
import { formatCount } from "../text/numbers.js";
import { byId, setHidden, setLabels, setSlider, setStyles, setText } from "../ui/dom.js";
import { NO_DATA_HATCH, faintly, fill, frame, hatch, prepare, scaleOf, tickCountIn, ticks } from "../ui/draw.js";
import { theme } from "../ui/theme.js";
import { drawBlocks } from "./incident-blocks.js";

/** The height of the plot, the edges of the curve of events, and the place of the blocks of incidents. */
const USUAL = { height: 74, rateTop: 44, rateBottom: 72, blockTop: 10, blockHeight: 24 };
const PHONE = { height: 42, rateTop: 26, rateBottom: 42, blockTop: 0, blockHeight: 24 };
/** The left margin of the page, without and with room for values beside the plots. */
const NARROW_MARGIN = 16;
const WIDE_MARGIN = 20;
/** The frame around the window: its least width, its top, its line, and the opacity of its filling. */
const LEAST_WINDOW_PX = 7;
const WINDOW_TOP = 2;
const WINDOW_LINE = 1.5;
const WINDOW_ALPHA = 0.07;
/** The width of the line at the time of the table of events. */
const SHOWN_TIME_PX = 3;
/** A narrower time before the buffer is not hatched. */
const LEAST_HATCH_PX = 2;
/** Ticks leave this room at the start of the axis, and for the label at its end: "now", or the clock time of a file. */
const AXIS_START_PX = 16;
const NOW_LABEL_PX = 56;
const CLOCK_LABEL_PX = 90;
/** The space between the plot and the text with the rate. */
const RATE_GAP = 8;
/** A step may be incomplete until this long after its end. */
const INCOMPLETE_MS = 2_000;
/** The curve reaches its top at 10 ** DECADES events a second. */
const DECADES = 4;
/** Dragging this near to the present goes live. */
const LIVE_PX = 3;

export class Timeline {
  /** @type {TimelineLayout} the one that was last drawn, to which the pointer refers */
  #layout;
  #isDragging = false;
  /** The last rate that was known. It stays while the next one loads. */
  #lastRate = NaN;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.root = byId("timeline-plot");
    this.canvas = byId("timeline-canvas");
    this.root.addEventListener("pointerdown", (event) => this.#press(event));
    this.root.addEventListener("pointermove", (event) => this.#move(event));
    this.root.addEventListener("pointerup", () => (this.#isDragging = false));
    this.root.addEventListener("pointercancel", () => (this.#isDragging = false));
    this.root.addEventListener("pointerleave", () => page.hover(undefined));
  }

  draw() {
    const { page } = this;
    const layout = layoutOf(page, this.root);
    this.#layout = layout;
    // On a phone, the styles place it.
    if (page.isPhone) setStyles(this.root, { left: "", width: "" });
    else setStyles(this.root, { left: layout.left, width: layout.width });
    const note = page.isBeforeBuffer ? `Nothing is stored before ${formatClock(page.oldestAt)}.` : "";
    setHidden(byId("timeline-note"), !note);
    setText(byId("timeline-note"), note);
    this.#paint(layout);
    this.#drawAxis(layout);
    this.#drawRateText(layout);
    this.#describeSlider(layout);
  }

  #paint(/** @type {TimelineLayout} */ layout) {
    const { page } = this;
    const { width, height, rateTop, rateBottom, from, scale } = layout;
    const context = prepare(this.canvas, width, height);
    const emptyWidth = page.isEmpty ? width : scale(page.oldestAt ?? from);
    if (emptyWidth > LEAST_HATCH_PX) {
      hatch(context, 0, rateTop, emptyWidth, rateBottom - rateTop, theme.line, NO_DATA_HATCH);
    }
    // Also for an empty log, to remove the buttons of the log before it.
    drawBlocks(context, page, layout);
    if (!page.isEmpty) {
      this.#paintRate(context, layout);
      // The table of events covers the plots, so their window would say nothing.
      if (page.selection.hasEvents) this.#paintShownTime(context, layout);
      else this.#paintWindow(context, layout);
    }
    fill(context, theme.line2, 0, rateBottom, width, 1);
    const { hover } = page.time;
    if (hover !== undefined) fill(context, theme.text, Math.round(scale(hover)), 0, 1, height);
  }

  /** Events per second, on a logarithmic scale. */
  #paintRate(context, { rateTop: top, rateBottom: bottom, to, scale }) {
    const { page } = this;
    const { overview, coverage } = page.store;
    const until = Math.min(page.knownUntil(), to);
    const toY = (rate) => bottom - Math.min(1, Math.log10(Math.max(1, rate)) / DECADES) * (bottom - top);
    for (let step = overview.first; step < overview.end && step * overview.stepMs < until; step++) {
      // The rate of an incomplete step would seem to fall, so it gets that of the step before it.
      const isIncomplete = (step + 1) * overview.stepMs > until - INCOMPLETE_MS;
      const wholeStep = isIncomplete ? step - 1 : step;
      const rate = (overview.count(wholeStep) / overview.stepMs) * 1_000;
      // Late events are counted when they arrive, which would look like a pause and then a burst.
      const isLate = coverage.isLate(wholeStep * overview.stepMs, (wholeStep + 1) * overview.stepMs);
      if (Number.isNaN(rate) && !isLate) continue;
      const x = Math.max(0, scale(step * overview.stepMs));
      const end = scale(Math.min(until, (step + 1) * overview.stepMs));
      // Neighbours overlap by half a pixel, so that no seam shows between them.
      if (isLate) hatch(context, x, top, end - x, bottom - top, theme.line, NO_DATA_HATCH);
      else fill(context, theme.fill, x, toY(rate), end - x + 0.5, bottom - toY(rate));
    }
  }

  #paintShownTime(context, { width, height, scale }) {
    const x = clamp(Math.round(scale(this.page.time.at)), 0, width - SHOWN_TIME_PX);
    fill(context, theme.text, x, WINDOW_TOP, SHOWN_TIME_PX, height - WINDOW_TOP);
  }

  #paintWindow(context, { width, height, scale }) {
    const [from, to] = this.page.time.range(this.page.sizes.width);
    const end = Math.min(width, Math.round(scale(to)));
    const x = Math.max(0, Math.min(Math.round(scale(from)), end - LEAST_WINDOW_PX));
    const windowHeight = height - WINDOW_TOP;
    faintly(context, WINDOW_ALPHA, () => fill(context, theme.text, x, WINDOW_TOP, end - x, windowHeight - 1));
    frame(context, x, WINDOW_TOP, end - x, windowHeight - 0.5, theme.text, WINDOW_LINE);
  }

  #drawAxis({ left, width, from, to, scale }) {
    const { page } = this;
    const endLabelWidth = page.time.file ? CLOCK_LABEL_PX : NOW_LABEL_PX;
    const tickCount = page.isPhone ? 2 : tickCountIn(width);
    const hasRoom = ({ at }) => scale(at) > AXIS_START_PX && scale(at) < width - endLabelWidth;
    const shown = ticks(from, to, tickCount).filter(hasRoom);
    const labels = shown.map(({ at, text }) => ({ x: left + scale(at), text }));
    setLabels(byId("timeline-axis"), [...labels, { x: left + width, text: page.endLabel, className: "end" }]);
  }

  #drawRateText({ left, width }) {
    const { sizes, isEmpty, isOld, time } = this.page;
    const rate = eventRate(this.page, time.at);
    // The 0 of an empty daemon must not stay until its first whole step.
    if (isEmpty || !Number.isNaN(rate)) this.#lastRate = rate;
    const shown = isEmpty ? 0 : this.#lastRate;
    const hasRoom = sizes.total > sizes.x + width;
    const text = hasRoom && !isOld && !Number.isNaN(shown) ? `${formatCount(Math.round(shown))} events/s` : "";
    setText(byId("rate"), text);
    setStyles(byId("rate"), { left: left + width + RATE_GAP });
  }

  #describeSlider({ from, to }) {
    const { time, isOld } = this.page;
    const seconds = (at) => Math.round((at - from) / 1_000);
    const prefix = time.isLive && !time.file && !isOld ? "live, " : "";
    setSlider(this.root, seconds(time.at), seconds(to), prefix + formatClock(time.at));
  }

  #press(event) {
    const isMainButton = event.button === 0;
    if (!this.#layout || this.page.isEmpty || !isMainButton) return;
    this.root.setPointerCapture(event.pointerId);
    this.#isDragging = true;
    this.#goToPointer(event);
  }

  #move(event) {
    if (this.#isDragging) this.#goToPointer(event);
    else if (event.pointerType === "mouse" && this.#layout) this.page.hover(() => this.#instantOf(event));
  }

  #goToPointer(event) {
    const { page } = this;
    const { width, from, to } = this.#layout;
    const instant = this.#instantOf(event);
    const msPerPixel = (to - from) / width;
    if (instant >= page.time.now - msPerPixel * LIVE_PX) page.goLive();
    else page.goTo(instant);
  }

  #instantOf({ clientX }) {
    const { width, from, to } = this.#layout;
    const x = clamp(clientX - this.root.getBoundingClientRect().left, 0, width);
    return from + (x / width) * (to - from);
  }
}

/** The place and the times of the line. It is below the plots, and as wide. On a phone, it has the whole width. */
export function layoutOf(/** @type {Page} */ page, root) {
  const { sizes, isPhone } = page;
  const margin = sizes.hasReadouts ? WIDE_MARGIN : NARROW_MARGIN;
  const left = isPhone ? NARROW_MARGIN : margin + sizes.x;
  const width = isPhone ? root.clientWidth : sizes.width;
  const heights = isPhone ? PHONE : USUAL;
  const [from, to] = page.bufferRange();
  return { ...heights, left, width, from, to, scale: scaleOf(from, to, width) };
}
