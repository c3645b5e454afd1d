/** The kinds of rows in the lanes, and how each is painted. Lengths are CSS pixels. */
import { sortedBy, sum } from "../data/lists.js";
import { paintWrites } from "../shards/history.js";
import { LEAST_SPAN, NO_DATA_HATCH, faintly, fill, hatch, stroke } from "../ui/draw.js";
import { theme } from "../ui/theme.js";
import { barsOf, extentOf, isMark, isUnfinished } from "./bars.js";
import { shadeOf } from "./heat.js";
import { LABEL, boxOf } from "./picture.js";
import { barText, counted, fsyncText, laneName, laneValue, timesText } from "./words.js";

/** A lane has as many tracks of this height as fit. */
const LEAST_TRACK = 7;
const MAX_TRACKS = 3;
/** A bar without an end needs this width for its outline. */
const LEAST_OUTLINE = 7;
const TEXT_INSET = 4;
/** The opacity of merged bars, and of those of other shards while one is pointed at. */
const FAINT = 0.3;
/** The ticks beside the fsyncs, in ms. */
const TICKS = new Map([
  [1, "1 ms"],
  [100, "100 ms"],
  [10, "10 ms"],
  [1_000, "1 s"],
  [10_000, "10 s"],
]);
export const TITLE_HEIGHT = 20;

const lineAbove =
  (colour) =>
  (context, { y, total }) =>
    fill(context, theme[colour], 0, y, total, 1);

/** The name of a node, above its lanes. */
export const titleRow = (label) => ({
  label,
  style: "title",
  height: TITLE_HEIGHT,
  items: [],
  paintGround: lineAbove("line2"),
});

/** The leaders and terms of a shard, and its times without writes. */
export function leaderRow({ leaders, writes }, name, /** @type {Plot} */ { from, until }) {
  const items = [];
  const addTerm = (start, end, { leader, term }) => {
    if (typeof leader !== "number" || end <= start) return;
    items.push({ from: start, to: end, text: term === null ? name(leader) : `${name(leader)}, term ${term}` });
  };
  leaders.between(from, until, (start, end, leadership) => {
    // The same node can win another term.
    addTerm(start, Math.min(end, leadership.updates?.times[0] ?? end), leadership);
    leadership.updates?.between(start, end, addTerm);
  });
  const paint = (context, area) => {
    const height = area.height - 2;
    for (const item of items) {
      const [left, width] = boxOf(area, item);
      fill(context, theme.fill, left, area.y, width - 1, height);
      paintText(context, item.text, theme.text, [left, area.y, width, height]);
    }
    // A shard can have a leader and take no writes, so the names stay readable.
    paintWrites(context, writes, { ...area, y: area.y + height - TEXT_INSET, height: TEXT_INSET + 1 });
  };
  const describe = (item) => `Led by ${item.text}.\n${timesText(item)}.`;
  return { key: "leader", label: "Leader", height: TITLE_HEIGHT + TEXT_INSET, items, paint, describe };
}

/**
 * The durations of a node's fsyncs as a heat map: the slower, the higher; the more, the stronger the colour.
 * @param scale all nodes share it: the `bounds` of the buckets, how many `buckets` are shown, the `most` fsyncs in a
 *   cell, and from which bucket on they are `slow`
 */
export function fsyncRow(columns, height, { bounds, buckets, most, slow }) {
  const yOf = (area, bucket) => Math.round(area.y + (height - 2) * (1 - bucket / buckets));
  const paintGround = (context, area) => {
    const taken = [];
    for (const [ms, text] of TICKS) {
      // Bucket 1 starts at 1 ms, and each further one at twice as much.
      const y = yOf(area, 1 + Math.log2(ms));
      if (y < area.y + TEXT_INSET || taken.some((other) => Math.abs(other - y) < LABEL)) continue;
      taken.push(y);
      fill(context, theme.line, area.x, y, area.width, 1);
      context.fillStyle = theme.faint;
      context.fillText(text, area.x - TEXT_INSET - context.measureText(text).width, y);
    }
  };
  const paint = (context, area) => {
    for (const column of columns) {
      const [left, width] = boxOf(area, column, 1);
      column.counts.forEach((count, bucket) => {
        if (!count) return;
        // The first shades are too faint for a single fsync, which can be the one that matters.
        const shade = Math.max(2, shadeOf(count / most));
        const [colour, alpha] =
          bucket >= slow ? [theme.amber, (shade + 1) / theme.heat.length] : [theme.heat[shade], 1];
        const top = yOf(area, bucket + 1);
        faintly(context, alpha, () => fill(context, colour, left, top, width, yOf(area, bucket) - top));
      });
    }
  };
  const value = counted(sum(columns.flatMap((column) => column.counts)), "fsync");
  return {
    label: "Fsyncs",
    value,
    height,
    items: columns,
    paintGround,
    paint,
    describe: (column) => fsyncText(column, bounds),
  };
}

/** A lane of `lanesOf`. With `namesShards`, each bar that has room shows its shard. */
export function barRow(lane, height, /** @type {Plot} */ plot, namesShards) {
  const { from, to, width } = plot;
  const mostTracks = Math.min(MAX_TRACKS, Math.floor(height / LEAST_TRACK));
  const bars = barsOf(lane.pieces, mostTracks, (LEAST_SPAN * (to - from)) / width);
  const tracks = 1 + Math.max(0, ...bars.map((bar) => bar.track));
  const pitch = Math.floor(Math.min((height - 2) / tracks, Math.max(LABEL, height / MAX_TRACKS)));
  const isStall = lane.kind === "stall";
  const paint = (context, area, pointedShard) => {
    const colour = isStall ? theme.amber : theme.mark;
    const isNarrowed = namesShards && pointedShard !== undefined;
    const topOf = (bar) => area.y + Math.ceil((height - tracks * pitch) / 2) + bar.track * pitch + 1;
    for (const bar of bars) {
      const [left, wide] = boxOf(area, bar);
      if (isNarrowed || looksMerged(bar, area))
        faintly(context, FAINT, () => fill(context, colour, left, topOf(bar), wide, pitch - 1));
    }
    for (const bar of bars) {
      const isShown = ({ span }) =>
        isNarrowed ? span.shard === pointedShard : span === bar.span || span.end === "failed";
      const place = { ...area, y: topOf(bar), height: pitch - 1 };
      for (const { span } of bar.pieces.filter(isShown)) paintSpan(context, place, span, colour, namesShards);
    }
  };
  const [named] = sortedBy(bars, ({ own }) => own.from - own.to);
  const style = isStall || lane.failed ? "amber" : undefined;
  const paintGround = lineAbove("line");
  return {
    label: laneName(lane),
    value: laneValue(lane),
    style,
    height,
    tracks,
    items: bars,
    named,
    hasFaintBars: bars.some((bar) => looksMerged(bar, plot)),
    paintGround,
    paint,
    describe: barText,
  };
}

/** Whether the bars that were merged into a bar reach beyond its longest one, which is painted over them. */
function looksMerged(bar, /** @type {Plot} */ plot) {
  const [, whole] = boxOf(plot, bar);
  const [, longest] = boxOf(plot, bar.own);
  return bar.count > 1 && whole > longest;
}

/** A dot for a mark, a full bar for a span that has ended, and otherwise an outline that is open at its end. */
function paintSpan(context, /** @type {Plot} */ area, span, colour, namesShard) {
  const { y, height } = area;
  const isOpen = isUnfinished(span);
  const [left, width] = boxOf(area, extentOf(span), isOpen ? LEAST_OUTLINE : LEAST_SPAN);
  context.beginPath();
  if (isMark(span)) {
    context.arc(left, y + height / 2, 1.5, 0, 2 * Math.PI);
    stroke(context, colour, 3);
    return;
  }
  fill(context, isOpen ? theme.bg : colour, left, y, width - 1, height);
  if (isOpen) {
    const right = left + width - 1;
    context.moveTo(right, y + 0.5);
    context.lineTo(left + 0.5, y + 0.5);
    context.lineTo(left + 0.5, y + height - 0.5);
    context.lineTo(right, y + height - 0.5);
    stroke(context, span.end === "failed" ? theme.amber : colour, 1);
  }
  const onBar = span.kind === "stall" ? "black" : theme.bg;
  if (namesShard && span.shard !== null)
    paintText(context, `shard ${span.shard}`, isOpen ? theme.text : onBar, [left, y, width, height]);
}

/** Write a text into a bar, if it fits. */
function paintText(context, text, colour, [left, top, width, height]) {
  if (height < LABEL - 3 || width < LABEL || context.measureText(text).width > width - 2 * TEXT_INSET) return;
  context.fillStyle = colour;
  context.fillText(text, left + TEXT_INSET, top + height / 2 + 0.5);
}

/** `[from, to]` of each time in a plot in which the stream of a node was closed, or has lost events. */
export function missingTimes(node, coverage, /** @type {Plot} */ { from, until }) {
  const losses = coverage.losses(node).filter((loss) => loss.to_ms >= from && loss.from_ms <= until);
  return [...coverage.holes(node, from, until), ...losses.map((loss) => [loss.from_ms, loss.to_ms])];
}

/** `row` as one of a node's lanes. The times in which events of the node are missing are hatched. */
export function ofNode(row, { id, title }, coverage) {
  const paint = (context, area, pointedShard) => {
    for (const [from, to] of missingTimes(id, coverage, area)) {
      const [left, width] = boxOf(area, { from, to });
      hatch(context, left, area.y, width, area.height, theme.line2, NO_DATA_HATCH);
    }
    row.paint(context, area, pointedShard);
  };
  return { ...row, key: `${id}/${row.label}`, group: title, paint };
}
