/**
 * Everything that the page knows of the cluster, folded from the daemon's messages. Pure: no socket, document or clock.
 */
import { ClusterHistory } from "./cluster-history.js";
import { Coverage } from "./coverage.js";
import { Incidents } from "./incidents.js";
import { Series } from "./series.js";
import { WritePressure } from "./write-pressure.js";

/** Shard events since the page opened, to add them again when the history of the buffer arrives. */
const MAX_RECENT = 5_000;
/** If an event's timestamp is further than this from its window, the node's clock differs: the window's time is used. */
const TRUSTED_MS = 10_000;

export class Store {
  constructor() {
    this.coverage = new Coverage();
    this.series = new Series();
    this.tape = new Series();
    this.incidents = new Incidents();
    this.clusterHistory = new ClusterHistory();
    this.writePressure = new WritePressure();
    /** The storage of the nodes that are open in the story. */
    this.storages = new Map();
    /** Above it, the fsync p99 of a node is slow. `Infinity`: the daemon has not sent it, or the rule is disabled. */
    this.fsyncLimitMs = Infinity;
    /** The current reachability between nodes. */
    this.reachability = undefined;
    this.recent = [];
    /** The newest change of `/api/cluster` that is known; undefined: none is. */
    this.change = undefined;
    this.version = 0;
  }

  /** Take a batch of the live stream, or one of its snapshot. */
  batch({ data, snapshot }) {
    for (const event of data.events) this.#fold(event, snapshot ? Math.min(event.ts, data.window_end) : placed(event.ts, data.window_start, data.window_end), snapshot);
    this.version += 1;
  }

  /** Apply an answer of `/api/cluster` with the statuses that changed after `change`. */
  applyStatuses({ change, statuses }) {
    for (const status of statuses) this.clusterHistory.addStatus(status);
    this.change = change;
    if (statuses.length) this.version += 1;
  }

  /** Replace the history: statuses from `cluster`, moves from `state` and `batches`, then the events received since. */
  replaceHistory(cluster, state, batches) {
    const clusterHistory = new ClusterHistory();
    for (const status of cluster.statuses) clusterHistory.addStatus(status);
    for (const event of [...state].sort((one, other) => one.ts - other.ts)) clusterHistory.fold(event, event.ts);
    for (const each of batches) {
      for (const event of each.events) clusterHistory.fold(event, placed(event.ts, each.window_start, each.window_end));
    }
    for (const { event, at } of this.recent) clusterHistory.fold(event, at);
    this.clusterHistory = clusterHistory;
    this.change = cluster.change;
    this.version += 1;
  }

  /** The stalls in `batches` of storage events. */
  writePressureOf(batches) {
    const writePressure = new WritePressure();
    for (const each of batches) {
      for (const event of each.events) writePressure.fold(event, placed(event.ts, each.window_start, each.window_end));
    }
    for (const [node, limit] of this.writePressure.limits) writePressure.limits.set(node, limit);
    return writePressure;
  }

  /** Replace the stalls by those in `batches`. Newer ones from the stream are kept. */
  replaceWritePressure(batches) {
    const writePressure = this.writePressureOf(batches);
    writePressure.addNewerStalls(this.writePressure);
    this.writePressure = writePressure;
  }

  /** Discard the data from the daemon's log, after the daemon has started a new log. */
  forget() {
    this.recent = [];
    this.clusterHistory = new ClusterHistory();
    this.change = undefined;
    this.writePressure = new WritePressure();
    this.series.clear(1_000);
    this.tape.clear(10_000);
    this.incidents.clear();
    this.version += 1;
  }

  /** Events a second over the newest whole steps of `series` before `at`; NaN: not known. */
  rate(at, steps = 3) {
    const { series } = this;
    const newest = Math.min(series.behind - 1, Math.floor(at / series.stepMs));
    const counts = Array.from({ length: steps }, (_, index) => series.count(newest - 1 - index)).filter((each) => !Number.isNaN(each));
    return counts.length ? (counts.reduce((sum, each) => sum + each, 0) / counts.length / series.stepMs) * 1_000 : NaN;
  }

  #fold(event, at, isSnapshot) {
    this.writePressure.fold(event, at);
    for (const storage of this.storages.values()) if (storage.at === undefined) storage.fold(event, at);
    if (event.event.type !== "Shard") return;
    this.recent.push({ event, at });
    if (this.recent.length > MAX_RECENT) this.recent.splice(0, MAX_RECENT / 5);
    this.clusterHistory.fold(event, at, isSnapshot);
  }
}

/** The time at which an event is shown: its timestamp, or the end of its window if they are too far apart. */
export function placed(ts, start, end) {
  return ts >= start - TRUSTED_MS && ts <= end + 1_000 ? Math.min(ts, end) : end;
}
