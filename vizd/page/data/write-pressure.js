/**
 * The stalls of each node, in which its storage blocks writes, and its limit of write pressure. Both come from Lsm
 * events. A node repeats `L0Stall` while a stall lasts, so events that follow each other closely are joined to a run.
 */

/** A stall is over when no L0Stall came for this long: it has no event of its own for its end. */
const STALL_OVER_MS = 5_000;
/** An event that comes later than this after the last one starts a new run. */
const RUN_MS = 2_000;
/** This bounds the memory and the time to find a stall. Beyond it, the oldest tenth is dropped. */
const MAX_RUNS = 2_000;

export class WritePressure {
  /** By node, the limit that it has reported. */
  limits = new Map();
  /** `{node, from, to, files, threshold, shard}`, in the order in which they were added. */
  runs = [];
  /** By node, its newest run. */
  #newestRuns = new Map();

  /** Apply an Lsm event; `at` is in ms. Other events are ignored. */
  fold({ event: { type, data }, shard }, at) {
    if (type !== "Lsm") return;
    if (data.kind.kind === "WritePressureUpdate") this.limits.set(data.node, data.kind.threshold);
    else if (data.kind.kind === "L0Stall") this.#addStall(data.node, { ...data.kind, shard }, at);
  }

  /** Add the stalls of `other` that end after the last known stall of their node. */
  addNewerStalls(other) {
    for (const { node, from, to, files, threshold, shard } of other.runs) {
      const knownTo = this.#newestRuns.get(node)?.to ?? -Infinity;
      if (to <= knownTo) continue;
      this.#addStall(node, { file_count: files, threshold, shard }, Math.max(from, knownTo));
      this.#newestRuns.get(node).to = to;
    }
  }

  /** The node's own limit, 0 to 1; undefined: it has not reported one. */
  limit(node) {
    return this.limits.get(node);
  }

  /** `{from, to, files, threshold, shard}` of the stall that is active at `at`, or undefined. */
  stall(node, at) {
    let stall;
    for (let index = this.runs.length - 1; index >= 0; index--) {
      const run = this.runs[index];
      if (run.node !== node || run.from > at) continue;
      const hadEnded = run.to + STALL_OVER_MS < (stall?.from ?? at);
      if (hadEnded) break;
      // An earlier run that had not ended only moves the start.
      stall ??= { ...run };
      stall.from = run.from;
    }
    return stall;
  }

  #addStall(node, { file_count: files, threshold, shard }, at) {
    const run = this.#newestRuns.get(node);
    if (run && at < run.from) {
      // An event that arrives late can only move the start of the newest run.
      if (at >= run.from - RUN_MS) run.from = at;
    } else if (run && at <= run.to + RUN_MS) {
      Object.assign(run, { to: Math.max(run.to, at), files, threshold, shard });
    } else {
      const started = { node, from: at, to: at, files, threshold, shard };
      this.runs.push(started);
      this.#newestRuns.set(node, started);
      if (this.runs.length > MAX_RUNS) this.#dropOldest();
    }
  }

  /** Drop the oldest runs, except the newest of each node: that one may still last. */
  #dropOldest() {
    const isNewest = (run) => this.#newestRuns.get(run.node) === run;
    const dropped = new Set(this.runs.filter((run) => !isNewest(run)).slice(0, MAX_RUNS / 10));
    this.runs = this.runs.filter((run) => !dropped.has(run));
  }
}
