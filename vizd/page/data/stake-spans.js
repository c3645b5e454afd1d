/**
 * The times in which shards took no writes, were at risk, or were not known; see `stake.js`. They are one list for all
 * shards, so that the lane above the plots need not look at the many shards without a problem. Pure.
 */
import { clamp } from "./lists.js";

/** The stakes that an item of `write_counts` counts, after its time. */
const COUNTED_STAKES = ["no", "risk", "unknown"];

export class StakeSpans {
  /** `{from, to, stake}` in ms, in the order in which they were added. `to` is undefined while a span lasts. */
  all = [];
  /** By shard, its span that lasts. */
  #lasting = new Map();
  /** By stake, `{from, to, count}` for the times of which only the number of shards is known. */
  #counted = new Map(COUNTED_STAKES.map((stake) => [stake, []]));
  /** The end of the last of these times. No span starts before it. */
  #countedUntil = -Infinity;

  /** Record the stake of a shard from `at` on. `stake` is undefined if the shard takes writes or no longer exists. */
  set(shard, stake, at) {
    const lasting = this.#lasting.get(shard);
    if (lasting?.stake === stake) return;
    if (lasting) lasting.to = at;
    this.#lasting.delete(shard);
    if (stake === undefined) return;

    const started = { from: Math.max(at, this.#countedUntil), to: undefined, stake };
    this.#lasting.set(shard, started);
    this.all.push(started);
  }

  /** Record the `write_counts` of the time [from, to). After it, the stake of each shard has to be set again. */
  setCounts(writeCounts, from, to) {
    for (const lasting of this.#lasting.values()) lasting.to = from;
    this.#lasting.clear();
    this.#countedUntil = to;
    writeCounts.forEach(([at, ...counts], row) => {
      const until = writeCounts[row + 1]?.[0] ?? to;
      COUNTED_STAKES.forEach((stake, index) => {
        if (counts[index] && until > at) this.#counted.get(stake).push({ from: at, to: until, count: counts[index] });
      });
    });
  }

  /** The number of spans with this stake in each of `columns` equal parts of [from, to). */
  countByColumn(stake, from, to, columns) {
    // Each span adds 1 at its first column, and takes it back after its last one.
    const differences = new Float64Array(columns + 1);
    const columnMs = (to - from) / columns;
    const columnOf = (at) => clamp(Math.floor((at - from) / columnMs), 0, columns - 1);
    for (const span of this.all) {
      const end = span.to ?? Infinity;
      if (end <= from || span.from >= to || span.stake !== stake) continue;
      differences[columnOf(span.from)] += 1;
      differences[columnOf(end) + 1] -= 1;
    }
    const counts = [];
    let count = 0;
    for (let column = 0; column < columns; column++) {
      count += differences[column];
      counts.push(count);
    }
    for (const span of this.#counted.get(stake)) {
      if (span.to <= from || span.from >= to) continue;
      for (let column = columnOf(span.from); column <= columnOf(span.to); column++) {
        counts[column] = Math.max(counts[column], span.count);
      }
    }
    return counts;
  }
}
