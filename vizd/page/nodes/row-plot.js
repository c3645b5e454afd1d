/**
 * One node over time: fsync p99 above, write pressure below, its verdict at the upper edge, and hatches where there is
 * no data.
 */
import { formatMs } from "../text/numbers.js";
import { setHidden } from "../ui/dom.js";
import { clipped, dotted, faintly, fill, hatch, prepare, stroke } from "../ui/draw.js";
import { theme } from "../ui/theme.js";

/** The position of the curves, as shares of the row's height. */
const [FSYNC_TOP, FSYNC_SHARE, PRESSURE_SHARE] = [0.14, 0.5, 0.3];
const BOTTOM = 5;
const SPARK_HEIGHT = 16;
/** In lower rows the limit has no label. */
const LABELLED_ROW = 60;
/** Curves continue over a short time without a measurement. Nodes report their write pressure less often. */
const JOIN_MS = { p99: 6_000, pressure: 20_000 };
/** Readings come every few seconds. */
const STALL_NEAR_MS = 10_000;

/** @param {CanvasRenderingContext2D} context @param {Plot} place @param {any} node of the model @param {Page} page */
export function paintRow(context, place, node, page) {
  const { from, until, scale } = place;
  const { series, coverage, clusterHistory } = page.store;
  const spans = [];
  clusterHistory.nodes.get(node.id)?.between(from, until, (from, to, status) => spans.push({ from, to, status }));
  const silent = spans.filter((each) => ["dead", "unreachable", "left"].includes(each.status));
  const isSilent = (at) => silent.some((each) => at >= each.from && at < each.to);
  const curve = (field, toY) => runs(series, node.id, field, place, toY, isSilent);
  const stepPx = (series.stepMs / (place.to - from)) * place.width;
  clipped(context, place.x, place.y, place.width, place.height, () => {
    if (!place.isPhone) paintPressure(context, place, curve, stepPx, node, page.writePressure);
    paintFsync(context, place, curve, stepPx, page);
    for (const [from, to] of coverage.holes(node.id, place.from, until)) {
      for (const [begin, end] of without(from, to, silent)) paintHole(context, place, scale(begin), scale(end), true);
    }
    for (const { status, from, to } of spans) paintStatus(context, place, status, scale(from), scale(to));
    for (const { from_ms: from, to_ms: to } of coverage.losses(node.id)) {
      const end = Math.max(scale(to), scale(from) + 3);
      for (let x = Math.floor(scale(from)); x < end; x += 4) fill(context, theme.mark, x, place.y + 1, 2, 3);
    }
  });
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
  if (status === "dead") fill(context, theme.red, from, place.y + 1, width, 4);
  else if (status === "unreachable") hatch(context, from, place.y + 1, width, 5, theme.red, 6, 2);
  else if (status === "partitioned") hatch(context, from, place.y + 1, width, 5, theme.amber, 6, 2);
  else if (status === "left") dotted(context, from, to, place.y + 3, theme.faint);
}

/** Points of a curve, in runs without holes. */
function runs(series, id, field, place, toY, isSilent) {
  const found = [];
  const step = series.stepMs;
  let run;
  let before = -Infinity;
  for (const index of series.steps(Math.floor(place.from / step) - 1, place.until)) {
    const value = series.value(id, field, index);
    const at = index * step;
    if (isSilent(at)) run = undefined;
    if (Number.isNaN(value) || isSilent(at)) continue;
    if (!run || at - before > Math.max(JOIN_MS[field], step)) found.push((run = []));
    run.push([place.scale(at + step / 2), toY(value), value]);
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

function paintFsync(context, place, curve, stepPx, { store, oldestAt }) {
  const { fsyncLimitMs } = store;
  const top = place.y + place.height * FSYNC_TOP;
  const height = place.height * (place.isPhone ? FSYNC_SHARE + PRESSURE_SHARE : FSYNC_SHARE);
  const toY = (ms) => top + height * (1 - Math.min(3, Math.log10(Math.max(1, ms))) / 3);
  const limit = Math.round(toY(fsyncLimitMs)) + 0.5;
  const found = curve("p99", toY);
  const isOver = (points) => points.some(([, , ms]) => ms > fsyncLimitMs);
  if (fsyncLimitMs < Infinity) dotted(context, place.x, place.x + place.width, Math.floor(limit), theme.line2);
  context.lineJoin = "round";
  for (const points of found) {
    trace(context, points, stepPx);
    stroke(context, theme.mark, 1.2);
    if (!isOver(points)) continue;
    clipped(context, place.x, place.y, place.width, limit - place.y + 0.5, () => {
      trace(context, points, stepPx);
      stroke(context, theme.amber, 2.4);
    });
  }
  if (place.height >= LABELLED_ROW && found.some(isOver)) {
    context.font = `12px ${theme.font}`;
    context.fillStyle = theme.faint;
    context.fillText(`limit ${formatMs(fsyncLimitMs)}`, Math.max(place.x, place.scale(oldestAt ?? 0)) + 2, limit - 4);
  }
}

/** Pressure above the limit of the node is amber only while its writes stall: real nodes report much of it as high. */
function paintPressure(context, place, curve, stepPx, node, writePressure) {
  const bottom = place.y + place.height - BOTTOM;
  const toY = (ratio) => bottom - Math.min(1, Math.max(0.02, ratio)) * place.height * PRESSURE_SHARE;
  const isShown = (each) => each.node === node.id && each.to + STALL_NEAR_MS >= place.from && each.from <= place.to;
  const stalls = writePressure.runs.filter(isShown);
  const isNearStall = (at) => stalls.some((each) => at >= each.from - STALL_NEAR_MS && at <= each.to + STALL_NEAR_MS);
  for (const points of curve("pressure", toY)) {
    trace(context, points, stepPx);
    context.lineTo(points.at(-1)[0] + stepPx / 2, bottom);
    context.lineTo(points[0][0] - stepPx / 2, bottom);
    context.fillStyle = theme.fill;
    context.fill();
    if (node.limit === undefined || !stalls.length) continue;
    context.fillStyle = theme.amber;
    for (const [index, [x, y, ratio]] of points.entries()) {
      const at = place.from + ((x - place.x) / place.width) * (place.to - place.from);
      if (ratio <= node.limit || !isNearStall(at)) continue;
      const end = Math.min((points[index + 1]?.[0] ?? x + stepPx) - stepPx / 2, x + stepPx * 6);
      context.fillRect(x - stepPx / 2, y - 1, Math.max(3, end - (x - stepPx / 2)), 2.4);
    }
  }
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
