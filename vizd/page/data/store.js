/**
 * Everything that the page knows of the cluster, folded from the daemon's messages. Pure: no socket, document or clock.
 */
import { ClusterHistory } from "./cluster-history.js";
import { Coverage } from "./coverage.js";
import { Incidents } from "./incidents.js";
import { mean, sum } from "./lists.js";
import { Series } from "./series.js";
import { WritePressure } from "./write-pressure.js";

/** Shard events since the page opened, to add them again when the history of the buffer arrives. */
const MAX_RECENT = 5_000;
/**
 * If an event's timestamp is further than this from its window, the node's clock differs: the window's time is used.
 */
const TRUSTED_MS = 10_000;

/** The rate of fsyncs is the mean of this time, so that it can be read. */
const STORED_MS = 10_000;

export class Store {
  constructor() {
    this.coverage = new Coverage();
    /** The steps of the plots' window, and the counts of the whole buffer for the time line. */
    this.series = new Series();
    this.overview = new Series();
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
  }

  /** Take a batch of the live stream, or one of its snapshot. */
  batch({ data, snapshot }) {
    if (snapshot) {
      for (const event of data.events) this.#fold(event, Math.min(event.ts, data.window_end), true);
    } else {
      for (const { event, at } of placedEvents([data])) this.#fold(event, at, false);
    }
  }

  /** Apply an answer of `/api/cluster` with the statuses that changed after `change`. */
  applyStatuses({ change, statuses }) {
    for (const status of statuses) this.clusterHistory.addStatus(status);
    this.change = change;
  }

  /** Replace the history: statuses from `cluster`, moves from `state` and `batches`, then the events received since. */
  replaceHistory(cluster, state, batches) {
    const clusterHistory = new ClusterHistory();
    for (const status of cluster.statuses) clusterHistory.addStatus(status);
    for (const event of [...state].sort((one, other) => one.ts - other.ts)) clusterHistory.fold(event, event.ts);
    for (const { event, at } of [...placedEvents(batches), ...this.recent]) clusterHistory.fold(event, at);
    this.clusterHistory = clusterHistory;
    this.change = cluster.change;
  }

  /** The stalls in `batches` of storage events. */
  writePressureOf(batches) {
    const writePressure = new WritePressure();
    for (const { event, at } of placedEvents(batches)) writePressure.fold(event, at);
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
    this.overview.clear(10_000);
    this.incidents.clear();
  }

  /** Events a second over the newest whole steps of `series` before `at`; NaN: not known. */
  rate(at, steps = 3) {
    const { series } = this;
    const counts = Array.from({ length: steps }, (_, index) => series.count(series.newest(at) - 1 - index));
    return (mean(counts.filter((count) => !Number.isNaN(count))) / series.stepMs) * 1_000;
  }

  /**
   * `{fsyncs, writes}`: what the cluster stores a second before `at`. A rate is NaN if no node has reported it.
   * A watched node reports its requests every few seconds, so its newest report counts.
   */
  storedRates(at) {
    const { series } = this;
    // The newest step is not complete yet.
    const to = Math.min(at, series.range[1] - series.stepMs);
    const from = to - Math.max(STORED_MS, 2 * series.stepMs);
    const fsyncs = series.reported.has("fsyncs") ? series.totalRate("fsyncs", from, to) : NaN;
    const reports = [...series.nodes.keys()].map((node) => series.lastValue(node, "writes", at));
    const writes = reports.filter((report) => !Number.isNaN(report));
    if (!writes.length) return { fsyncs, writes: NaN };
    return { fsyncs, writes: sum(writes) };
  }

  #fold(event, at, isSnapshot) {
    this.writePressure.fold(event, at);
    for (const storage of this.storages.values()) {
      const isLive = storage.at === undefined;
      if (isLive) storage.fold(event, at);
    }
    if (event.event.type !== "Shard") return;
    this.recent.push({ event, at });
    if (this.recent.length > MAX_RECENT) this.recent.splice(0, MAX_RECENT / 5);
    this.clusterHistory.fold(event, at, isSnapshot);
  }
}

/** The time at which an event is shown: its timestamp, or the end of its window if they are too far apart. */
export function placed(ts, start, end) {
  const isPlausible = ts >= start - TRUSTED_MS && ts <= end + 1_000;
  return isPlausible ? Math.min(ts, end) : end;
}

/** The events of `batches`, each with the time at which it is shown. */
export function placedEvents(batches) {
  const place = (event, batch) => ({ event, at: placed(event.ts, batch.window_start, batch.window_end) });
  return batches.flatMap((batch) => batch.events.map((event) => place(event, batch)));
}
