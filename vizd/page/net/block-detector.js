/**
 * Tells a proxy that blocks WebSockets from a daemon that is down. A browser does not say why a socket has failed or is
 * silent. So a proxy is assumed if sockets fail again and again, or stay silent, while the daemon answers HTTP requests.
 */
import { answered } from "./api.js";

/** One failure proves nothing: the daemon may have started just after it. */
const BLOCKED_AFTER = 2;
/** Answers must arrive this far apart during a silence. After an outage of both, the socket may be the later one. */
const ANSWERING_MS = 4_000;
/** A daemon that stops refuses sockets, but answers requests while it waits for its clients: for less than this time. */
const STOP_MS = 7_000;

export class BlockDetector {
  /** It stays true until a socket delivers data. If the daemon is down meanwhile, the page keeps polling for it. */
  isBlocked = false;
  /** When a socket last failed to open, by `performance.now()`; undefined: the last one has opened. */
  #failedAt;
  /** The number of failures in a row that came after an answer of the daemon. */
  #failures = 0;
  /** Until when a daemon that stops can be the cause of a failure. */
  #stopsUntil = -Infinity;
  /** When the silence was first noted, and when the first answer after that arrived; undefined: there is none. */
  #silentSince;
  #firstAnswerAt;

  /** Whether the daemon has answered a request since a socket failed to open. */
  get hasAnswered() {
    return this.#failedAt !== undefined && answered.at > this.#failedAt;
  }

  socketOpened() {
    this.#failures = 0;
    this.#failedAt = undefined;
  }

  /** A socket has delivered a message that is known to be current. */
  socketWorks() {
    this.isBlocked = false;
    this.#silentSince = undefined;
    this.#firstAnswerAt = undefined;
  }

  /** Called repeatedly while no socket works. */
  socketIsSilent() {
    this.#silentSince ??= performance.now();
    if (answered.at <= Math.max(this.#silentSince, this.#stopsUntil)) return;
    this.#firstAnswerAt ??= answered.at;
    if (answered.at - this.#firstAnswerAt >= ANSWERING_MS) this.isBlocked = true;
  }

  daemonStops() {
    this.#stopsUntil = performance.now() + STOP_MS;
  }

  socketFailed() {
    const now = performance.now();
    const isSuspicious = this.hasAnswered && now >= this.#stopsUntil;
    this.#failures = isSuspicious ? this.#failures + 1 : 0;
    if (this.#failures >= BLOCKED_AFTER) this.isBlocked = true;
    this.#failedAt = now;
  }
}
