/**
 * The time axis below a plot. The pointed or shown time and the present always have labels. Round times
 * have one where there is room. Lengths are CSS pixels.
 */
import { formatClock } from "../text/clocks.js";
import { formatDuration } from "../text/numbers.js";
import { setLabels } from "../ui/dom.js";
import { tickCountIn, ticks } from "../ui/draw.js";

/** A label, such as `12:07:11`, and one of its characters. */
const LABEL_WIDTH = 64;
const CHARACTER_WIDTH = 8;
/** Round times this near to an end of the axis get no label. */
const MARGIN = 24;
/** The middle of the shown time stays this far from the right edge, so that the window does not cut it. */
const LAST_TIME_MARGIN = 28;

export function drawAxis(/** @type {Page} */ page, /** @type {Plot} */ plot, axis) {
  const { from, to, scale } = plot;
  const main = mainLabels(page, plot);
  const distanceFrom = ({ text }) => Math.max(LABEL_WIDTH, (LABEL_WIDTH + CHARACTER_WIDTH * text.length) / 2);
  const hasRoom = ({ x }) => {
    const isInside = x > plot.x + MARGIN && x < plot.x + plot.width - MARGIN;
    return isInside && main.every((label) => Math.abs(middleOf(label) - x) > distanceFrom(label));
  };
  const tickCount = plot.isPhone ? 3 : tickCountIn(plot.width);
  const round = ticks(from, to, tickCount).map(({ at, text }) => ({ x: scale(at), text }));
  setLabels(axis, [...round.filter(hasRoom), ...main]);
}

function mainLabels(/** @type {Page} */ { time, endLabel }, /** @type {Plot} */ plot) {
  const labels = [];
  const mostX = plot.total - LAST_TIME_MARGIN;
  const addTime = (at, className) =>
    labels.push({ x: Math.min(plot.scale(at), mostX), text: formatClock(at), className });
  if (time.hover !== undefined) addTime(time.hover, "at");
  else if (!time.isLive) addTime(time.instant, "at inv");
  const right = plot.x + plot.width;
  const isEndCovered = labels.some(({ x }) => x > right - LABEL_WIDTH);
  if (time.isLive && !isEndCovered) labels.push({ x: right, text: endLabel, className: "end" });
  // A young log has less than the window.
  const storedMs = Math.min(plot.to, time.now) - time.oldest;
  if (storedMs < time.widthMs - 1_000 && storedMs >= 0) {
    const text = `${formatDuration(storedMs)} of data`;
    const isCovered = labels.some(({ x }) => x < CHARACTER_WIDTH * text.length + LABEL_WIDTH / 2);
    if (!isCovered) labels.push({ x: 0, text, className: "start" });
  }
  return labels;
}

/** Labels are centred on their position, except those at the start and the end of the axis. */
function middleOf({ x, text, className }) {
  const halfWidth = (CHARACTER_WIDTH * text.length) / 2;
  if (className === "start") return x + halfWidth;
  return className === "end" ? x - halfWidth : x;
}
