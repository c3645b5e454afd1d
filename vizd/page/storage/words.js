/** The words of the lanes and of the heat map. Pure. */
import { sum } from "../data/lists.js";
import { STAKE_WORDS } from "../data/stake.js";
import { formatClock, formatTenths } from "../text/clocks.js";
import { formatBytes, formatCount, formatExactDuration, formatMs, formatRate, formatShards } from "../text/numbers.js";
import { extentOf, isMark } from "./bars.js";

/** By kind, the words for one and for several. */
const NOUNS = {
  fsync: ["fsync", "fsyncs"],
  flush: ["flush", "flushes"],
  compaction: ["compaction", "compactions"],
  stall: ["write stall", "write stalls"],
  roll: ["WAL roll", "WAL rolls"],
  election: ["election won", "elections won"],
};
const REASONS = {
  MemtableSize: "the memtable was full",
  WalAge: "the WAL was old",
  Manual: "it was requested",
  L0Files: "too many files in L0",
  Memory: "memory pressure",
};
/** By the `end` of a span, the words before its duration. */
const ENDS = {
  done: "Took",
  running: "Still running after",
  failed: "Failed: no end after",
  restarted: "End not known: the node restarted after",
  stopped: "End not known: the node stopped after",
  lost: "End not known: events are missing after",
};

const capitalized = (text) => text[0].toUpperCase() + text.slice(1);
const listed = (...parts) => parts.filter(Boolean).join(", ");
const lines = (...sentences) => `${sentences.filter(Boolean).join(".\n")}.`;
const lengthText = (ms) => (ms < 1_000 ? formatMs(ms) : formatExactDuration(ms));
/** A maximum or a sum of durations. It is only a lower bound if some of its spans are `unfinished`. */
const boundText = (ms, unfinished) => (unfinished ? `≥ ${lengthText(ms)}` : lengthText(ms));
const withLevel = (noun, level) => capitalized(Number.isFinite(level) ? `${noun} L${level}` : noun);
const bytesText = (bytes, word) => bytes > 0 && `${formatBytes(bytes)} ${word}`;
/** NoriKV reports the output of a compaction as its input, too. */
const inputText = (bytes, outBytes) => bytes !== outBytes && bytesText(bytes, "in");

export const counted = (count, kind) => `${formatCount(count)} ${NOUNS[kind][count === 1 ? 0 : 1]}`;
export const timesText = ({ from, to }) => `${formatClock(from)} to ${formatClock(to)}`;
export const laneName = ({ kind, level }) => withLevel(NOUNS[kind][1], level);
export const laneValue = ({ count, unfinished, longest_ms: ms }) =>
  listed(formatCount(count), ms && `max ${boundText(ms, unfinished)}`);

/**
 * The name of a node above its lanes, and why they may be empty. `replicas` are those of the open shard at the shown
 * time. The list is empty if they are not known.
 */
export function titleText({ id, title }, isSilent, replicas = []) {
  // The lanes of a replica that has moved away end like those of one that has died.
  if (replicas.length && !replicas.includes(id)) return `${title}: not a known replica at this time`;
  return isSilent ? `${title}: no storage events` : title;
}

/** What a bar of `barsOf` stands for, in a few lines. */
export function barText(bar) {
  const { span, count, unfinished } = bar;
  // Marks that the daemon has merged have no details, even if there is only one.
  if (count === 1 && !span.count) return spanText(span);
  const all = lines(listed(counted(count, span.kind), timesText(bar), unfinished && `${unfinished} without an end`));
  return isMark(span) ? all : `${all} The longest:\n${spanText(span)}`;
}

function spanText(span) {
  const { kind, level, shard, term, reason } = span;
  const name = withLevel(NOUNS[kind][0], level);
  return lines(
    listed(name, shard !== null && `shard ${shard}`, term && `term ${term}`, `at ${formatTenths(extentOf(span).from)}`),
    !isMark(span) && durationText(span),
    reason && `Reason: ${REASONS[reason] ?? reason}`,
    kind === "stall" && `Files in L0: up to ${span.max_file_count}, limit ${span.threshold}`,
    listed(
      inputText(span.in_bytes, span.out_bytes),
      bytesText(span.out_bytes, "out"),
      bytesText(span.bytes, "in the segment"),
    ),
  );
}

function durationText(span) {
  if (span.start_unknown) return "Only its end was reported";
  const length = lengthText(span.until_ms - span.from_ms);
  if (span.kind !== "stall") return `${ENDS[span.end]} ${length}`;
  return span.end === "done" ? `${length} until its last report` : `${length}, and it may last longer`;
}

/** For each kind of span in the lanes of a node, `[count, rest]`: `["26 flushes", "40 MB in, 31 MB out"]`. */
export function totalTexts(lanes) {
  const kinds = new Set(lanes.filter((lane) => !isMark(lane)).map((lane) => lane.kind));
  const flushed = lanes.find((lane) => lane.kind === "flush")?.out_bytes;
  return [...kinds].map((kind) => {
    const total = (field) => sum(lanes.filter((lane) => lane.kind === kind).map((lane) => lane[field]));
    const extra = kind === "compaction" && flushed && total("out_bytes") / flushed;
    const rest = listed(
      total("failed") && `${formatCount(total("failed"))} failed`,
      inputText(total("in_bytes"), total("out_bytes")),
      bytesText(total("out_bytes"), "out"),
      extra && `write amplification ${(1 + extra).toFixed(1)}×`,
      kind === "stall" && stallsText(total("total_ms"), total("unfinished")),
    );
    return [counted(total("count"), kind), rest];
  });
}

function stallsText(totalMs, unfinished) {
  // A stall has no length until its second report.
  if (unfinished && !totalMs) return "duration not known";
  // Shards can stall at the same time, so the sum may be longer than the window.
  return `sum of durations ${boundText(totalMs, unfinished)}`;
}

/** A column of `fsyncColumns`. `bounds` has the lower bound of each bucket. */
export function fsyncText(column, bounds) {
  const { counts } = column;
  const range = (index) =>
    bounds[index + 1]
      ? `${formatCount(bounds[index])} to ${formatMs(bounds[index + 1])}`
      : `over ${formatMs(bounds[index])}`;
  return lines(
    listed(counted(sum(counts), "fsync"), timesText(column)),
    `Most often: ${range(counts.indexOf(Math.max(...counts)))}`,
    `Slowest: ${range(counts.length - 1)}`,
  );
}

/** `240 operations/s on all replicas`: each of them counts a write. */
export const rateText = (rate, metric) => formatRate(rate).replace("/", ` ${metric}/`) + " on all replicas";

/** A cell or a stop of `heatBands`. */
export function cellText(cell, metric) {
  const what = cell.stake ? STAKE_WORDS[cell.stake] : rateText(cell.rate, metric);
  return lines(`Shard ${cell.shard}: ${what}`, timesText(cell));
}

/** How many shards of the map have a time in red. Only a few of them are named. Empty for fewer than two. */
export function stoppedText(bands) {
  const stops = bands.flatMap((band) => band.stops);
  const { size } = new Set(stops.map((stop) => stop.shard));
  if (size < 2) return "";
  const isCertain = stops.every((stop) => stop.stake === "no");
  return `${formatShards(size)} stopped${isCertain ? "" : " or were at risk"} in this time.`;
}

/** The words after the name of the shard of `hottestAt`. */
export function hottestText({ rate, others, since, isEarlier }, metric) {
  const start = `${formatClock(since)}${isEarlier ? " or earlier" : ""}`;
  const state = since === undefined ? "is the busiest" : `has been hot since ${start}`;
  return ` ${state}: ${rateText(rate, metric)}. The others average ${formatRate(others)}.`;
}
