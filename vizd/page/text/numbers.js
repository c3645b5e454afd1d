/**
 * Numbers and durations as the page writes them. Pure.
 *
 * Each `format` function takes a number, or null, undefined or NaN for an unknown value, which is written `–`, never 0.
 * Durations are truncated, not rounded: `5 s` means at least 5 s.
 */

/** The text for an unknown value. */
export const UNKNOWN = "–";

const SECOND_MS = 1_000;
export const MINUTE_MS = 60_000;
export const HOUR_MS = 3_600_000;
export const DAY_MS = 86_400_000;
/** The units of durations, the largest first. */
const UNITS = [
  { name: "d", ms: DAY_MS },
  { name: "h", ms: HOUR_MS },
  { name: "min", ms: MINUTE_MS },
  { name: "s", ms: SECOND_MS },
];

export const isKnown = (value) => Number.isFinite(value);
/** `1,240`: a comma before each group of three digits. `Intl` would do the same, but slowly. */
const grouped = (value) => value.toFixed(0).replace(/\B(?=(\d{3})+$)/g, ",");

/** `4 s`, `1 min 25 s`, `2 h 5 min`, `3 d 4 h`. A duration below 0, from a clock that is off, counts as 0. */
export function formatDuration(ms) {
  if (!isKnown(ms)) return UNKNOWN;
  if (ms < MINUTE_MS) return `${Math.max(0, Math.floor(ms / SECOND_MS))} s`;
  const [large, small] = UNITS.filter((unit) => unit.ms <= ms);
  const first = `${grouped(Math.floor(ms / large.ms))} ${large.name}`;
  const rest = Math.floor((ms % large.ms) / small.ms);
  return rest ? `${first} ${rest} ${small.name}` : first;
}

/** The first part of `formatDuration`, where there is no room for more: `1 min`. */
export const formatShortDuration = (ms) => formatDuration(ms).split(" ").slice(0, 2).join(" ");

/** As `formatDuration`, with tenths under 10 s: `5.1 s`. For details. */
export function formatExactDuration(ms) {
  if (!isKnown(ms) || ms >= 10 * SECOND_MS) return formatDuration(ms);
  return `${(Math.max(0, Math.floor(ms / 100)) / 10).toFixed(1)} s`;
}

/** A latency: `< 1 ms`, `328 ms`, `1,240 ms`, and `12 s` from 10 s on. */
export function formatMs(ms) {
  if (!isKnown(ms)) return UNKNOWN;
  if (ms < 1) return "< 1 ms";
  return ms < 10 * SECOND_MS ? `${grouped(ms)} ms` : formatDuration(ms);
}

/** `0.4/s`, `1,240/s`. */
export function formatRate(perSecond) {
  if (!isKnown(perSecond)) return UNKNOWN;
  if (perSecond < 10) return `${Number(perSecond.toFixed(1))}/s`;
  return `${formatCount(perSecond)}/s`;
}

/** `0.83`. */
export const formatRatio = (ratio) => (isKnown(ratio) ? ratio.toFixed(2) : UNKNOWN);

/** `62 %`, from a number between 0 and 100. */
export const formatPercent = (percent) => (isKnown(percent) ? `${Math.round(percent)} %` : UNKNOWN);

/** `64 MB`, `1.2 GB`: powers of 1000. */
export function formatBytes(bytes) {
  if (!isKnown(bytes)) return UNKNOWN;
  const [text, unit] = scaled(bytes, ["B", "kB", "MB", "GB", "TB", "PB"]);
  return `${text} ${unit}`;
}

/** `390 MiB`: the space of a disk, in the units of the daemon's sentences. */
export const formatSpace = (bytes) =>
  isKnown(bytes) ? scaled(bytes, ["B", "KiB", "MiB", "GiB", "TiB", "PiB"], 1_024).join(" ") : UNKNOWN;

/** `1,240`, `218k` from 10,000 on, `1.2M`. */
export function formatCount(count) {
  if (!isKnown(count)) return UNKNOWN;
  return count < 10_000 ? grouped(count) : scaled(count, ["", "k", "M", "G"]).join("");
}

/** `[text, unit]`; scaled values below 10 have one decimal. A value that rounds to 1000 becomes 1 of the next unit. */
function scaled(value, units, base = 1_000) {
  let unit = 0;
  while (unit < units.length - 1 && Math.round(value) >= 1_000) {
    value /= base;
    unit++;
  }
  // From 9.95 on, a value would be rounded to `10.0`.
  if (unit > 0 && value < 9.95) return [value.toFixed(1).replace(/\.0$/, ""), units[unit]];
  return [grouped(value), units[unit]];
}

/** "1 shard", "24 shards". */
export const formatShards = (count) => (isKnown(count) ? `${formatCount(count)} ${plural(count, "shard")}` : UNKNOWN);

export const plural = (count, noun) => (count === 1 ? noun : `${noun}s`);
