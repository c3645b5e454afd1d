/**
 * A WebSocket to the daemon that reconnects automatically and resumes after its last position.
 *
 * It passes the messages on to its owner, and pings the daemon each second. The stream is stale while the pings are not
 * answered: messages may then still arrive, but from an old buffer on the way.
 */
import { urlOf } from "./api.js";
import { BlockDetector } from "./block-detector.js";
import { Pings } from "./pings.js";
import { token } from "./token.js";
import { Repeats } from "./repeats.js";

/** How often the socket and a planned retry are checked: twice in the interval of the pings. */
const TICK_MS = 500;
/** The stream is stale if a ping has had no answer for this long. */
const STALE_AFTER_MS = 2_000;
/** It is also stale if more connections than this have ended in a row, however quickly. */
const STALE_AFTER_TRIES = 2;
/** A socket that does not open or answer for this long is closed: the connection may be broken without an error. */
const CLOSE_AFTER_MS = 10_000;
/** The waits before the first, second and further tries. The last one repeats. */
const RETRY_MS = [300, 1_000, 2_000, 4_000, 8_000];
/** The reason with which a daemon that stops closes the socket. The code alone could also be from a proxy. */
const SHUTDOWN_REASON = "the daemon is shutting down";

/** All times of this class are by `performance.now()`. */
export class Connection {
  isOpen = false;
  isStale = false;
  /** When the next connection is tried; undefined: none is planned. */
  retryAt;
  /** When the last message arrived that is known to be current. */
  receivedAt = performance.now();
  /** The position after the last message, at which the next socket resumes. */
  position;
  /** Whether the current socket was told to pause. A new socket is not paused. */
  #isPaused = false;
  /** The connections that have ended since the last current message. */
  #tries = 0;
  #blockDetector = new BlockDetector();
  #pings = new Pings();
  #repeats = new Repeats();
  #timer;
  #socket;
  #socketCreatedAt;

  /**
   * @param {URLSearchParams} query of ws/events, without a position.
   * @param {{message: Function, status: Function}} on `message(message, receivedAt)` is called for each message, and
   *   `status()` when the stream ends, becomes stale, blocked or current, and while it waits for a retry.
   * @param {string} [position] that of an earlier connection, to continue its stream.
   */
  constructor(query, on, position = undefined) {
    this.query = query;
    this.on = on;
    this.position = position;
    this.#timer = setInterval(() => this.#tick(), TICK_MS);
  }

  /** Whether messages of the daemon arrive without a long delay. */
  get isCurrent() {
    return this.isOpen && !this.isStale;
  }

  /** Whether WebSockets have failed or been silent while the daemon answered requests, and none has worked since. */
  get isBlocked() {
    return this.#blockDetector.isBlocked;
  }

  /** The round trip that the last pong has measured; undefined: none has arrived. */
  get roundTripMs() {
    return this.#pings.roundTripMs;
  }

  /** Connect now, without waiting for the next retry. A refused token is not sent again. */
  open() {
    if (token.isRefused) return;
    this.#drop();
    this.retryAt = undefined;
    this.#socketCreatedAt = performance.now();
    const url = urlOf("ws/events", this.query);
    url.protocol = url.protocol === "https:" ? "wss:" : "ws:";
    if (this.position) url.searchParams.set("position", this.position);
    const protocols = token.get() ? ["norikv.viz.v1", `bearer.${token.get()}`] : [];
    const socket = new WebSocket(url, protocols);
    this.#socket = socket;
    socket.onopen = () => {
      this.isOpen = true;
      this.#blockDetector.socketOpened();
      this.#ping();
    };
    socket.onmessage = ({ data }) => this.#receive(JSON.parse(data));
    socket.onclose = ({ reason }) => {
      this.#planRetry();
      if (reason === SHUTDOWN_REASON) this.#noteShutdown();
    };
  }

  send(message) {
    if (this.isOpen && this.#socket.readyState === WebSocket.OPEN) this.#socket.send(JSON.stringify(message));
  }

  /** Pause the live stream, or resume it. Without an open socket, this does nothing. */
  setPaused(isPaused) {
    if (!this.isOpen || isPaused === this.#isPaused) return;
    this.#isPaused = isPaused;
    const type = isPaused ? "pause" : "resume";
    this.send({ type });
  }

  close() {
    clearInterval(this.#timer);
    this.#drop();
  }

  #receive(message) {
    const now = performance.now();
    if (message.position !== undefined) this.position = message.position;
    if (message.type === "pong") this.#pings.pongReceived(now);
    if (!this.#pings.isAwaitingPong) {
      this.receivedAt = now;
      this.#tries = 0;
      this.#blockDetector.socketWorks();
      this.#setStale(false);
    }
    this.#repeats.note(message);
    if (!this.#repeats.has(message)) this.on.message(message, now);
  }

  #ping() {
    this.#pings.pingSent(performance.now());
    this.send({ type: "ping" });
  }

  #tick() {
    if (!this.isCurrent) this.#noteSilence();
    if (this.#socket) this.#checkSocket();
    else if (this.retryAt !== undefined) this.#retryIfDue();
  }

  #noteSilence() {
    if (this.isBlocked) return;
    this.#blockDetector.socketIsSilent();
    if (!this.isBlocked) return;
    // The first socket is not stale yet if its handshake hangs.
    this.isStale = true;
    this.on.status();
  }

  #retryIfDue() {
    // If the daemon answers requests, it is available again: do not wait.
    const isDaemonBack = this.#blockDetector.hasAnswered && !this.isBlocked;
    if (isDaemonBack || performance.now() >= this.retryAt) this.open();
    this.on.status();
  }

  /** Send a ping if one is due, and give up a socket that has not opened or answered for too long. */
  #checkSocket() {
    const now = performance.now();
    const unansweredMs = this.#pings.unansweredMs(now);
    if (unansweredMs >= STALE_AFTER_MS) this.#setStale(true);
    const isBroken = !this.isOpen || unansweredMs >= CLOSE_AFTER_MS;
    if (isBroken && now - this.#socketCreatedAt >= CLOSE_AFTER_MS) {
      // A browser starts no further handshake while this one waits.
      this.#socket.close();
      this.#planRetry();
    } else if (this.isOpen && this.#pings.isDue(now)) {
      this.#ping();
    }
  }

  /** The socket has closed, or has failed to open. */
  #planRetry() {
    if (!this.isOpen) this.#blockDetector.socketFailed();
    this.#drop();
    const now = performance.now();
    // As after a ping, messages count as current again only from the next pong on.
    this.#pings.awaitPong(now);
    this.retryAt = now + RETRY_MS[Math.min(this.#tries, RETRY_MS.length - 1)];
    this.#tries += 1;
    const silentMs = now - this.receivedAt;
    if (silentMs >= STALE_AFTER_MS || this.#tries > STALE_AFTER_TRIES) this.#setStale(true);
    this.on.status();
  }

  /** The daemon has ended the streams of its nodes too, so what it still says is not the state of the cluster. */
  #noteShutdown() {
    this.#blockDetector.daemonStops();
    this.#setStale(true);
  }

  /** Close the socket without a retry. */
  #drop() {
    if (!this.#socket) return;
    const socket = this.#socket;
    socket.onmessage = null;
    socket.onclose = null;
    // Browsers log a warning if a socket is closed before it is open.
    socket.onopen = () => socket.close();
    if (socket.readyState !== WebSocket.CONNECTING) socket.close();
    this.#socket = undefined;
    this.isOpen = false;
    this.#isPaused = false;
  }

  #setStale(isStale) {
    if (isStale === this.isStale) return;
    this.isStale = isStale;
    this.on.status();
  }
}
