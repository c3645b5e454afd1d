/**
 * The storage of one node, from its events: the heat of its slots, and its caches. A slot is a range of keys in a
 * level, and its heat, 0 to 1, says how often they are used.
 */
import { sortedBy } from "./lists.js";

/** A node has an engine for each shard. An event without a shard is from its own engine, which has this number. */
const OWN_ENGINE = -1;
/** A node has a heat for each level, slot and shard. Those beyond this number are ignored. */
const MAX_HEATS = 40_000;
/** This bounds the memory and the drawing, whatever a node reports. */
const MAX_SLOTS = 256;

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
    /** The hit ratios by name. */
    this.caches = new Map();
    /** The number of heats in `levels`. */
    this.heatCount = 0;
  }

  /** Apply an event. Events of other nodes and types are ignored. */
  fold({ event: { type, data }, node, shard = OWN_ENGINE }) {
    // A cache event does not name its node.
    const subject = type === "Cache" ? node : data.node;
    if (subject !== this.node) return;
    if (type === "Cache") this.caches.set(data.name, data.hit_ratio);
    else if (type === "SlotHeat") this.#setHeat(data, shard);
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
}

/** By the name of a cache, its hit ratios in batches of Cache events, the oldest first. */
export function hitRatiosOf(/** @type {Batch[]} */ batches) {
  const ratios = new Map();
  for (const { event } of batches.flatMap((batch) => batch.events)) {
    const { name, hit_ratio: ratio } = event.data;
    ratios.set(name, [...(ratios.get(name) ?? []), ratio]);
  }
  return ratios;
}
