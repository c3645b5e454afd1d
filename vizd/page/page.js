/**
 * The page: its data, the shown time, and the selection. Its parts read this state, and call the page when the user
 * does something.
 */
import { endOf, lasts, neighbour, worstOf } from "./data/incidents.js";
import { sortedBy } from "./data/lists.js";
import { NodeLabels } from "./data/node-labels.js";
import { Store } from "./data/store.js";
import { LIVE_PAGE, followLink, openArchived } from "./frame/archive.js";
import { answered } from "./net/api.js";
import { Fetches } from "./net/fetches.js";
import { LiveStream } from "./net/live-stream.js";
import { Scene } from "./scene.js";
import { Events } from "./story/events.js";
import { HOUR_MS, MINUTE_MS, formatClock, zone } from "./text/numbers.js";
import { Time, WINDOWS_S } from "./time.js";
import { readUrl, writeUrl } from "./url.js";

/** The buffer is trimmed in pieces, so it may exceed whole hours by this share before the time line grows. */
const PART_OF_HOUR = 0.1;
/** The time line of a younger log has the first of these lengths that holds it. So its scale rarely changes. */
const SHORT_LINES_MS = [1, 2, 5, 15, 30].map((minutes) => minutes * MINUTE_MS);
const PHONE_WIDTH = 720;
/** Assumed until the first frame has measured the plots. */
const USUAL_PLOT_WIDTH = 800;
/** Requests to the daemon wait until the user has stopped moving. */
const SETTLES_MS = 120;
/** Browsers limit the rate of URL changes, so only the last change of a drag is written. */
const REMEMBERS_MS = 200;
/** During playback, an answer about an earlier time stays valid for this long. */
const PAST_HOLDS_MS = 1_500;
/** If a proxy blocks the stream, requests show whether the daemon is available. There are several each second. */
const ANSWERED_WITHIN_MS = 4_000;

export class Page {
  time = new Time();
  store = new Store();
  nodeLabels = new NodeLabels();
  /** @type {Selected} */
  selection = {};
  /** @type {Sizes} the sizes of the plots, from the first frame on */
  sizes;
  /** @type {Model["nodes"]} the nodes at the time that is pointed at */
  readouts;
  /** @type {number} the beginning of the daemon's buffer */
  oldestAt;
  /** @type {string} the measure that the user has chosen for the plots */
  measure;
  /** @type {Stats} */
  stats;
  /** Why the daemon is not healthy. */
  degraded = [];
  /** Whether the statuses of the whole buffer have arrived. */
  hasHistory = false;
  /** Whether the daemon asks for a token. */
  isRefused = false;
  /** Whether the page is shown on a wall (`?wall`). */
  isWall = false;
  /** The answer of `/api/incidents` about the time `past.at`, and the reachability then. */
  past;
  /** @type {WritePressure} the stalls of an earlier window */
  pastWritePressure;
  /** The node and the step of an incident that the pointer is at. */
  pointedNode;
  pointedStep;
  #url;
  #rememberTimer;
  #settleTimer;
  #linkedIncident;
  /** Whether the URL has selected a window or a time. Otherwise the window is that which holds a whole file. */
  #hasWindow;
  #wasLive = true;

  constructor() {
    this.fetches = new Fetches(this);
    this.liveStream = new LiveStream(this);
    this.events = new Events(this);
    this.scene = new Scene(this);
    this.#restore();
    window.addEventListener("popstate", () => this.#restore());
  }

  /** Reconnect without waiting for the next retry. */
  tryNow() {
    this.connection?.open();
    this.invalidate();
  }

  /** Draw with the next frame, because the user waits. */
  invalidate() {
    this.scene?.invalidate();
  }

  /** Draw soon, because data has arrived. */
  changed() {
    this.scene.changed();
  }

  // State that the parts read.

  /** Whether nothing has been received from the daemon for a while. */
  get isDisconnected() {
    const isAnswering = this.isBlocked && performance.now() - answered.at < ANSWERED_WITHIN_MS;
    return (this.connection?.isStale ?? false) && !isAnswering;
  }

  /** Since when the daemon has stored no new events; undefined while it stores them. */
  get daemonStaleSince() {
    return this.store.incidents.summary?.stale?.since_ms;
  }

  /** Whether the newest data of the page is old, because it receives none or the daemon stores none. */
  get isStale() {
    return this.isDisconnected || this.daemonStaleSince !== undefined;
  }

  /** Whether a proxy does not pass WebSockets. The page requests new data then. */
  get isBlocked() {
    return this.connection?.isBlocked ?? false;
  }

  get connection() {
    return this.liveStream.connection;
  }

  get isPhone() {
    return innerWidth < PHONE_WIDTH;
  }

  get plotWidth() {
    return this.sizes?.width ?? USUAL_PLOT_WIDTH;
  }

  /** Whether a node is open in the story. */
  isOpen(node) {
    return this.selection.node === node || this.selection.secondNode === node;
  }

  /** When the page last received data, by the daemon's clock. */
  get receivedAt() {
    if (this.time.file) return this.time.now;
    let receivedAt = this.connection?.receivedAt ?? 0;
    if (this.isBlocked) receivedAt = Math.max(receivedAt, answered.at);
    return this.time.now - (performance.now() - receivedAt);
  }

  /** The label at the right end of an axis. */
  get endLabel() {
    return this.time.file ? formatClock(this.time.now) : "now";
  }

  /** Stalls and limits at the shown time, as far as they are known. */
  get writePressure() {
    if (this.time.isLive) return this.store.writePressure;
    return this.pastWritePressure ?? this.store.writePressure;
  }

  /** Whether the daemon has not received any event yet. */
  get isEmpty() {
    return !this.time.file && this.nodeLabels.nodes.length === 0 && this.stats?.total_events_received === 0;
  }

  /** When the buffer begins, if the page shows a time before it. */
  get before() {
    const isBeforeBuffer = !this.time.isLive && this.time.instant < this.oldestAt;
    return isBeforeBuffer ? this.oldestAt : undefined;
  }

  /** What the daemon has answered about the shown time in the past; undefined: nothing yet. */
  get pastThen() {
    const isValid = this.past && Math.abs(this.past.at - this.time.instant) < PAST_HOLDS_MS;
    return isValid ? this.past : undefined;
  }

  /** The daemon's summary at the shown time; undefined: it has not arrived yet. */
  get summary() {
    return this.time.isLive ? this.store.incidents.summary : this.pastThen?.summary;
  }

  /** Whether answers about the shown time have not arrived yet, so that what is drawn is incomplete. */
  get isLoading() {
    return this.summary === undefined || (!this.time.isLive && !this.hasHistory);
  }

  /** The incidents at the shown time, as they were then. */
  get incidentsThen() {
    if (this.time.isLive) return [...this.store.incidents.byId.values()];
    return this.pastThen?.incidents ?? [];
  }

  /** The reachability between nodes at the shown time. */
  get reachability() {
    return this.time.isLive ? this.store.reachability : this.pastThen?.reachability;
  }

  /** The incident that the page shows: the selected one, or the worst one at the shown time. In its newest version. */
  get incident() {
    const { incidents } = this.store;
    if (this.selection.incident !== undefined) return incidents.get(this.selection.incident);
    const { incidentsThen, summary } = this;
    let found = worstOf(incidentsThen, summary?.title);
    // The summary names a problem before its incident continues.
    if (summary?.severity) found ??= incidentsThen.find((incident) => incident.open);
    if (!found) return undefined;
    return incidents.get(found.id) ?? found;
  }

  /** The time up to which the page has data. */
  knownUntil() {
    if (this.daemonStaleSince !== undefined) return this.daemonStaleSince;
    return this.isDisconnected ? this.receivedAt : this.time.now;
  }

  /** [from, to) of the time line: whole minutes or hours that hold the buffer; or the time of a file. */
  bufferRange() {
    const { now, file } = this.time;
    if (file) return [Math.min(file.from_ms, now - 1_000), now];
    const storedMs = now - (this.oldestAt ?? now - HOUR_MS);
    const hours = Math.max(1, Math.ceil(storedMs / HOUR_MS - PART_OF_HOUR));
    const lengthMs = SHORT_LINES_MS.find((lineMs) => storedMs + 1_000 <= lineMs) ?? hours * HOUR_MS;
    const to = Math.ceil(now / 1_000) * 1_000;
    return [to - lengthMs, to];
  }

  /**
   * Show a file instead of the log of a daemon, or the other way round.
   * @param {FileInfo} [file]
   */
  setFile(file) {
    const isNew = file && !this.time.file;
    this.time.file = file;
    if (file) this.oldestAt = file.from_ms;
    if (!isNew || this.#hasWindow) return;
    const seconds = WINDOWS_S.find((windowS) => windowS * 1_000 >= file.to_ms - file.from_ms);
    this.setWindow(seconds ?? WINDOWS_S.at(-1));
  }

  // User actions.

  /**
   * Open a node in the story, or close it.
   * @param {boolean} isSecond beside the one that is open
   */
  openNode(node, isSecond = false) {
    const { node: first, secondNode: second } = this.selection;
    const isBeside = isSecond && first !== undefined && first !== node;
    if (isBeside && second === node) this.#open({ node: first });
    else if (isBeside) this.#open({ node: first, secondNode: node });
    else if (first === node && second === undefined) this.#open({});
    else this.#open({ node });
  }

  /** Open a shard in the story, or close it. */
  openShard(shard) {
    if (this.selection.shard === shard) this.#open({});
    else this.#open({ shard });
  }

  /** Open the list of events, or close it. */
  openEvents(isOpen = !this.selection.hasEvents) {
    if (isOpen) this.#open({ hasEvents: true });
    else this.#open({});
  }

  /**
   * Open the list of all incidents, or close it.
   * @param {Selected["day"]} [day] open those of this day
   */
  openIncidents(day) {
    if (this.selection.hasIncidents && !day) this.#open({});
    else this.#open({ hasIncidents: true, day });
  }

  /** Compare [from, to] with the time before it, or with an hour earlier. */
  compare(from, to, isHourly = false) {
    this.#open({ span: [from, to], isHourly });
  }

  /**
   * Replace what is open in the story. The selected incident stays.
   * @param {Selected} panel
   */
  #open(panel) {
    this.selection = { incident: this.selection.incident, ...panel };
    this.fetches.details();
    this.remember();
    this.invalidate();
  }

  /** Show an incident, and the time in which it happened. */
  openIncident(incident) {
    if (incident.archived) {
      openArchived(incident.id);
      return;
    }
    this.selection = { incident: incident.id };
    const end = endOf(incident);
    this.time.frame(incident.from_ms, end ?? this.time.now);
    if (lasts(incident)) {
      this.time.goLive();
    } else {
      this.time.isPlaying = false;
      // Go to its middle: at its start, the daemon did not know of the problem yet.
      const visibleEnd = Math.min(end, incident.from_ms + this.time.widthMs);
      this.time.goTo((incident.from_ms + visibleEnd) / 2);
    }
    this.#moved();
  }

  /** Once the incidents are known, show the one that the URL names, in the window of the page that the link is from. */
  restoreWindow() {
    const id = this.#linkedIncident;
    if (!id) return;
    this.#linkedIncident = undefined;
    const linked = this.store.incidents.get(id);
    const hasLostItsStart = linked?.from_ms < this.oldestAt;
    const isWhole = linked !== undefined && !hasLostItsStart;
    const showsLog = !this.time.file && !LIVE_PAGE;
    // The archive may have what the log has deleted.
    if (showsLog && !isWhole && !linked?.open) followLink(id, linked !== undefined);
    if (!linked) return;
    if (!this.time.isLive) {
      this.time.showStart(linked.from_ms);
      this.settle();
    } else if (isWhole && !lasts(linked)) {
      this.openIncident(linked);
    }
  }

  /** The next or previous incident; after the newest one, the present. */
  toIncident(sign) {
    const { time } = this;
    const found = this.incidentBeside(sign);
    if (found) this.openIncident(found);
    else if (sign > 0 && !time.isLive) this.goLive();
  }

  /** The next incident if `sign` is 1, the previous one if it is -1; undefined: there is none. */
  incidentBeside(sign) {
    const { incident } = this;
    const all = [...this.store.incidents.byId.values()];
    return neighbour(all, incident?.from_ms ?? this.time.at, sign, incident?.id);
  }

  /** The next or previous step of the shown incident. */
  toStep(sign) {
    const at = this.time.at;
    const steps = (this.incident?.steps ?? []).filter((step) => (step.at_ms - at) * sign > 0);
    const next = sortedBy(steps, (step) => step.at_ms * sign)[0];
    if (next) this.goToStep(next);
    else this.toIncident(sign);
  }

  /** Show the time of a step. Its incident stays selected, also if the daemon had not opened it at that time. */
  goToStep(step) {
    this.selection.incident = this.incident?.id;
    this.goTo(step.at_ms);
  }

  pointAtNode(node) {
    this.pointedNode = node;
    this.invalidate();
  }

  pointAtStep(step) {
    this.pointedStep = step;
    this.invalidate();
  }

  hover(at) {
    if (this.time.hover === at) return;
    this.time.hover = at;
    this.invalidate();
  }

  goTo(at) {
    if (!Number.isFinite(at)) return;
    this.time.isPlaying = false;
    this.time.goTo(at);
    const selected = this.store.incidents.get(this.selection.incident);
    if (selected) {
      const distanceMs = Math.max(selected.from_ms - at, at - (endOf(selected) ?? Infinity));
      // The selected incident stays while the time is near it.
      if (distanceMs > this.time.widthMs) this.selection.incident = undefined;
    }
    this.#moved();
  }

  goLive() {
    this.selection.incident = undefined;
    if (this.time.isLive) {
      this.invalidate();
      return;
    }
    this.time.goLive();
    this.#moved();
  }

  togglePlay() {
    const { time } = this;
    if (time.isLive && time.file) {
      this.goTo(time.file.from_ms);
      time.play();
    } else if (time.isLive || time.isPlaying) {
      time.hold();
      this.#moved();
    } else {
      time.play();
      this.invalidate();
    }
  }

  setWindow(seconds) {
    this.time.setWindow(seconds);
    this.fetches.window();
    this.remember();
    this.invalidate();
  }

  setMeasure(field) {
    this.measure = field;
    this.remember();
    this.invalidate();
  }

  setUtc(isUtc) {
    zone.isUtc = isUtc;
    this.remember();
    this.invalidate();
  }

  /** Whether something is open in the story's place. */
  get hasPanel() {
    const { node, shard, span, hasEvents, hasIncidents } = this.selection;
    return hasEvents || hasIncidents || node !== undefined || shard !== undefined || span !== undefined;
  }

  /** Esc: close what is open, then go back to the present. */
  close() {
    if (this.hasPanel) this.#open({});
    else this.goLive();
    this.remember();
  }

  /** Save the current view in the URL. */
  remember(isNow = false) {
    const search = writeUrl({
      ...this.selection,
      at: this.time.instant,
      seconds: this.time.seconds,
      measure: this.measure,
      types: this.events.types,
      text: this.events.text,
      isUtc: zone.isUtc,
      isWall: this.isWall,
    });
    if (search === this.#url && !isNow) return;
    this.#url = search;
    clearTimeout(this.#rememberTimer);
    const write = () => history.replaceState(null, "", search || location.pathname);
    if (isNow) write();
    else this.#rememberTimer = setTimeout(write, REMEMBERS_MS);
  }

  #restore() {
    const { at, seconds, measure, types, text, isUtc, isWall, ...selection } = readUrl(location.search);
    this.isWall = isWall ?? false;
    this.measure = measure;
    this.#hasWindow = seconds !== undefined || at !== undefined;
    if (seconds) this.time.setWindow(seconds);
    if (at !== undefined && !isWall) this.time.instant = at;
    zone.isUtc = isUtc ?? false;
    this.selection = isWall ? {} : selection;
    this.#linkedIncident = this.selection.incident;
    this.events.restore({ types, text });
    this.invalidate();
  }

  /** The shown time has changed. */
  #moved() {
    const { isLive } = this.time;
    if (this.#wasLive !== isLive) {
      this.#wasLive = isLive;
      this.connection?.setPaused(!isLive);
    }
    this.pastWritePressure = undefined;
    if (isLive) this.past = undefined;
    const waitMs = isLive ? 0 : SETTLES_MS;
    clearTimeout(this.#settleTimer);
    this.#settleTimer = setTimeout(() => this.settle(), waitMs);
    this.events.moved();
    this.remember();
    this.invalidate();
  }

  /** Request the data for the shown time. */
  settle() {
    this.fetches.window();
    this.fetches.past();
    this.fetches.details();
    this.invalidate();
  }

  /** Advance the time during playback. */
  advance(ms) {
    const hasAdvanced = this.time.advance(ms);
    if (hasAdvanced && this.time.isLive) this.#moved();
  }
}
