/**
 * Shapes on a canvas: hatches, dotted lines, frames. Coordinates are CSS pixels; the backing store has device pixels.
 */
import { formatClock } from "../text/numbers.js";

/** A 2d context as large as `width` x `height`, cleared. */
export function prepare(canvas, width, height) {
  const ratio = Math.min(window.devicePixelRatio || 1, 3);
  const [deviceWidth, deviceHeight] = [Math.round(width * ratio), Math.round(height * ratio)];
  if (canvas.width !== deviceWidth || canvas.height !== deviceHeight) {
    canvas.width = deviceWidth;
    canvas.height = deviceHeight;
    canvas.style.width = `${width}px`;
    canvas.style.height = `${height}px`;
  }
  const context = canvas.getContext("2d");
  context.setTransform(ratio, 0, 0, ratio, 0, 0);
  context.clearRect(0, 0, width, height);
  return context;
}

const patterns = new Map();

/** Lines from lower left to upper right, `every` pixels apart. The lines of neighbours meet. */
export function hatch(context, x, y, width, height, colour, every = 6, lineWidth = 1) {
  if (width <= 0 || height <= 0) return;
  context.fillStyle = pattern(context, colour, every, lineWidth);
  context.fillRect(x, y, width, height);
}

/** Pattern tiles are in device pixels. There are only a few, because there are few colours. */
function pattern(context, colour, every, lineWidth) {
  const { a: ratio } = context.getTransform();
  const key = `${colour}/${every}/${lineWidth}/${ratio}`;
  if (!patterns.has(key)) {
    const size = Math.round(every * ratio);
    const tile = document.createElement("canvas");
    tile.width = tile.height = size;
    const paint = tile.getContext("2d");
    paint.strokeStyle = colour;
    paint.lineWidth = lineWidth * ratio;
    paint.beginPath();
    for (const shift of [-size, 0, size]) {
      paint.moveTo(shift - size, 2 * size);
      paint.lineTo(shift + 2 * size, -size);
    }
    paint.stroke();
    const made = context.createPattern(tile, "repeat");
    made.setTransform(new DOMMatrix().scale(every / size));
    if (patterns.size > 32) patterns.clear();
    patterns.set(key, made);
  }
  return patterns.get(key);
}

/** A dotted horizontal line, one pixel on and three off, aligned with the page's left edge. */
export function dotted(context, from, to, y, colour, off = 3) {
  context.fillStyle = colour;
  const every = 1 + off;
  for (let x = Math.ceil(from / every) * every; x < to; x += every) context.fillRect(x, y, 1, 1);
}

/** A crisp rectangle's outline inside of [x, x + width). */
export function frame(context, x, y, width, height, colour, lineWidth = 1) {
  context.strokeStyle = colour;
  context.lineWidth = lineWidth;
  context.strokeRect(x + lineWidth / 2, y + lineWidth / 2, width - lineWidth, height - lineWidth);
}

/** Draw with reduced opacity. */
export function faintly(context, alpha, paint) {
  context.save();
  context.globalAlpha = alpha;
  paint();
  context.restore();
}

// The ticks of a time axis, at round times.

const STEPS_MS = [5, 10, 15, 30, 60, 120, 300, 600, 900, 1_800].map((seconds) => seconds * 1_000);

/** At most about `count` ticks in [from, to], `{at, text}`: hours and minutes, with seconds where steps are shorter. */
export function ticks(from, to, count) {
  const step = STEPS_MS.find((each) => (to - from) / each <= count) ?? STEPS_MS[STEPS_MS.length - 1];
  // Ticks are aligned in UTC. Zone offsets are multiples of 15 minutes, so the local times are round enough.
  const found = [];
  for (let at = Math.ceil(from / step) * step; at <= to; at += step) {
    found.push({ at, text: step % 60_000 ? formatClock(at) : formatClock(at).slice(0, 5) });
  }
  return found;
}
