/**
 * The time line: the whole buffer, with a block for each incident, a curve of the events per second, and a frame around
 * the window of the plots. The user drags on it to see an earlier time. Lengths are CSS pixels.
 */
import { endOf, lossText } from "../data/incidents.js";
import { clamp, sortedBy } from "../data/lists.js";
import { hasAffected, wasOnlyAtRisk } from "../data/stake.js";
import { formatClock, formatCount, formatMinute } from "../text/numbers.js";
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
import { NO_DATA_HATCH, faintly, fill, frame, hatch, prepare, scaleOf, stripes, ticks } from "../ui/draw.js";
import { theme } from "../ui/theme.js";

/** The height of the plot, the edges of the curve of events, and the place of the blocks of incidents. */
const USUAL = { height: 74, rateTop: 44, rateBottom: 72, blockTop: 10, blockHeight: 24 };
const PHONE = { height: 42, rateTop: 26, rateBottom: 42, blockTop: 0, blockHeight: 24 };
/** The left margin of the page, without and with room for values beside the plots. */
const NARROW_MARGIN = 16;
const WIDE_MARGIN = 20;
/** A block is painted this much smaller than its button, at the top and at the bottom. */
const BLOCK_INSET = 2;
/** The frame around the window: its least width, its top, its line, and the opacity of its filling. */
const LEAST_WINDOW_PX = 7;
const WINDOW_TOP = 2;
const WINDOW_LINE = 1.5;
const WINDOW_ALPHA = 0.07;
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
  /** The last rate that was known. It stays while the next one loads. */
  #lastRate = NaN;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.node = byId("timeline-plot");
    this.canvas = byId("timeline-canvas");
    this.#listen();
  }

  draw() {
    const { page } = this;
    this.#layOut();
    const { width, heights } = this;
    const [from, to] = page.bufferRange();
    this.shown = { from, to };
    const scale = scaleOf(from, to, width);
    const context = prepare(this.canvas, width, heights.height);
    const note = page.isBeforeBuffer ? `Nothing is stored before ${formatClock(page.oldestAt)}.` : "";
    setHidden(byId("timeline-note"), !note);
    setText(byId("timeline-note"), note);
    const emptyWidth = page.isEmpty ? width : scale(page.oldestAt ?? from);
    if (emptyWidth > LEAST_HATCH_PX) {
      hatch(context, 0, heights.rateTop, emptyWidth, heights.rateBottom - heights.rateTop, theme.line, NO_DATA_HATCH);
    }
    if (!page.isEmpty) {
      this.#drawBlocks(context, scale, width);
      this.#paintRate(context, scale);
      this.#paintWindow(context, scale, width, heights.height);
    }
    fill(context, theme.line2, 0, heights.rateBottom, width, 1);
    const { hover } = page.time;
    if (hover !== undefined) fill(context, theme.text, Math.round(scale(hover)), 0, 1, heights.height);
    this.#drawAxis(scale);
    this.#drawRateText();
    this.#describeSlider();
  }

  /** It is below the plots of the nodes, and as wide. On a phone, it has the whole width. */
  #layOut() {
    const { sizes, isPhone } = this.page;
    if (isPhone) {
      this.heights = PHONE;
      this.width = this.node.clientWidth;
      this.left = NARROW_MARGIN;
      setStyles(this.node, { left: "", width: "" });
    } else {
      const margin = sizes.hasReadouts ? WIDE_MARGIN : NARROW_MARGIN;
      this.heights = USUAL;
      this.width = sizes.width;
      this.left = margin + sizes.x;
      setStyles(this.node, { left: this.left, width: this.width });
    }
  }

  /** Events per second, on a logarithmic scale. */
  #paintRate(context, scale) {
    const { page } = this;
    const { rateTop: top, rateBottom: bottom } = this.heights;
    const { overview } = page.store;
    const until = Math.min(page.knownUntil(), this.shown.to);
    const toY = (rate) => bottom - Math.min(1, Math.log10(Math.max(1, rate)) / DECADES) * (bottom - top);
    context.fillStyle = theme.fill;
    for (let step = overview.first; step < overview.end && step * overview.stepMs < until; step++) {
      // The rate of an incomplete step would seem to fall, so it gets that of the step before it.
      const isIncomplete = (step + 1) * overview.stepMs > until - INCOMPLETE_MS;
      const wholeStep = isIncomplete ? step - 1 : step;
      const rate = (overview.count(wholeStep) / overview.stepMs) * 1_000;
      if (Number.isNaN(rate)) continue;
      const x = Math.max(0, scale(step * overview.stepMs));
      const end = scale(Math.min(until, (step + 1) * overview.stepMs));
      // Neighbours overlap by half a pixel, so that no seam shows between them.
      context.fillRect(x, toY(rate), end - x + 0.5, bottom - toY(rate));
    }
  }

  #paintWindow(context, scale, width, height) {
    const [from, to] = this.page.time.range(this.page.sizes.width);
    const end = Math.min(width, Math.round(scale(to)));
    const x = Math.max(0, Math.min(Math.round(scale(from)), end - LEAST_WINDOW_PX));
    const windowHeight = height - WINDOW_TOP;
    faintly(context, WINDOW_ALPHA, () => fill(context, theme.text, x, WINDOW_TOP, end - x, windowHeight - 1));
    frame(context, x, WINDOW_TOP, end - x, windowHeight - 0.5, theme.text, WINDOW_LINE);
  }

  #drawBlocks(context, scale, width) {
    const { page, left } = this;
    const { blockTop: top, blockHeight: height } = this.heights;
    const isChosenByUser = !page.time.isLive || page.selection.incident !== undefined;
    const selected = isChosenByUser ? page.incident?.id : undefined;
    const blocks = blocksOf(page.store.incidents.byId.values(), scale, width, page.knownUntil());
    // Blocks overlap. Grey ones must not hide the others.
    const isGrey = (block) => colourOf(block.incident, selected) === "base";
    const greyFirst = [...blocks.filter(isGrey), ...blocks.filter((block) => !isGrey(block))];
    const y = top + BLOCK_INSET;
    const paintedHeight = height - 2 * BLOCK_INSET;
    for (const { incident, x, end } of greyFirst) {
      if (wasOnlyAtRisk(incident)) stripes(context, x, y, end - x, paintedHeight);
      else fill(context, theme[colourOf(incident, selected)], x, y, end - x, paintedHeight);
    }
    const createButton = (currentTarget) => {
      const button = element("button", [element("span")]);
      return onClick(button, (event) => this.#open(currentTarget(), event));
    };
    showEach(byId("blocks"), targetsOf(blocks, width), createButton, (button, target) => {
      setText(button.firstChild, targetText(target));
      setAttributes(button, { "data-right": target.x > width / 2 });
      setStyles(button, { left: left + target.x, width: target.end - target.x, top, height });
    });
  }

  /** Open the incident that is nearest to the pointer; with a key, the newest one. */
  #open({ blocks }, { detail, clientX }) {
    const isByPointer = detail > 0;
    const x = isByPointer ? clientX - this.node.getBoundingClientRect().left : Infinity;
    const nearest = sortedBy(blocks.toReversed(), (block) => Math.max(0, block.x - x, x - block.end))[0];
    this.page.openIncident(nearest.incident);
  }

  #drawAxis(scale) {
    const { page, left, width } = this;
    const endLabelWidth = page.time.file ? CLOCK_LABEL_PX : NOW_LABEL_PX;
    const tickCount = page.isPhone ? 2 : 6;
    const hasRoom = ({ at }) => scale(at) > AXIS_START_PX && scale(at) < width - endLabelWidth;
    const shown = ticks(this.shown.from, this.shown.to, tickCount).filter(hasRoom);
    const labels = shown.map(({ at, text }) => ({ x: left + scale(at), text }));
    setLabels(byId("timeline-axis"), [...labels, { x: left + width, text: page.endLabel, className: "end" }]);
  }

  #drawRateText() {
    const { sizes, isEmpty, store, time } = this.page;
    const rate = isEmpty ? 0 : store.rate(time.at);
    if (!Number.isNaN(rate)) this.#lastRate = rate;
    const hasRoom = sizes.total > sizes.x + this.width;
    const text = hasRoom && !Number.isNaN(this.#lastRate) ? `${formatCount(Math.round(this.#lastRate))} events/s` : "";
    setText(byId("rate"), text);
    setStyles(byId("rate"), { left: this.left + this.width + RATE_GAP });
  }

  #describeSlider() {
    const { time } = this.page;
    const seconds = (at) => Math.round((at - this.shown.from) / 1_000);
    const prefix = time.isLive && !time.file ? "live, " : "";
    setSlider(this.node, seconds(time.at), seconds(this.shown.to), prefix + formatClock(time.at));
  }

  #listen() {
    const { page, node } = this;
    const at = (event) => {
      const x = event.clientX - node.getBoundingClientRect().left;
      return this.shown.from + (clamp(x, 0, this.width) / this.width) * (this.shown.to - this.shown.from);
    };
    const go = (event) => {
      const instant = at(event);
      const msPerPixel = (this.shown.to - this.shown.from) / this.width;
      if (instant >= page.time.now - msPerPixel * LIVE_PX) page.goLive();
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

const LEAST_BLOCK_PX = 4;
/** The least width of the button over a block, so that a finger can hit it. */
const LEAST_TARGET_PX = 24;
/** A button names at most this many incidents. */
const MAX_NAMED = 4;

/** `{incident, x, end}` of each incident in the plot, from the left. Those that last end at the time `until`. */
export function blocksOf(incidents, scale, width, until) {
  return sortedBy(incidents, (incident) => incident.from_ms).flatMap((incident) => {
    const end = Math.min(width, scale(endOf(incident) ?? until));
    const x = clamp(scale(incident.from_ms), 0, width - LEAST_BLOCK_PX);
    return end < 0 ? [] : [{ incident, x, end: Math.max(end, x + LEAST_BLOCK_PX) }];
  });
}

/** `{blocks, x, end}` of the buttons over the blocks. Buttons that would overlap are one. */
export function targetsOf(blocks, width) {
  const targets = [];
  for (const block of blocks) {
    const size = Math.max(LEAST_TARGET_PX, block.end - block.x);
    const x = clamp((block.x + block.end - size) / 2, 0, width - size);
    const target = { blocks: [block], x, end: x + size };
    while (targets.at(-1)?.end > target.x) {
      const before = targets.pop();
      before.blocks.push(...target.blocks);
      target.blocks = before.blocks;
      target.x = Math.min(target.x, before.x);
      target.end = Math.max(target.end, before.end);
    }
    targets.push(target);
  }
  return targets;
}

/** The text of a button: a line for each of its newest incidents. Those that may have lost writes are preferred. */
export function targetText({ blocks }) {
  const incidents = blocks.map((block) => block.incident);
  const withoutLoss = incidents.filter((incident) => !lossText(incident));
  const withLoss = incidents.filter(lossText);
  const named = [...withoutLoss, ...withLoss].slice(-MAX_NAMED);
  const lines = named.map((incident) =>
    `${formatMinute(incident.from_ms)} ${incident.title} ${lossText(incident)}`.trim(),
  );
  if (incidents.length > MAX_NAMED) lines.push(`and ${incidents.length - MAX_NAMED} more`);
  return lines.join("\n");
}

/** The name of an incident's colour in the theme. `selected` is the id of the one that the user has chosen. */
function colourOf(incident, selected) {
  if (hasAffected(incident)) return "red";
  if (endOf(incident) === undefined) return "amber";
  return incident.id === selected ? "text" : "base";
}
