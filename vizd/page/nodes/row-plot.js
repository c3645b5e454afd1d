/** One node over time: one measure with its axis, its verdict at the upper edge, and hatches where there is no data. */
import { MEASURES } from "../data/measures.js";
import { lookOf } from "../data/model.js";
import { setHidden } from "../ui/dom.js";
import { clipped, dotted, faintly, fill, hatch, prepare, stroke } from "../ui/draw.js";
import { theme } from "../ui/theme.js";

/** The space above and below the curve. */
const [TOP, BOTTOM] = [12, 7];
const AXIS_GAP = 6;
const SPARK_HEIGHT = 16;
/** Readings come every few seconds. */
const STALL_NEAR_MS = 10_000;

/**
 * @param {CanvasRenderingContext2D} context @param {Plot} place @param {any} node of the model @param {Page} page
 * @param {{field: string, shareOf: (value: number) => number, ticks: any[]}} measure
 */
export function paintRow(context, place, node, page, { field, shareOf, ticks }) {
  const { from, until, scale } = place;
  const { series, coverage, clusterHistory } = page.store;
  const spans = [];
  clusterHistory.nodes.get(node.id)?.between(from, until, (from, to, status) => spans.push({ from, to, status }));
  const silent = spans.filter((each) => ["dead", "unreachable", "left"].includes(each.status));
  const isSilent = (at) => silent.some((each) => at >= each.from && at < each.to);
  const toY = (value) => place.y + TOP + (place.height - TOP - BOTTOM) * (1 - Math.min(1, Math.max(0, shareOf(value))));
  const curve = (of) => runs(series, node.id, of, MEASURES[field].joinMs, place, toY, isSilent);
  const stepPx = (series.stepMs / (place.to - from)) * place.width;
  const hasAxis = !(node.isWatched && MEASURES[field].isOfStorage);
  if (hasAxis) paintAxis(context, place, ticks, toY);
  clipped(context, place.x, place.y, place.width, place.height, () => {
    context.lineJoin = "round";
    for (const other of [...(MEASURES[field].others ?? [])].reverse()) {
      const colour = other.isFailure ? theme.red : theme.line2;
      for (const points of curve(other.field)) paintArea(context, points, stepPx, toY(0), colour);
    }
    for (const points of curve(field)) {
      trace(context, points, stepPx);
      stroke(context, theme.mark, 1.2);
      for (const [x, width, limit] of overLimit(field, place, node, page)) {
        clipped(context, x, place.y, width, Math.round(toY(limit)) - place.y, () => paintOver(context, points, stepPx));
      }
    }
    for (const [from, to] of coverage.holes(node.id, place.from, until)) {
      for (const [begin, end] of without(from, to, silent)) paintHole(context, place, scale(begin), scale(end), true);
    }
    for (const { status, from, to } of spans) paintStatus(context, place, status, scale(from), scale(to));
    for (const { from_ms: from, to_ms: to } of coverage.losses(node.id)) {
      const end = Math.max(scale(to), scale(from) + 3);
      hatch(context, scale(from), place.y + 1, end - scale(from), 5, theme.mark, 4);
    }
  });
}

/** The ticks at the left of the plot, and a dotted line at the upper one. */
function paintAxis(context, { x, width }, ticks, toY) {
  // Setting a font makes the browser compute the styles of the page.
  if (context.textAlign !== "right")
    Object.assign(context, { font: `11px ${theme.font}`, textAlign: "right", textBaseline: "middle" });
  for (const [value, text] of ticks) {
    context.fillStyle = theme.faint;
    context.fillText(text, x - AXIS_GAP, toY(value));
  }
  dotted(context, x, x + width, Math.round(toY(ticks.at(-1)[0])), theme.line2);
}

/**
 * `[x, width, limit]` of the parts of a curve that are amber above their limit. Pressure counts only while writes stall:
 * real nodes report much of it as high.
 */
function overLimit(field, { x, width, from, to, scale }, node, { store, writePressure }) {
  if (field === "p99") return store.fsyncLimitMs < Infinity ? [[x, width, store.fsyncLimitMs]] : [];
  if (field !== "pressure" || node.limit === undefined) return [];
  const spans = [];
  for (const stall of writePressure.runs) {
    const [begin, end] = [stall.from - STALL_NEAR_MS, stall.to + STALL_NEAR_MS];
    if (stall.node !== node.id || end < from || begin > to) continue;
    if (spans.at(-1)?.[1] >= begin) spans.at(-1)[1] = end;
    else spans.push([begin, end]);
  }
  return spans.map(([begin, end]) => [scale(begin), scale(end) - scale(begin), node.limit]);
}

/** The parts of [from, to) outside of `spans`, which are in the order of time. */
function without(from, to, spans) {
  const parts = [];
  for (const each of spans) {
    if (each.to <= from || each.from >= to) continue;
    if (each.from > from) parts.push([from, each.from]);
    from = Math.max(from, each.to);
  }
  return from < to ? [...parts, [from, to]] : parts;
}

function paintHole(context, { y, height }, from, to, isCovering) {
  const [x, width] = [Math.floor(from), Math.max(3, Math.ceil(to) - Math.floor(from))];
  if (isCovering) fill(context, theme.bg, x, y + 1, width, height - 1);
  faintly(context, 0.55, () => hatch(context, x, y + 1, width, height - 1, theme.hatch, 7, 1.2));
}

function paintStatus(context, place, status, from, to) {
  const width = Math.max(3, to - from);
  if (status === "dead" || status === "unreachable") paintHole(context, place, from, to, false);
  if (lookOf(status).colour) fill(context, theme.amber, from, place.y + 1, width, 4);
  else if (status === "left") dotted(context, from, to, place.y + 3, theme.faint);
}

/** Points of a curve, in runs without holes. */
function runs(series, id, field, joinMs, place, toY, isSilent) {
  const found = [];
  const step = series.stepMs;
  let run;
  let before = -Infinity;
  for (const index of series.steps(Math.floor(place.from / step) - 1, place.until)) {
    const value = series.value(id, field, index);
    const at = index * step;
    if (isSilent(at)) run = undefined;
    if (Number.isNaN(value) || isSilent(at)) continue;
    if (!run || at - before > Math.max(joinMs, step)) found.push((run = []));
    run.push([place.scale(at + step / 2), toY(value)]);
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
  stroke(context, isOver ? theme.amber : theme.mark, 1.3);
}
