/**
 * The verdict about each node and shard, the leader of each shard, and shard moves, at any time in the buffer.
 *
 * The daemon decides all but the moves: `addStatus` takes the statuses of `/api/cluster`, in their order. `fold`
 * derives the moves from Shard events. This module reads no clock; `at` is the daemon's time in ms.
 *
 * An hour can have millions of statuses. The daemon then omits those of shards that are far from the shown time, and
 * the page replaces the whole history when it needs them; see `needsReplacing`.
 */
import { StakeSpans } from "./stake-spans.js";
import { stakeOf } from "./stake.js";
import { ValueHistory } from "./value-history.js";

/** After this many additions to its first answer, and a few more for each shard, a history is replaced. */
const MAX_ADDED = 20_000;
const MAX_ADDED_PER_SHARD = 8;
/** The reason in the leadership and the verdict of a shard, for a time whose statuses the daemon has omitted. */
export const OMITTED = "omitted";
const OMITTED_LEADERSHIP = { leader: undefined, term: null, why: OMITTED };
const OMITTED_VERDICT = { writes: "unknown", isAtRisk: false, reason: OMITTED, detail: "Loading.", replicas: [] };
/** The state of a node that is no longer a member, or of a shard that the log no longer has. */
export const FORGOTTEN = "forgotten";
/** With these verdicts, a node may be up although the daemon gets no data from it. */
const MAY_RUN_UNSEEN = ["not-reporting", FORGOTTEN];
/** These end the history of a shard. They are not drawn. */
const FORGOTTEN_LEADERSHIP = { leader: undefined, term: null, why: FORGOTTEN };
const FORGOTTEN_VERDICT = { reason: FORGOTTEN };
/** Former members are kept for earlier times, up to this number. */
const MAX_FORMER = 100;
/** A phase that is this much older than the newest one was restated by a node that had no part in the later phases. */
const RESTATED_MS = 10_000;
/** After a restart of the daemon, the verdicts can change for this time while the nodes connect and restate reports. */
const SETTLING_MS = 30_000;
/** The kinds of Shard events, in the order of a move. Its phases count them from 1. */
const PHASES = ["Plan", "SnapshotStart", "SnapshotDone", "Cutover"];

export class ClusterHistory {
  /** By node, the `ValueHistory` of its verdict. */
  nodes = new Map();
  /** `{name, label, watched}` by node. */
  names = new Map();
  /** By shard, a `ValueHistory` each of its `leaders`, its `writes` and its `moves`. */
  shards = new Map();
  /** New leaders, moves and returning nodes of the whole cluster, for the list "Other changes". */
  changes = [];
  stakeSpans = new StakeSpans();
  /** Increases with each change. */
  version = 0;
  /** `{from, to}` of the times for which the statuses of shards were omitted. */
  omissions = [];
  /** Before this time, the daemon has dropped statuses; undefined: it has all. */
  completeFrom;
  /** Whether an answer has skipped changes, because they were too many. */
  hasGap = false;
  /** The `version` when the history had been fetched. */
  fetchedVersion = 0;
  /** The cache of `shardIds`. */
  #ids;
  /** The nodes that are no longer members, the oldest first. */
  #former = new Set();
  /** By node, since when its stream is closed. */
  #closedAt = new Map();
  /** By node, the `ValueHistory` of whether the daemon has interrupted its stream, as at a stop. */
  #interruptions = new Map();

  /** Add the first answer of `/api/cluster`. */
  addAnswer({ statuses, omitted = [], complete_from_ms: completeFrom = undefined }) {
    this.completeFrom = completeFrom;
    const omissions = joinOmissions(omitted, statuses);
    statuses.forEach((status, index) => {
      if (omissions.has(index)) this.#omit(omissions.get(index));
      this.addStatus(status);
    });
  }

  /** Whether the statuses of the shards at a time were omitted. */
  isOmitted(at) {
    return this.omissions.some(({ from, to }) => from <= at && at < to);
  }

  /** Whether a page that shows the time `at` has to fetch the history again. This also bounds the memory. */
  needsReplacing(at) {
    const isFull = this.version - this.fetchedVersion > MAX_ADDED + MAX_ADDED_PER_SHARD * this.shards.size;
    return isFull || this.hasGap || this.isOmitted(at);
  }

  /** Add the next status of a node or shard. */
  addStatus(status) {
    this.version += 1;
    if (status.shard === undefined) this.#addNodeStatus(status);
    else this.#addShardStatus(status);
  }

  /**
   * Apply a Shard event that arrived at `at`. `isSnapshot`: it is the state at `at`, and does not replace later phases.
   */
  fold({ ts, event: { type, data } }, at, isSnapshot = false) {
    if (type !== "Shard") return;
    this.version += 1;
    const shard = this.#shard(data.shard);
    if (ts < shard.movedTs - RESTATED_MS) return;
    shard.movedTs = Math.max(ts, shard.movedTs);
    if (isSnapshot && shard.moves.times.at(-1) > at) return;
    this.#addPhase(data, shard.moves, at);
  }

  /** `{at, value}`: the verdict about a node or `FORGOTTEN`, and since when; undefined where nothing is known. */
  verdict(node, at) {
    return this.nodes.get(node)?.at(at);
  }

  /** Whether the verdict that a node has got at `since` may have held before, in a time without data of the node. */
  mayVerdictBeOlder(node, since) {
    const verdicts = this.nodes.get(node);
    let wasUnseen = since - verdicts.times[0] < SETTLING_MS;
    this.#interruptions.get(node).between(since - SETTLING_MS, since + 1, (_from, _to, isInterrupted) => {
      wasUnseen ||= isInterrupted;
    });
    const index = verdicts.indexAt(since);
    const mayHaveRun = verdicts.values[index] === "up" && MAY_RUN_UNSEEN.includes(verdicts.values[index - 1]);
    return wasUnseen || mayHaveRun;
  }

  /** Whether the stream of a node was interrupted at `at` by the daemon or its watcher, and not by the node. */
  isInterrupted(node, at) {
    return this.#interruptions.get(node)?.at(at)?.value ?? false;
  }

  /** When a node that is not up at `at` last stopped being up; or when its history begins. */
  awayAt(node, at) {
    const verdicts = this.nodes.get(node);
    let index = verdicts?.indexAt(at) ?? -1;
    while (index > 0 && verdicts.values[index - 1] !== "up") index--;
    return verdicts?.times[index];
  }

  /**
   * `{at, value: {leader, term, why, before, candidates, since, mayBeOlder}}`. `leader` is null if there is none, and
   * undefined if it is not known. `before` is the last leader, and `why` the daemon's reason for the change.
   * `mayBeOlder`: the daemon has seen this state from `since` on, but does not know when it began.
   */
  leadership(shard, at) {
    const entry = this.shards.get(shard)?.leaders.at(at);
    if (!entry || entry.value.why === FORGOTTEN) return undefined;
    return { at: entry.at, value: entry.value.updates?.at(at)?.value ?? entry.value };
  }

  /** `{at, value: {writes, isAtRisk, detail, replicas, reason}}`: the verdict about a shard. */
  writes(shard, at) {
    return this.shards.get(shard)?.writes.at(at);
  }

  /** The numbers of all shards in order, also of forgotten ones. */
  shardIds() {
    this.#ids ??= [...this.shards.keys()].sort((one, other) => one - other);
    return this.#ids;
  }

  /** The phase of the shard's move, 1 to 3; undefined if it is not moving. The fourth, the cutover, ends the move. */
  moving(shard, at) {
    const phase = this.shards.get(shard)?.moves.at(at);
    return phase && phase.value < PHASES.length ? phase.value : undefined;
  }

  #omit({ from, to, writeCounts, repeated }) {
    this.omissions.push({ from, to });
    this.stakeSpans.setCounts(writeCounts, from, to);
    for (const [id, shard] of this.shards) {
      if (shard.writes.last === FORGOTTEN_VERDICT) continue;
      shard.leaders.push(from, OMITTED_LEADERSHIP);
      shard.writes.push(from, OMITTED_VERDICT);
      if (!repeated.has(id)) this.#forgetShard(id, to);
    }
  }

  #forgetShard(id, at) {
    const shard = this.#shard(id);
    this.stakeSpans.set(id, undefined, at);
    shard.leaders.push(at, FORGOTTEN_LEADERSHIP);
    shard.writes.push(at, FORGOTTEN_VERDICT);
    shard.moves.push(at, undefined);
  }

  #addNodeStatus({ node, name, label, state, verdict, stream, watched, changed_ms: at }) {
    if (!this.nodes.has(node)) this.nodes.set(node, new ValueHistory());
    const verdicts = this.nodes.get(node);
    const value = state === FORGOTTEN ? FORGOTTEN : verdict;
    if (verdicts.last !== value) verdicts.push(at, value);
    this.names.set(node, { name, label, watched });
    this.#noteReturn(node, stream, at);
    this.#noteInterruption(node, stream === "interrupted", at);
    if (value === FORGOTTEN) this.#addFormer(node);
    else this.#former.delete(node);
  }

  #addFormer(node) {
    this.#former.add(node);
    if (this.#former.size <= MAX_FORMER) return;
    const [oldest] = this.#former;
    for (const byNode of [this.#former, this.nodes, this.names, this.#closedAt, this.#interruptions]) {
      byNode.delete(oldest);
    }
  }

  #noteInterruption(node, isInterrupted, at) {
    if (!this.#interruptions.has(node)) this.#interruptions.set(node, new ValueHistory());
    const interruptions = this.#interruptions.get(node);
    if (interruptions.last !== isInterrupted) interruptions.push(at, isInterrupted);
  }

  /** A node that sends events again after its stream was closed is a change of the cluster. */
  #noteReturn(node, stream, at) {
    const closedAt = this.#closedAt.get(node);
    if (stream === "closed") {
      this.#closedAt.set(node, closedAt ?? at);
    } else if (stream === "talking" && closedAt !== undefined) {
      this.#closedAt.delete(node);
      this.changes.push({ at, type: "Node", node, awayMs: at - closedAt });
    }
  }

  #addShardStatus(status) {
    const shard = this.#shard(status.shard);
    if (status.state === FORGOTTEN) {
      this.#forgetShard(status.shard, status.changed_ms);
      return;
    }
    this.#addLeader(shard, status);
    const { writes, writes_reason: reason, writes_detail: detail, replicas } = status;
    const verdict = { writes, isAtRisk: Boolean(status.at_risk), reason, detail, replicas };
    if (JSON.stringify(shard.writes.last) === JSON.stringify(verdict)) return;
    const at = shard.writes.push(status.changed_ms, verdict);
    const stake = writes === "yes" ? undefined : stakeOf(verdict);
    this.stakeSpans.set(status.shard, stake, at);
  }

  #addLeader({ leaders }, status) {
    const { shard, state, reason, since_ms: since, changed_ms: changedAt, term, candidates } = status;
    const newest = leaders.last;
    const leader = leaderOf(status);
    const before = status.last_leader ?? undefined;
    const isSameState = newest !== undefined && newest.leader === leader && newest.why === reason;
    const mayBeOlder = isSameState ? newest.mayBeOlder : this.#mayStateBeOlder(leaders, status);
    const leadership = { leader, term, why: reason, before, candidates, since, mayBeOlder };
    // Only details have changed, such as the number of candidates. They need no entry of their own.
    if (isSameState) {
      const current = newest.updates?.last ?? newest;
      if (Object.entries(leadership).every(([name, value]) => current[name] === value)) return;
      newest.updates ??= new ValueHistory();
      newest.updates.push(changedAt, leadership);
      return;
    }
    const at = leaders.push(changedAt, leadership);
    const isFirstKnown = [undefined, OMITTED_LEADERSHIP, FORGOTTEN_LEADERSHIP].includes(newest);
    if (isFirstKnown || newest.leader === leader) return;
    // From no leader to an unknown one is no news.
    if (state === "unknown" && newest.leader === null) return;
    // An election may have been reported late.
    const happenedAt = reason === "elected" ? since : at;
    this.changes.push({ at: happenedAt, type: "Raft", shard, leader, before, lost: newest.leader, why: reason });
  }

  /** Whether the state in the status of a shard may have held before its `since_ms`. `leaders` has the earlier ones. */
  #mayStateBeOlder(leaders, { state, reason, leader, since_ms: since, changed_ms: changedAt }) {
    if (reason === "returned") return true;
    const previous = leaders.last;
    if (previous === undefined || previous.why === OMITTED) return false;
    if (state === "none") {
      const hadLeader = typeof leaders.values.at(-2)?.leader === "number";
      return previous.leader === undefined && !hadLeader;
    }
    // A node that connects restates its last election. The daemon dates it no earlier than the previous state.
    // That state can have begun with the leader's own connection, at the same time.
    const hasConnectedSince = this.verdict(leader, changedAt)?.at >= since;
    return hasConnectedSince && since === previous.since;
  }

  #addPhase({ shard: id, kind }, moves, at) {
    const phase = PHASES.indexOf(kind) + 1;
    if (!phase || moves.last === phase) return;
    const wasSeenMoving = moves.last !== undefined;
    const movedAt = moves.push(at, phase);
    // A first event that is a cutover can be the state of a move of long ago.
    if (wasSeenMoving || kind !== "Cutover") this.changes.push({ at: movedAt, type: "Shard", shard: id, kind });
  }

  /** The history of a shard; a new one if it has none. `movedTs` is the newest timestamp of its Shard events. */
  #shard(id) {
    if (!this.shards.has(id)) {
      this.#ids = undefined;
      this.shards.set(id, {
        leaders: new ValueHistory(),
        writes: new ValueHistory(),
        moves: new ValueHistory(),
        movedTs: -Infinity,
      });
    }
    return this.shards.get(id);
  }
}

/**
 * Join the items of `omitted` that have no status of a shard between them. Return `{from, to, writeCounts, repeated}`
 * by their index in `statuses`. `repeated` has the shards that exist after the omission.
 */
function joinOmissions(omitted, statuses) {
  const byIndex = new Map();
  let joined;
  omitted.forEach(({ index, from_ms: from, to_ms: to, write_counts: writeCounts }, number) => {
    if (!joined || joined.repeated.size) {
      joined = { from, writeCounts: [], repeated: new Set() };
      byIndex.set(index, joined);
    }
    joined.to = to;
    joined.writeCounts.push(...writeCounts);
    for (const status of statuses.slice(index, omitted[number + 1]?.index)) {
      if (status.shard !== undefined && status.changed_ms <= to) joined.repeated.add(status.shard);
    }
  });
  return byIndex;
}

/** The leader in the status of a shard: null if there is none, undefined if it is not known. */
function leaderOf({ state, leader }) {
  if (state === "led") return leader;
  return state === "none" ? null : undefined;
}
