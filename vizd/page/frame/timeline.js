/**
 * The time line: the whole history buffer with its incidents and the events per second. It is dragged to see an earlier
 * time.
 */
import { endOf, lossText } from "../data/incidents.js";
import { clamp, sortedBy } from "../data/lists.js";
import { hasAffected, wasOnlyAtRisk } from "../data/stake.js";
import { formatClock, formatCount, formatMinute } from "../text/numbers.js";
import {
  byId,
  nested,
  onClick,
  setAttributes,
  setHidden,
  setLabels,
  setSlider,
  setStyles,
  setText,
  showEach,
} from "../ui/dom.js";
import { faintly, fill, frame, hatch, prepare, scaleOf, stripes, ticks } from "../ui/draw.js";
import { theme } from "../ui/theme.js";

/** `[height, top and bottom of the events, top and height of the blocks]`. */
const USUAL = { height: 74, rate: [44, 72], block: [10, 24] };
const PHONE = { height: 42, rate: [26, 42], block: [0, 24] };
const LEAST_WINDOW_PX = 7;
const DECADES = 4;
/** The width of the area that represents the present. */
const LIVE_PX = 3;

export class Timeline {
  #lastRate = NaN;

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
    this.left = isPhone ? 16 : (place.hasReadouts ? 20 : 16) + place.x;
    setStyles(this.node, isPhone ? { left: "", width: "" } : { left: this.left, width });
    const context = prepare(this.canvas, width, height);
    setHidden(byId("timeline-note"), !page.before);
    setText(byId("timeline-note"), page.before ? `Nothing is stored before ${formatClock(page.before)}.` : "");
    const begin = page.isEmpty ? width : scale(page.oldestAt ?? from);
    if (begin > 2) hatch(context, 0, sizes.rate[0], begin, sizes.rate[1] - sizes.rate[0], theme.line, 7);
    if (!page.isEmpty) {
      this.#drawBlocks(context, scale, width);
      this.#paintRate(context, scale);
      this.#paintWindow(context, scale, width, height);
    }
    fill(context, theme.line2, 0, sizes.rate[1], width, 1);
    const { hover } = page.time;
    if (hover !== undefined) fill(context, theme.text, Math.round(scale(hover)), 0, 1, height);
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

  #drawBlocks(context, scale, width) {
    const { page, left } = this;
    const [top, height] = this.sizes.block;
    const selected = page.time.isLive && page.selection.incident === undefined ? undefined : page.incident?.id;
    const blocks = blocksOf(page.store.incidents.byId.values(), scale, width, page.knownUntil());
    // Blocks overlap. Grey ones must not hide the others.
    for (const { incident, x, end } of sortedBy(blocks, (each) =>
      Number(colourOf(each.incident, selected) !== "base"),
    )) {
      if (wasOnlyAtRisk(incident)) stripes(context, x, top + 2, end - x, height - 4);
      else fill(context, theme[colourOf(incident, selected)], x, top + 2, end - x, height - 4);
    }
    const make = (target) => onClick(nested("button span"), (event) => this.#open(target(), event));
    showEach(byId("blocks"), targetsOf(blocks, width), make, (button, target) => {
      setText(button.firstChild, targetText(target));
      setAttributes(button, { "data-right": target.x > width / 2 });
      setStyles(button, { left: left + target.x, width: target.end - target.x, top, height });
    });
  }

  /** Open the incident that is nearest to the pointer; with a key, the newest one. */
  #open({ blocks }, { detail, clientX }) {
    const x = detail ? clientX - this.node.getBoundingClientRect().left : Infinity;
    const nearest = sortedBy(blocks.toReversed(), (each) => Math.max(0, each.x - x, x - each.end))[0];
    this.page.openIncident(nearest.incident);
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
    setText(byId("rate"), hasRate ? `${formatCount(Math.round(this.#lastRate))} events/s` : "");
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

const LEAST_BLOCK_PX = 4;
/** A finger can hit this width. */
const LEAST_TARGET_PX = 24;
const MAX_NAMED = 4;

/** `{incident, x, end}` of each incident in the plot, from the left. Those that last end at the time `until`. */
export function blocksOf(incidents, scale, width, until) {
  return sortedBy(incidents, (each) => each.from_ms).flatMap((incident) => {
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
      Object.assign(target, {
        blocks: before.blocks,
        x: Math.min(target.x, before.x),
        end: Math.max(target.end, before.end),
      });
    }
    targets.push(target);
  }
  return targets;
}

/** A line for each of the newest incidents. Those that may have lost writes are preferred. */
export function targetText({ blocks }) {
  const incidents = blocks.map((each) => each.incident);
  const named = sortedBy(incidents, (each) => Number(Boolean(lossText(each)))).slice(-MAX_NAMED);
  const lines = named.map((each) => `${formatMinute(each.from_ms)} ${each.title} ${lossText(each)}`.trim());
  return [...lines, ...(incidents.length > MAX_NAMED ? [`and ${incidents.length - MAX_NAMED} more`] : [])].join("\n");
}

/** The name of its colour in the theme. */
function colourOf(incident, selected) {
  if (hasAffected(incident)) return "red";
  if (endOf(incident) === undefined) return "amber";
  return incident.id === selected ? "text" : "base";
}
