/**
 * Everything that the page knows of the cluster, built from the daemon's messages. Pure: no socket, document or clock.
 */
import { EVENT_TYPES } from "../text/event-texts.js";
import { ClusterHistory, FORGOTTEN } from "./cluster-history.js";
import { Coverage } from "./coverage.js";
import { Incidents } from "./known-incidents.js";
import { Series } from "./series.js";
import { WritePressure } from "./write-pressure.js";

/** The limit for `#streamedMoves`. Beyond it, the oldest fifth is dropped: answers have those events by then. */
const MAX_STREAMED_MOVES = 5_000;
/** A timestamp is trusted from this long before its window to this long after it. Otherwise the node's clock is off. */
const TRUSTED_BEFORE_MS = 10_000;
const TRUSTED_AFTER_MS = 1_000;

export class Store {
  coverage = new Coverage();
  /** The steps of the plots' window. */
  series = new Series();
  /** The counts of events in the whole buffer, for the time line. */
  overview = new Series();
  incidents = new Incidents();
  clusterHistory = new ClusterHistory();
  writePressure = new WritePressure();
  /** By type and kind, the newest `{type, event, at}` of the stream. The daemon accepts only the kinds that it knows. */
  newestEvents = new Map();
  /** By node that is open in the story, its `Storage`. */
  storages = new Map();
  /** Above it, the fsync p99 of a node is slow. `Infinity`: the daemon has not sent it, or the rule is disabled. */
  fsyncLimitMs = Infinity;
  /** The last answer of `/api/reachability` about the present. */
  reachability;
  /** @type {Spares} the last answer of `/api/spares`, which is about the shown time */
  spares;
  /** @type {number} the daemon numbers the changes of statuses; this is the newest one that the page has */
  change;
  /** The Shard events of the stream. They are added again when an answer replaces the history. */
  #streamedMoves = [];

  /** Apply a batch of the live stream. A `snapshot` has the state, so its events can be much older than its window. */
  applyBatch({ data, snapshot }) {
    if (snapshot) {
      for (const event of data.events) this.#fold(event, Math.min(event.ts, data.window_end), true);
    } else {
      for (const { event, at } of placedEvents([data])) this.#fold(event, at, false);
    }
  }

  /** Apply an answer of `/api/cluster` with the statuses that have changed since `this.change`. */
  applyStatuses({ change, statuses, truncated = false }) {
    if (truncated) this.clusterHistory.hasGap = true;
    for (const status of statuses) {
      this.clusterHistory.addStatus(status);
      if (status.state === FORGOTTEN && "node" in status) this.#dropNewestEvents(status.node, status.changed_ms);
    }
    this.change = change;
  }

  /** Replace the history: statuses from `cluster`, moves from `state` and `batches`, then the events received since. */
  replaceHistory(cluster, state, batches) {
    const clusterHistory = new ClusterHistory();
    clusterHistory.addAnswer(cluster);
    clusterHistory.hasGap = Boolean(cluster.hasGap);
    for (const event of [...state].sort((one, other) => one.ts - other.ts)) clusterHistory.fold(event, event.ts);
    const answered = placedEvents(batches);
    const answeredKeys = new Set(answered.map(moveKey));
    const onlyStreamed = this.#streamedMoves.filter((move) => !answeredKeys.has(moveKey(move)));
    for (const { event, at } of [...answered, ...onlyStreamed]) clusterHistory.fold(event, at);
    clusterHistory.fetchedVersion = clusterHistory.version;
    this.clusterHistory = clusterHistory;
    this.change = cluster.change;
  }

  /** Discard the data from the daemon's log, after the daemon has started a new log. */
  forget() {
    this.#streamedMoves = [];
    this.newestEvents.clear();
    this.clusterHistory = new ClusterHistory();
    this.change = undefined;
    this.spares = undefined;
    this.writePressure = new WritePressure();
    // Any length of the steps will do: the next answers set their own.
    this.series.clear(1_000);
    this.overview.clear(10_000);
    this.incidents.clear();
  }

  /** The events of a forgotten node must not appear under the name of the next node with its number. */
  #dropNewestEvents(node, forgottenAt) {
    for (const [key, { event, at }] of this.newestEvents) {
      if (event.node === node && at <= forgottenAt) this.newestEvents.delete(key);
    }
  }

  #noteIfNewest(event, at) {
    const { type, data } = event.event;
    // A kind with fields is an object, and one without is only its name.
    const key = `${type}/${data.kind?.kind ?? data.kind}`;
    const isOlder = at < this.newestEvents.get(key)?.at;
    if (!isOlder) this.newestEvents.set(key, { type: EVENT_TYPES[type]?.countName ?? type, event, at });
  }

  #fold(event, at, isSnapshot) {
    this.#noteIfNewest(event, at);
    this.writePressure.fold(event);
    for (const storage of this.storages.values()) {
      const isLive = storage.at === undefined;
      if (isLive) storage.fold(event);
    }
    if (event.event.type !== "Shard") return;
    this.#streamedMoves.push({ event, at });
    if (this.#streamedMoves.length > MAX_STREAMED_MOVES) this.#streamedMoves.splice(0, MAX_STREAMED_MOVES / 5);
    this.clusterHistory.fold(event, at, isSnapshot);
  }
}

/** Equal for the same Shard event in an answer and in the stream. */
function moveKey({ event: { ts, node, event } }) {
  return `${ts}/${node}/${event.data.shard}/${event.data.kind}`;
}

/** Whether the timestamp of an event is near its window, which lasts from `start` to `end`. */
export const isTrusted = (ts, start, end) => ts >= start - TRUSTED_BEFORE_MS && ts <= end + TRUSTED_AFTER_MS;

/** When an event of the window from `start` to `end` is shown: at its timestamp if that is trusted, at most `end`. */
export function placed(ts, start, end) {
  return isTrusted(ts, start, end) ? Math.min(ts, end) : end;
}

/** The events of `batches`, each with the time at which it is shown. */
export function placedEvents(batches) {
  const place = (event, batch) => ({ event, at: placed(event.ts, batch.window_start, batch.window_end) });
  return batches.flatMap((batch) => batch.events.map((event) => place(event, batch)));
}
