/**
 * Fetches the curves from `/api/timeline`: those of the nodes for the window of the plots, and the overview of the
 * whole buffer for the time line. Where it can, it requests only the steps that are new.
 */
import { fineTimeline } from "../data/fine-timeline.js";
import { sum } from "../data/lists.js";
import { get, rangeParameters } from "./api.js";
import { Latest } from "./requests.js";

/** The length of a step, by the window in seconds. For older data, the daemon answers with longer steps. */
const STEP_MS = { 20: 1_000, 60: 1_000, 300: 1_000, 900: 5_000, 3600: 10_000 };
/** The same for an earlier time. If the daemon's steps are longer, these are computed from events. */
const FINE_STEP_MS = { ...STEP_MS, 20: 250 };
/** Steps are not computed from more events than this. */
const MAX_FINE_EVENTS = 30_000;
/** With more nodes, steps of at least `COARSE_STEP_MS` are requested, because the answers get long. */
const MANY_NODES = 24;
const COARSE_STEP_MS = 2_000;
/** During playback, this share of the window is fetched ahead. */
const AHEAD_SHARE = 0.2;
/** The daemon merges the stalls beyond this number. */
const MAX_STALLS = 200;
/** Each engine repeats its limit of write pressure, so this many events have that of each node. */
const LIMIT_EVENTS = 2_000;

const MAX_OVERVIEW_STEPS = 400;
/** An overview that is this many steps behind is fetched anew. */
const MAX_OVERVIEW_LAG_STEPS = 20;
/** A node that does not exist. As a filter, it leaves only the counts, which are all that the overview needs. */
const NO_NODE = 4_294_967_294;

/** The loaded steps may end this many short of an edge of the window, because both are rounded. */
const EDGE_STEPS = 2;
/** The newest steps may have been incomplete, so this many are fetched again. */
const REPEATED_STEPS = 4;
const REPEATED_OVERVIEW_STEPS = 3;

export class PlotFetch {
  /** Whether the plots wait for an answer about their whole window. */
  isLoading = true;
  /** The window, in seconds, that has been requested; undefined: it has to be requested again. */
  #requestedWindow;
  #timelineRequest = new Latest("plots");
  #fineRequest = new Latest("fine plots");
  #stallsRequest = new Latest("stalls");
  #limitsRequest = new Latest("limits");

  /** The answer about the whole window, with the `start` and the `end` of its request. */
  #loaded;

  constructor(/** @type {Page} */ page) {
    this.page = page;
  }

  /** Let the next `fetchMissing` fetch the whole window. */
  forgetWindow() {
    this.#requestedWindow = undefined;
  }

  /** Fetch what the plots lack now. */
  fetchMissing() {
    return this.page.time.isLive ? this.#fetchNewSteps() : this.#fetchWindowIfMoved();
  }

  async #fetchNewSteps() {
    const { page } = this;
    const { time } = page;
    const { series } = page.store;
    if (!time.isKnown) return;
    const [from, to] = time.range(page.plotWidth);
    const [, loadedTo] = series.range;
    const { stepMs } = series;
    // Steps that were computed for an earlier time can be shorter than the daemon's, and cannot be continued.
    const isSameWindow = this.#requestedWindow === time.seconds && stepMs >= this.#stepMs(time.seconds);
    const isFarBehind = loadedTo <= to - time.widthMs / 2;
    if (!isSameWindow || !this.#reachesBack(series, from) || isFarBehind) {
      await this.fetchWindow();
      return;
    }
    const start = (series.end - REPEATED_STEPS) * stepMs;
    const requestedAt = page.knownUntil();
    const answer = await get("api/timeline", { ...rangeParameters(start, time.now), step_ms: stepMs });
    series.take(answer, requestedAt);
    page.changed();
    // Not awaited: the plots must go on while this request hangs.
    if (page.store.writePressure.isOutdated && !this.#stallsRequest.isWaiting) this.#fetchStalls(from, to);
  }

  async #fetchWindowIfMoved() {
    const { page } = this;
    const { series } = page.store;
    const oldestAt = page.oldestAt ?? 0;
    const [from, to] = page.time.range(page.plotWidth);
    const [loadedFrom, loadedTo] = series.range;
    if (to < oldestAt) return;
    const lacksStart = Math.max(from, oldestAt) < loadedFrom - series.stepMs;
    const lacksEnd = to > loadedTo + EDGE_STEPS * series.stepMs;
    if (this.#requestedWindow !== page.time.seconds || lacksStart || lacksEnd) await this.fetchWindow();
  }

  /** Fetch the whole window. Its stalls and finer steps follow later. */
  async fetchWindow() {
    const { page } = this;
    const { time, store } = page;
    if (!time.isKnown) return;
    const { seconds } = time;
    const [from, to] = time.range(page.plotWidth);
    const aheadMs = time.isPlaying ? time.widthMs * AHEAD_SHARE : 0;
    // The part of the window for which the daemon can have data.
    const start = Math.max(from, page.oldestAt ?? 0);
    const end = Math.min(to + aheadMs, time.now);
    const stepMs = this.#stepMs(seconds);
    // During playback, the curves that are shown stay right until the next ones have come.
    const isContinued = time.isPlaying && !this.isLoading && this.#requestedWindow === seconds;
    this.isLoading = start < end && !isContinued;
    this.#requestedWindow = seconds;
    if (this.isLoading) store.writePressure.isLoaded = false;
    if (start >= end) {
      store.series.clear(stepMs);
      store.writePressure.take({ spans: [], merged: [] });
      page.changed();
      return;
    }

    const query = { ...rangeParameters(start, end), step_ms: stepMs };
    const requestedAt = page.knownUntil();
    const answer = await this.#timelineRequest.ask("api/timeline", query, () => this.forgetWindow());
    if (!answer) return;
    // The stalls of the previous window may have arrived meanwhile.
    if (this.isLoading) store.writePressure.isLoaded = false;
    this.isLoading = false;
    store.series.replace(answer, requestedAt);
    page.changed();

    this.#loaded = { answer, start, end, seconds };
    // They are about the previous window.
    for (const request of [this.#fineRequest, this.#limitsRequest]) request.cancel();
    this.#fetchStalls(start, end);
    this.#fetchLimits(answer, start, end);
    const wantedStepMs = time.isLive ? stepMs : this.#stepMs(seconds, FINE_STEP_MS);
    // The computed steps must divide those of the answer, which `wantedStepMs` need not do.
    if (answer.step_ms > wantedStepMs) this.#refine(answer, start, end, FINE_STEP_MS[seconds]);
  }

  /** Repeat the requests that follow the window, if they have failed. */
  retryDetails() {
    const { time, plotWidth } = this.page;
    if (!this.#loaded) return;
    const [from, to] = time.range(plotWidth);
    if (this.#stallsRequest.canRetry) this.#fetchStalls(from, to);
    const { answer, start, end, seconds } = this.#loaded;
    if (this.#limitsRequest.canRetry) this.#fetchLimits(answer, start, end);
    if (this.#fineRequest.canRetry) this.#refine(answer, start, end, FINE_STEP_MS[seconds]);
  }

  /** Replace the steps of the answer `coarse` by shorter ones, computed from events, unless those are too many. */
  async #refine(coarse, from, to, stepMs) {
    const { page } = this;
    const { series } = page.store;
    const eventCount = sum(coarse.counts.wal) + sum(coarse.counts.lsm);
    if (!eventCount || eventCount > MAX_FINE_EVENTS) return;
    const answer = await this.#fineRequest.ask("api/history", { types: "wal,lsm", ...rangeParameters(from, to) });
    const [loadedFrom] = series.range;
    // The user may have moved to another window meanwhile.
    if (!answer || loadedFrom !== coarse.from) return;
    series.replace(fineTimeline(answer.batches, coarse, stepMs));
    page.changed();
  }

  async #fetchStalls(from, to) {
    const { writePressure } = this.page.store;
    const query = { kinds: "stall", limit: MAX_STALLS, ...rangeParameters(from, to) };
    writePressure.isOutdated = false;
    const answer = await this.#stallsRequest.ask("api/storage", query);
    if (!answer) return;
    writePressure.take(answer);
    this.page.changed();
  }

  /** Fetch the missing limits of write pressure. The stream has them only while it is live. */
  async #fetchLimits({ nodes }, from, to) {
    const { writePressure } = this.page.store;
    if (nodes.every(({ node, pressure }) => writePressure.limits.has(node) || !pressure.some(Boolean))) return;
    const query = { types: "lsm", limit: LIMIT_EVENTS, ...rangeParameters(from, to) };
    const answer = await this.#limitsRequest.ask("api/history", query);
    for (const event of answer?.batches.flatMap((batch) => batch.events) ?? []) writePressure.fold(event);
    this.page.changed();
  }

  /** Fetch the event counts of the whole buffer, or their newest steps. */
  async fetchOverview() {
    const { page } = this;
    if (!page.time.isKnown) return;
    const { overview } = page.store;
    const [from, to] = page.bufferRange();
    const [, loadedTo] = overview.range;
    const stepMs = overviewStepMs(to - from);
    const isRecent = to - loadedTo < MAX_OVERVIEW_LAG_STEPS * stepMs;
    const canContinue = overview.stepMs === stepMs && this.#reachesBack(overview, from) && isRecent;
    const start = canContinue ? (overview.end - REPEATED_OVERVIEW_STEPS) * stepMs : from;
    overview.take(await get("api/timeline", { ...rangeParameters(start, to), step_ms: stepMs, nodes: NO_NODE }));
    page.changed();
  }

  /** Whether `series` starts at most `EDGE_STEPS` after `from`, or after the start of the buffer. */
  #reachesBack(series, from) {
    const [loadedFrom] = series.range;
    const neededFrom = Math.max(from, this.page.oldestAt ?? 0);
    return series.end > 0 && loadedFrom <= neededFrom + EDGE_STEPS * series.stepMs;
  }

  #stepMs(seconds, byWindow = STEP_MS) {
    if (this.page.nodeLabels.nodes.length <= MANY_NODES) return byWindow[seconds];
    return Math.max(byWindow[seconds], COARSE_STEP_MS);
  }
}

/** One second if that gives few enough steps. Otherwise a multiple of 10 s, in which the daemon keeps older data. */
function overviewStepMs(lengthMs) {
  const unitMs = lengthMs > MAX_OVERVIEW_STEPS * 1_000 ? 10_000 : 1_000;
  return Math.ceil(lengthMs / MAX_OVERVIEW_STEPS / unitMs) * unitMs;
}
