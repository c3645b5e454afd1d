/**
 * The time axis below a plot. The pointed or shown time and the present always have labels. Round times
 * have one where there is room. Lengths are CSS pixels.
 */
import { formatClock } from "../text/clocks.js";
import { setLabels } from "../ui/dom.js";
import { ticks } from "../ui/draw.js";

/** A label, such as `12:07:11`, and one of its characters. */
const LABEL_WIDTH = 64;
const CHARACTER_WIDTH = 8;
/** Round times this near to an end of the axis get no label. */
const MARGIN = 24;

export function drawAxis(/** @type {Page} */ page, /** @type {Plot} */ plot, axis) {
  const { from, to, scale } = plot;
  const main = mainLabels(page, plot);
  const hasRoom = ({ x }) => {
    const isInside = x > plot.x + MARGIN && x < plot.x + plot.width - MARGIN;
    return isInside && main.every((label) => Math.abs(middleOf(label) - x) > LABEL_WIDTH);
  };
  const tickCount = plot.isPhone ? 3 : 6;
  const round = ticks(from, to, tickCount).map(({ at, text }) => ({ x: scale(at), text }));
  setLabels(axis, [...round.filter(hasRoom), ...main]);
}

function mainLabels(/** @type {Page} */ { time, endLabel }, /** @type {Plot} */ plot) {
  const labels = [];
  const addTime = (at, className) => labels.push({ x: plot.scale(at), text: formatClock(at), className });
  if (time.hover !== undefined) addTime(time.hover, "at");
  else if (!time.isLive) addTime(time.instant, "at inv");
  const right = plot.x + plot.width;
  const isEndCovered = labels.some(({ x }) => x > right - LABEL_WIDTH);
  if (time.isLive && !isEndCovered) labels.push({ x: right, text: endLabel, className: "end" });
  return labels;
}

/** Labels are centred on their position, but the one at the end of the axis ends there. */
function middleOf({ x, text, className }) {
  return className === "end" ? x - (CHARACTER_WIDTH * text.length) / 2 : x;
}
