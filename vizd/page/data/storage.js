/**
 * The storage of one node, from its events: the heat of its slots, its compactions and its caches. A slot is a range of
 * keys in a level, and its heat, 0 to 1, says how often they are used.
 */
import { sortedBy } from "./lists.js";

/** A node has an engine for each shard. An event without a shard is from its own engine, which has this number. */
export const OWN_ENGINE = -1;
/** A node has a heat for each level, slot and shard. Those beyond this number are ignored. */
const MAX_HEATS = 40_000;
const COMPACTION_PHASES = { Scheduled: "queued", Start: "running", Progress: "running", Finish: "done" };
/** A compaction without an event for this long is not shown: its end may have been missed. */
const FORGOTTEN_AFTER_MS = 120_000;
/** These bound the memory and the drawing, whatever a node reports. */
const MAX_SLOTS = 256;
const MAX_COMPACTIONS = 4_096;

export class Storage {
  /**
   * @param {number} node whose storage it is
   * @param {number} at the time of an earlier state; undefined: now
   */
  constructor(node, at = undefined) {
    this.node = node;
    this.at = at;
    /** Whether the daemon's state has been added to the events of the stream. */
    this.isComplete = false;
    /** Heats by level, slot and shard. */
    this.levels = new Map();
    /** The last compaction of each shard and level. */
    this.compactions = new Map();
    /** The hit ratios by name. */
    this.caches = new Map();
    /** The number of heats in `levels`. */
    this.heatCount = 0;
  }

  /** Apply an event. Events of other nodes and types are ignored. */
  fold({ event: { type, data }, node, shard = OWN_ENGINE }, at) {
    // A cache event does not name its node.
    const subject = type === "Cache" ? node : data.node;
    if (subject !== this.node) return;
    if (type === "Cache") this.caches.set(data.name, data.hit_ratio);
    else if (type === "SlotHeat") this.#setHeat(data, shard);
    else if (type === "Compaction") this.#updateCompaction(data, shard, at);
  }

  /** The highest level that was reported. */
  get deepest() {
    return Math.max(0, ...this.levels.keys(), ...[...this.compactions.values()].map((compaction) => compaction.level));
  }

  /** For each slot of a level, the highest heat of all shards; NaN: the slot was not reported. */
  heatOf(level) {
    const slots = this.levels.get(level);
    if (!slots) return [];
    const heats = Array(Math.min(MAX_SLOTS, Math.max(...slots.keys()) + 1)).fill(NaN);
    for (const [slot, byShard] of slots) {
      if (slot < heats.length) heats[slot] = Math.max(...byShard.values());
    }
    return heats;
  }

  /** `{level, slot, heat}` of the hottest slots of all levels. */
  hottest(count) {
    const slotsOf = (level) => this.heatOf(level).map((heat, slot) => ({ level, slot, heat }));
    const known = [...this.levels.keys()].flatMap(slotsOf).filter((slot) => !Number.isNaN(slot.heat));
    return sortedBy(known, (slot) => -slot.heat).slice(0, count);
  }

  /** The unfinished compactions of a level, the most advanced first: `{phase, pct, since}`. */
  compactionsOf(level, at) {
    const ofLevel = this.#recentCompactions(at).filter((compaction) => compaction.level === level);
    const unfinished = ofLevel.filter((compaction) => compaction.phase !== "done");
    return sortedBy(unfinished, (compaction) => -(compaction.pct ?? -1));
  }

  /** `{shard, level, since, pct}` of the compactions that run at `at`, the oldest first. */
  runningCompactions(at) {
    const running = this.#recentCompactions(at).filter((compaction) => compaction.phase === "running");
    return sortedBy(running, (compaction) => compaction.since);
  }

  #recentCompactions(at) {
    return [...this.compactions.values()].filter((compaction) => at - compaction.at < FORGOTTEN_AFTER_MS);
  }

  #setHeat({ level, slot, heat }, shard) {
    const isKnown = this.levels.get(level)?.get(slot)?.has(shard);
    if (!isKnown) {
      if (this.heatCount >= MAX_HEATS) return;
      this.heatCount += 1;
    }
    if (!this.levels.has(level)) this.levels.set(level, new Map());
    const slots = this.levels.get(level);
    if (!slots.has(slot)) slots.set(slot, new Map());
    slots.get(slot).set(shard, heat);
  }

  #updateCompaction({ level, kind }, shard, at) {
    const phase = COMPACTION_PHASES[kind.kind];
    if (!phase) return;
    const key = `${shard}/${level}`;
    const before = this.compactions.get(key);
    // An answer can arrive after newer events of the stream.
    if (before && before.at > at) return;
    const isContinued = before && phase === "running" && before.phase === "running";
    const since = isContinued ? before.since : at;
    // Deleting it first moves it to the end, so that the first one is always the least recently updated.
    this.compactions.delete(key);
    this.compactions.set(key, { level, shard, phase, pct: kind.pct, since, at });
    if (this.compactions.size > MAX_COMPACTIONS) {
      const [oldest] = this.compactions.keys();
      this.compactions.delete(oldest);
    }
  }
}
