/**
 * One node over time: fsync p99 above, write pressure below, its verdict at the upper edge, and hatches where there is
 * no data.
 */
import { formatMs } from "../text/numbers.js";
import { dotted, hatch, prepare } from "../ui/draw.js";
import { theme } from "../ui/theme.js";

/** The position of the curves, as shares of the row's height. */
const [FSYNC_TOP, FSYNC_SHARE, PRESSURE_SHARE] = [0.14, 0.5, 0.3];
const BOTTOM = 5;
/** In lower rows the limit has no label. */
const LABELLED_ROW = 60;
/** Curves continue over a short time without a measurement. Nodes report their write pressure less often. */
const JOIN_MS = { p99: 6_000, pressure: 20_000 };
/** Readings come every few seconds. */
const STALL_NEAR_MS = 10_000;

/**
 * @param {CanvasRenderingContext2D} context
 * @param {{x: number, y: number, width: number, height: number, from: number, to: number, since: number, until: number, hasPressure: boolean, fsyncLimitMs: number}} place
 *   something is known from `since` to `until` (ms)
 * @param {object} node of the model @param {{store: object, writePressure: object}} data
 */
export function paintRow(context, place, node, { store, writePressure }) {
  const scale = (at) => place.x + ((at - place.from) / (place.to - place.from)) * place.width;
  const spans = statusSpans(store.clusterHistory, node.id, place);
  const silent = spans.filter((each) => ["dead", "unreachable", "left"].includes(each.status));
  const isSilent = (at) => silent.some((each) => at >= each.from && at < each.to);
  context.save();
  context.beginPath();
  context.rect(place.x, place.y, place.width, place.height);
  context.clip();
  if (place.hasPressure) paintPressure(context, place, scale, store.series, node, isSilent, writePressure);
  paintFsync(context, place, scale, store.series, node.id, isSilent);
  for (const [from, to] of store.coverage.holes(node.id, place.from, place.until)) {
    for (const [begin, end] of without(from, to, silent)) paintHole(context, place, scale(begin), scale(end), true);
  }
  for (const { status, from, to } of spans) paintStatus(context, place, status, scale(from), scale(to));
  for (const { from_ms: from, to_ms: to } of node.losses ?? []) {
    context.fillStyle = theme.mark;
    for (let x = Math.floor(scale(from)); x < Math.max(scale(to), scale(from) + 3); x += 4) context.fillRect(x, place.y + 1, 2, 3);
  }
  context.restore();
}

function statusSpans(clusterHistory, id, { from, until }) {
  const spans = [];
  clusterHistory.nodes.get(id)?.between(from, until, (begin, end, status) => spans.push({ from: begin, to: end, status }));
  return spans;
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
  if (isCovering) {
    context.fillStyle = theme.bg;
    context.fillRect(x, y + 1, width, height - 1);
  }
  context.globalAlpha = 0.55;
  hatch(context, x, y + 1, width, height - 1, theme.hatch, 7, 1.2);
  context.globalAlpha = 1;
}

function paintStatus(context, place, status, from, to) {
  const width = Math.max(3, to - from);
  if (status === "dead") {
    paintHole(context, place, from, to, false);
    context.fillStyle = theme.red;
    context.fillRect(from, place.y + 1, width, 4);
  } else if (status === "unreachable") {
    paintHole(context, place, from, to, false);
    hatch(context, from, place.y + 1, width, 5, theme.red, 6, 2);
  } else if (status === "partitioned") hatch(context, from, place.y + 1, width, 5, theme.amber, 6, 2);
  else if (status === "left") dotted(context, from, to, place.y + 3, theme.faint);
}

/** Points of a curve, in runs without holes. */
function runs(series, id, field, place, scale, toY, isSilent) {
  const found = [];
  const step = series.stepMs;
  let run;
  let before = -Infinity;
  for (let index = Math.max(series.first, Math.floor(place.from / step) - 1); index <= series.newest(place.until); index++) {
    const value = series.value(id, field, index);
    const at = index * step;
    if (isSilent(at)) run = undefined;
    if (Number.isNaN(value) || isSilent(at)) continue;
    if (!run || at - before > Math.max(JOIN_MS[field], step)) found.push((run = []));
    run.push([scale(at + step / 2), toY(value), value]);
    before = at;
  }
  return found;
}

function trace(context, points, stepPx) {
  context.beginPath();
  context.moveTo(points[0][0] - stepPx / 2, points[0][1]);
  for (const [x, y] of points) context.lineTo(x, y);
  context.lineTo(points[points.length - 1][0] + stepPx / 2, points[points.length - 1][1]);
}

function paintFsync(context, place, scale, series, id, isSilent) {
  const top = place.y + place.height * FSYNC_TOP;
  const height = place.height * (place.hasPressure ? FSYNC_SHARE : FSYNC_SHARE + PRESSURE_SHARE);
  const toY = (ms) => top + height * (1 - Math.min(3, Math.log10(Math.max(1, ms))) / 3);
  const limit = Math.round(toY(place.fsyncLimitMs)) + 0.5;
  const stepPx = (series.stepMs / (place.to - place.from)) * place.width;
  const found = runs(series, id, "p99", place, scale, toY, isSilent);
  const isOver = (points) => points.some(([, , ms]) => ms > place.fsyncLimitMs);
  if (place.fsyncLimitMs < Infinity) dotted(context, place.x, place.x + place.width, Math.floor(limit), theme.line2);
  context.lineJoin = "round";
  for (const points of found) {
    trace(context, points, stepPx);
    context.strokeStyle = theme.mark;
    context.lineWidth = 1.2;
    context.stroke();
    if (!isOver(points)) continue;
    context.save();
    context.beginPath();
    context.rect(place.x, place.y, place.width, limit - place.y + 0.5);
    context.clip();
    trace(context, points, stepPx);
    context.strokeStyle = theme.amber;
    context.lineWidth = 2.4;
    context.stroke();
    context.restore();
  }
  if (place.height >= LABELLED_ROW && found.some(isOver)) {
    context.font = `12px ${theme.font}`;
    context.fillStyle = theme.faint;
    context.fillText(`limit ${formatMs(place.fsyncLimitMs)}`, Math.max(place.x, scale(place.since)) + 2, limit - 4);
  }
}

/** Pressure above the limit of the node is amber only while its writes stall: real nodes report much of it as high. */
function paintPressure(context, place, scale, series, node, isSilent, writePressure) {
  const bottom = place.y + place.height - BOTTOM;
  const toY = (ratio) => bottom - Math.min(1, Math.max(0.02, ratio)) * place.height * PRESSURE_SHARE;
  const stepPx = (series.stepMs / (place.to - place.from)) * place.width;
  const stalls = writePressure.runs.filter((each) => each.node === node.id && each.to + STALL_NEAR_MS >= place.from && each.from <= place.to);
  for (const points of runs(series, node.id, "pressure", place, scale, toY, isSilent)) {
    trace(context, points, stepPx);
    context.lineTo(points[points.length - 1][0] + stepPx / 2, bottom);
    context.lineTo(points[0][0] - stepPx / 2, bottom);
    context.fillStyle = theme.fill;
    context.fill();
    if (node.limit === undefined || !stalls.length) continue;
    context.fillStyle = theme.amber;
    for (const [index, [x, y, ratio]] of points.entries()) {
      const at = place.from + ((x - place.x) / place.width) * (place.to - place.from);
      if (ratio <= node.limit || !stalls.some((each) => at >= each.from - STALL_NEAR_MS && at <= each.to + STALL_NEAR_MS)) continue;
      const end = Math.min((points[index + 1]?.[0] ?? x + stepPx) - stepPx / 2, x + stepPx * 6);
      context.fillRect(x - stepPx / 2, y - 1, Math.max(3, end - (x - stepPx / 2)), 2.4);
    }
  }
}

/** A curve without axes, as wide as its canvas: how a measurement has changed. @param {number[]} values NaN: none */
export function paintSpark(canvas, [width, height], values, isOver) {
  const context = prepare(canvas, width, height);
  const known = values.filter((each) => !Number.isNaN(each));
  if (known.length < 2) return;
  const most = Math.max(...known);
  context.beginPath();
  values.forEach((value, index) => {
    if (!Number.isNaN(value)) context.lineTo((index / (values.length - 1)) * width, height - 2 - (value / (most || 1)) * (height - 4));
  });
  context.strokeStyle = isOver ? theme.amber : theme.mark;
  context.lineWidth = 1.3;
  context.stroke();
}
