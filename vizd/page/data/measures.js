/** The measures that the plot of a node can show, their scales, and which one is shown. Pure. */
import { formatMs, formatPercent, formatRate } from "../text/numbers.js";

/** From 1 ms to 10 ** `decades` ms. */
const logarithmic = (decades, middle) => ({
  shareOf: (ms) => Math.log10(Math.max(1, ms)) / decades,
  ticks: [1, middle].map((ms) => [ms, ms < 1_000 ? `${ms} ms` : `${ms / 1_000} s`]),
});

/** From 0 to `most`. */
const linear = (most, text) => ({
  shareOf: (value) => value / most,
  ticks: [
    [0, "0"],
    [most, text],
  ],
});

/**
 * By the field in `series.js`. `scale(highest, limit)` returns the share of the height for a value, and the ticks. A curve
 * continues over `joinMs` without a value. Only nodes that publish themselves report those that are `isOfStorage`.
 */
export const MEASURES = {
  p99: {
    title: "fsync p99",
    format: formatMs,
    scale: (_, limit) => logarithmic(3, limit > 1 && limit < 1_000 ? limit : 100),
    joinMs: 6_000,
    isOfStorage: true,
  },
  pressure: {
    title: "write pressure",
    format: (ratio) => formatPercent(ratio * 100),
    scale: () => linear(1, "100 %"),
    joinMs: 20_000,
    isOfStorage: true,
  },
  requests: {
    title: "requests",
    format: formatRate,
    scale: (highest) => linear(roundUp(highest), formatRate(roundUp(highest))),
    joinMs: 8_000,
  },
  latency: { title: "mean latency", format: formatMs, scale: () => logarithmic(4, 1_000), joinMs: 8_000 },
};

/** The next of 10, 20, 50, 100 and so on. */
function roundUp(value) {
  const power = 10 ** Math.max(1, Math.floor(Math.log10(value || 1)));
  return power * [1, 2, 5, 10].find((factor) => factor * power >= (value || 0));
}

/** The measure that an incident is about, by its cause. */
const BY_CAUSE = {
  "fsync-slow": "p99",
  "fsync-stopped": "p99",
  "write-pressure": "pressure",
  "stall-without-compaction": "pressure",
  "requests-failing": "requests",
};

/**
 * The field of the measure to show: the one that the user has chosen, that of the incident, or the first with data.
 * @param {string[]} offered those with data @param {boolean} isWatched all nodes are
 */
export function shownMeasure(offered, chosen, incident, isWatched) {
  const wanted = [chosen, BY_CAUSE[incident?.cause], "p99", "requests", ...offered];
  return wanted.find((each) => offered.includes(each)) ?? (isWatched ? "requests" : "p99");
}
