/**
 * Schedules the HTTP requests to the daemon: periodically while live, and immediately when the window or the time
 * changes.
 */
import { sum } from "../data/lists.js";
import { fineTimeline } from "../data/series.js";
import { Storage } from "../data/storage.js";
import { LIVE_PAGE, describeArchive } from "../frame/archive.js";
import { ApiError, Latest, get, whole } from "./api.js";
import { HistoryFetch } from "./history-fetch.js";
import { reloadIfUpgraded } from "./upgrade.js";

const TIMELINE_EVERY_MS = 1_000;
const OVERVIEW_EVERY_MS = 5_000;
const COVERAGE_EVERY_MS = 2_000;
/** Statuses that have changed; they are also requested when a summary counts new ones. */
const CLUSTER_EVERY_MS = 1_000;
/** Summaries that arrive within this time share a request. */
const CLUSTER_SOONEST_MS = 50;
/** A summary waits for its statuses at most this long. */
const MAX_WAIT_MS = 5_000;
/** The stream reports the open incidents; this request recovers updates that were missed. */
const INCIDENTS_EVERY_MS = 30_000;
/** The interval if a proxy blocks the stream. */
const INCIDENTS_BLOCKED_MS = 2_000;
/** Older incidents of the archive are requested only for the list of all incidents. */
const RECENT_MS = 7 * 86_400_000;
/** How often it is checked whether they are needed. */
const ARCHIVED_CHECK_MS = 1_000;
const REACHABILITY_EVERY_MS = 2_000;
/** They and the version change only with a restart of the daemon, after which everything is requested again. */
const THRESHOLDS_EVERY_MS = 600_000;
/** A daemon without such an endpoint may be replaced by a newer one. */
const MISSING_RETRY_MS = 3_600_000;
const STATS_EVERY_MS = 3_000;
/**
 * While the stream reports no problem and no change, nothing is requested more often than this, except the plots.
 * Requests are most of what an open page costs the daemon.
 */
const CALM_EVERY_MS = 10_000;
/** The same for the plots of long windows, in which this time is a few pixels. */
const CALM_TIMELINE_MS = 2_000;
const LONG_WINDOW_S = 300;
/** Longer than the daemon needs to notice a silent node. */
const CALM_AFTER_MS = 10_000;
/** The interval during playback, for the summary of the shown time. */
const PAST_EVERY_MS = 500;
/** Under a budget, the stream has the measurements of a node rarely. */
const STORAGE_EVERY_MS = 10_000;
const STORAGE_RETRY_MS = 2_000;
/** By the window in seconds. The daemon keeps older data less finely, and returns longer steps then. */
const STEP_MS = { 20: 1_000, 60: 1_000, 300: 1_000, 900: 5_000, 3600: 10_000 };
/** With more nodes, steps have a minimum length: a raster cannot show shorter ones, and the answer gets long. */
const MANY_NODES = 24;
const COARSE_STEP_MS = 2_000;
/** At an earlier time, the steps are computed from events, if the daemon's are longer than these. */
const FINE_STEP_MS = { ...STEP_MS, 20: 250 };
/** For this, at most so many events are requested. */
const MAX_FINE_EVENTS = 30_000;
/** A node that does not exist: for the whole buffer, only the counts are needed. */
const NO_NODE = 4_294_967_294;
const OVERVIEW_STEPS = 400;
/** If the window has more storage events, earlier stalls are not looked for. */
const MAX_STORAGE_EVENTS = 10_000;
/** At the very beginning of the buffer there may be no state. */
const MARGIN_MS = 2_000;
/** How often the schedule is looked at. */
const CHECK_EVERY_MS = 250;
/** In the schedule: the request waits for its answer. */
const WAITING = Infinity;

export class Fetches {
  #timeline = new Latest();
  #fine = new Latest();
  #past = new Latest();
  #pastReachability = new Latest();
  #writePressure = new Latest();
  /** By open node, the request for its storage, and the timer that repeats it after a failure. */
  #storages = new Map();
  #retries = new Map();
  /** The schedule: by the name of a request, when it is due, or `WAITING`. */
  #due = new Map();
  #changedAt = performance.now();
  #wasCalm = false;
  #timer;
  #clusterTimer;
  /** What `afterStatuses` has not done yet: a list for each summary and the incidents after it. */
  #waiting = new Set();
  /** Whether the plots wait for an answer about their whole window. */
  isLoadingPlots = true;
  /** The window, in seconds, for which the plots have been requested; undefined: they have to be requested again. */
  #requestedWindow;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.historyFetch = new HistoryFetch(page);
  }

  /** Start the requests; `unauthorized` is called when the daemon requires a token. */
  start(unauthorized) {
    this.unauthorized = unauthorized;
    this.#timer ??= setInterval(() => this.#requestDue(), CHECK_EVERY_MS);
    this.#due.clear();
    this.#requestDue();
  }

  /** Request everything again, after a gap in the stream or a change of the daemon. */
  again() {
    this.#requestedWindow = undefined;
    this.soon();
    this.#requestDue();
    this.historyFetch.start();
  }

  /** Note when the daemon's buffer begins. If it was empty, there is a history to request from now on. */
  startsAt(at) {
    const { page } = this;
    const wasEmpty = page.oldestAt === undefined && page.time.isKnown;
    page.oldestAt = at;
    if (wasEmpty) this.again();
  }

  /** Request what is new at the next opportunity, whether or not it was due. */
  soon() {
    for (const [name, due] of this.#due) {
      if (due !== WAITING) this.#due.delete(name);
    }
  }

  #requestDue() {
    const { page } = this;
    const { time } = page;
    if (document.hidden) return;
    const isCalm = this.#isCalm;
    if (this.#wasCalm && !isCalm) this.soon();
    this.#wasCalm = isCalm;
    const unlessCalm = (everyMs) => (isCalm ? CALM_EVERY_MS : everyMs);
    const incidentsMs = page.isBlocked ? INCIDENTS_BLOCKED_MS : INCIDENTS_EVERY_MS;
    this.#every("coverage", unlessCalm(COVERAGE_EVERY_MS), () => this.#coverage());
    this.#every("cluster", unlessCalm(CLUSTER_EVERY_MS), () => this.#cluster());
    this.#every("incidents", incidentsMs, () => this.#incidents());
    if (page.stats?.archive && time.isKnown) this.#every("archived", ARCHIVED_CHECK_MS, () => this.#archived());
    if (LIVE_PAGE) this.#every("archive", INCIDENTS_EVERY_MS, describeArchive);
    this.#every("overview", unlessCalm(OVERVIEW_EVERY_MS), () => this.#overview());
    this.#every("thresholds", THRESHOLDS_EVERY_MS, () => this.#thresholds());
    if (page.summary) this.#every("version", THRESHOLDS_EVERY_MS, reloadIfUpgraded);
    this.#every("stats", unlessCalm(STATS_EVERY_MS), () => this.#stats());
    this.#every("storage", STORAGE_EVERY_MS, () => time.isLive && this.details());
    const isPartitioned = time.isLive && page.incident?.sides.length;
    if (isPartitioned) this.#every("reachability", REACHABILITY_EVERY_MS, () => this.#reachability());
    if (time.isPlaying) this.#every("past", PAST_EVERY_MS, () => this.past());
    const leastMs = isCalm && time.seconds >= LONG_WINDOW_S ? CALM_TIMELINE_MS : TIMELINE_EVERY_MS;
    const timelineMs = Math.max(leastMs, page.store.series.stepMs / 2);
    if (time.isLive) this.#every("timeline", timelineMs, () => this.#newest());
    else this.#every("timeline", timelineMs, () => this.#ahead());
  }

  /** Whether all is well, and the stream would report a change. */
  get #isCalm() {
    const { time, connection, store, degraded } = this.page;
    const isWell = store.incidents.summary?.severity === null && !degraded.length;
    return time.isLive && connection?.isCurrent && isWell && performance.now() - this.#changedAt > CALM_AFTER_MS;
  }

  /** One request of each kind at a time, not before it is due. */
  async #every(name, everyMs, act, isDue = false) {
    const now = performance.now();
    if (!isDue && (this.#due.get(name) ?? 0) > now) return;
    this.#due.set(name, WAITING);
    let nextMs = everyMs;
    try {
      await act();
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      if (error.status === 401) this.unauthorized();
      nextMs = error.status === 404 ? MISSING_RETRY_MS : Math.min(everyMs, INCIDENTS_EVERY_MS);
    } finally {
      this.#due.set(name, performance.now() + nextMs);
    }
  }

  async #coverage() {
    const { page } = this;
    const [from] = page.bufferRange();
    const query = page.time.isKnown ? { from: Math.floor(from) } : {};
    page.store.coverage.take(await get("api/coverage", query));
    page.changed();
  }

  /**
   * Call `show` for a message of the stream, in their order. If it `isAhead` of the statuses, these are requested
   * first, so that the page shows one instant.
   */
  afterStatuses(show, isAhead) {
    const lastGroup = [...this.#waiting].at(-1);
    if (isAhead) {
      const group = [show];
      this.#waiting.add(group);
      setTimeout(() => this.#showWaiting([group]), MAX_WAIT_MS);
      this.#clusterSoon();
    } else if (lastGroup) {
      lastGroup.push(show);
    } else {
      show();
    }
  }

  #showWaiting(groups) {
    for (const group of groups) {
      const wasWaiting = this.#waiting.delete(group);
      if (!wasWaiting) continue;
      for (const show of group) show();
      this.page.changed();
    }
  }

  #clusterSoon() {
    this.#clusterTimer ??= setTimeout(() => {
      this.#clusterTimer = undefined;
      if (this.#due.get("cluster") === WAITING) this.#clusterSoon();
      else if (this.#waiting.size) this.#every("cluster", CLUSTER_EVERY_MS, () => this.#cluster(), true);
    }, CLUSTER_SOONEST_MS);
  }

  /** Request at the usual intervals again: nodes have changed, or the daemon cannot store events. */
  endCalm() {
    this.#changedAt = performance.now();
  }

  async #cluster() {
    const { page } = this;
    const { store } = page;
    const after = store.change;
    // The answer may be too early for the summaries that arrive meanwhile.
    const waiting = [...this.#waiting];
    const answer = await get("api/cluster", { after });
    if (store.change !== after) {
      // The whole history was replaced meanwhile.
      this.#clusterSoon();
      return;
    }
    store.applyStatuses(answer);
    this.#showWaiting(waiting);
    if (after === undefined) page.invalidate();
    else if (answer.statuses.length) page.changed();
  }

  async #incidents() {
    const { page } = this;
    const request = async () => {
      const answer = await get("api/incidents");
      if (page.isBlocked) await this.#cluster(); // The statuses that its summary counts.
      return answer;
    };
    await page.store.incidents.load(request(), () => page.connection?.isCurrent);
    page.restoreWindow();
    page.changed();
  }

  async #archived() {
    const { page } = this;
    const { incidents } = page.store;
    const from = page.selection.hasIncidents ? 0 : Math.floor(page.time.now - RECENT_MS);
    if (incidents.archivedFrom <= from) return;
    const answer = await get("api/incidents", { from });
    incidents.archived = answer.incidents.filter((incident) => incident.archived);
    incidents.archivedFrom = from;
    page.changed();
  }

  async #reachability() {
    this.page.store.reachability = await get("api/reachability");
    this.page.changed();
  }

  async #thresholds() {
    const { thresholds } = await get("api/insight");
    this.page.store.fsyncLimitMs = thresholds["fsync-slow"]?.objective_ms ?? Infinity;
    this.page.changed();
  }

  /** The summary and the incidents of the shown time. */
  async past() {
    const { page } = this;
    const { time } = page;
    if (time.isLive || !time.isKnown) return;
    const at = time.asked;
    const answer = await this.#past.ask("api/incidents", { at });
    if (!answer || page.time.isLive) return;
    page.past = { at, ...answer, reachability: page.past?.reachability };
    page.changed();
    if (!answer.incidents.some((incident) => incident.sides.length)) return;
    const reachability = await this.#pastReachability.ask("api/reachability", { at });
    if (reachability && page.past) page.past.reachability = reachability;
    page.changed();
  }

  async #overview() {
    const { page } = this;
    if (!page.time.isKnown) return;
    const { overview } = page.store;
    const [from, to] = page.bufferRange();
    const unit = to - from > OVERVIEW_STEPS * 1_000 ? 10_000 : 1_000;
    const step = Math.ceil((to - from) / OVERVIEW_STEPS / unit) * unit;
    const canContinue = overview.stepMs === step && this.#reaches(overview, from) && to - overview.range[1] < 20 * step;
    // The newest steps may have been incomplete, so they are requested again.
    const start = canContinue ? (overview.end - 3) * step : from;
    overview.take(await get("api/timeline", { ...whole(start, to), step_ms: step, nodes: NO_NODE }));
    page.changed();
  }

  /** Whether `series` has steps from about `from` on, or from the beginning of the buffer. */
  #reaches(series, from) {
    return series.end > 0 && series.range[0] <= Math.max(from, this.page.oldestAt ?? 0) + 2 * series.stepMs;
  }

  async #stats() {
    const { page } = this;
    page.stats = await get("api/stats");
    // The daemon deletes the oldest events all the time.
    if (page.stats.oldest_event_ms !== null) this.startsAt(page.stats.oldest_event_ms);
    page.setFile(page.stats.file);
    if (page.isBlocked && !page.hasHistory) this.historyFetch.start();
    page.degraded = await healthProblems();
    page.changed();
  }

  /** The steps that are new, while live. */
  async #newest() {
    const { page } = this;
    const { series } = page.store;
    if (!page.time.isKnown) return;
    const [from, to] = page.time.range(page.plotWidth);
    const step = series.stepMs;
    // After an earlier time, the steps can be shorter than those of the daemon.
    const isSameWindow = this.#requestedWindow === page.time.seconds && step >= this.#step(page.time.seconds);
    const isFarBehind = series.range[1] <= to - page.time.widthMs / 2;
    if (!isSameWindow || !this.#reaches(series, from) || isFarBehind) {
      await this.window();
      return;
    }
    // The newest steps may have been incomplete, so they are requested again.
    const start = (series.end - 4) * step;
    series.take(await get("api/timeline", { ...whole(start, page.time.now), step_ms: step }));
    page.changed();
  }

  /** During playback, request more steps before the window leaves the loaded range. */
  async #ahead() {
    const { page } = this;
    const { series } = page.store;
    const [from, to] = page.time.range(page.plotWidth);
    const [first, end] = series.range;
    if (to < (page.oldestAt ?? 0)) return;
    const isOutside = Math.max(from, page.oldestAt ?? 0) < first - series.stepMs || to > end + series.stepMs * 2;
    if (this.#requestedWindow !== page.time.seconds || isOutside) await this.window();
  }

  /** Request the whole window immediately. */
  async window() {
    const { page } = this;
    const { time, store } = page;
    if (!time.isKnown) return;
    const [from, to] = time.range(page.plotWidth);
    const margin = time.isPlaying ? time.widthMs * 0.2 : 0;
    const start = Math.max(from, page.oldestAt ?? 0);
    const end = Math.min(to + margin, time.now);
    this.isLoadingPlots = start < end;
    const { seconds } = time;
    this.#requestedWindow = seconds;
    const step = this.#step(seconds);
    if (start >= end) {
      store.series.clear(step);
      page.changed();
      return;
    }
    const answer = await this.#timeline.ask("api/timeline", { ...whole(start, end), step_ms: step }, () => {
      this.#requestedWindow = undefined;
    });
    if (!answer) return;
    this.isLoadingPlots = false;
    store.series.replace(answer);
    page.changed();
    this.#stalls(from, to);
    const wantedStep = time.isLive ? step : this.#step(seconds, FINE_STEP_MS);
    if (answer.step_ms > wantedStep) this.#finer(answer, start, end, FINE_STEP_MS[seconds]);
  }

  /** The daemon has only longer steps of this time: compute shorter ones from its events, unless they are too many. */
  async #finer(coarse, from, to, stepMs) {
    const { page } = this;
    const count = sum(coarse.counts.wal) + sum(coarse.counts.lsm);
    if (!count || count > MAX_FINE_EVENTS) return;
    const answer = await this.#fine.ask("api/history", { types: "wal,lsm", ...whole(from, to) });
    if (!answer || page.store.series.range[0] !== coarse.from) return;
    page.store.series.replace(fineTimeline(answer.batches, coarse, stepMs));
    page.changed();
  }

  #step(seconds, steps = STEP_MS) {
    if (this.page.nodeLabels.nodes.length <= MANY_NODES) return steps[seconds];
    return Math.max(steps[seconds], COARSE_STEP_MS);
  }

  /** Stalls and limits of the window, unless there are too many events to look through. */
  async #stalls(from, to) {
    const { page } = this;
    const { store } = page;
    const { series } = store;
    const counts = series.steps(Math.floor(from / series.stepMs), to).map((step) => series.count(step, ["lsm"]) || 0);
    if (sum(counts) > MAX_STORAGE_EVENTS) return;
    const isLive = page.time.isLive;
    const answer = await this.#writePressure.ask("api/history", { types: "lsm", ...whole(from, to) });
    if (!answer) return;
    if (isLive) store.replaceWritePressure(answer.batches);
    else page.pastWritePressure = store.writePressureOf(answer.batches);
    page.changed();
  }

  /** The storage of the nodes that are open in the story, at the shown time. */
  async details() {
    const { node, secondNode } = this.page.selection;
    const open = [node, secondNode].filter((id) => id !== undefined);
    for (const byNode of [this.#storages, this.page.store.storages]) {
      for (const id of byNode.keys()) {
        if (!open.includes(id)) byNode.delete(id);
      }
    }
    await Promise.all(open.map((id) => this.#storage(id)));
  }

  async #storage(node) {
    const { page } = this;
    const { time, store } = page;
    const { isLive, instant } = time;
    if (!isLive && page.oldestAt !== undefined && instant < page.oldestAt + MARGIN_MS) {
      store.storages.delete(node);
      return;
    }
    let storage = store.storages.get(node);
    // Events from the stream are newer than the answer, so a live storage is kept.
    const isKept = isLive && storage !== undefined && storage.at === undefined;
    if (!isKept) storage = new Storage(node, instant);
    if (isLive) store.storages.set(node, storage);
    if (!this.#storages.has(node)) this.#storages.set(node, new Latest());
    const query = { at: time.asked, nodes: node, types: "compaction,heat,cache" };
    const answer = await this.#storages.get(node).ask("api/state", query, (error) => {
      // 410: the log no longer has this time.
      if (error.status !== 410) this.#retry(node);
    });
    if (!answer) return;
    for (const event of answer.events) storage.fold(event, event.ts);
    storage.isComplete = true;
    if (this.#storages.has(node)) store.storages.set(node, storage);
    page.changed();
  }

  #retry(node) {
    clearTimeout(this.#retries.get(node));
    const timer = setTimeout(() => {
      if (this.#storages.has(node)) this.#storage(node);
    }, STORAGE_RETRY_MS);
    this.#retries.set(node, timer);
  }
}

/** Why the daemon is not healthy. */
async function healthProblems() {
  try {
    const { status, reasons = [] } = await get("health");
    return status === "degraded" ? reasons : [];
  } catch (error) {
    return error.status === 503 ? [error.message] : [];
  }
}
