/** The measures that the plot of a node can show, their scales, and which one is shown. Pure. */
import { formatMs, formatPercent, formatRate, formatSpace } from "../text/numbers.js";

/** A scale from 1 ms to 10 ** `decades` ms, with ticks at 1 ms and at `middle` ms. */
const logarithmic = (decades, middle) => ({
  shareOf: (ms) => Math.log10(Math.max(1, ms)) / decades,
  ticks: [1, middle].map((ms) => [ms, tickText(ms)]),
  ends: [1, 10 ** decades].map(tickText),
});

const tickText = (ms) => (ms < 1_000 ? `${ms} ms` : `${ms / 1_000} s`);

/** Up to a second, with a tick at the limit for slow fsyncs if that is on the scale. */
function fsyncScale(_highest, limitMs) {
  const middleMs = limitMs > 1 && limitMs < 1_000 ? limitMs : 100;
  return logarithmic(3, middleMs);
}

/** A scale from 0 to `most`, whose upper tick has `text`. */
const linear = (most, text) => ({
  shareOf: (value) => value / most,
  ticks: [
    [0, "0"],
    [most, text],
  ],
  ends: ["0", text],
});

/** A measure that is a number per second. */
const rate = (title, others) => ({
  title,
  format: formatRate,
  scale: (highest) => linear(roundUp(highest), formatRate(roundUp(highest))),
  joinMs: 8_000,
  others,
});

/** The measure of the successful writes or reads. The answer "not leader" is usual, so it is no failure. */
const operation = (field) =>
  rate(field, [
    { field: `${field}Failed`, words: "fail", isFailure: true },
    { field: `${field}Unanswered`, words: "hang", isFailure: true },
    { field: `${field}NotLeader`, words: "not leader", isFailure: false },
  ]);

/** A measure from a node's disk probe or counters, which it sends each second. */
const reported = (measure, meaning) => ({ ...measure, meaning, joinMs: 3_000, isOfStorage: true });
const spaceScale = (highest) => linear(highest || 1, formatSpace(highest));

/**
 * The measures, by their field in `series.js`. Each has:
 *
 * - `title`, and perhaps a `meaning` that explains it.
 * - `format(value)`: returns a value as text.
 * - `scale(highest, limit)`: returns `shareOf(value)`, the share of the plot's height, `ticks` as `[value, text]`,
 *   and the texts of its two `ends`.
 * - `joinMs`: its curve continues over this time without a value.
 * - `isOfStorage`: watched nodes do not report it.
 * - `others`: the fields of unsuccessful requests that are shown with it.
 */
export const MEASURES = {
  p99: {
    title: "fsync p99",
    meaning: "fsync p99: 99 of 100 fsyncs take at most this long.",
    format: formatMs,
    scale: fsyncScale,
    joinMs: 6_000,
    isOfStorage: true,
  },
  pressure: {
    title: "write pressure",
    meaning: "Write pressure: in NoriKV, the share of writes among an engine's operations. It is not about space.",
    format: (ratio) => formatPercent(ratio * 100),
    scale: () => linear(1, "100 %"),
    joinMs: 20_000,
    isOfStorage: true,
  },
  free: reported({ title: "space", format: formatSpace, scale: spaceScale }, "The free space of the disk."),
  probe: reported({ title: "probe", format: formatMs, scale: () => logarithmic(4, 1_000) }, "The slowest disk probe."),
  engineWrites: reported(rate("writes/s"), "The writes of all replicas on the node. Each replica counts a write."),
  engineReads: reported(rate("reads/s"), "The reads of all replicas on the node."),
  writes: operation("writes"),
  reads: operation("reads"),
  requests: rate("requests", [{ field: "failed", words: "fail", isFailure: true }]),
  latency: { title: "mean latency", format: formatMs, scale: () => logarithmic(4, 1_000), joinMs: 8_000 },
};

/** The fields of a measure that is a rate: its own, and the others that are shown with it. */
export function rateFields(field) {
  const { others } = MEASURES[field];
  if (!others) return [];
  return [field, ...others.map((other) => other.field)];
}

export const RATE_FIELDS = Object.keys(MEASURES).flatMap(rateFields);

/** The first of 10, 20, 50, 100, 200 and so on that is not below `value`. */
function roundUp(value) {
  const power = 10 ** Math.max(1, Math.floor(Math.log10(value || 1)));
  return power * [1, 2, 5, 10].find((factor) => factor * power >= (value || 0));
}

/** The measure that an incident is about, by its cause. */
const BY_CAUSE = {
  "fsync-slow": "p99",
  "fsync-stopped": "p99",
  "disk-nearly-full": "free",
  "disk-running-out": "free",
  "disk-full": "free",
  "disk-hanging": "probe",
  "disk-failing": "probe",
  "writes-overdue": "engineWrites",
  "writes-lost": "engineWrites",
  "writes-missed": "engineWrites",
  "write-pressure": "pressure",
  "stall-without-compaction": "pressure",
  "writes-failing": "writes",
  "requests-failing": "requests",
};

/**
 * The field of the measure to show: the one that the user has chosen, that of the incident, or the first with data.
 * @param {string[]} offered those with data
 * @param {boolean} isWatched whether a node is watched; it decides only if no measure has data
 */
export function shownMeasure(offered, chosen, incident, isWatched) {
  const wanted = [chosen, BY_CAUSE[incident?.cause], "p99", "writes", "requests", ...offered];
  const fallback = isWatched ? "requests" : "p99";
  return wanted.find((field) => offered.includes(field)) ?? fallback;
}
