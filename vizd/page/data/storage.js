/** The storage of one node: heat of its slots, compactions, caches. The page has it only of the nodes that are open. */
import { sortedBy } from "./lists.js";

/** The limit for heat values of one node, by slot and shard. Further ones are ignored; the hottest stored one is shown. */
const MAX_HEATS = 40_000;
const COMPACTION_PHASES = { Scheduled: "queued", Start: "running", Progress: "running", Finish: "done" };
/** A compaction without an event for this long is not shown: its end may have been missed. */
const FORGOTTEN_AFTER_MS = 120_000;

export class Storage {
  /** @param {number} node whose storage it is. @param {number} at the time of an earlier state; undefined: now */
  constructor(node, at = undefined) {
    this.node = node;
    this.at = at;
    this.isComplete = false;
    this.levels = new Map();
    this.compactions = new Map();
    this.caches = new Map();
    this.heats = 0;
  }

  /** Apply an event. Events of other nodes and types are ignored. */
  fold({ event: { type, data }, node, shard = -1 }, at) {
    if (type === "Cache") {
      if (node === this.node) this.caches.set(data.name, data.hit_ratio);
    } else if (data.node !== this.node) return;
    else if (type === "SlotHeat") this.#heat(data, shard);
    else if (type === "Compaction") this.#compaction(data, shard, at);
  }

  /** The highest level that was reported. */
  get deepest() {
    return Math.max(0, ...this.levels.keys(), ...[...this.compactions.values()].map((each) => each.level));
  }

  /** For each slot of a level, the highest heat of all shards; NaN: the slot was not reported. */
  heatOf(level) {
    const slots = this.levels.get(level);
    if (!slots) return [];
    const count = Math.min(256, Math.max(...slots.keys()) + 1);
    return Array.from({ length: count }, (_, slot) => (slots.has(slot) ? Math.max(...slots.get(slot).values()) : NaN));
  }

  /** `{level, slot, heat}` of the hottest slots of all levels. */
  hottest(count) {
    const slotsOf = (level) => this.heatOf(level).map((heat, slot) => ({ level, slot, heat }));
    const known = [...this.levels.keys()].flatMap(slotsOf).filter((each) => !Number.isNaN(each.heat));
    return sortedBy(known, (each) => -each.heat).slice(0, count);
  }

  /** The unfinished compactions of a level, the most advanced first: `{phase, pct, since}`. */
  compactionsOf(level, at) {
    return [...this.compactions.values()]
      .filter((each) => each.level === level && each.phase !== "done" && at - each.at < FORGOTTEN_AFTER_MS)
      .sort((one, other) => (other.pct ?? -1) - (one.pct ?? -1));
  }

  /** `{shard, level, since, pct}` of the compactions that run at `at`, the oldest first. */
  runningCompactions(at) {
    return [...this.compactions.values()]
      .filter((each) => each.phase === "running" && at - each.at < FORGOTTEN_AFTER_MS)
      .sort((one, other) => one.since - other.since);
  }

  #heat({ level, slot, heat }, shard) {
    if (!this.levels.has(level)) this.levels.set(level, new Map());
    const slots = this.levels.get(level);
    if (!slots.has(slot)) slots.set(slot, new Map());
    const heats = slots.get(slot);
    if (!heats.has(shard)) {
      if (this.heats >= MAX_HEATS) return;
      this.heats += 1;
    }
    heats.set(shard, heat);
  }

  #compaction({ level, kind }, shard, at) {
    const phase = COMPACTION_PHASES[kind.kind];
    if (!phase) return;
    const key = `${shard}/${level}`;
    const before = this.compactions.get(key);
    if (before && before.at > at) return;
    const isContinued = before && phase === "running" && before.phase === "running";
    this.compactions.delete(key);
    this.compactions.set(key, { level, shard, phase, pct: kind.pct, since: isContinued ? before.since : at, at });
    if (this.compactions.size > 4_096) this.compactions.delete(this.compactions.keys().next().value);
  }
}

/** Enough for a curve. */
const MAX_CACHE_READINGS = 200;

/**
 * The storage engines of a node, one for each shard, from its events of the last minutes.
 * @param {Batch[]} batches with events of the types `lsm`, `compaction` and `cache`
 * @returns `engines`: `{shard, flushed, written, size}`, in bytes;
 *   `size` is that of the last compaction by level. `caches`: the hit ratios by name, the oldest first.
 */
export function readEngines(batches, node) {
  const engines = new Map();
  const caches = new Map();
  const engineOf = (shard) => {
    if (!engines.has(shard)) engines.set(shard, { shard, flushed: 0, written: 0, sizes: new Map() });
    return engines.get(shard);
  };
  for (const { node: publisher, shard = -1, event } of batches.flatMap((each) => each.events)) {
    const { type, data } = event;
    if (type === "Cache" && publisher === node) {
      caches.set(data.name, [...(caches.get(data.name) ?? []), data.hit_ratio].slice(-MAX_CACHE_READINGS));
    } else if (data.node !== node) continue;
    else if (data.kind?.kind === "FlushComplete") engineOf(shard).flushed += data.kind.bytes;
    else if (data.kind?.kind === "Finish") {
      engineOf(shard).written += data.kind.out_bytes;
      engineOf(shard).sizes.set(data.level, data.kind.in_bytes);
    }
  }
  return { engines: sortedBy(engines.values(), (each) => -each.written - each.flushed), caches };
}

/** How many bytes the engine has written for each byte that was flushed; NaN: nothing was flushed. */
export const writeAmplification = ({ flushed, written }) => (flushed ? (flushed + written) / flushed : NaN);
