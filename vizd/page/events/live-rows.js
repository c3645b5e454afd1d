/** The newest rows: an answer of `/api/history`, followed by the stream. They can arrive in any order. Pure. */
import { sortedBy, sum } from "../data/lists.js";
import { fieldsOf } from "../text/describe.js";
import { rowsOfAnswer, rowsOfBatch } from "./rows.js";

/** More than a screen shows, so that the user can begin to scroll. It also limits the batches that are kept. */
export const LIVE_ROWS = 150;

export class LiveRows {
  /** @type {Row[]} the oldest first */
  rows = [];
  /** Whether the log has no older rows. */
  isAtStart = false;
  /** @type {number} the log knows nothing before this time */
  logFrom;
  /** The newest rows of the last answer, the hashes of all its events, and its end. */
  #answered = { rows: [], hashes: new Set(), end: 0 };
  /** The newest batches of the stream, each as `{rows, end, omitted}`. */
  #batches = [];
  #streamedCount = 0;

  /** Whether the budget has left out events between the rows. */
  get isIncomplete() {
    return sum(this.#batches.map((batch) => batch.omitted)) > 0;
  }

  /** Take the newest events of the log. Only newer ones of the stream stay. */
  setAnswer(/** @type {HistoryPage} */ answer) {
    const rows = rowsOfAnswer(answer).filter((row) => row.gap?.reason !== "trimmed");
    const hashes = new Set(rows.map((row) => row.hash));
    this.#answered = { rows: rows.slice(-LIVE_ROWS), hashes, end: rows.at(-1)?.end ?? 0 };
    this.isAtStart = answer.next_to === null && rows.length <= LIVE_ROWS;
    this.logFrom = answer.log_from_ms;
    this.#update();
  }

  /** Take a batch of the stream. It says how many events were `sent`, `of` how many. */
  receive({ data, sent = 0, of = 0 }) {
    // A batch with a budget has its transitions first. At equal times, a leader would be elected before its votes.
    const events = sortedBy(data.events, (event) => (fieldsOf(event).kind === "LeaderElected" ? 1 : 0));
    const newest = rowsOfBatch({ ...data, events }).slice(-LIVE_ROWS);
    // Each feed counts from 0. With the id of its event, a row cannot be taken for one of another feed.
    const idOf = (row) => `streamed-${this.#streamedCount++}-${row.id}`;
    const rows = newest.map((row) => ({ ...row, id: idOf(row), isStreamed: true }));
    this.#batches.push({ rows, end: data.window_end, omitted: of - sent });
    this.logFrom ??= data.window_start;
    this.#update();
  }

  #update() {
    const answered = this.#answered;
    const batches = this.#batches.filter((batch) => batch.end > answered.end);
    const countFrom = (first) => sum(batches.slice(first).map((batch) => batch.rows.length));
    while (batches.length > LIVE_ROWS || countFrom(1) >= LIVE_ROWS) {
      batches.shift();
      // Its rows would no longer be the neighbours of those that are left.
      answered.rows = [];
      this.isAtStart = false;
    }
    this.#batches = batches;
    // A batch can have several windows, of which the answer has the first ones.
    const streamed = batches.flatMap((batch) => batch.rows).filter((row) => !answered.hashes.has(row.hash));
    const rows = [...answered.rows, ...streamed];
    if (rows.length > LIVE_ROWS) this.isAtStart = false;
    this.rows = rows.slice(-LIVE_ROWS);
  }
}
