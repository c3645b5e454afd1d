/**
 * For views that request their own data. The user can move faster than answers arrive, so `Latest` drops the outdated
 * ones. `Refresh` decides when to ask again.
 */
import { ApiError } from "./api.js";
import { RETRY_MS, Source } from "./sources.js";

/** The data of the time that was shown before may stay this long while that of the new one loads, against flicker. */
const STANDS_IN_MS = 1_000;

/** A series of requests in which each one cancels the previous one. */
export class Latest {
  #controller;
  /** Whether the newest request waits for its answer. */
  isWaiting = false;
  /** @type {ApiError} why the newest request has failed; undefined if it has not */
  error;

  /** @param {string} name a key of `SOURCES` */
  constructor(name) {
    this.source = new Source(name);
  }

  /** Whether the newest request has failed for a temporary reason. */
  get canRetry() {
    return this.error?.isTemporary ?? false;
  }

  /** What a view says in place of its data after a refusal, or while that is overdue; else undefined. */
  get failureText() {
    if (this.error?.isRefusal) return `Not loaded: ${this.error.message}`;
    return this.source.isOverdue ? `Not loaded: ${this.source.reason}` : undefined;
  }

  /** Cancel the newest request if it waits, and forget its error. */
  cancel() {
    this.#abort();
    this.source.forget();
  }

  #abort() {
    this.#controller?.abort();
    this.#controller = undefined;
    this.isWaiting = false;
    this.error = undefined;
  }

  /** GET `path`. The result is undefined if the request is cancelled, or if it fails, which calls `failed`. */
  async ask(path, parameters, failed = undefined) {
    this.#abort();
    const controller = new AbortController();
    this.#controller = controller;
    this.isWaiting = true;
    try {
      const answer = await this.source.track(() => this.source.get(path, parameters, controller.signal));
      return controller === this.#controller ? answer : undefined;
    } catch (error) {
      if (controller !== this.#controller) return undefined;
      if (!(error instanceof ApiError)) throw error;
      this.error = error;
      failed?.(error);
      return undefined;
    } finally {
      if (controller === this.#controller) this.isWaiting = false;
    }
  }
}

/**
 * Repeats the request of a view: when its subject or the shown time changes, and periodically while time runs or the
 * request fails for a temporary reason.
 */
export class Refresh {
  /** The subject and the shown time of the last request. */
  #key;
  #requestedAt = -Infinity;
  #shownTime;
  /** When the shown time last left that of the view's data. */
  #movedAt = -Infinity;

  /**
   * @param {number} everyMs the interval of repeats
   * @param {Latest[]} requests those of the view. None is repeated while one waits, or a slow one would never end.
   */
  constructor(everyMs, ...requests) {
    this.requests = requests;
    this.everyMs = everyMs;
  }

  /** Whether the view has to drop its data, because that is of another time, and the new data has not come soon. */
  get isBehind() {
    return !this.#hasFollowed && performance.now() - this.#movedAt >= STANDS_IN_MS;
  }

  get #hasFollowed() {
    return this.requests.every(({ source }) => (source.receivedAt ?? -Infinity) >= this.#movedAt);
  }

  /**
   * Call `request` if it is due.
   * @param subject what the view shows, such as the number of a node
   * @param time the time of the page; leave it out if the view does not depend on it
   */
  runIfDue(request, subject, time = {}) {
    const shownTime = time.isPlaying ? "playing" : (time.instant ?? "live");
    const key = `${subject}/${shownTime}`;
    if (key === this.#key && !this.#isRepeatDue(time)) return;
    this.#key = key;
    this.#requestedAt = performance.now();
    if (shownTime !== this.#shownTime && this.#hasFollowed) this.#movedAt = this.#requestedAt;
    this.#shownTime = shownTime;
    request();
  }

  /** Let the next `runIfDue` call its request. */
  makeDue() {
    this.#key = undefined;
  }

  #isRepeatDue({ isLive = false, isPlaying = false }) {
    if (this.requests.some((request) => request.isWaiting)) return false;
    const elapsedMs = performance.now() - this.#requestedAt;
    if (this.requests.some((request) => request.canRetry)) return elapsedMs >= RETRY_MS;
    return (isLive || isPlaying) && elapsedMs >= this.everyMs;
  }
}
