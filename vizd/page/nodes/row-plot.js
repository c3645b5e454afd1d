/** One node over time: one measure with its axis, its verdict at the upper edge, and hatches where there is no data. */
import { clamp } from "../data/lists.js";
import { MEASURES } from "../data/measures.js";
import { lookOf } from "../data/model.js";
import { setHidden } from "../ui/dom.js";
import { clipped, dotted, faintly, fill, hatch, prepare, stroke } from "../ui/draw.js";
import { theme } from "../ui/theme.js";

/** The space above and below the curve. */
const TOP = 12;
const BOTTOM = 7;
const AXIS_GAP = 6;
const SPARK_HEIGHT = 16;
/** Readings come every few seconds. */
const STALL_NEAR_MS = 10_000;
/** With these verdicts, a node has no curve. */
const SILENT_VERDICTS = ["dead", "unreachable", "left"];

/**
 * @param {CanvasRenderingContext2D} context
 * @param {Plot} plot
 * @param {any} node of the model
 * @param {Page} page
 * @param {{field: string, shareOf: (value: number) => number, ticks: any[]}} measure
 */
export function paintRow(context, plot, node, page, { field, shareOf, ticks }) {
  const { clusterHistory, coverage } = page.store;
  const spans = [];
  clusterHistory.nodes
    .get(node.id)
    ?.between(plot.from, plot.until, (from, to, status) => spans.push({ from, to, status }));
  const silent = spans.filter(({ status }) => SILENT_VERDICTS.includes(status));
  const toY = (value) => plot.y + TOP + (plot.height - TOP - BOTTOM) * (1 - clamp(shareOf(value), 0, 1));
  const isAvailable = !node.isWatched || !MEASURES[field].isOfStorage;
  if (isAvailable) paintAxis(context, plot, ticks, toY);
  clipped(context, plot.x, plot.y, plot.width, plot.height, () => {
    paintCurves(context, plot, node, page, { field, toY, silent });
    paintClosedStream(context, plot, coverage.holes(node.id, plot.from, plot.until), silent);
    for (const { status, from, to } of spans) paintStatus(context, plot, status, plot.scale(from), plot.scale(to));
    paintLosses(context, plot, coverage.losses(node.id));
  });
}

/** The curve of the measure, over the areas of the requests that have not succeeded. */
function paintCurves(context, plot, node, /** @type {Page} */ page, { field, toY, silent }) {
  const { series } = page.store;
  const { joinMs, others = [] } = MEASURES[field];
  const isSilent = (at) => silent.some(({ from, to }) => at >= from && at < to);
  const runsOf = (name) => runs(series, node.id, name, joinMs, plot, toY, isSilent);
  const stepPx = (series.stepMs / (plot.to - plot.from)) * plot.width;
  context.lineJoin = "round";
  for (const other of others.toReversed()) {
    const colour = other.isFailure ? theme.red : theme.line2;
    for (const points of runsOf(other.field)) paintArea(context, points, stepPx, toY(0), colour);
  }
  for (const points of runsOf(field)) {
    trace(context, points, stepPx);
    stroke(context, theme.mark, 1.2);
    for (const [x, width, limit] of overLimit(field, plot, node, page)) {
      clipped(context, x, plot.y, width, Math.round(toY(limit)) - plot.y, () => paintOver(context, points, stepPx));
    }
  }
}

/** Hatch the times in which the stream of a node was closed, unless its verdict explains that. */
function paintClosedStream(context, plot, holes, silent) {
  for (const [from, to] of holes) {
    for (const [start, end] of without(from, to, silent))
      paintHole(context, plot, plot.scale(start), plot.scale(end), true);
  }
}

function paintLosses(context, { y, scale }, losses) {
  for (const { from_ms: from, to_ms: to } of losses) {
    const end = Math.max(scale(to), scale(from) + 3);
    hatch(context, scale(from), y + 1, end - scale(from), 5, theme.mark, 4);
  }
}

/** The ticks at the left of the plot, and a dotted line at the upper one. */
function paintAxis(context, { x, width }, ticks, toY) {
  // Setting a font makes the browser compute the styles of the page.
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

/**
 * `[x, width, limit]` of the parts of a curve that are amber above their limit. Pressure counts only while writes
 * stall: real nodes report much of it as high.
 */
function overLimit(field, { x, width, from, to, scale }, node, { store, writePressure }) {
  if (field === "p99") return store.fsyncLimitMs < Infinity ? [[x, width, store.fsyncLimitMs]] : [];
  if (field !== "pressure" || node.limit === undefined) return [];
  const spans = [];
  for (const stall of writePressure.runs) {
    const start = stall.from - STALL_NEAR_MS;
    const end = stall.to + STALL_NEAR_MS;
    if (stall.node !== node.id || end < from || start > to) continue;
    const last = spans.at(-1);
    if (last?.end >= start) last.end = end;
    else spans.push({ start, end });
  }
  return spans.map(({ start, end }) => [scale(start), scale(end) - scale(start), node.limit]);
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

function paintHole(context, { y, height }, from, to, isCovering) {
  const x = Math.floor(from);
  const width = Math.max(3, Math.ceil(to) - x);
  if (isCovering) fill(context, theme.bg, x, y + 1, width, height - 1);
  faintly(context, 0.55, () => hatch(context, x, y + 1, width, height - 1, theme.hatch, 7, 1.2));
}

function paintStatus(context, plot, status, from, to) {
  const width = Math.max(3, to - from);
  if (status === "dead" || status === "unreachable") paintHole(context, plot, from, to, false);
  if (lookOf(status).colour) fill(context, theme.amber, from, plot.y + 1, width, 4);
  else if (status === "left") dotted(context, from, to, plot.y + 3, theme.faint);
}

/** Points of a curve, in runs without holes. */
function runs(series, id, field, joinMs, plot, toY, isSilent) {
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
    run.push([plot.scale(at + step / 2), toY(value)]);
    before = at;
  }
  return found;
}

function trace(context, points, stepPx) {
  context.beginPath();
  context.moveTo(points[0][0] - stepPx / 2, points[0][1]);
  for (const [x, y] of points) context.lineTo(x, y);
  context.lineTo(points.at(-1)[0] + stepPx / 2, points.at(-1)[1]);
}

function paintOver(context, points, stepPx) {
  trace(context, points, stepPx);
  stroke(context, theme.amber, 2.4);
}

function paintArea(context, points, stepPx, bottom, colour) {
  trace(context, points, stepPx);
  context.lineTo(points.at(-1)[0] + stepPx / 2, bottom);
  context.lineTo(points[0][0] - stepPx / 2, bottom);
  context.fillStyle = colour;
  context.fill();
}

/** How a measurement has changed: a curve without axes. It is hidden if there are fewer than two `values`. */
export function paintSpark(canvas, width, values, isOver = false) {
  setHidden(canvas, values.length < 2);
  if (values.length < 2) return;
  const context = prepare(canvas, width, SPARK_HEIGHT);
  const most = Math.max(...values) || 1;
  context.beginPath();
  values.forEach((value, index) => {
    context.lineTo((index / (values.length - 1)) * width, SPARK_HEIGHT - 2 - (value / most) * (SPARK_HEIGHT - 4));
  });
  const colour = isOver ? theme.amber : theme.mark;
  stroke(context, colour, 1.3);
}
