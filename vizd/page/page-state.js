/**
 * What the parts of the page read: the data, the shown time, the selection, and what follows from them. `Page` adds the
 * actions that change it.
 *
 * The buffer is the time that the daemon's log covers. The story is the side of the page that tells what has happened.
 */
import { isSameStep, linkTimes, worstOf } from "./data/incidents.js";
import { FORGOTTEN } from "./data/cluster-history.js";
import { NodeLabels } from "./data/node-labels.js";
import { Store } from "./data/store.js";
import { Freshness } from "./net/freshness.js";
import { token } from "./net/token.js";
import { formatClock } from "./text/clocks.js";
import { NODE_VERSIONS } from "./text/event-texts.js";
import { HOUR_MS, MINUTE_MS } from "./text/numbers.js";
import { Time } from "./time.js";

/** The buffer is trimmed in pieces, so it may exceed whole hours by this share of one before the time line grows. */
const PART_OF_HOUR = 0.1;
/** The time line of a short buffer has the first of these lengths that holds it. So its scale rarely changes. */
const SHORT_LINES_MS = [1, 2, 5, 15, 30].map((minutes) => minutes * MINUTE_MS);
/** A narrower window gets the layout for phones. */
const PHONE_WIDTH = 720;
/** Assumed until the first frame has measured the plots. */
const USUAL_PLOT_WIDTH = 800;
/** An answer about an earlier time is shown for times this near to it. Playback moves on while the next one loads. */
const PAST_HOLDS_MS = 1_500;
/** By the version that the nodes of the simulator and of a replay report, what the page calls their cluster. */
const ORIGINS = { [NODE_VERSIONS.simulator]: "Simulated cluster", [NODE_VERSIONS.replay]: "Replayed recording" };

export class PageState {
  time = new Time();
  store = new Store();
  nodeLabels = new NodeLabels();
  freshness = new Freshness(performance.now());
  /** @type {Selected} */
  selection = {};
  /** @type {Sizes} the sizes of the plots, from the first frame on */
  sizes;
  /** @type {(Omit<Model["nodes"][number], "leads" | "side"> & {isPending: boolean})[]} the nodes at the time that is pointed at; empty if there is none */
  readouts;
  /** @type {() => number | undefined} returns that time */
  timeAtPointer;
  /** @type {number} the start of the buffer; undefined: it is empty, or not known yet */
  oldestAt;
  /** @type {string} the measure that the user has chosen for the plots */
  measure;
  /** @type {string} the view of all shards that the user has chosen */
  shardView;
  /** @type {Stats} the last answer of `/api/stats` */
  stats;
  /** The versions of the nodes, as of the last time that any was connected. */
  nodeVersions = [];
  /** The members that are simulated, also those that are down. */
  simulatedNodes = [];
  /** The id of the chosen incident, once the daemon has answered that it has one which the page lacks, as in its archive. */
  absentChoice;
  /** The reasons why the daemon is not healthy. */
  degraded = [];
  /** Whether the statuses of the whole buffer have arrived. */
  hasHistory = false;
  /** Whether a request of a visible part has waited long, or the user has cancelled it. */
  hasLongWait = false;
  /** Whether the page is shown on a wall (`?wall`). */
  isWall = false;
  /** Whether the page's address is that of a file of the archive. */
  isArchive = false;
  /** On a page of the archive, the present summary of its daemon; undefined: it is not known. */
  daemonSummary;
  /** The last answer of `/api/incidents` about an earlier time, with this time as `at`, and the `reachability` then. */
  pastAnswer;
  /** The node and the step of an incident that the pointer is at. */
  pointedNode;
  pointedStep;
  /** The last `step` that the user has gone to, `knownAt`, when the daemon knew it, and whether it `isSearching` that. */
  visit;
  /** @type {import("./net/live-stream.js").LiveStream} */
  liveStream;
  /** @type {import("./net/fetches.js").Fetches} */
  fetches;

  /** Who is signed in, and whether the daemon has operators. */
  get operator() {
    return this.fetches.onCall.operator;
  }

  /** The silences that are active or planned now, whatever time is shown; none if the page can't know them. */
  get silences() {
    const { now } = this.time;
    if (this.isOutOfDate) return [];
    const pending = this.fetches.onCall.silences.filter(({ until_ms }) => until_ms > now);
    return pending.map((each) => ({ ...each, isPlanned: each.isPlanned && each.from_ms > now }));
  }

  /** Whether an operator could act here. An action applies to the present, which a file and old data do not show. */
  get acceptsActions() {
    return Boolean(this.operator.has_operators) && !this.time.file && !this.isArchive && !this.isStale;
  }

  get canAct() {
    return this.acceptsActions && Boolean(this.operator.name);
  }

  /** The labels of the nodes that are members now. */
  get members() {
    const { clusterHistory } = this.store;
    return this.nodeLabels.nodes.filter(({ id }) => clusterHistory.verdict(id, Infinity)?.value !== FORGOTTEN);
  }

  /** Whether the daemon asks for a token. */
  get isRefused() {
    return token.isRefused;
  }

  /** Whether the summary is out of date, and with it all else. */
  get isDisconnected() {
    return this.isRefused || this.freshness.lacksSummary(this.connection, performance.now());
  }

  /** Whether the summary or the statuses are out of date. */
  get isOutOfDate() {
    return this.isDisconnected || this.freshness.lacksStatuses;
  }

  /** Whether data that the page has requested may not arrive. No part then says that it is loading. */
  get isStuck() {
    return this.isOutOfDate || this.hasLongWait;
  }

  /** What a part says in place of data that it has requested. */
  get loadingText() {
    return this.isStuck ? "Not loaded." : "Loading.";
  }

  /** As `loadingText`, within a line. */
  get loadingWord() {
    return this.isStuck ? "not loaded" : "loading";
  }

  /** Whether the page has all nodes and shards of the log. Only then can it say that the log lacks one. */
  get knowsMembers() {
    // A log without events has no history.
    return this.hasHistory || (this.store.change !== undefined && this.stats?.oldest_event_ms === null);
  }

  /** Since when the daemon has stored no new events; undefined while it stores them. */
  get daemonStaleSince() {
    return this.endedRecording ? undefined : this.store.incidents.summary?.stale?.since_ms;
  }

  /**
   * The time of the daemon's `--demo-file` once that has ended; else undefined. The page then shows it as a file.
   * @returns {FileInfo | undefined}
   */
  get endedRecording() {
    const { reason, since_ms: endMs } = this.store.incidents.summary?.stale ?? {};
    if (reason !== "the recording has ended") return undefined;
    return { from_ms: this.oldestAt ?? endMs, to_ms: endMs, exact: true, damage: [] };
  }

  /**
   * Whether the page is marked as showing the past. A link can lead to the archive without the user's choice, so this
   * includes the end of its file.
   */
  get isPast() {
    return !this.time.isLive || this.isArchive;
  }

  /** Whether a page of the archive does not know the time of its file yet. Its data would look like the present. */
  get awaitsFile() {
    return this.isArchive && !this.time.file;
  }

  /** What the page says about nodes that are not real; empty if all are. */
  get originText() {
    if (this.endedRecording) return ORIGINS[NODE_VERSIONS.replay];
    const version = this.nodeVersions.find((each) => Object.hasOwn(ORIGINS, each));
    if (version) return this.nodeVersions.every((each) => each === version) ? ORIGINS[version] : `Partly ${version}`;
    // Only a node that is connected has a version.
    const { length } = this.time.file?.simulated_nodes ?? this.simulatedNodes;
    if (!length) return "";
    return length < this.members.length ? "Partly simulated" : ORIGINS[NODE_VERSIONS.simulator];
  }

  /** Whether the newest data of the page is old, because it receives none or the daemon stores none. */
  get isStale() {
    return this.isSummaryStale || this.freshness.lacksStatuses;
  }

  /** Whether the page shows the newest data that it has, and that is old. No view may then describe it as the present. */
  get isOld() {
    return this.isStale && this.time.isLive;
  }

  /** What a part puts before a statement about the cluster: `At 12:07:11: ` while the data is old, else nothing. */
  get asOf() {
    return this.isOld ? `At ${formatClock(this.knownUntil())}: ` : "";
  }

  /** As `isStale`, for what the summary says. The stream can keep that current while the requests fail. */
  get isSummaryStale() {
    return this.isDisconnected || this.daemonStaleSince !== undefined;
  }

  /** Whether a proxy does not pass WebSockets. The page then polls for new data. */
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

  get openNodes() {
    return [this.selection.node, this.selection.secondNode].filter((id) => id !== undefined);
  }

  /** Whether the lanes of a node or a shard are shown in place of all shards. */
  get hasLanes() {
    return this.selection.node !== undefined || this.selection.shard !== undefined;
  }

  /** Whether something is open in the story's place. */
  get hasPanel() {
    const { node, shard, span, hasEvents, hasIncidents } = this.selection;
    return hasEvents || hasIncidents || node !== undefined || shard !== undefined || span !== undefined;
  }

  /** When the page was last up to date, by the daemon's clock. */
  get receivedAt() {
    const { time, freshness } = this;
    if (time.file) return time.now;
    const daemonTime = (at) => time.now - (performance.now() - at);
    if (freshness.lacksStatuses && !this.isDisconnected) return daemonTime(freshness.statusesAt);
    const streamedAt = freshness.interruptedAt ?? this.connection?.receivedAt ?? 0;
    const receivedAt = daemonTime(Math.max(streamedAt, freshness.summaryAnsweredAt));
    // A stale stream can still deliver a summary. That is at least as new as the statuses that it counts.
    return Math.max(receivedAt, this.store.incidents.summary?.at_ms ?? -Infinity);
  }

  /** The label at the right end of an axis. */
  get endLabel() {
    return this.time.file ? formatClock(this.time.now) : "now";
  }

  /** Whether the daemon has not received any event yet. */
  get isEmpty() {
    const hasNoNodes = this.store.change !== undefined && this.nodeLabels.nodes.length === 0;
    return !this.time.file && hasNoNodes && this.stats?.total_events_received === 0;
  }

  /** Whether the daemon has told its time, and where its buffer starts or that it is empty. */
  get isBufferKnown() {
    return this.time.isKnown && (this.oldestAt !== undefined || this.stats !== undefined);
  }

  /** Whether the page shows a time before the start of the buffer. */
  get isBeforeBuffer() {
    return !this.time.isLive && this.time.instant < this.oldestAt;
  }

  /** The period around the shown time of which the daemon has no record, as while it was stopped; else undefined. */
  get unrecorded() {
    const { isLive, instant } = this.time;
    if (isLive) return undefined;
    // A period from 0 is the time before the buffer.
    const periods = this.#answerForShownTime?.unrecorded ?? [];
    return periods.find(({ from_ms, to_ms }) => from_ms > 0 && from_ms < instant && instant < to_ms);
  }

  /** Whether the user has gone to a step, and the first answer that includes it has not arrived yet. */
  get #awaitsStep() {
    const { visit, time, pastAnswer } = this;
    if (!visit) return false;
    if (visit.isSearching) return time.instant === visit.step.at_ms;
    // An answer about a time that is only near can be from before the step.
    return time.instant === visit.knownAt && pastAnswer?.at !== visit.knownAt;
  }

  /** What the daemon has answered about the shown time in the past; undefined: nothing yet. */
  get #answerForShownTime() {
    const { pastAnswer, time } = this;
    const isNear = pastAnswer && Math.abs(pastAnswer.at - time.instant) < PAST_HOLDS_MS;
    return isNear && !this.#awaitsStep ? pastAnswer : undefined;
  }

  /** How far playback can go on before it needs the next answer. On a slow link it waits, and keeps its picture. */
  get playableMs() {
    const { pastAnswer, time } = this;
    // The daemon has no answer about such a time.
    if (this.isBeforeBuffer) return Infinity;
    return this.#answerForShownTime ? Math.max(0, pastAnswer.at + PAST_HOLDS_MS - 1 - time.instant) : 0;
  }

  /** The daemon's summary at the shown time; undefined: it has not arrived yet, or its time is not known. */
  get summary() {
    if (this.awaitsFile) return undefined;
    return this.time.isLive ? this.store.incidents.summary : this.#answerForShownTime?.summary;
  }

  /** The summary of the present if that is critical while the page shows the past; else undefined. */
  get criticalNow() {
    // A file has no present. If the page's summary is old, the header says that instead.
    const hasPresent = !this.time.isLive && !this.time.file && !this.isSummaryStale;
    const ofLog = hasPresent ? this.store.incidents.summary : undefined;
    const summary = this.isArchive ? this.daemonSummary : ofLog;
    return summary?.severity === "critical" ? summary : undefined;
  }

  /** Whether the summary counts the shards. At the end of a recording it does not, but the page still shows them. */
  get hasCounts() {
    return this.summary !== undefined && !(this.summary.stale && this.endedRecording);
  }

  /** The time of the verdicts that are shown. It is that of the summary, so that the two agree. */
  get judgedAt() {
    return this.summary?.at_ms ?? this.time.at;
  }

  /** If the daemon has dropped verdicts or incidents because of a limit, since when it has all; else undefined. */
  get completeFrom() {
    const ofShownTime = this.time.isLive ? undefined : this.#answerForShownTime?.complete_from_ms;
    const from = ofShownTime ?? this.store.clusterHistory.completeFrom;
    return from > this.oldestAt ? from : undefined;
  }

  /** Whether answers about the shown time have not arrived yet, so that what is drawn is incomplete. */
  get isLoading() {
    return this.summary === undefined || this.lacksVerdicts;
  }

  /** Whether the page shows an earlier time, whose verdicts have not arrived yet. */
  get lacksVerdicts() {
    if (this.time.isLive) return false;
    return !this.hasHistory || this.#awaitsStep || this.store.clusterHistory.isOmitted(this.judgedAt);
  }

  /** The incidents at the shown time, as they were then. */
  get incidentsThen() {
    if (this.time.isLive) return [...this.store.incidents.byId.values()];
    return this.#answerForShownTime?.incidents ?? [];
  }

  /** The reachability between nodes at the shown time. */
  get reachability() {
    return this.time.isLive ? this.store.reachability : this.#answerForShownTime?.reachability;
  }

  /** The incident that the page shows: the selected one, or the worst one at the shown time. In its newest version. */
  get incident() {
    const { incidents } = this.store;
    const id = this.selection.incident;
    // An incident that can't be shown must not hide the present one.
    if (id !== undefined && (id !== this.absentChoice || incidents.get(id))) return incidents.get(id);
    const { incidentsThen, summary } = this;
    let found = worstOf(incidentsThen, summary?.title);
    // When a problem returns, the summary names it before its incident, which is still open, has the new step.
    if (summary?.severity) found ??= incidentsThen.find((incident) => incident.open);
    if (!found) return undefined;
    return incidents.get(found.id) ?? found;
  }

  /** The step of the incident that the page is at; undefined: it is at none. */
  get step() {
    const { visit, time } = this;
    const steps = this.incident?.steps ?? [];
    const isAtVisit = visit && [visit.step.at_ms, visit.knownAt].includes(time.instant);
    const visited = isAtVisit ? steps.find((step) => isSameStep(step, visit.step)) : undefined;
    return visited ?? steps[linkTimes(steps).indexOf(time.instant)];
  }

  /** Whether the buffer begins about an hour before `at`, or earlier. One of 60 minutes never has a whole hour more. */
  hasHourBefore(at) {
    return at - this.oldestAt >= HOUR_MS * (1 - PART_OF_HOUR);
  }

  /** The time up to which the page has data. */
  knownUntil() {
    if (this.daemonStaleSince !== undefined) return this.daemonStaleSince;
    return this.isOutOfDate ? this.receivedAt : this.time.now;
  }

  /** [from, to) of the time line: whole minutes or hours that hold the buffer; or the time of a file. */
  bufferRange() {
    const { now, file } = this.time;
    // At least a second, so that the scale is never empty.
    if (file) return [Math.min(file.from_ms, now - 1_000), now];
    const storedMs = now - (this.oldestAt ?? now - HOUR_MS);
    const hours = Math.max(1, Math.ceil(storedMs / HOUR_MS - PART_OF_HOUR));
    // The end is rounded up by as much as a second, and the line must still reach back to the start.
    const lengthMs = SHORT_LINES_MS.find((lineMs) => storedMs + 1_000 <= lineMs) ?? hours * HOUR_MS;
    const to = Math.ceil(now / 1_000) * 1_000;
    return [to - lengthMs, to];
  }
}
