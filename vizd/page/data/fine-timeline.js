/**
 * Computes short steps for the plots from events. The daemon keeps older measurements only in long steps, in which a
 * spike of one second would look much longer. Pure.
 */
import { REPORT_FIELDS, REQUEST_FIELDS, STORAGE_FIELDS, TYPES } from "./series.js";

/**
 * An answer of `/api/timeline` with shorter steps than the daemon keeps, computed from the events in its log.
 *
 * @param {Batch[]} batches with events of the types `wal` and `lsm`
 * @param {Timeline} coarse the answer with longer steps: its counts are spread over the shorter ones
 */
export function fineTimeline(batches, coarse, stepMs) {
  const partsPerStep = coarse.step_ms / stepMs;
  const length = (coarse.counts.wal.length * coarse.step_ms) / stepMs;
  const repeated = (values) => Array.from({ length }, (_, step) => values[Math.floor(step / partsPerStep)]);
  const divided = (count) => (count === null ? null : count / partsPerStep);

  const counts = /** @type {Timeline["counts"]} */ ({});
  for (const type of TYPES) counts[type] = repeated(coarse.counts[type]).map(divided);

  const measurements = measurementsByNode(batches, coarse, stepMs, length);
  const nodes = coarse.nodes.map((coarseNode) => {
    const { fsyncsMs, pressure } = measurements.get(coarseNode.node);
    const fineNode = { node: coarseNode.node, ...percentiles(fsyncsMs, length), pressure };
    // The daemon's rates hold for each of the shorter steps.
    for (const name of [STORAGE_FIELDS.fsyncs, "coverage", ...Object.values({ ...REQUEST_FIELDS, ...REPORT_FIELDS })]) {
      fineNode[name] = coarseNode[name] && repeated(coarseNode[name]);
    }
    // The last step of `coarse` has no rate of fsyncs until it is over, but shorter steps in it can be over.
    const fsyncRates = fineNode[STORAGE_FIELDS.fsyncs] ?? [];
    for (let step = length - partsPerStep; step < length; step++) {
      if (fsyncsMs[step]) fsyncRates[step] ??= (fsyncsMs[step].length * 1_000) / stepMs;
    }
    return fineNode;
  });
  return { from: coarse.from, step_ms: stepMs, measuredStepMs: coarse.step_ms, counts, nodes };
}

/** By node, for each step: the durations of all its fsyncs, and its highest write pressure. */
function measurementsByNode(batches, { from, nodes }, stepMs, length) {
  const byNode = new Map();
  for (const { node } of nodes) byNode.set(node, { fsyncsMs: [], pressure: Array(length).fill(null) });
  for (const { ts, node, event } of batches.flatMap((batch) => batch.events)) {
    const step = Math.floor((ts - from) / stepMs);
    if (!byNode.has(node) || step < 0 || step >= length) continue;
    const { fsyncsMs, pressure } = byNode.get(node);
    const { kind } = event.data;
    if (kind?.kind === "Fsync") {
      fsyncsMs[step] ??= [];
      fsyncsMs[step].push(kind.ms);
    } else if (kind?.kind === "WritePressureUpdate") {
      pressure[step] = Math.max(pressure[step] ?? 0, kind.ratio);
    }
  }
  return byNode;
}

/** The arrays of the fsync durations, as an answer names them. A step without fsyncs has null. */
function percentiles(fsyncsMs, length) {
  const sortedSteps = Array.from({ length }, (_, step) => fsyncsMs[step]?.sort((one, other) => one - other));
  const column = (share) => sortedSteps.map((sorted) => percentile(sorted, share));
  return { fsync_p50: column(0.5), fsync_p99: column(0.99), fsync_max: column(1) };
}

function percentile(sorted, share) {
  if (!sorted) return null;
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))];
}
