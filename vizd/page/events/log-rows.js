/** The rows of a part of the log: whole windows, with none missing between them. It grows at both ends. Pure. */
import { joinedGap, rowsOfAnswer } from "./rows.js";

/** This many rows are kept on each side of the shown one, and the rest of their windows: two answers. */
export const KEPT_ROWS = 1_000;

export class LogRows {
  /** @type {Row[]} the oldest first */
  rows = [];
  /** Whether the log had no newer rows at the last answer. */
  isAtEnd = false;
  /** @type {number} the log knows nothing before this time */
  logFrom;

  /** @param {number} at ms; the rows grow from this time */
  constructor(at) {
    /** The `to` of the request for older rows; null: there are none. */
    this.olderTo = at;
    /** The `from` of the request for newer rows. */
    this.newerFrom = at;
  }

  /** Whether the log has no older rows. */
  get isAtStart() {
    return this.olderTo === null;
  }

  /** Add the answer to the request with `olderTo`. */
  addOlder(/** @type {HistoryPage} */ answer) {
    // The end of the range is not stored yet. The requests for newer rows ask for it again.
    const pending = answer.gaps.find((gap) => gap.reason === "pending");
    if (pending) this.newerFrom = Math.min(this.newerFrom, pending.from_ms);
    const gaps = answer.gaps.filter((gap) => gap !== pending);
    this.#join(rowsOfAnswer({ ...answer, gaps }), this.rows);
    this.olderTo = answer.next_to;
    this.logFrom = answer.log_from_ms;
  }

  /** Add the answer to the request with `newerFrom`. */
  addNewer(/** @type {HistoryPage} */ answer) {
    const newer = rowsOfAnswer(answer);
    this.#join(this.rows, newer);
    this.isAtEnd = answer.next_from === null;
    this.newerFrom = answer.next_from ?? Math.max(this.newerFrom, newer.at(-1)?.end ?? 0);
  }

  #join(older, newer) {
    const [last, first] = [older.at(-1), newer[0]];
    // If the rows began to grow in a gap, the answers of both directions have a part of it.
    const isOneGap = last?.gap && last.gap.reason === first?.gap?.reason;
    if (isOneGap) {
      // The table may be showing the row that it has, so that id stays.
      const { id } = older === this.rows ? last : first;
      this.rows = [...older.slice(0, -1), { ...joinedGap(last, first), id }, ...newer.slice(1)];
    } else {
      this.rows = [...older, ...newer];
    }
    // Nothing is missing between rows here: this is the start of the log.
    if (["trimmed", "restart"].includes(this.rows[0]?.gap?.reason)) this.rows.shift();
  }

  /** Drop the windows that are far from the row at `index`. They can be requested again. */
  keepAround(index) {
    const { rows } = this;
    const firstStart = rows[index - KEPT_ROWS]?.start ?? -Infinity;
    const lastStart = rows[index + KEPT_ROWS]?.start ?? Infinity;
    if (rows[0]?.start < firstStart) this.olderTo = firstStart;
    const firstDropped = rows.find((row) => row.start > lastStart);
    if (firstDropped) {
      this.newerFrom = firstDropped.start;
      this.isAtEnd = false;
    }
    this.rows = rows.filter((row) => row.start >= firstStart && row.start <= lastStart);
  }
}
