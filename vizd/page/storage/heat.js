/** Arranges an answer of `/api/storage/heat` as bands of cells, and finds the hottest shard. Pure. */
import { mean, sortedBy, sum } from "../data/lists.js";

/** The daemon counts in periods of this length. A step has one or more. */
export const PERIOD_MS = 5_000;
/** The scale reaches at least this multiple of the mean of all cells, so that an even load does not look hot. */
const LEAST_TOP = 8;
/** A shard is hot while it has this multiple of the mean of the other shards, plus a rate that is beyond chance. */
const HOT_FACTOR = 4;
const HOT_MARGIN = 5;
/** A step that has only just begun has no useful rate. */
const LEAST_COVERED_MS = 2_000;
/** More names of hot or stopped shards would not stand out. */
const MAX_NAMED = 4;

/** The index in `theme.heat` for a share of the scale. Only 0 has the first. The root keeps low values apart. */
export const shadeOf = (share) => Math.ceil(Math.sqrt(Math.min(1, share)) * 5);

/** A count per second; NaN in a step without data. */
const rateOf = (answer, count, step) => (count * 1_000) / answer.covered_ms[step];
const startOf = (answer, step) => answer.from + step * answer.step_ms;
const busiestOf = (shards, step) => shards.reduce((best, row) => (row.counts[step] > best.counts[step] ? row : best));

/**
 * Divide the shards into at most `most` bands. A band has
 * - `cells`: for each step, `{from, to, shard, rate}` of its busiest shard; `peak` is the highest of them
 * - `stops`: `{from, to, shard, stake}` for each time in which one of its shards took no writes, or probably none
 *
 * `top` is the rate at the end of the scale. A cell above `hotRate` stands out. `unknown` has
 * `{from, to}` of the steps without cells, except the first and the last, which may only be cut.
 */
export function heatBands(answer, most) {
  const { shards } = answer;
  const perBand = Math.ceil(shards.length / most);
  const bands = [];
  for (let first = 0; first < shards.length; first += perBand) {
    bands.push(bandOf(answer, shards.slice(first, first + perBand)));
  }
  const hotRate = LEAST_TOP * mean(bands.flatMap((band) => band.cells.map((cell) => cell.rate))) || 0;
  const top = Math.max(hotRate, ...bands.map((band) => band.peak?.rate ?? 0));
  const unknown = answer.covered_ms.flatMap((coveredMs, step, all) => {
    const isHole = coveredMs < LEAST_COVERED_MS && step > 0 && step < all.length - 1;
    return isHole ? { from: startOf(answer, step), to: startOf(answer, step + 1) } : [];
  });
  return { bands, perBand, hotRate, top, unknown };
}

function bandOf(answer, shards) {
  // Stops end at the time of the answer. A cell that reached the end of its step would show a recovery after them.
  const newestStep = answer.covered_ms.findLastIndex((coveredMs) => coveredMs > 0);
  const cells = answer.covered_ms.flatMap((coveredMs, step) => {
    if (coveredMs < LEAST_COVERED_MS) return [];
    const { shard, counts } = busiestOf(shards, step);
    const from = startOf(answer, step);
    const lengthMs = step === newestStep ? coveredMs : answer.step_ms;
    return { from, to: from + lengthMs, shard, rate: rateOf(answer, counts[step], step) };
  });
  const stopsOf = (field, stake) =>
    shards.flatMap((row) => row[field].map(([from, to]) => ({ from, to, shard: row.shard, stake })));
  const [peak] = sortedBy(cells, (cell) => -cell.rate);
  return { first: shards[0].shard, cells, peak, stops: [...stopsOf("at_risk", "risk"), ...stopsOf("no_writes", "no")] };
}

/** The `cells` of a band as `{from, to, shade}`. Neighbours of one shade are joined, which saves painting. */
export function shadedRuns(cells, top) {
  const runs = [];
  for (const { from, to, rate } of cells) {
    const shade = top ? shadeOf(rate / top) : 0;
    const last = runs.at(-1);
    if (last?.to === from && last.shade === shade) last.to = to;
    else runs.push({ from, to, shade });
  }
  return runs;
}

/** The `stops` with this `stake`. Those that overlap are joined: the shards of a band often stop together. */
export function stoppedRuns(stops, stake) {
  const runs = [];
  const ofStake = stops.filter((stop) => stop.stake === stake);
  for (const { from, to } of sortedBy(ofStake, (stop) => stop.from)) {
    const last = runs.at(-1);
    if (last?.to >= from) last.to = Math.max(last.to, to);
    else runs.push({ from, to, stake });
  }
  return runs;
}

/**
 * The busiest shard in the last step with data up to `at`: `{shard, rate, others, since}`; undefined if all were idle.
 * `others` is the mean rate of the other shards. If the shard is hot, `since` says since when, and `isEarlier` whether
 * the data begins there.
 *
 * Nodes count once a second, so 2.1 s of a period can have the counts of 3 s. A step with less than a period is
 * therefore used only if it changes which shard is hot, or if the step before it has no rate.
 */
export function hottestAt(answer, at) {
  const { shards, covered_ms: coveredMs } = answer;
  const last = coveredMs.findLastIndex((ms, step) => ms >= LEAST_COVERED_MS && startOf(answer, step) <= at);
  if (shards.length < 2 || last < 0) return undefined;
  const newest = hottestIn(answer, last);
  const isPartAfterWhole = coveredMs[last] < PERIOD_MS && coveredMs[last - 1] >= PERIOD_MS;
  const whole = isPartAfterWhole ? hottestIn(answer, last - 1) : undefined;
  return whole && hotShardOf(whole) === hotShardOf(newest) ? whole : newest;
}

const hotShardOf = (hottest) => (hottest?.since === undefined ? undefined : hottest.shard);

/** The result of `hottestAt` for the step `last`. */
function hottestIn(answer, last) {
  const { shards, covered_ms: coveredMs } = answer;
  const { shard, counts } = busiestOf(shards, last);
  if (!counts[last]) return undefined;
  const othersIn = (step) => (sum(shards.map((row) => row.counts[step])) - counts[step]) / (shards.length - 1);
  const isHotIn = (step) => rateOf(answer, counts[step] - HOT_FACTOR * othersIn(step), step) > HOT_MARGIN;
  let step = last;
  while (isHotIn(step)) step--;
  return {
    shard,
    rate: rateOf(answer, counts[last], last),
    others: rateOf(answer, othersIn(last), last),
    since: step < last ? startOf(answer, step + 1) : undefined,
    isEarlier: !coveredMs[step],
  };
}

/**
 * Choose the bands that get a name, at least `apart` bands from each other: the hottest one, those stopped longest,
 * further hot ones, and others where there is room. Returns by index the stop or the hot cell to name, if there is one.
 */
export function labelsOf(bands, apart, hotRate) {
  const indexed = bands.map((band, index) => ({ ...band, index }));
  const hot = indexed.filter(({ peak }) => peak?.rate > hotRate);
  const peaks = sortedBy(hot, ({ peak }) => -peak.rate).map(({ index, peak }) => [index, peak]);
  const longestFirst = (stop) => stop.from - stop.to;
  const stopped = indexed.filter((band) => band.stops.length);
  const longest = stopped.map((band) => [band.index, sortedBy(band.stops, longestFirst)[0]]);
  const stops = sortedBy(longest, ([, stop]) => longestFirst(stop));
  // Where not all names fit, a few are enough as a scale.
  const every = apart > 2 ? 2 * apart : apart;
  const regular = indexed.filter(({ index }) => index % every === 0).map(({ index }) => [index]);
  const most = apart > 1 ? MAX_NAMED : Infinity;
  const labels = new Map();
  for (const [index, notable] of [...peaks.slice(0, 1), ...stops.slice(0, most), ...peaks.slice(1, most), ...regular]) {
    if ([...labels.keys()].every((other) => Math.abs(other - index) >= apart)) labels.set(index, notable);
  }
  return labels;
}
