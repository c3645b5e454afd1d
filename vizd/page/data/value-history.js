/** The history of one value, such as the leader of a shard: it answers what the value was at any time. Pure. */

/** Up to this length, the arrays have no spare room. There are thousands of such short histories. */
const SHORT = 16;
/** Shared by all empty histories. It is never changed, because `push` makes new arrays. */
const NONE = [];

export class ValueHistory {
  /** Of equal length: `values[index]` is valid from `times[index]` (ms) until the next time. */
  times = NONE;
  values = NONE;

  get last() {
    return this.values.at(-1);
  }

  /** Record `value` from `at` on, or from the newest time if that is later. Return the time that was recorded. */
  push(at, value) {
    const recordedAt = Math.max(at, this.times.at(-1) ?? -Infinity);
    if (this.times.length < SHORT) {
      this.times = this.times.concat(recordedAt);
      this.values = this.values.concat([value]);
    } else {
      this.times.push(recordedAt);
      this.values.push(value);
    }
    return recordedAt;
  }

  /** The index of the entry that is valid at `at`; -1 before the first entry. */
  indexAt(at) {
    let low = 0;
    let high = this.times.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.times[middle] <= at) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  /** The entry `{at, value}` that is valid at `at`, or undefined. */
  at(at) {
    const index = this.indexAt(at);
    return index < 0 ? undefined : { at: this.times[index], value: this.values[index] };
  }

  /** Call `visit(from, to, value)` for every span that overlaps [from, to). An open span ends at `to`. */
  between(from, to, visit) {
    const { times, values } = this;
    for (let index = Math.max(0, this.indexAt(from)); index < times.length && times[index] < to; index++) {
      visit(Math.max(from, times[index]), Math.min(to, times[index + 1] ?? to), values[index]);
    }
  }
}
