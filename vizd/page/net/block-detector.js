/**
 * Tells a proxy that blocks WebSockets from a daemon that is down. A browser does not say why a socket has failed. So
 * a proxy is assumed if sockets fail again and again, although the daemon answers HTTP requests between them.
 */
import { answered } from "./api.js";

/** One failure proves nothing: the daemon may have started just after it. */
const BLOCKED_AFTER = 2;

export class BlockDetector {
  /** When a socket last failed to open, by `performance.now()`; undefined: the last one has opened. */
  #failedAt;
  /** The number of failures in a row that came after an answer of the daemon. */
  #failures = 0;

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

  socketFailed() {
    // Only a socket that opens ends a block. If the daemon is down meanwhile, the page keeps polling for its return.
    if (!this.isBlocked) this.#failures = this.hasAnswered ? this.#failures + 1 : 0;
    this.#failedAt = performance.now();
  }
}
