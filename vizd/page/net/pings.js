/** The pings of a connection: when the next one is due, and for how long a pong is awaited. Times are in ms. Pure. */

const PING_EVERY_MS = 1_000;
/** A timer can fire a little early, and the ping must not wait for the next tick then. */
const TIMER_TOLERANCE_MS = 20;

export class Pings {
  /** @type {number} the time to the last pong from the newest ping before it; undefined: no pong has arrived */
  roundTripMs;
  #sentAt = 0;
  /** Since when a pong is awaited; undefined: none is. */
  #awaitedSince;

  get isAwaitingPong() {
    return this.#awaitedSince !== undefined;
  }

  /** For how long a pong has been awaited; 0: none is. */
  unansweredMs(now) {
    return now - (this.#awaitedSince ?? now);
  }

  isDue(now) {
    return now - this.#sentAt >= PING_EVERY_MS - TIMER_TOLERANCE_MS;
  }

  pingSent(now) {
    this.#sentAt = now;
    this.awaitPong(now);
  }

  /** Await a pong from `now` on, unless one is awaited already. */
  awaitPong(now) {
    this.#awaitedSince ??= now;
  }

  pongReceived(now) {
    this.roundTripMs = now - this.#sentAt;
    this.#awaitedSince = undefined;
  }
}
