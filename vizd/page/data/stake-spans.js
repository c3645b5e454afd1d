/**
 * The times in which shards took no writes, were at risk, or were not known; see `stake.js`. They are one list for all
 * shards, so that the lane above the plots need not look at the many shards without a problem. Pure.
 */

/** This bounds the memory. With about this many spans that have ended, the older half is dropped. */
const MAX_ENDED = 10_000;

export class StakeSpans {
  /** `{from, to, stake}` in ms, in the order in which they were added. `to` is undefined while a span lasts. */
  all = [];
  /** By shard, its span that lasts. */
  #lasting = new Map();

  /** Record the stake of a shard from `at` on. `stake` is undefined if the shard takes writes or no longer exists. */
  set(shard, stake, at) {
    const lasting = this.#lasting.get(shard);
    if (lasting?.stake === stake) return;
    if (lasting) lasting.to = at;
    this.#lasting.delete(shard);
    if (stake === undefined) return;

    const started = { from: at, to: undefined, stake };
    this.#lasting.set(shard, started);
    this.all.push(started);
    if (this.all.length > MAX_ENDED + this.#lasting.size) this.#dropOldest();
  }

  /** The number of spans with this stake in each of `columns` equal parts of [from, to). */
  countByColumn(stake, from, to, columns) {
    // Each span adds 1 at its first column, and takes it back after its last one.
    const differences = new Float64Array(columns + 1);
    const columnMs = (to - from) / columns;
    for (const span of this.all) {
      const end = span.to ?? Infinity;
      if (end <= from || span.from >= to || span.stake !== stake) continue;
      const first = Math.max(0, Math.floor((span.from - from) / columnMs));
      const last = Math.min(columns - 1, Math.floor((Math.min(end, to) - from) / columnMs));
      differences[first] += 1;
      differences[last + 1] -= 1;
    }
    const counts = [];
    let count = 0;
    for (let column = 0; column < columns; column++) {
      count += differences[column];
      counts.push(count);
    }
    return counts;
  }

  #dropOldest() {
    const firstKept = this.all.length - MAX_ENDED / 2;
    this.all = this.all.filter((span, index) => span.to === undefined || index >= firstKept);
  }
}
