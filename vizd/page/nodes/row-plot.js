/**
 * The plot of one node: the curve of a measure with its axis, the node's verdict at the upper edge, and hatches where
 * there is no data. Lengths are CSS pixels.
 */
import { clamp } from "../data/lists.js";
import { MEASURES } from "../data/measures.js";
import { lookOf } from "../data/model.js";
import { DENSE_HATCH, LEAST_SPAN, NO_DATA_HATCH, clipped, dotted, faintly, fill, hatch, stroke } from "../ui/draw.js";
import { isThin } from "../ui/layout.js";
import { theme } from "../ui/theme.js";
import { limitSpans } from "./limit-spans.js";

/** The space above and below the curve. */
const TOP = 12;
const BOTTOM = 7;
const THIN_MARGIN = 3;
/** The space between the texts of the axis and the plot. */
const AXIS_GAP = 6;
/** The width of the curve, and of its parts that are over a limit. */
const CURVE_WIDTH = 1.2;
const OVER_LIMIT_WIDTH = 2.4;
/** At the upper edge: the heights of the bar for a bad verdict and of the hatch for lost events. */
const VERDICT_HEIGHT = 4;
const LOSS_HEIGHT = 5;
/** The dotted line of a node that has left is this far below the edge. */
const LEFT_LINE_Y = 3;
const HOLE_ALPHA = 0.55;
const HOLE_LINE_WIDTH = 1.2;
/** With these verdicts, a node has no curve. */
const SILENT_VERDICTS = ["dead", "unreachable", "left"];

/**
 * Paint the plot of a node into the rectangle of `plot`.
 * @param {CanvasRenderingContext2D} context
 * @param {Plot} plot
 * @param {any} node of the model
 * @param {Page} page
 * @param {Measure} measure
 */
export function paintRow(context, plot, node, page, { field, shareOf, ticks }) {
  const { clusterHistory, coverage } = page.store;
  const verdicts = clusterHistory.nodes.get(node.id);
  const spans = [];
  verdicts?.between(plot.from, plot.until, (from, to, verdict) => spans.push({ from, to, verdict }));
  const silent = spans.filter(({ verdict }) => SILENT_VERDICTS.includes(verdict));
  const [top, bottom] = marginsOf(plot);
  const toY = (value) => plot.y + top + (plot.height - top - bottom) * (1 - clamp(shareOf(value), 0, 1));
  const isAvailable = !node.isWatched || !MEASURES[field].isOfStorage;
  if (isAvailable && !isThin(plot.height)) paintAxis(context, plot, ticks, toY);
  clipped(context, plot.x, plot.y, plot.width, plot.height, () => {
    paintCurves(context, plot, node, page, { field, toY, silent });
    paintClosedStream(context, plot, coverage.holes(node.id, plot.from, plot.until), silent);
    for (const { verdict, from, to } of spans) paintVerdict(context, plot, verdict, plot.scale(from), plot.scale(to));
    paintLosses(context, plot, coverage.losses(node.id));
  });
}

/** The space above and below the curve. On a phone, the line with the name is above it. */
function marginsOf({ height, isPhone }) {
  if (isThin(height)) return [THIN_MARGIN, THIN_MARGIN];
  return [isPhone ? BOTTOM : TOP, BOTTOM];
}

/** The curve of the measure, over the areas of the requests that have not succeeded. */
function paintCurves(context, plot, node, /** @type {Page} */ page, { field, toY, silent }) {
  const { series } = page.store;
  const { joinMs, others = [] } = MEASURES[field];
  const isSilent = (at) => silent.some(({ from, to }) => at >= from && at < to);
  const runsOf = (name) => curveRuns(series, node.id, name, { plot, joinMs, toY, isSilent });
  const stepPx = (series.stepMs / (plot.to - plot.from)) * plot.width;
  context.lineJoin = "round";
  for (const other of others.toReversed()) {
    const colour = other.isFailure ? theme.red : theme.line2;
    for (const points of runsOf(other.field)) paintArea(context, points, stepPx, toY(0), colour);
  }
  const limited = limitSpans(page, node, field, plot.from, plot.to);
  for (const points of runsOf(field)) {
    trace(context, points, stepPx);
    stroke(context, theme.mark, CURVE_WIDTH);
    // The curve is painted again in amber, but only in the area above the limit.
    for (const { start, end, limit } of limited) {
      const x = plot.scale(start);
      const height = Math.round(toY(limit)) - plot.y;
      clipped(context, x, plot.y, plot.scale(end) - x, height, () => paintOverLimit(context, points, stepPx));
    }
  }
}

/** Hatch the times in which the stream of a node was closed, unless its verdict explains that. */
function paintClosedStream(context, plot, holes, silent) {
  for (const [from, to] of holes) {
    for (const [start, end] of without(from, to, silent)) {
      paintHole(context, plot, plot.scale(start), plot.scale(end), { hidesCurve: true });
    }
  }
}

function paintLosses(context, { y, scale }, losses) {
  for (const { from_ms: from, to_ms: to } of losses) {
    const end = Math.max(scale(to), scale(from) + LEAST_SPAN);
    hatch(context, scale(from), y + 1, end - scale(from), LOSS_HEIGHT, theme.mark, DENSE_HATCH);
  }
}

/** The ticks at the left of the plot, and a dotted line at the upper one. */
function paintAxis(context, { x, width }, ticks, toY) {
  // Setting a font makes the browser compute the styles of the page. The alignment shows whether it is set already.
  if (context.textAlign !== "right") {
    context.font = `11px ${theme.font}`;
    context.textAlign = "right";
    context.textBaseline = "middle";
  }
  for (const [value, text] of ticks) {
    context.fillStyle = theme.faint;
    context.fillText(text, x - AXIS_GAP, toY(value));
  }
  const [upperValue] = ticks.at(-1);
  dotted(context, x, x + width, Math.round(toY(upperValue)), theme.line2);
}

/** The parts of [from, to) outside of `spans`, which are in the order of time. */
function without(from, to, spans) {
  const parts = [];
  for (const span of spans) {
    if (span.to <= from || span.from >= to) continue;
    if (span.from > from) parts.push([from, span.from]);
    from = Math.max(from, span.to);
  }
  return from < to ? [...parts, [from, to]] : parts;
}

/** Hatch the row from the position `left` to `right`, below the line at its top. */
function paintHole(context, { y, height }, left, right, { hidesCurve }) {
  const x = Math.floor(left);
  const width = Math.max(LEAST_SPAN, Math.ceil(right) - x);
  if (hidesCurve) fill(context, theme.bg, x, y + 1, width, height - 1);
  faintly(context, HOLE_ALPHA, () => {
    hatch(context, x, y + 1, width, height - 1, theme.hatch, NO_DATA_HATCH, HOLE_LINE_WIDTH);
  });
}

function paintVerdict(context, plot, verdict, left, right) {
  const width = Math.max(LEAST_SPAN, right - left);
  if (verdict === "dead" || verdict === "unreachable") paintHole(context, plot, left, right, { hidesCurve: false });
  if (lookOf(verdict).colour) fill(context, theme.amber, left, plot.y + 1, width, VERDICT_HEIGHT);
  else if (verdict === "left") dotted(context, left, right, plot.y + LEFT_LINE_Y, theme.faint);
}

/** The points `{x, y}` of a curve, in runs. A run ends when the node is silent, or has no value for `joinMs`. */
function curveRuns(series, id, field, { plot, joinMs, toY, isSilent }) {
  const found = [];
  const step = series.stepMs;
  let run;
  let before = -Infinity;
  for (const index of series.steps(Math.floor(plot.from / step) - 1, plot.until)) {
    const value = series.value(id, field, index);
    const at = index * step;
    if (isSilent(at)) {
      run = undefined;
      continue;
    }
    if (Number.isNaN(value)) continue;
    if (!run || at - before > Math.max(joinMs, step)) {
      run = [];
      found.push(run);
    }
    run.push({ x: plot.scale(at + step / 2), y: toY(value) });
    before = at;
  }
  return found;
}

/** Start a path through `points`. Each is in the middle of its step, so the path is half a step longer at both ends. */
function trace(context, points, stepPx) {
  const first = points[0];
  const last = points.at(-1);
  context.beginPath();
  context.moveTo(first.x - stepPx / 2, first.y);
  for (const { x, y } of points) context.lineTo(x, y);
  context.lineTo(last.x + stepPx / 2, last.y);
}

function paintOverLimit(context, points, stepPx) {
  trace(context, points, stepPx);
  stroke(context, theme.amber, OVER_LIMIT_WIDTH);
}

function paintArea(context, points, stepPx, bottom, colour) {
  trace(context, points, stepPx);
  context.lineTo(points.at(-1).x + stepPx / 2, bottom);
  context.lineTo(points[0].x - stepPx / 2, bottom);
  context.fillStyle = colour;
  context.fill();
}
