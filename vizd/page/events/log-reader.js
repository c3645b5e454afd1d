/** Fills the table while it does not follow the present: reads the log around a place, and then where the user scrolls. */
import { Latest } from "../net/requests.js";
import { LogRows } from "./log-rows.js";
import { findRow } from "./rows.js";

/** The events of one request: about 70 kB before compression. */
const PAGE_EVENTS = 500;
/** The next page is requested when the shown row is this near to an end of the rows. */
const NEAR_ROWS = 250;
/** An event can be in a later window than its time says. It is looked for in this many pages. */
const MAX_SEARCHED_PAGES = 8;
/** The wait after a temporary error, and before the end of the log is read again. */
const REPEAT_MS = 2_000;

/** @implements {RowSource} */
export class LogReader {
  isLive = false;
  isIncomplete = false;
  request = new Latest("events");
  /** Whether the rows on both sides of the place have arrived. */
  isReady = false;
  #hasOlder = false;
  #newerPages = 0;
  /** The daemon's time at the last request for newer rows. */
  #readAt = -Infinity;
  /** By direction, the timer that has to end before the next request. */
  #waits = { older: undefined, newer: undefined };

  constructor(/** @type {Page} */ page, /** @type {EventQuery} */ query, /** @type {Place} */ place) {
    this.page = page;
    this.query = query;
    this.place = place;
    // Under a budget, an event can be sent long after its window.
    const start = place.isStreamed ? Math.min(place.at, place.start) : place.start;
    this.data = new LogRows(Math.floor(start ?? place.at));
  }

  close() {
    this.request.cancel();
    Object.values(this.#waits).forEach(clearTimeout);
  }

  get stretch() {
    const { rows, isAtStart, isAtEnd, logFrom } = this.data;
    return this.isReady ? { rows, isAtStart, isAtEnd, logFrom } : undefined;
  }

  misses(/** @type {Place} */ place) {
    if (place === this.place) return false;
    // While the time line is dragged or played, one reader ends before the next one begins. Otherwise none might end.
    if (!this.isReady) return Boolean(this.request.failureText);
    const { rows, olderTo, isAtEnd } = this.data;
    if (place.id) return !findRow(rows, place);
    const end = isAtEnd ? this.#readAt : rows.at(-1)?.at;
    return place.at < (olderTo ?? -Infinity) || place.at > end;
  }

  /** Request what is missing around the place, and later around the `shown` row. */
  readAround(/** @type {Row} */ shown) {
    const { data, request } = this;
    const hasPermanentError = request.error && !request.canRetry;
    if (request.isWaiting || hasPermanentError) return;
    if (!this.isReady) {
      this.#read(this.#hasOlder ? "newer" : "older");
      return;
    }
    const index = data.rows.findIndex((row) => row.id === shown?.id);
    const isFinal = data.isAtEnd && this.page.time.file;
    if (index < NEAR_ROWS && !data.isAtStart) this.#read("older", index);
    else if (data.rows.length - index < NEAR_ROWS && !isFinal) this.#read("newer", index);
  }

  /** Request the next page in a direction. Rows far from the one at `index` make room for it. */
  async #read(direction, index = -1) {
    if (this.#waits[direction]) return;
    const { data, page } = this;
    if (index >= 0) data.keepAround(index);
    const isOlder = direction === "older";
    const range = isOlder ? { to: data.olderTo, last: PAGE_EVENTS } : { from: data.newerFrom, limit: PAGE_EVENTS };
    const requestedAt = page.time.now;
    const answer = await this.request.ask("api/history", { ...this.query, ...range });
    if (answer && isOlder) {
      data.addOlder(answer);
      this.#hasOlder = true;
    } else if (answer) {
      data.addNewer(answer);
      this.#readAt = requestedAt;
      this.#newerPages++;
      this.isReady ||= !this.#mayFindPlaceLater();
    }
    if (this.request.canRetry || (answer && !isOlder && data.isAtEnd)) this.#wait(direction);
    page.invalidate();
  }

  #mayFindPlaceLater() {
    const { data, place } = this;
    if (data.isAtEnd || this.#newerPages >= MAX_SEARCHED_PAGES) return false;
    if (place.isStreamed) return !findRow(data.rows, place) && data.newerFrom < place.end;
    return data.rows.every((row) => row.at < place.at);
  }

  #wait(direction) {
    this.#waits[direction] = setTimeout(() => {
      this.#waits[direction] = undefined;
      this.page.invalidate();
    }, REPEAT_MS);
  }
}
