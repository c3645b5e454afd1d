/**
 * How long the page waits for the answer to a request. The limits of all requests are here.
 *
 * A request fails after `SILENCE_MS` without data. Only a *patient* one, such as one about the past, waits longer while
 * the daemon is alive. The page cannot know whether that waits in the daemon or hangs in a proxy, so the user decides.
 */

/** The limit for the time without data. A long answer on a slow link can take any time. */
export const SILENCE_MS = 15_000;
/** During a silence, a patient request checks this often that the daemon is alive. */
const CHECK_EVERY_MS = 5_000;
/** It fails after this many checks, which is 10 minutes, so that a page without a user recovers too. */
const MAX_CHECKS = 120;
/** The time between automatic repeats doubles up to this. So a slow daemon gets few, and can finish a slow answer. */
const MAX_REPEAT_MS = 60_000;

/** The reasons for which a try is aborted. */
const TIMED_OUT = "timed out";
const INTERRUPTED = "interrupted";

/** The wait for one answer, which can take several tries. */
export class Wait {
  /** Whether a patient request has had no data for `SILENCE_MS`. The user can then `repeat` or `cancel` it. */
  isLong = false;
  #patience;
  /** That of the current try. */
  #controller;
  #timers = { silence: undefined, check: undefined, long: undefined };
  #checksLeft = MAX_CHECKS;
  #repeatsLeft;
  #longMs = SILENCE_MS;
  /** While the request is cancelled, this is resolved to send it again. */
  #resumed;

  /**
   * @param {object} [patience] only for a patient request
   * @param {(signal: AbortSignal) => Promise<boolean>} patience.isDaemonAlive
   * @param {(wait: Wait) => void} patience.onLong is called when the wait has become long
   * @param {number} patience.maxRepeats how often it is repeated without the user
   */
  constructor(patience = undefined) {
    this.#patience = patience;
    this.#repeatsLeft = patience?.maxRepeats;
  }

  get isCancelled() {
    return this.#resumed !== undefined;
  }

  get hasTimedOut() {
    return this.#controller.signal.reason === TIMED_OUT;
  }

  /**
   * Call `send` for each try. Returns its result, or throws its error.
   * @param {(signal: AbortSignal) => Promise<any>} send
   * @param {AbortSignal} [signal] ends the wait
   */
  async run(send, signal = undefined) {
    const resume = () => this.#resume();
    signal?.addEventListener("abort", resume);
    try {
      for (;;) {
        this.#controller = new AbortController();
        this.#startTimers();
        const signals = [this.#controller.signal, signal].filter(Boolean);
        try {
          return await send(AbortSignal.any(signals));
        } catch (error) {
          if (signal?.aborted || this.#controller.signal.reason !== INTERRUPTED) throw error;
        }
        this.#stopTimers();
        await this.#resumed?.promise;
        signal?.throwIfAborted();
      }
    } finally {
      signal?.removeEventListener("abort", resume);
      this.#stopTimers();
      this.#resume();
      this.isLong = false;
    }
  }

  dataArrived() {
    this.#reset();
    this.#startTimers();
  }

  /** Send the request again. The wait is then not long for `SILENCE_MS`, which limits the user's repeats. */
  repeat() {
    this.#reset();
    this.#controller.abort(INTERRUPTED);
    this.#resume();
  }

  /** Abort the request until `repeat`. Its caller keeps waiting, because it would take an error for a reason to retry. */
  cancel() {
    this.#resumed ??= Promise.withResolvers();
    this.#controller.abort(INTERRUPTED);
  }

  #resume() {
    this.#resumed?.resolve();
    this.#resumed = undefined;
  }

  #reset() {
    this.isLong = false;
    this.#checksLeft = MAX_CHECKS;
    this.#longMs = SILENCE_MS;
  }

  #startTimers() {
    this.#stopTimers();
    this.#awaitSignOfLife();
    if (this.#patience) this.#timers.long = setTimeout(() => this.#becomeLong(), this.#longMs);
  }

  #stopTimers() {
    for (const [name, timer] of Object.entries(this.#timers)) {
      clearTimeout(timer);
      this.#timers[name] = undefined;
    }
  }

  #awaitSignOfLife() {
    const timers = this.#timers;
    clearTimeout(timers.silence);
    timers.silence = setTimeout(() => this.#controller.abort(TIMED_OUT), SILENCE_MS);
    if (this.#patience && this.#checksLeft) timers.check = setTimeout(() => this.#check(), CHECK_EVERY_MS);
  }

  async #check() {
    const { check } = this.#timers;
    const isAlive = await this.#patience.isDaemonAlive(this.#controller.signal);
    // Data or the end of the try may have come meanwhile.
    if (!isAlive || check !== this.#timers.check) return;
    this.#checksLeft -= 1;
    this.#awaitSignOfLife();
  }

  #becomeLong() {
    if (this.#controller.signal.aborted) return;
    this.isLong = true;
    this.#patience.onLong(this);
    if (!this.#repeatsLeft) return;
    this.#repeatsLeft -= 1;
    this.#longMs = Math.min(2 * this.#longMs, MAX_REPEAT_MS);
    this.#controller.abort(INTERRUPTED);
  }
}
