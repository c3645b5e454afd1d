/**
 * The rates that the page shows as numbers, from the steps of the plots. Pure.
 *
 * A step that was observed only in part has too few events, so it does not count. A step without a value counts as 0,
 * but only if the node's events would have arrived in it.
 */
import { mean, sum } from "./lists.js";
import { COVERAGE } from "./series.js";

/** The first step of a log counts if no more than this share of it is missing. A short file may have no other. */
const MAX_MISSING_SHARE = 0.1;
/** A mean covers this time, so that the number does not change too fast to read. */
const MEAN_MS = 10_000;
/** The rate of events is the mean of this many steps. */
const EVENT_RATE_STEPS = 3;
/** Below this number per second, single steps differ too much, and many are empty. */
const LOW_RATE = 10;

/**
 * What the rates are computed from. The page has these fields.
 * @typedef {{store: Store, oldestAt?: number}} Sources
 */

/** Whether the counts of a step lack a part of its time, before the start of the log, of the daemon or of a node. */
export function isPartial(/** @type {Store["series"]} */ series, step, oldestAt) {
  const { first, before } = series.measuredStep(step);
  const missingMs = oldestAt - first * series.stepMs;
  if (missingMs >= 0) return missingMs > series.measuredStepMs * MAX_MISSING_SHARE;
  if (before < series.first) return false;
  const hasDaemonStarted = Number.isNaN(series.count(before));
  return hasDaemonStarted || [...series.nodes.keys()].some((node) => isFirstOf(series, node, step));
}

/** Whether the series has a node's coverage in this step, but not in the one before it. */
function isFirstOf(series, node, step) {
  const isCovered = (each) => !Number.isNaN(series.value(node, "coverage", each));
  return isCovered(step) && !isCovered(series.measuredStep(step).before);
}

/** The events per second in the steps before the one that contains `at`; NaN: not known. */
export function eventRate(/** @type {Sources} */ { store: { series }, oldestAt }, at) {
  const steps = series.steps(series.newest(at) - EVENT_RATE_STEPS, at).slice(0, -1);
  const whole = steps.filter((step) => series.count(step) >= 0 && !isPartial(series, step, oldestAt));
  return (mean(whole.map((step) => series.count(step))) / series.stepMs) * 1_000;
}

/**
 * `{fsyncs, engineWrites, writes}`: what the cluster stores per second, at `at`. A rate is NaN if no node has reported
 * it. A watched node reports its requests every few seconds, so its newest reports count.
 */
export function storedRates(/** @type {Sources} */ sources, at) {
  const { series, coverage } = sources.store;
  const nodes = [...series.nodes.keys()];
  // The newest step is not complete yet.
  const to = Math.min(at, series.range[1] - series.stepMs);
  const from = to - meanMs(series);
  const steps = series.steps(Math.ceil(from / series.stepMs), to - series.stepMs);
  const connected = nodes.filter((node) => series.value(node, "coverage", steps.at(-1)) !== COVERAGE.disconnected);
  const totalOf = (field) => {
    if (!series.reported.has(field) || coverage.isLate(from, to)) return NaN;
    return sumOfKnown(connected.map((node) => mean(known(countedRates(sources, node, field, steps)))));
  };
  return {
    fsyncs: totalOf("fsyncs"),
    engineWrites: totalOf("engineWrites"),
    writes: sumOfKnown(nodes.map((node) => reportedRate(series, node, "writes", at))),
  };
}

/**
 * The rate of a node's counter at `at`: its newest value, or the mean if it is low. NaN: it is not known for any step
 * of the last `holdsMs`.
 */
export function countedRate(/** @type {Sources} */ sources, node, field, at, holdsMs) {
  const { series } = sources.store;
  if (!series.has(node, field)) return NaN;
  const steps = lastSteps(series, at);
  const rates = countedRates(sources, node, field, steps);
  const firstCurrent = Math.floor((at - holdsMs) / series.stepMs);
  const current = known(rates.filter((_, index) => steps[index] >= firstCurrent));
  if (!current.length) return NaN;
  // A report that is slightly late leaves a step empty, also on a busy node.
  return meanIfLow(known(rates)) ?? current.findLast(Boolean) ?? 0;
}

/** As `countedRate`, for a rate that comes with its own interval. A step without a report says nothing then. */
export function reportedRate(/** @type {Store["series"]} */ series, node, field, at) {
  if (!series.has(node, field)) return NaN;
  const reports = known(lastSteps(series, at).map((step) => series.value(node, field, step)));
  return meanIfLow(reports) ?? series.lastValue(node, field, at);
}

/** The rate of a counter in each of `steps`; NaN where it was not measured. */
function countedRates(/** @type {Sources} */ { store: { series, coverage } }, node, field, steps) {
  return steps.map((step) => {
    const rate = series.value(node, field, step);
    if (!Number.isNaN(rate)) return rate;
    // The daemon also has no rate for a step that is not over, that is late, or in which the node has first connected.
    const status = series.value(node, "coverage", step);
    const { first, after } = series.measuredStep(step);
    const isOver = series.count(after) >= 0;
    const isLate = coverage.holes(node, first * series.stepMs, after * series.stepMs).length > 0;
    const isIdle = status === COVERAGE.complete && isOver && !isLate && !isFirstOf(series, node, step);
    return isIdle ? 0 : NaN;
  });
}

const meanMs = (series) => Math.max(MEAN_MS, 2 * series.stepMs);
const lastSteps = (series, at) => series.steps(Math.floor((at - meanMs(series)) / series.stepMs), at);
const known = (rates) => rates.filter((rate) => !Number.isNaN(rate));
const meanIfLow = (rates) => (rates.length && Math.max(...rates) < LOW_RATE ? mean(rates) : undefined);
const sumOfKnown = (rates) => (known(rates).length ? sum(known(rates)) : NaN);
