/**
 * What the plots share: canvases, hatches, lines, frames, the ticks of a time axis, and the spacing of labels.
 *
 * All lengths are CSS pixels. A line is drawn at `y + 0.5`, the middle of a pixel, so that it is sharp.
 */
import { formatClock, formatMinute } from "../text/clocks.js";
import { HOUR_MS, MINUTE_MS } from "../text/numbers.js";
import { setStyles } from "./dom.js";
import { theme } from "./theme.js";

/** How far the background of a selected row reaches into the margins of its section. */
const OUTSET = 20;
/** A span of time is drawn at least this wide, so that a short one can be seen. */
export const LEAST_SPAN = 3;
/** The distance between the lines of the hatch for times without data. */
export const NO_DATA_HATCH = 7;
/** The same for small areas, such as what is not known about a shard. */
export const DENSE_HATCH = 4;
/** A higher resolution would only cost memory. */
const MAX_PIXEL_RATIO = 3;
/** The bar at the left of an open row. */
const OPEN_BAR_WIDTH = 3;
const PARTITION_WIDTH = 3;
const PARTITION_DASHES = [7, 4];
const DOT_EVERY = 4;
const STRIPE_EVERY = 4;
const STRIPE_WIDTH = 2;
/** With more cached hatches, most are left over from another theme or screen, and the cache is cleared. */
const MAX_PATTERNS = 32;

/** A function that maps the times from `from` to `to` onto `width` pixels after `x`. */
export function scaleOf(from, to, width, x = 0) {
  return (at) => x + ((at - from) / (to - from)) * width;
}

/** Resize and clear a canvas, and return its context, in which a unit is a CSS pixel. */
export function prepare(canvas, width, height) {
  const ratio = Math.min(window.devicePixelRatio || 1, MAX_PIXEL_RATIO);
  const deviceWidth = Math.round(width * ratio);
  const deviceHeight = Math.round(height * ratio);
  if (canvas.width !== deviceWidth || canvas.height !== deviceHeight) {
    Object.assign(canvas, { width: deviceWidth, height: deviceHeight });
    setStyles(canvas, { width, height });
  }
  const context = canvas.getContext("2d");
  context.setTransform(ratio, 0, 0, ratio, 0, 0);
  context.clearRect(0, 0, width, height);
  return context;
}

/** As `prepare`, with `OUTSET` on both sides. */
export function prepareOutset(canvas, width, height) {
  const context = prepare(canvas, width + 2 * OUTSET, height);
  context.translate(OUTSET, 0);
  return context;
}

export function fill(context, colour, x, y, width, height) {
  context.fillStyle = colour;
  context.fillRect(x, y, width, height);
}

/** Stroke the current path. */
export function stroke(context, colour, lineWidth, dashes = []) {
  Object.assign(context, { strokeStyle: colour, lineWidth });
  context.setLineDash(dashes);
  context.stroke();
}

/** Call `paint`, which then changes only this rectangle. */
export function clipped(context, x, y, width, height, paint) {
  context.save();
  context.beginPath();
  context.rect(x, y, width, height);
  context.clip();
  paint();
  context.restore();
}

/** The line above the row of a node, and its background if the node is open or pointed at. */
export function paintRowGround(context, /** @type {Page} */ page, node, y, height) {
  const { total } = page.sizes;
  const isOpen = page.isOpen(node);
  if (isOpen || page.pointedNode === node) fill(context, theme.raise, -OUTSET, y + 1, total + 2 * OUTSET, height - 1);
  if (isOpen) fill(context, theme.text, -OUTSET, y + 1, OPEN_BAR_WIDTH, height - 1);
  fill(context, theme.line, 0, y, total, 1);
}

/** The line between the two sides of a partition. */
export function paintPartition(context, from, to, y) {
  context.beginPath();
  context.moveTo(from, y + 0.5);
  context.lineTo(to, y + 0.5);
  stroke(context, theme.amber, PARTITION_WIDTH, PARTITION_DASHES);
}

const patterns = new Map();

/** Fill a rectangle with rising diagonal lines, `every` pixels apart. They continue in neighbouring rectangles. */
export function hatch(context, x, y, width, height, colour, every = 6, lineWidth = 1) {
  if (width > 0 && height > 0) fill(context, pattern(context, colour, every, lineWidth), x, y, width, height);
}

/**
 * Fill a rectangle for a shard with a `stake` (see `stake.js`): red for no writes, red stripes for a risk, and a grey
 * hatch for what is not known.
 */
export function paintStake(context, stake, x, y, width, height) {
  if (stake === "no") fill(context, theme.red, x, y, width, height);
  else if (stake === "risk") stripes(context, x, y, width, height);
  else hatch(context, x, y, width, height, theme.hatch, DENSE_HATCH);
}

/** Upright red lines, at multiples of their distance, so that neighbours continue them. */
export function stripes(context, x, y, width, height) {
  fill(context, theme["red-wash"], x, y, width, height);
  for (let left = Math.floor(x / STRIPE_EVERY) * STRIPE_EVERY; left < x + width; left += STRIPE_EVERY) {
    const start = Math.max(x, left);
    const end = Math.min(left + STRIPE_WIDTH, x + width);
    fill(context, theme.red, start, y, Math.max(0, end - start), height);
  }
}

/** The fill style of a hatch. Each is made once. */
function pattern(context, colour, every, lineWidth) {
  // The horizontal scale, which `prepare` has set to the pixel ratio.
  const ratio = context.getTransform().a;
  const key = `${colour}/${every}/${lineWidth}/${ratio}`;
  if (!patterns.has(key)) {
    // The tile is in device pixels.
    const size = Math.round(every * ratio);
    const created = context.createPattern(hatchTile(size, colour, lineWidth * ratio), "repeat");
    created.setTransform(new DOMMatrix().scale(every / size));
    if (patterns.size > MAX_PATTERNS) patterns.clear();
    patterns.set(key, created);
  }
  return patterns.get(key);
}

function hatchTile(size, colour, lineWidth) {
  const tile = document.createElement("canvas");
  tile.width = size;
  tile.height = size;
  const context = tile.getContext("2d");
  // The lines of the neighbouring tiles reach into the corners of this one.
  for (const shift of [-size, 0, size]) {
    context.moveTo(shift - size, 2 * size);
    context.lineTo(shift + 2 * size, -size);
  }
  stroke(context, colour, lineWidth);
  return tile;
}

/** A dotted horizontal line. The dots are at multiples of their distance, so that they stay when `from` moves. */
export function dotted(context, from, to, y, colour) {
  context.beginPath();
  context.moveTo(Math.ceil(from / DOT_EVERY) * DOT_EVERY, y + 0.5);
  context.lineTo(to, y + 0.5);
  stroke(context, colour, 1, [1, DOT_EVERY - 1]);
}

/** The outline of a rectangle, drawn on its inside. */
export function frame(context, x, y, width, height, colour, lineWidth) {
  context.beginPath();
  context.rect(x + lineWidth / 2, y + lineWidth / 2, width - lineWidth, height - lineWidth);
  stroke(context, colour, lineWidth);
}

/** Draw with reduced opacity. */
export function faintly(context, alpha, paint) {
  context.globalAlpha = alpha;
  paint();
  context.globalAlpha = 1;
}

/** The possible distances between two ticks. Longer ones are whole hours. */
const STEPS_MS = [5, 10, 15, 30, 60, 120, 300, 600, 900, 1_800].map((seconds) => seconds * 1_000);

/** The number of ticks on an axis of this width. A label with seconds needs 80 pixels. */
export const tickCountIn = (width) => Math.min(6, width / 80);

/** At most about `count` ticks in [from, to], `{at, text}`: hours and minutes, with seconds where steps are shorter. */
export function ticks(from, to, count) {
  const leastMs = (to - from) / count;
  const step = STEPS_MS.find((stepMs) => stepMs >= leastMs) ?? Math.ceil(leastMs / HOUR_MS) * HOUR_MS;
  const format = step % MINUTE_MS === 0 ? formatMinute : formatClock;
  const found = [];
  // Ticks are aligned in UTC. Zone offsets are multiples of 15 minutes, so the local times are round enough.
  for (let at = Math.ceil(from / step) * step; at <= to; at += step) found.push({ at, text: format(at) });
  return found;
}

/**
 * Change the coordinate `axis` of sorted `items` so that they are at least `pitch` apart, and from `first` to `last`.
 * Those for which there is no room end up before `first`.
 */
export function moveApart(items, axis, first, last, pitch) {
  let least = first;
  for (const item of items) {
    item[axis] = Math.max(item[axis], least);
    least = item[axis] + pitch;
  }
  let most = last;
  for (const item of items.toReversed()) {
    item[axis] = Math.min(item[axis], most);
    most = item[axis] - pitch;
  }
}
