/**
 * Measurements in shorter steps than the daemon keeps, computed from the events in its log. Pure.
 */
import { TYPES } from "./series.js";

/**
 * An answer of `/api/timeline` with steps of `stepMs`.
 *
 * @param {object[]} batches of `/api/history` with events of the types `wal` and `lsm`
 * @param {object} coarse the answer with longer steps: its counts are spread over the shorter ones
 */
export function fineTimeline(batches, coarse, stepMs) {
  const { from } = coarse;
  const length = (coarse.counts.wal.length * coarse.step_ms) / stepMs;
  const nodes = new Map(coarse.nodes.map((each) => [each.node, { ...each, samples: [], pressure: Array(length).fill(null) }]));
  for (const { events } of batches) {
    for (const { ts, node, event: { type, data } } of events) {
      const step = Math.floor((ts - from) / stepMs);
      const of = nodes.get(node);
      if (!of || step < 0 || step >= length) continue;
      if (type === "Wal" && data.kind.kind === "Fsync") (of.samples[step] ??= []).push(data.kind.ms);
      else if (type === "Lsm" && data.kind.kind === "WritePressureUpdate") of.pressure[step] = Math.max(of.pressure[step] ?? 0, data.kind.ratio);
    }
  }
  const every = coarse.step_ms / stepMs;
  const spread = (counts) => Array.from({ length }, (_, step) => (counts[Math.floor(step / every)] === null ? null : counts[Math.floor(step / every)] / every));
  return {
    from,
    step_ms: stepMs,
    counts: Object.fromEntries(TYPES.map((type) => [type, spread(coarse.counts[type])])),
    nodes: [...nodes.values()].map(({ samples, pressure, ...node }) => ({ ...node, ...percentiles(samples, length), pressure })),
  };
}

function percentiles(samples, length) {
  const sorted = Array.from({ length }, (_, step) => samples[step]?.sort((one, other) => one - other));
  const at = (share) => sorted.map((each) => (each ? each[Math.min(each.length - 1, Math.floor(each.length * share))] : null));
  return { fsync_p50: at(0.5), fsync_p99: at(0.99), fsync_max: at(1) };
}
