/**
 * The verdict about each node and shard, the leader of each shard, and shard moves, at any time in the buffer.
 *
 * The daemon decides all but the moves: `addStatus` takes the statuses of `/api/cluster`, in their order. `fold`
 * derives the moves from Shard events. This module reads no clock; `at` is the daemon's time in ms.
 */
import { StakeSpans } from "./stake-spans.js";
import { stakeOf } from "./stake.js";
import { ValueHistory } from "./value-history.js";

/** The limit for `changes`. Beyond it, the oldest tenth is dropped. */
const MAX_CHANGES = 10_000;
/** The state of a node that is no longer a member, or of a shard that the log no longer has. */
export const FORGOTTEN = "forgotten";
/** Former members are kept for earlier times, up to this number. */
const MAX_FORMER = 100;
/** A phase that is this much older than the newest one was restated by a node that had no part in the later phases. */
const RESTATED_MS = 10_000;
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
  /** The cache of `shardIds`. */
  #ids;
  /** The nodes that are no longer members, the oldest first. */
  #former = new Set();
  /** By node, since when its stream is closed. */
  #closedAt = new Map();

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

  /** When a node that is not up at `at` last stopped being up; or when its history begins. */
  awayAt(node, at) {
    const verdicts = this.nodes.get(node);
    let index = verdicts?.indexAt(at) ?? -1;
    while (index > 0 && verdicts.values[index - 1] !== "up") index--;
    return verdicts?.times[index];
  }

  /**
   * `{at, value: {leader, term, why, before, candidates, since}}`. `leader` is null if there is none, and undefined if
   * it is not known. `before` is the last leader, and `why` the daemon's reason for the change.
   */
  leadership(shard, at) {
    return this.shards.get(shard)?.leaders.at(at);
  }

  /** `{at, value: {writes, isAtRisk, detail, replicas, reason}}`: the verdict about a shard. */
  writes(shard, at) {
    return this.shards.get(shard)?.writes.at(at);
  }

  /** The numbers of all shards, in order. */
  shardIds() {
    this.#ids ??= [...this.shards.keys()].sort((one, other) => one - other);
    return this.#ids;
  }

  /** The phase of the shard's move, 1 to 3; undefined if it is not moving. The fourth, the cutover, ends the move. */
  moving(shard, at) {
    const phase = this.shards.get(shard)?.moves.at(at);
    return phase && phase.value < PHASES.length ? phase.value : undefined;
  }

  #addChange(change) {
    this.changes.push(change);
    if (this.changes.length > MAX_CHANGES) this.changes.splice(0, MAX_CHANGES / 10);
  }

  #addNodeStatus({ node, name, label, state, verdict, stream, watched, changed_ms: at }) {
    if (!this.nodes.has(node)) this.nodes.set(node, new ValueHistory());
    const verdicts = this.nodes.get(node);
    const value = state === FORGOTTEN ? FORGOTTEN : verdict;
    if (verdicts.last !== value) verdicts.push(at, value);
    this.names.set(node, { name, label, watched });
    this.#noteReturn(node, stream, at);
    if (value === FORGOTTEN) this.#addFormer(node);
    else this.#former.delete(node);
  }

  #addFormer(node) {
    this.#former.add(node);
    if (this.#former.size <= MAX_FORMER) return;
    const [oldest] = this.#former;
    for (const byNode of [this.#former, this.nodes, this.names, this.#closedAt]) byNode.delete(oldest);
  }

  /** A node that sends events again after its stream was closed is a change of the cluster. */
  #noteReturn(node, stream, at) {
    const closedAt = this.#closedAt.get(node);
    if (stream === "closed") {
      this.#closedAt.set(node, closedAt ?? at);
    } else if (stream === "talking" && closedAt !== undefined) {
      this.#closedAt.delete(node);
      this.#addChange({ at, type: "Node", node, awayMs: at - closedAt });
    }
  }

  #addShardStatus(status) {
    const shard = this.#shard(status.shard);
    if (status.state === FORGOTTEN) {
      this.stakeSpans.set(status.shard, undefined, status.changed_ms);
      this.shards.delete(status.shard);
      this.#ids = undefined;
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
    const leadership = { leader, term, why: reason, before, candidates, since };
    // Only details have changed, such as the number of candidates. They need no entry of their own.
    if (newest && newest.leader === leader && newest.why === reason) {
      Object.assign(newest, leadership);
      return;
    }
    const at = leaders.push(changedAt, leadership);
    if (newest === undefined || newest.leader === leader) return;
    // From no leader to an unknown one is no news.
    if (state === "unknown" && newest.leader === null) return;
    this.#addChange({ at, type: "Raft", shard, leader, before, lost: newest.leader, why: reason });
  }

  #addPhase({ shard: id, kind }, moves, at) {
    const phase = PHASES.indexOf(kind) + 1;
    if (!phase || moves.last === phase) return;
    const wasSeenMoving = moves.last !== undefined;
    const movedAt = moves.push(at, phase);
    // A first event that is a cutover can be the state of a move of long ago.
    if (wasSeenMoving || kind !== "Cutover") this.#addChange({ at: movedAt, type: "Shard", shard: id, kind });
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

/** The leader in the status of a shard: null if there is none, undefined if it is not known. */
function leaderOf({ state, leader }) {
  if (state === "led") return leader;
  return state === "none" ? null : undefined;
}
