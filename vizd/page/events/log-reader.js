/** Fills the table while it does not follow the present: reads the log around a place, and then where the user scrolls. */
import { Latest } from "../net/requests.js";
import { LogRows } from "./log-rows.js";
import { findRow } from "./rows.js";

/** The events of one request: about 70 kB before compression. */
const PAGE_EVENTS = 500;
/** The next page is requested when the shown row is this near to an end of the rows. */
const NEAR_ROWS = 250;
/** An event of the stream is looked for in this many pages after its time. Beyond them, its time has to do. */
const MAX_SEARCHED_PAGES = 8;
/** The wait after a temporary error, and before the end of the log is read again. */
const REPEAT_MS = 2_000;

export class LogReader {
  request = new Latest();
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

  /** Whether the rows around a time are there. */
  covers(at) {
    const { olderTo, newerFrom, isAtEnd } = this.data;
    const end = isAtEnd ? this.#readAt : newerFrom;
    return this.isReady && at >= (olderTo ?? -Infinity) && at <= end;
  }

  /** Request what is missing around the place, and later around the `shown` row. */
  readAround(/** @type {Row} */ shown) {
    const { data, request } = this;
    if (request.isWaiting || request.failureText) return;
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
    if (!place.isStreamed || findRow(data.rows, place)) return false;
    return !data.isAtEnd && data.newerFrom < place.end && this.#newerPages < MAX_SEARCHED_PAGES;
  }

  #wait(direction) {
    this.#waits[direction] = setTimeout(() => {
      this.#waits[direction] = undefined;
      this.page.invalidate();
    }, REPEAT_MS);
  }
}
