/**
 * The data of the curves: fsyncs, pressure, requests and counts per step, from `/api/timeline`.
 *
 * It is a ring buffer: each step has a fixed index, so the newest steps can be overwritten without moving data.
 */
import { EVENT_TYPES } from "../text/event-texts.js";

/** The 360 steps of the longest window, plus space for later steps. */
const STEPS = 512;
/** By the page's name of a field, the name of its array in an answer. */
export const STORAGE_FIELDS = {
  fsyncs: "fsyncs",
  p50: "fsync_p50",
  p99: "fsync_p99",
  max: "fsync_max",
  pressure: "pressure",
};
export const REQUEST_FIELDS = {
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
export const REPORT_FIELDS = {
  free: "disk_free_bytes",
  size: "disk_size_bytes",
  lasts: "disk_lasts_s",
  probe: "disk_probe_ms",
  engineReads: "engine_reads",
  engineWrites: "engine_writes",
};
const FIELDS = { ...STORAGE_FIELDS, ...REQUEST_FIELDS, ...REPORT_FIELDS };
/** The numbers that stand for the `coverage` of a node in a step. */
export const COVERAGE = { complete: 0, lossy: 1, disconnected: 2 };
/** The types of events, as the `counts` of an answer name them. */
export const TYPES = Object.values(EVENT_TYPES).map((type) => type.countName);
/** Unless the caller says otherwise, a value counts as current for this long. Nodes report only every few seconds. */
const CURRENT_MS = 15_000;
/** A step is young if an answer has less than this of it: it may then lack the fsyncs of a whole second. */
const YOUNG_MS = 1_500;
/** The page asks twice in a step, and at least every 2 s. The next answer is overdue after half a step and this time. */
const OVERDUE_MS = 5_000;

export class Series {
  /** Increases with each change. */
  version = 0;
  stepMs = 1_000;
  /** The length of the steps in which the daemon has measured the rates. `fineTimeline` divides them. */
  measuredStepMs = 1_000;
  /** The oldest stored step, and the one after the newest. A step is a time divided by `stepMs`. */
  first = 0;
  end = 0;
  /** By node and field, a column with a value for each step. */
  nodes = new Map();
  /** By type, a column with the number of events in each step. */
  counts = emptyCounts();
  /** The fields that have had a value. */
  reported = new Set();
  /** Whether the last answer has lacked data because of a limit of the daemon. */
  isTruncated = false;
  /** The daemon's time at the request for the newest step, which has no later data. */
  #requestedAt = Infinity;

  /** Drop all data, and continue with steps of this length. */
  clear(stepMs) {
    this.version += 1;
    this.stepMs = stepMs;
    this.measuredStepMs = stepMs;
    this.first = 0;
    this.end = 0;
    this.nodes = new Map();
    this.counts = emptyCounts();
    this.reported = new Set();
  }

  /** The stored range [from, to), in ms. */
  get range() {
    return [this.first * this.stepMs, this.end * this.stepMs];
  }

  /** As `take`, but drop all other data. */
  replace(answer, requestedAt = Infinity) {
    this.clear(answer.step_ms);
    this.take(answer, requestedAt);
  }

  /**
   * Merge an answer. It replaces all data if its step length differs, or if it does not touch the stored range.
   * @param {number} requestedAt the daemon's time at the request; by default, all steps count as complete
   */
  take(answer, requestedAt = Infinity) {
    this.isTruncated = Boolean(answer.truncated);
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
    this.measuredStepMs = answer.measuredStepMs ?? answer.step_ms;
    this.#extend(Math.min(this.first, from), Math.max(this.end, from + count));
    for (const type of TYPES) this.#write(this.counts[type], from, answer.counts[type]);
    for (const item of answer.nodes) this.#writeNode(item, from);
    if (from + count === this.end) this.#requestedAt = requestedAt;
    this.version += 1;
  }

  /** Let the stored range be the steps [first, end), or the newest of them that fit. The added steps are empty. */
  #extend(first, end) {
    const firstThatFits = Math.max(first, end - STEPS);
    this.#forget(this.end, end);
    this.#forget(firstThatFits, this.first);
    this.first = firstThatFits;
    this.end = end;
  }

  /** Store the arrays of one node of an answer, which begin at the step `from`. */
  #writeNode(item, from) {
    if (!this.nodes.has(item.node)) this.nodes.set(item.node, {});
    const columns = this.nodes.get(item.node);
    for (const [field, name] of Object.entries(FIELDS)) {
      const values = item[name];
      // Only nodes with requests have the arrays about them.
      if (!values) continue;
      columns[field] ??= emptyColumn();
      this.#write(columns[field], from, values);
      if (values.some((value) => value !== null)) this.reported.add(field);
    }
    columns.coverage ??= emptyColumn();
    const statuses = (item.coverage ?? []).map((status) => COVERAGE[status]);
    this.#write(columns.coverage, from, statuses);
  }

  /** Store `values` from the step `from` on. Steps before the stored range are skipped: newer ones have their places. */
  #write(column, from, values) {
    for (let index = Math.max(0, this.first - from); index < values.length; index++) {
      column[(from + index) % STEPS] = values[index] ?? NaN;
    }
  }

  /** The newest stored step that is not after `at`. */
  newest(at) {
    return Math.min(this.end - 1, Math.floor(at / this.stepMs));
  }

  /** The time from which the age of a value counts: `at`, but that of the last answer until the next one is overdue. */
  heldAt(at) {
    const isOverdue = at - this.#requestedAt > this.stepMs / 2 + OVERDUE_MS;
    return isOverdue ? at : Math.min(at, this.#requestedAt);
  }

  /** The `first` step of the measured one that contains `step`, and the steps just `before` and `after` that. */
  measuredStep(step) {
    const parts = this.measuredStepMs / this.stepMs;
    const first = Math.floor(step / parts) * parts;
    return { first, before: first - 1, after: first + parts };
  }

  /** Whether an answer has had the array of this field for a node. */
  has(node, field) {
    return this.nodes.get(node)?.[field] !== undefined;
  }

  /** The value of a step; NaN: none. */
  value(node, field, step) {
    if (step < this.first || step >= this.end) return NaN;
    return this.nodes.get(node)?.[field]?.[step % STEPS] ?? NaN;
  }

  /** The newest value at `at`, or up to `backMs` before it; NaN: none. */
  lastValue(node, field, at, backMs = CURRENT_MS) {
    const until = Math.floor((at - backMs) / this.stepMs);
    for (let step = this.newest(at); step >= Math.max(until, this.first); step--) {
      const value = this.value(node, field, step);
      if (!Number.isNaN(value)) return value;
    }
    return NaN;
  }

  /** The fsync p99 as in `lastValue`. A young step may lack the slow fsyncs, so the step before it counts if higher. */
  lastP99(node, at) {
    const last = this.lastValue(node, "p99", at);
    const step = this.newest(at);
    const isYoung = step === this.end - 1 && this.#requestedAt - step * this.stepMs < YOUNG_MS;
    const before = this.value(node, "p99", step - 1);
    return isYoung && before > last ? before : last;
  }

  /** The start of the first step that overlaps the last `spanMs` of the data up to `at`. */
  startOfLast(spanMs, at) {
    const from = Math.min(at, this.#requestedAt) - spanMs;
    return Math.floor(from / this.stepMs) * this.stepMs;
  }

  /** For how long a node has had no fsync at `at`, in whole steps; NaN if it has had none in the steps before. */
  idleMs(node, at) {
    const newest = this.newest(at);
    for (let step = newest; step >= this.first; step--) {
      // The newest step is not over.
      if (this.value(node, "p99", step) >= 0) return Math.max(0, newest - step - 1) * this.stepMs;
    }
    return NaN;
  }

  /** All values of [from, to) that there are, oldest first. */
  values(node, field, from, to) {
    const values = this.steps(Math.ceil(from / this.stepMs), to).map((step) => this.value(node, field, step));
    return values.filter((value) => !Number.isNaN(value));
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
const emptyCounts = () => Object.fromEntries(TYPES.map((type) => [type, emptyColumn()]));
