/** Repeats requests at their intervals. Each kind of request has a name, and only one of a kind runs at a time. */
import { ApiError, DroppedAnswer } from "./api.js";
import { RETRY_MS, SOURCES, Source } from "./sources.js";

/** The due time of a request that is running. */
const RUNNING = Infinity;

export class Schedule {
  /** By name, when a request is due, by `performance.now()`. One that is not listed is due now. */
  #dueAt = new Map();
  /** By name, the interval with which a request was last run. */
  #intervalsMs = new Map();
  /** By name, for the names that `SOURCES` has. The other requests have sources of their own, or provide no data. */
  #sources = new Map(Object.keys(SOURCES).map((name) => [name, new Source(name)]));

  /** Call `request` if it is due. It is due again `everyMs` after it has ended, or when its interval becomes shorter. */
  runIfDue(name, everyMs, request) {
    if (this.isRunning(name)) return;
    const dueAt = this.#dueAt.get(name) ?? 0;
    const hasShorterInterval = everyMs < this.#intervalsMs.get(name);
    if (dueAt <= performance.now() || hasShorterInterval) this.run(name, everyMs, request);
  }

  /** As `runIfDue`, but now. */
  async run(name, everyMs, request) {
    this.#dueAt.set(name, RUNNING);
    this.#intervalsMs.set(name, everyMs);
    let waitMs = everyMs;
    try {
      await (this.#sources.get(name)?.track(request) ?? request());
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      if (error instanceof DroppedAnswer) waitMs = 0;
      else if (error.isTemporary) waitMs = Math.min(everyMs, RETRY_MS);
    } finally {
      this.#dueAt.set(name, performance.now() + waitMs);
    }
  }

  isRunning(name) {
    return this.#dueAt.get(name) === RUNNING;
  }

  /** Make all requests due that are not running. */
  makeAllDue() {
    for (const name of this.#dueAt.keys()) {
      if (!this.isRunning(name)) this.#dueAt.delete(name);
    }
  }

  /** Make all requests due, also those that are running. */
  clear() {
    this.#dueAt.clear();
  }
}
