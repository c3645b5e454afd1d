/**
 * The data of the curves: fsyncs, pressure, requests and counts per step, from `/api/timeline`.
 *
 * It is a ring buffer: each step has a fixed index, so the newest steps can be overwritten without moving data.
 */

/** The 360 steps of the longest window, plus space for later steps. */
const STEPS = 512;
/** By the page's name of a field, the name of its array in an answer. */
const STORAGE_FIELDS = { fsyncs: "fsyncs", p50: "fsync_p50", p99: "fsync_p99", max: "fsync_max", pressure: "pressure" };
const REQUEST_FIELDS = {
  requests: "requests",
  failed: "requests_failed",
  notLeader: "requests_not_leader",
  latency: "request_mean_ms",
  writes: "writes_succeeded",
  writesNotLeader: "writes_not_leader",
  writesFailed: "writes_failed",
  writesUnanswered: "writes_unanswered",
  reads: "reads_succeeded",
  readsNotLeader: "reads_not_leader",
  readsFailed: "reads_failed",
  readsUnanswered: "reads_unanswered",
};
const FIELDS = { ...STORAGE_FIELDS, ...REQUEST_FIELDS };
/** The types of events, as the `counts` of an answer name them. */
export const TYPES = ["wal", "compaction", "lsm", "raft", "swim", "shard", "cache", "heat", "requests", "watch"];

export class Series {
  constructor() {
    this.clear(1000);
  }

  /** Drop all data, and continue with steps of this length. */
  clear(stepMs) {
    /** Increases with each change. */
    this.version = (this.version ?? 0) + 1;
    this.stepMs = stepMs;
    /** The oldest stored step, and the one after the newest. A step is a time divided by `stepMs`. */
    this.first = 0;
    this.end = 0;
    /** By node and field, a column with a value for each step. */
    this.nodes = new Map();
    this.counts = Object.fromEntries(TYPES.map((type) => [type, emptyColumn()]));
    /** The fields that have had a value. */
    this.reported = new Set();
  }

  /** The stored range [from, to), in ms. */
  get range() {
    return [this.first * this.stepMs, this.end * this.stepMs];
  }

  replace(answer) {
    this.clear(answer.step_ms);
    this.take(answer);
  }

  /** Merge an answer. It replaces all data if its step length differs, or if it does not touch the stored range. */
  take(answer) {
    // All arrays have the same length.
    const count = answer.counts.wal.length;
    if (answer.from === null || count === 0) return;
    const from = answer.from / answer.step_ms;
    const touches = this.end !== 0 && from <= this.end && from + count >= this.first;
    if (answer.step_ms !== this.stepMs || !touches) {
      this.clear(answer.step_ms);
      this.first = from;
      this.end = from;
    }
    const first = Math.min(this.first, from);
    const end = Math.max(this.end, from + count);
    this.#forget(this.end, end);
    this.#forget(first, this.first);
    this.end = end;
    this.first = Math.max(first, end - STEPS);
    this.version += 1;
    for (const type of TYPES) write(this.counts[type], from, answer.counts[type]);
    for (const node of answer.nodes) {
      if (!this.nodes.has(node.node)) this.nodes.set(node.node, {});
      const columns = this.nodes.get(node.node);
      for (const [field, name] of Object.entries(FIELDS)) {
        if (!node[name]) continue; // Only nodes with requests have these arrays.
        columns[field] ??= emptyColumn();
        write(columns[field], from, node[name]);
        if (node[name].some((value) => value !== null)) this.reported.add(field);
      }
    }
  }

  /** The newest stored step that is not after `at`. */
  newest(at) {
    return Math.min(this.end - 1, Math.floor(at / this.stepMs));
  }

  /** The value of a step; NaN: none. */
  value(node, field, step) {
    if (step < this.first || step >= this.end) return NaN;
    return this.nodes.get(node)?.[field]?.[step % STEPS] ?? NaN;
  }

  /** The newest value at `at`, or up to `backMs` before it; NaN: none. */
  lastValue(node, field, at, backMs = 15_000) {
    const until = Math.floor((at - backMs) / this.stepMs);
    for (let step = this.newest(at); step >= Math.max(until, this.first); step--) {
      const value = this.value(node, field, step);
      if (!Number.isNaN(value)) return value;
    }
    return NaN;
  }

  /** All values of [from, to) that there are, oldest first. */
  values(node, field, from, to) {
    const values = this.steps(Math.ceil(from / this.stepMs), to).map((step) => this.value(node, field, step));
    return values.filter((value) => !Number.isNaN(value));
  }

  /** The mean of a rate in the whole steps of [from, to), summed over the nodes; NaN if there is no such step. */
  totalRate(field, from, to) {
    // Steps without data have the count NaN, and must not lower the mean.
    const steps = this.steps(Math.ceil(from / this.stepMs), to - this.stepMs).filter((step) => this.count(step) >= 0);
    let total = 0;
    for (const node of this.nodes.keys()) {
      for (const step of steps) total += this.value(node, field, step) || 0;
    }
    return total / steps.length;
  }

  /** The highest value of all nodes in [from, to); 0: none. */
  highest(field, from, to) {
    const byNode = [...this.nodes.keys()].map((node) => Math.max(...this.values(node, field, from, to)));
    return Math.max(0, ...byNode);
  }

  /** The stored steps from the step `first` to the time `to`. */
  steps(first, to) {
    first = Math.max(this.first, first);
    return Array.from({ length: this.newest(to) - first + 1 }, (_, index) => first + index);
  }

  /** Events of a step, of all types or of some; NaN where there is no data. */
  count(step, types = TYPES) {
    if (step < this.first || step >= this.end) return NaN;
    return types.reduce((sum, type) => sum + this.counts[type][step % STEPS], 0);
  }

  /** Empty the places of these steps, which still have the values of older ones. */
  #forget(from, to) {
    for (let step = Math.max(from, to - STEPS); step < to; step++) {
      for (const type of TYPES) this.counts[type][step % STEPS] = NaN;
      for (const columns of this.nodes.values()) {
        for (const field in columns) columns[field][step % STEPS] = NaN;
      }
    }
  }
}

const emptyColumn = () => new Float32Array(STEPS).fill(NaN);

/** Store `values` from the step `from` on; only the last ones if there are too many. */
function write(column, from, values) {
  for (let index = Math.max(0, values.length - STEPS); index < values.length; index++) {
    column[(from + index) % STEPS] = values[index] ?? NaN;
  }
}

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
    for (const name of [STORAGE_FIELDS.fsyncs, ...Object.values(REQUEST_FIELDS)]) {
      fineNode[name] = coarseNode[name] && repeated(coarseNode[name]);
    }
    return fineNode;
  });
  return { from: coarse.from, step_ms: stepMs, counts, nodes };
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

function percentiles(fsyncsMs, length) {
  const sortedSteps = Array.from({ length }, (_, step) => fsyncsMs[step]?.sort((one, other) => one - other));
  const column = (share) => sortedSteps.map((sorted) => percentile(sorted, share));
  return { fsync_p50: column(0.5), fsync_p99: column(0.99), fsync_max: column(1) };
}

function percentile(sorted, share) {
  if (!sorted) return null;
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))];
}
