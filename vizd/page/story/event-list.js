/**
 * Rows of events, newest first: repeats of one key are one row with a count.
 */
import { describe } from "../text/describe.js";
import { formatCount } from "../text/numbers.js";

/** The user can scroll through this many rows. Older events are requested when the user goes to an earlier time. */
const MAX_ROWS = 300;
/** A repeat that comes later than this after the last one is a row of its own. */
const REPEAT_WITHIN_MS = 10_000;

export class EventList {
  /** @param {(node: number) => string} short */
  constructor(short) {
    this.short = short;
    this.clear();
  }

  clear() {
    this.rows = [];
    this.byKey = new Map();
    this.version = (this.version ?? 0) + 1;
    this.newestAt = -Infinity;
  }

  /** Add an event that arrived at `at`, as a new row or as a repeat of an existing one. */
  add(event, at) {
    this.version += 1;
    this.newestAt = Math.max(this.newestAt, at);
    const described = { ...describe(event, this.short), event };
    const before = this.byKey.get(described.key);
    if (before && at - before.at <= REPEAT_WITHIN_MS) {
      this.rows.splice(this.rows.indexOf(before), 1);
      this.#insert(Object.assign(before, described, { at: Math.max(at, before.at), count: before.count + 1 }, grants(event, before, this.short)));
      return;
    }
    const row = { ...described, at, count: 1, ...grants(event, undefined, this.short) };
    this.byKey.set(described.key, row);
    this.#insert(row);
    if (this.rows.length > MAX_ROWS) {
      const removed = this.rows.pop();
      if (this.byKey.get(removed.key) === removed) this.byKey.delete(removed.key);
    }
  }

  /** Some events are missing here. Neighbouring gaps are one row. @param {?number} count of events; null: not known */
  addOmitted(count, to, from = to) {
    const text = (all) => (all === null ? "Some events are missing." : `${formatCount(all)} ${all === 1 ? "event was" : "events were"} left out.`);
    const [newest] = this.rows;
    if (newest?.isGap) {
      const all = count === null || newest.omitted === null ? null : newest.omitted + count;
      Object.assign(newest, { at: Math.max(to, newest.at), omitted: all, text: text(all) });
    } else this.#insert({ isGap: true, at: to, from, count: 1, omitted: count, text: text(count), value: "", key: `gap/${to}` });
  }

  /** Describe all rows again after the names of nodes have changed. */
  renamed() {
    for (const row of this.rows) if (!row.isGap) Object.assign(row, describe(row.event, this.short), row.from && { text: grantedBy(row.from, row.event, this.short) });
    this.version += 1;
  }

  /** The rows not after `until`, at most `count`. */
  shown(until, count) {
    const first = this.rows.findIndex((row) => row.at <= until);
    return first < 0 ? [] : this.rows.slice(first, first + count);
  }

  #insert(row) {
    let index = 0;
    while (index < this.rows.length && this.rows[index].at > row.at) index++;
    this.rows.splice(index, 0, row);
  }
}

/** Votes granted to one candidate are one row that names the voters. */
function grants(event, before, short) {
  const { data } = event.event;
  if (data.kind?.kind !== "VoteGranted") return {};
  const from = before?.from?.includes(data.kind.from) ? before.from : [...(before?.from ?? []), data.kind.from];
  return { from, text: grantedBy(from, event, short), count: 1 };
}

function grantedBy(from, event, short) {
  const names = from.length > 3 ? `${from.length} nodes` : from.map((each) => short(each)).join(", ");
  return `${names} ${from.length > 1 ? "grant" : "grants"} ${short(event.node)}`;
}
