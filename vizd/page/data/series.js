/**
 * The data of the curves: fsyncs, pressure, requests and counts per step, from `/api/timeline`.
 *
 * It is a ring buffer: each step has a fixed index, so the newest steps can be overwritten without moving data.
 */

/** The 360 steps of the longest window, plus space for later steps. */
const STEPS = 512;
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
export const TYPES = ["wal", "compaction", "lsm", "raft", "swim", "shard", "cache", "heat", "requests", "watch"];

export class Series {
  constructor() {
    this.clear(1000);
  }

  clear(stepMs) {
    this.version = (this.version ?? 0) + 1;
    this.stepMs = stepMs;
    this.first = 0;
    this.behind = 0;
    this.nodes = new Map();
    this.counts = Object.fromEntries(TYPES.map((type) => [type, emptyColumn()]));
    /** The fields that have had a value. */
    this.reported = new Set();
  }

  /** The stored range [from, to), in ms. */
  get range() {
    return [this.first * this.stepMs, this.behind * this.stepMs];
  }

  replace(answer) {
    this.clear(answer.step_ms);
    this.take(answer);
  }

  /** Merge an answer. It replaces all data if its step length differs, or if it does not touch the stored range. */
  take(answer) {
    const count = answer.counts.wal.length;
    if (answer.from === null || count === 0) return;
    const from = answer.from / answer.step_ms;
    if (answer.step_ms !== this.stepMs || from > this.behind || from + count < this.first || this.behind === 0) {
      this.clear(answer.step_ms);
      this.first = this.behind = from;
    }
    const first = Math.min(this.first, from);
    const behind = Math.max(this.behind, from + count);
    this.#forget(this.behind, behind);
    this.#forget(first, this.first);
    this.behind = behind;
    this.first = Math.max(first, behind - STEPS);
    this.version += 1;
    for (const type of TYPES) write(this.counts[type], from, answer.counts[type]);
    for (const node of answer.nodes) {
      if (!this.nodes.has(node.node)) this.nodes.set(node.node, {});
      const columns = this.nodes.get(node.node);
      for (const [field, name] of Object.entries(FIELDS)) {
        if (!node[name]) continue; // Only nodes with requests have these arrays.
        write((columns[field] ??= emptyColumn()), from, node[name]);
        if (node[name].some((value) => value !== null)) this.reported.add(field);
      }
    }
  }

  /** The newest stored step that is not after `at`. */
  newest(at) {
    return Math.min(this.behind - 1, Math.floor(at / this.stepMs));
  }

  /** The value of a step; NaN: none. */
  value(node, field, step) {
    if (step < this.first || step >= this.behind) return NaN;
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
    const steps = this.steps(Math.ceil(from / this.stepMs), to - this.stepMs).filter((step) => this.count(step) >= 0);
    let total = 0;
    for (const node of this.nodes.keys()) {
      for (const step of steps) total += this.value(node, field, step) || 0;
    }
    return total / steps.length;
  }

  /** The highest value of all nodes in [from, to); 0: none. */
  highest(field, from, to) {
    return Math.max(0, ...[...this.nodes.keys()].map((node) => Math.max(...this.values(node, field, from, to))));
  }

  /** The stored steps from the step `first` to the time `to`. */
  steps(first, to) {
    first = Math.max(this.first, first);
    return Array.from({ length: this.newest(to) - first + 1 }, (_, index) => first + index);
  }

  /** Events of a step, of all types or of some; NaN where there is no data. */
  count(step, types = TYPES) {
    if (step < this.first || step >= this.behind) return NaN;
    return types.reduce((sum, type) => sum + this.counts[type][step % STEPS], 0);
  }

  #forget(from, to) {
    for (let step = Math.max(from, to - STEPS); step < to; step++) {
      for (const type of TYPES) this.counts[type][step % STEPS] = NaN;
      for (const columns of this.nodes.values()) for (const field in columns) columns[field][step % STEPS] = NaN;
    }
  }
}

const emptyColumn = () => new Float32Array(STEPS).fill(NaN);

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
  const { from } = coarse;
  const length = (coarse.counts.wal.length * coarse.step_ms) / stepMs;
  const nodes = new Map(coarse.nodes.map(({ node }) => [node, { samples: [], pressure: Array(length).fill(null) }]));
  for (const { ts, node, event } of batches.flatMap((each) => each.events)) {
    const [step, of, { kind }] = [Math.floor((ts - from) / stepMs), nodes.get(node), event.data];
    if (!of || step < 0 || step >= length) continue;
    if (kind?.kind === "Fsync") (of.samples[step] ??= []).push(kind.ms);
    else if (kind?.kind === "WritePressureUpdate") of.pressure[step] = Math.max(of.pressure[step] ?? 0, kind.ratio);
  }
  const every = coarse.step_ms / stepMs;
  const share = (count) => (count === null ? null : count / every);
  const spread = (values) => Array.from({ length }, (_, step) => values[Math.floor(step / every)]);
  const rates = [STORAGE_FIELDS.fsyncs, ...Object.values(REQUEST_FIELDS)];
  const ratesOf = (node) => rates.map((name) => [name, node[name] && spread(node[name])]);
  const fine = (node) => {
    const { samples, pressure } = nodes.get(node.node);
    return { node: node.node, ...percentiles(samples, length), pressure, ...Object.fromEntries(ratesOf(node)) };
  };
  return {
    from,
    step_ms: stepMs,
    counts: Object.fromEntries(TYPES.map((type) => [type, spread(coarse.counts[type]).map(share)])),
    nodes: coarse.nodes.map(fine),
  };
}

function percentiles(samples, length) {
  const sorted = Array.from({ length }, (_, step) => samples[step]?.sort((one, other) => one - other));
  const at = (share) => sorted.map((each) => each?.[Math.floor(each.length * share)] ?? each?.at(-1) ?? null);
  return { fsync_p50: at(0.5), fsync_p99: at(0.99), fsync_max: at(1) };
}
