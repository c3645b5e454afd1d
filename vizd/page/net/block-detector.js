/**
 * Tells a proxy that blocks WebSockets from a daemon that is down. A browser does not say why a socket has failed. So
 * a proxy is assumed if sockets fail again and again, although the daemon answers HTTP requests between them.
 */
import { answered } from "./api.js";

/** One failure proves nothing: the daemon may have started just after it. */
const BLOCKED_AFTER = 2;
/** A daemon that stops refuses sockets, but answers requests while it waits for its clients: for less than this time. */
const STOP_MS = 7_000;

export class BlockDetector {
  /** When a socket last failed to open, by `performance.now()`; undefined: the last one has opened. */
  #failedAt;
  /** The number of failures in a row that came after an answer of the daemon. */
  #failures = 0;
  /** Until when a daemon that stops can be the cause of a failure. */
  #stopsUntil = -Infinity;

  get isBlocked() {
    return this.#failures >= BLOCKED_AFTER;
  }

  /** Whether the daemon has answered a request since a socket failed to open. */
  get hasAnswered() {
    return this.#failedAt !== undefined && answered.at > this.#failedAt;
  }

  socketOpened() {
    this.#failures = 0;
    this.#failedAt = undefined;
  }

  daemonStops() {
    this.#stopsUntil = performance.now() + STOP_MS;
  }

  socketFailed() {
    const now = performance.now();
    const isSuspicious = this.hasAnswered && now >= this.#stopsUntil;
    // Only a socket that opens ends a block. If the daemon is down meanwhile, the page keeps polling for its return.
    if (!this.isBlocked) this.#failures = isSuspicious ? this.#failures + 1 : 0;
    this.#failedAt = now;
  }
}
