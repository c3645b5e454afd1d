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

export class Fetches {
  #timeline = new Latest();
  #fine = new Latest();
  #past = new Latest();
  #pastReachability = new Latest();
  #writePressure = new Latest();
  #storages = new Map();
  #due = new Map();
  #retries = new Map();
  #changedAt = performance.now();
  #wasCalm = false;
  #timer;
  #clusterTimer;
  /** What `afterStatuses` has not done yet: a list for each summary and the incidents after it. */
  #waiting = new Set();
  /** Whether the plots wait for an answer about their whole window. */
  isLoadingPlots = true;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.historyFetch = new HistoryFetch(page);
  }

  /** Start the requests; `unauthorized` is called when the daemon requires a token. */
  start(unauthorized) {
    this.unauthorized = unauthorized;
    this.#timer ??= setInterval(() => this.#requestDue(), 250);
    this.#due.clear();
    this.#requestDue();
  }

  /** Request everything again, after a gap in the stream or a change of the daemon. */
  again() {
    this.windowOf = undefined;
    this.soon();
    this.#requestDue();
    this.historyFetch.start();
  }

  /** Note when the daemon's buffer begins. If it was empty, there is a history to request from now on. */
  beginsAt(at) {
    const { page } = this;
    const wasEmpty = page.oldestAt === undefined && page.time.isKnown;
    page.oldestAt = at;
    if (wasEmpty) this.again();
  }

  /** Request what is new at the next opportunity, whether or not it was due. */
  soon() {
    for (const [name, due] of this.#due) if (due !== Infinity) this.#due.delete(name);
  }

  #requestDue() {
    const { page } = this;
    const { time } = page;
    if (document.hidden) return;
    const isCalm = this.#isCalm;
    if (this.#wasCalm && !isCalm) this.soon();
    this.#wasCalm = isCalm;
    const unlessCalm = (everyMs) => (isCalm ? CALM_EVERY_MS : everyMs);
    this.#every("coverage", unlessCalm(COVERAGE_EVERY_MS), () => this.#coverage());
    this.#every("cluster", unlessCalm(CLUSTER_EVERY_MS), () => this.#cluster());
    this.#every("incidents", page.isBlocked ? INCIDENTS_BLOCKED_MS : INCIDENTS_EVERY_MS, () => this.#incidents());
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
    this.#every("timeline", timelineMs, () => (time.isLive ? this.#newest() : this.#ahead()));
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
    this.#due.set(name, Infinity);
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
    page.store.coverage.take(await get("api/coverage", page.time.isKnown ? { from: Math.floor(from) } : {}));
    page.changed();
  }

  /**
   * Call `show` for a message of the stream, in their order. If it `isAhead` of the statuses, these are requested first,
   * so that the page shows one instant.
   */
  afterStatuses(show, isAhead) {
    const last = [...this.#waiting].at(-1);
    if (!isAhead) return last ? last.push(show) : show();
    const shows = [show];
    this.#waiting.add(shows);
    setTimeout(() => this.#showWaiting([shows]), MAX_WAIT_MS);
    this.#clusterSoon();
  }

  #showWaiting(groups) {
    for (const shows of groups) {
      if (!this.#waiting.delete(shows)) continue;
      for (const show of shows) show();
      this.page.changed();
    }
  }

  #clusterSoon() {
    this.#clusterTimer ??= setTimeout(() => {
      this.#clusterTimer = undefined;
      if (this.#due.get("cluster") === Infinity) this.#clusterSoon();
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
    const [asked, waiting] = [store.change, [...this.#waiting]];
    const answer = await get("api/cluster", { after: asked });
    if (store.change !== asked) return this.#clusterSoon(); // The whole history was replaced meanwhile.
    store.applyStatuses(answer);
    this.#showWaiting(waiting);
    if (asked === undefined) page.invalidate();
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
    Object.assign(incidents, { archived: answer.incidents.filter((each) => each.archived), archivedFrom: from });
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
    if (!answer.incidents.some((each) => each.sides.length)) return;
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
    const isHeld = overview.stepMs === step && this.#reaches(overview, from) && to - overview.range[1] < 20 * step;
    const begin = isHeld ? (overview.behind - 3) * step : from;
    overview.take(await get("api/timeline", { ...whole(begin, to), step_ms: step, nodes: NO_NODE }));
    page.changed();
  }

  /** Whether `series` has steps from about `from` on, or from the beginning of the buffer. */
  #reaches(series, from) {
    return series.behind > 0 && series.range[0] <= Math.max(from, this.page.oldestAt ?? 0) + 2 * series.stepMs;
  }

  async #stats() {
    const { page } = this;
    page.stats = await get("api/stats");
    // The daemon deletes the oldest events all the time.
    if (page.stats.oldest_event_ms !== null) this.beginsAt(page.stats.oldest_event_ms);
    page.setFile(page.stats.file);
    if (page.isBlocked && !page.hasHistory) this.historyFetch.start();
    const failed = (error) => ({ status: "degraded", reasons: error.status === 503 ? [error.message] : [] });
    const health = await get("health").catch(failed);
    page.degraded = health.status === "degraded" ? (health.reasons ?? []) : [];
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
    const isSame = this.windowOf === page.time.seconds && step >= this.#step(page.time.seconds);
    if (!isSame || !this.#reaches(series, from) || series.range[1] <= to - page.time.widthMs / 2) return this.window();
    series.take(await get("api/timeline", { ...whole((series.behind - 4) * step, page.time.now), step_ms: step }));
    page.changed();
  }

  /** During playback, request more steps before the window leaves the loaded range. */
  async #ahead() {
    const { page } = this;
    const { series } = page.store;
    const [from, to] = page.time.range(page.plotWidth);
    const [first, behind] = series.range;
    if (to < (page.oldestAt ?? 0)) return;
    const isOutside = Math.max(from, page.oldestAt ?? 0) < first - series.stepMs || to > behind + series.stepMs * 2;
    if (this.windowOf !== page.time.seconds || isOutside) await this.window();
  }

  /** Request the whole window immediately. */
  async window() {
    const { page } = this;
    const { time, store } = page;
    if (!time.isKnown) return;
    const [from, to] = time.range(page.plotWidth);
    const margin = time.isPlaying ? time.widthMs * 0.2 : 0;
    const begin = Math.max(from, page.oldestAt ?? 0);
    const end = Math.min(to + margin, time.now);
    this.isLoadingPlots = begin < end;
    const asked = (this.windowOf = time.seconds);
    const step = this.#step(asked);
    if (begin >= end) {
      store.series.clear(step);
      page.changed();
      return;
    }
    const again = () => (this.windowOf = undefined);
    const answer = await this.#timeline.ask("api/timeline", { ...whole(begin, end), step_ms: step }, again);
    if (!answer) return;
    this.isLoadingPlots = false;
    store.series.replace(answer);
    page.changed();
    this.#stalls(from, to);
    const wanted = time.isLive ? step : this.#step(asked, FINE_STEP_MS);
    if (answer.step_ms > wanted) this.#finer(answer, begin, end, FINE_STEP_MS[asked]);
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
    return Math.max(steps[seconds], this.page.nodeLabels.nodes.length > MANY_NODES ? COARSE_STEP_MS : 0);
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
    const open = [node, secondNode].filter((each) => each !== undefined);
    for (const each of this.#storages.keys()) if (!open.includes(each)) this.#storages.delete(each);
    for (const each of this.page.store.storages.keys()) if (!open.includes(each)) this.page.store.storages.delete(each);
    await Promise.all(open.map((each) => this.#storage(each)));
  }

  async #storage(node) {
    const { page } = this;
    const { time, store } = page;
    const { isLive, instant } = time;
    if (!isLive && page.oldestAt !== undefined && instant < page.oldestAt + MARGIN_MS) {
      store.storages.delete(node);
      return;
    }
    // Events from the stream are newer than the answer, so they are kept.
    const held = store.storages.get(node);
    const storage = isLive && held?.at === undefined && held ? held : new Storage(node, instant);
    if (isLive) store.storages.set(node, storage);
    if (!this.#storages.has(node)) this.#storages.set(node, new Latest());
    const later = (error) => error.status !== 410 && this.#retry(node);
    const query = { at: time.asked, nodes: node, types: "compaction,heat,cache" };
    const answer = await this.#storages.get(node).ask("api/state", query, later);
    if (!answer) return;
    for (const event of answer.events) storage.fold(event, event.ts);
    storage.isComplete = true;
    if (this.#storages.has(node)) store.storages.set(node, storage);
    page.changed();
  }

  #retry(node) {
    clearTimeout(this.#retries.get(node));
    const timer = setTimeout(() => this.#storages.has(node) && this.#storage(node), STORAGE_RETRY_MS);
    this.#retries.set(node, timer);
  }
}
