/**
 * Decides whether the page's summary and its statuses are out of date, whatever the cause. Pure.
 *
 * The summary comes from the stream, or from polls if a proxy blocks that. The statuses always come from requests. So
 * the page can lose either source alone. All times are by `performance.now()`.
 */

/** A poll counts for this long. That is two intervals, so that one failed poll does not matter. */
const POLL_HOLDS_MS = 5_000;
/** On a slow link, the duration of the poll is added, up to this limit. So a dead daemon shows within 10 s. */
const MAX_ADDED_MS = 5_000;
/** The statuses are out of date when their requests have failed this far apart, without a success between them. */
const FAILING_MS = 3_000;

export class Freshness {
  /** After an interruption of the stream, when the page last had data; undefined: it has caught up since. */
  interruptedAt;
  /** When the summary and the statuses were last requested together with success. */
  polledAt = -Infinity;
  /** When the page last took its summary from an answer, in place of the stream's. */
  summaryAnsweredAt = -Infinity;
  /** When the statuses were last received. */
  statusesAt;
  /** Why the last request for the statuses has failed; undefined: it has not. */
  statusesError;
  #pollMs = 0;
  /** As `polledAt`, but only for a poll in place of the stream. */
  #replacedStreamAt = -Infinity;
  #failingSince;
  #isFailing = false;
  /** The shown summary counts statuses that only a request from this time on has. */
  #neededFrom = -Infinity;
  /** When the last successful request for the statuses was sent. */
  #requestedAt = -Infinity;

  constructor(now) {
    this.statusesAt = now;
  }

  /**
   * Whether the summary is out of date.
   * @param {{isStale: boolean, isBlocked: boolean} | undefined} connection that of the stream
   */
  lacksSummary(connection, now) {
    const pollHoldsMs = POLL_HOLDS_MS + Math.min(this.#pollMs, MAX_ADDED_MS);
    const isPollRecent = now - this.polledAt < pollHoldsMs;
    // A stream that works again needs a moment to catch up. The last poll is current until then.
    const isStreamBack = !connection?.isStale && this.#replacedStreamAt > this.interruptedAt;
    if (isPollRecent && (connection?.isBlocked || isStreamBack)) return false;
    return Boolean(connection?.isStale) || this.interruptedAt !== undefined;
  }

  /** Whether the statuses are out of date: their requests keep failing, or the summary has not waited for them. */
  get lacksStatuses() {
    return this.#isFailing || this.#requestedAt < this.#neededFrom;
  }

  /** What the page has received until `at` stays old until `caughtUp`, even if a new stream is current. */
  interrupted(at) {
    this.interruptedAt ??= at;
  }

  caughtUp() {
    this.interruptedAt = undefined;
  }

  polled(requestedAt, now, isStreamBlocked = false) {
    this.polledAt = now;
    if (isStreamBlocked) this.#replacedStreamAt = now;
    this.#pollMs = now - requestedAt;
  }

  statusesReceived(requestedAt, now) {
    this.#requestedAt = Math.max(this.#requestedAt, requestedAt);
    this.statusesAt = now;
    this.statusesError = undefined;
    this.#failingSince = undefined;
    this.#isFailing = false;
  }

  statusesFailed(reason, now) {
    this.statusesError = reason;
    this.#failingSince ??= now;
    this.#isFailing = now - this.#failingSince >= FAILING_MS;
  }

  /** A summary that has arrived at `at` is shown without the statuses that it counts. */
  summaryIsAhead(at) {
    this.#neededFrom = Math.max(this.#neededFrom, at);
  }
}
