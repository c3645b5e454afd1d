/**
 * Fills the list of events. It requests the newest events before the shown time, and while the page is live, it adds
 * those of a stream. This is a second stream: that of the page has no filter, and its budget leaves most events out.
 */
import { canMatch } from "../data/event-filter.js";
import { EventList } from "../data/event-list.js";
import { Connection } from "./connection.js";
import { Latest } from "./requests.js";

/** The limit for one answer: more events do not fit into the list anyway. */
const MAX_EVENTS = 2_000;
/** The budget of the stream. */
const MAX_KBPS = "100";
/** A request waits until the user has stopped moving in time for this long. */
const SETTLES_MS = 150;
const RETRY_MS = 2_000;
/** During playback, the events are requested again after this time. */
const PLAYED_MS = 2_000;
/** The daemon's clock can be ahead of the time that the page knows. */
const AHEAD_MS = 1_000;

export class EventFeed {
  /** Whether an answer is still to come. */
  isLoading = true;
  #request = new Latest();
  /** At the last request: the shown time, and `performance.now()`. */
  #requestedTime;
  #requestedAt;
  #requestTimer;
  #connection;

  /**
   * @param {Page} page
   * @param {() => {types: string[], nodes: number[], shards: number[], unknown: string[]}} currentFilter
   */
  constructor(page, currentFilter) {
    this.page = page;
    this.currentFilter = currentFilter;
    this.list = new EventList((node, publisher) => page.nodeLabels.nameOf(node, publisher));
  }

  get isStarted() {
    return this.#connection !== undefined;
  }

  /** The text about a permanent error of the last request; else undefined. */
  get failureText() {
    return this.#request.failureText;
  }

  /** Start with the current filter. Each filter gets a new connection, so that no events of an earlier one arrive. */
  start() {
    const filter = this.currentFilter();
    const query = new URLSearchParams({ json: "true", state: "false", max_kbps: MAX_KBPS });
    for (const name of ["types", "nodes", "shards"]) {
      if (filter[name].length) query.set(name, filter[name].join());
    }
    this.stop();
    this.#connection = new Connection(query, { message: (message) => this.#receive(message), status: () => {} });
    if (canMatch(filter)) this.#connection.open();
    this.#fetch();
  }

  stop() {
    this.#connection?.close();
    this.#connection = undefined;
  }

  /** Call this when the user has gone to another time. */
  followShownTime() {
    if (!this.isStarted) return;
    this.#connection.setPaused(!this.page.time.isLive);
    this.#fetchSoon();
  }

  /** Repeat the request after a temporary error, or if playback has moved on. */
  fetchIfDue() {
    // A repeat cancels the request that waits, so a slow one would never end.
    if (this.#request.isWaiting) return;
    const { time } = this.page;
    const isRetryDue = this.#request.canRetry && performance.now() - this.#requestedAt > RETRY_MS;
    const hasPlayedOn = time.isPlaying && Math.abs(time.at - this.#requestedTime) > PLAYED_MS;
    if (isRetryDue || hasPlayedOn) this.#fetch();
  }

  #fetchSoon() {
    clearTimeout(this.#requestTimer);
    this.#requestTimer = setTimeout(() => this.#fetch(), SETTLES_MS);
  }

  async #fetch() {
    const { time, oldestAt } = this.page;
    const filter = this.currentFilter();
    this.#requestedTime = time.at;
    this.#requestedAt = performance.now();
    this.isLoading = canMatch(filter);
    if (!this.isLoading) {
      // The answer or the error of an earlier filter must not be shown.
      this.#request.cancel();
      return;
    }

    // The range does not include its end, so it reaches at least 1 ms beyond the shown time.
    const aheadMs = time.isLive ? AHEAD_MS : 1;
    const to = Math.ceil(time.at) + aheadMs;
    const { types, nodes, shards } = filter;
    const query = { types: types.join(), nodes: nodes.join(), shards: shards.join(), to, limit: MAX_EVENTS };
    const answer = await this.#request.askNewest(query, oldestAt);
    if (answer) this.list.replace(answer, time.isLive);
    this.isLoading = this.#request.isWaiting || this.#request.canRetry;
    this.page.invalidate();
  }

  #receive(message) {
    const { type, reason, snapshot } = message;
    if (!this.page.time.isLive) return;
    if (type === "connected" || reason === "paused") {
      // The events since the last answer are missing.
      this.#fetchSoon();
    } else if (type === "gap" || (type === "batch" && !snapshot)) {
      this.list.receive(message);
      this.page.changed();
    }
  }
}
