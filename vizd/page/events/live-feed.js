/**
 * Fills the table while it follows the present. This is a second stream: that of the page has no filter, and its
 * budget leaves most events out. Each filter gets a new feed, so that no events of an earlier one arrive.
 */
import { Connection } from "../net/connection.js";
import { Latest } from "../net/requests.js";
import { LIVE_ROWS, LiveRows } from "./live-rows.js";

/** The budget of the stream: about 100 events a second, which is more than anybody reads. */
const MAX_KBPS = "100";
/** The wait after a temporary error, and between the requests that replace a blocked stream. */
const REPEAT_MS = 2_000;

/** @implements {RowSource} */
export class LiveFeed {
  isLive = true;
  data = new LiveRows();
  request = new Latest("events");
  /** Whether an answer has arrived. */
  isReady = false;
  #connection;
  #timer;

  constructor(/** @type {Page} */ page, /** @type {EventQuery} */ query) {
    this.page = page;
    this.query = query;
    this.#fetch();
    // A file gets no new events.
    if (page.time.file) return;
    const given = Object.entries(query).filter(([, list]) => list);
    const fixed = { json: "true", state: "false", max_kbps: MAX_KBPS, provisional: "true" };
    const parameters = new URLSearchParams([...given, ...Object.entries(fixed)]);
    this.#connection = new Connection(parameters, {
      message: (message) => this.#receive(message),
      status: () => this.#onStatus(),
    });
    this.#connection.open();
  }

  get stretch() {
    const { rows, isAtStart, logFrom } = this.data;
    // The stream can be ahead of the first answer.
    return this.isReady || rows.length ? { rows, isAtStart, logFrom } : undefined;
  }

  /** Whether the stream does not work, so that requests replace it. */
  get isPolling() {
    return this.#connection?.isStale ?? false;
  }

  get isIncomplete() {
    return this.data.isIncomplete;
  }

  /** The newest rows arrive by themselves, so the feed misses no place and has nothing to read. */
  misses() {
    return false;
  }

  readAround() {}

  close() {
    this.#connection?.close();
    this.request.cancel();
    clearTimeout(this.#timer);
  }

  async #fetch() {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    const answer = await this.request.ask("api/history", { ...this.query, last: LIVE_ROWS });
    if (answer) {
      this.data.setAnswer(answer);
      this.isReady = true;
    }
    const needsRepeat = this.request.canRetry || (answer && this.#connection?.isCurrent === false);
    if (needsRepeat) this.#timer = setTimeout(() => this.#fetch(), REPEAT_MS);
    this.page.invalidate();
  }

  #onStatus() {
    const isRequesting = this.#timer !== undefined || this.request.isWaiting || this.request.error;
    if (this.isPolling && !isRequesting) this.#fetch();
    this.page.changed();
  }

  #receive(message) {
    const { type, reason, snapshot } = message;
    // These rows are from a log that no longer exists.
    if (reason === "restart") this.data = new LiveRows();
    // The log has the events before the stream began, and those that it has skipped.
    if (type === "connected" || type === "gap") this.#fetch();
    if (type !== "batch" || snapshot) return;
    this.data.receive(message);
    this.page.changed();
  }
}
