/**
 * The age and the last error of each source of data. Each repeated request has a `Source`, and `frame/source-notes.js`
 * shows those that are overdue. `freshness.js` decides when the whole page is out of date. All times are by
 * `performance.now()`.
 */
import { ApiError, DroppedAnswer, get } from "./api.js";

/** A request is repeated this soon after a temporary error, whatever its usual interval. */
export const RETRY_MS = 2_000;
/** A source is overdue when it has had no answer for this time. So a single failed request shows nothing. */
const OVERDUE_MS = 5_000;
/** If a failed request is not repeated within this time, nothing needs its data any more. */
const ABANDONED_MS = 3 * RETRY_MS;

/**
 * By name, what a source provides. It matters only while its `view` is visible; the wall has only those without one.
 * If `isMarked`, the view would mislead without this source, and is hatched. An answer may usually take `usualMs`.
 * @type {Record<string, {subject: string, view?: string, isMarked?: boolean, usualMs?: number}>}
 */
export const SOURCES = {
  statuses: { subject: "nodes and shards" },
  incidents: { subject: "incidents" },
  stats: { subject: "statistics of the daemon" },
  health: { subject: "health of the daemon" },
  operator: { subject: "who is signed in", view: "#page" },
  silences: { subject: "silences", view: "#story" },
  archived: { subject: "archived incidents", view: "#story-body" },
  choice: { subject: "chosen incident", view: "#page" },
  "archive note": { subject: "parts of this incident", view: "#page" },
  present: { subject: "present incidents", view: "#page" },
  changes: { subject: "earlier verdicts", view: "#page" },
  "shown time": { subject: "shown time", view: "#page[data-past]" },
  step: { subject: "time of the step", view: "#page[data-past]" },
  pointer: { subject: "faults at the pointer", view: "#plot" },
  notifications: { subject: "notifications", view: "[data-part=incident]" },
  reachability: { subject: "reachability", view: "#story-body" },
  spares: { subject: "spare replicas", view: "#page" },
  coverage: { subject: "gaps in the events", view: "#plot" },
  thresholds: { subject: "limit of fsyncs", view: "#plot" },
  plots: { subject: "plots", view: "#plot", isMarked: true },
  "fine plots": { subject: "finer steps of the plots", view: "#plot" },
  stalls: { subject: "write stalls", view: "#plot" },
  limits: { subject: "limits of write pressure", view: "#plot" },
  overview: { subject: "time line", view: "#timeline-plot", isMarked: true },
  days: { subject: "last 30 days", view: "[data-part=calm]" },
  caches: { subject: "caches of all nodes", view: "[data-part=storage]", isMarked: true },
  "node state": { subject: "heat and caches", view: "[data-part=node]" },
  "cache history": { subject: "earlier cache hits", view: "[data-part=node]" },
  stop: { subject: "whether the node may be stopped", view: ".stop-answer", usualMs: 4_000 },
  lanes: { subject: "lanes", view: "[data-part=lanes]", isMarked: true },
  fsyncs: { subject: "lanes of fsyncs", view: "[data-part=lanes]", isMarked: true },
  heat: { subject: "heat map", view: "[data-part=heat]", isMarked: true },
  measurements: { subject: "measurements of the shards", view: ".shard-table", isMarked: true },
  votes: { subject: "votes and moves", view: "[data-part=shard]" },
  "hot keys": { subject: "hot keys", view: "[data-part=shard]" },
  replicas: { subject: "measurements of the replicas", view: "[data-part=shard]" },
  comparison: { subject: "comparison", view: "[data-part=comparison]" },
  events: { subject: "table of events", view: "#events" },
};

/** @type {Set<Source>} those whose last request has had no answer */
const unanswered = new Set();

export class Source {
  /** When its data was last received; undefined: never. */
  receivedAt;
  /** @type {ApiError} the last temporary error since then. It stays while the request is repeated. */
  error;
  /** When the first request without an answer was sent. */
  askedAt;
  /** @type {import("./wait.js").Wait} that of its last request that has waited long */
  #wait;
  #runningCount = 0;
  #endedAt = -Infinity;

  /** @param {string} name a key of `SOURCES` */
  constructor(name) {
    this.kind = SOURCES[name];
  }

  /** Call `request`, and note how it ends. Returns its result, or throws its error. */
  async track(request) {
    if (this.isAbandoned) this.forget();
    this.askedAt ??= performance.now();
    unanswered.add(this);
    this.#runningCount++;
    try {
      const answer = await request();
      this.receivedAt = performance.now();
      this.forget();
      return answer;
    } catch (error) {
      // A permanent error is the daemon's answer, which its view explains. Other errors are those of a cancellation.
      if (error instanceof DroppedAnswer || (error instanceof ApiError && !error.isTemporary)) this.forget();
      else if (error instanceof ApiError) this.error = error;
      throw error;
    } finally {
      this.#runningCount--;
      this.#endedAt = performance.now();
    }
  }

  /** As `get` of `api.js`, for a request within `track`. One about the past is patient, and may become the `longWait`. */
  get(path, parameters, signal = undefined) {
    return get(path, parameters, { signal, onLong: (wait) => (this.#wait = wait) });
  }

  /** The wait that the user can repeat or cancel; undefined: there is none. */
  get longWait() {
    return this.#wait?.isLong ? this.#wait : undefined;
  }

  /** No answer is awaited any more. */
  forget() {
    this.askedAt = undefined;
    this.error = undefined;
    unanswered.delete(this);
  }

  get isAbandoned() {
    return !this.#runningCount && performance.now() - this.#endedAt > ABANDONED_MS;
  }

  get isOverdue() {
    if (this.longWait) return true;
    return performance.now() - this.askedAt >= OVERDUE_MS + (this.kind.usualMs ?? 0);
  }

  /** Why there is no answer. */
  get reason() {
    if (this.longWait?.isCancelled) return "cancelled";
    return this.error?.message ?? "the answer is late";
  }
}

/** The sources that still wait for an answer, or repeat their request. */
export function unansweredSources() {
  for (const source of unanswered) {
    if (source.isAbandoned) source.forget();
  }
  return [...unanswered];
}

/** The whole page is out of date, which explains each failure so far. A source is overdue only if it goes on failing. */
export function excuseSources() {
  for (const source of unanswered) source.askedAt = performance.now();
}
