/**
 * For views that request their own data. The user can move faster than answers arrive, so `Latest` drops the outdated
 * ones. `Refresh` decides when to ask again.
 */
import { ApiError, get } from "./api.js";

/** A series of requests in which each one cancels the previous one. */
export class Latest {
  #controller;
  /** Whether the newest request waits for its answer. */
  isWaiting = false;
  /** Whether it has failed for a temporary reason: no answer, too many requests, or an error in the daemon. */
  canRetry = false;

  /** GET `path`. The result is undefined if a newer request cancels this one, or if it fails, which calls `failed`. */
  async ask(path, parameters, failed = undefined) {
    this.#controller?.abort();
    const controller = new AbortController();
    this.#controller = controller;
    this.isWaiting = true;
    this.canRetry = false;
    try {
      const answer = await get(path, parameters, controller.signal);
      return controller === this.#controller ? answer : undefined;
    } catch (error) {
      if (controller !== this.#controller || !(error instanceof ApiError)) return undefined;
      this.canRetry = !error.status || error.status === 429 || error.status >= 500;
      failed?.(error);
      return undefined;
    } finally {
      if (controller === this.#controller) this.isWaiting = false;
    }
  }
}

/**
 * Tells a view when to request its data again: if its subject or the shown time changes, and periodically while time
 * runs or a request fails.
 */
export class Refresh {
  /** The subject and the shown time of the last request. */
  key = "";
  #at = -Infinity;

  /**
   * @param {number} everyMs the interval of repeats
   * @param {Latest[]} requests those of the view. None is repeated while one waits, or a slow one would never end.
   */
  constructor(everyMs, ...requests) {
    this.requests = requests;
    this.everyMs = everyMs;
  }

  /**
   * If a request is due, note it as made and return its `key`; else return undefined. Its answer is outdated if `key`
   * has changed by the time that it arrives.
   * @param subject what the view shows, such as the number of a node
   * @param time the time of the page; leave it out if the view does not depend on it
   */
  due(subject, time = {}) {
    const shownTime = time.isPlaying ? "playing" : (time.instant ?? "live");
    const key = `${subject}/${shownTime}`;
    const now = performance.now();
    if (key === this.key) {
      const repeats = time.isLive || time.isPlaying || this.requests.some((request) => request.canRetry);
      const isWaiting = this.requests.some((request) => request.isWaiting);
      if (!repeats || isWaiting || now - this.#at < this.everyMs) return undefined;
    }
    this.#at = now;
    this.key = key;
    return key;
  }
}
