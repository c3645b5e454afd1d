/**
 * The status of each node, the leader of each shard, and shard moves, at any time in the buffer.
 *
 * The daemon decides the first two: `addStatus` takes the statuses of `/api/cluster`, in their order. Moves are folded
 * from Shard events. This module reads no clock; `at` is the daemon's time in ms.
 */
import { Changes } from "./changes.js";

/** Changes of the whole cluster that are kept for the list of changes. */
const MAX_CHANGES = 10_000;
/** States that Swim has reported; the others follow from the node's stream. */
const BY_SWIM = new Set(["alive", "suspect", "dead", "left"]);
const FORGOTTEN = "forgotten";
/** A phase that is this much older than the newest one was restated by a node that had no part in the later phases. */
const RESTATED_MS = 10_000;
const PHASES = ["Plan", "SnapshotStart", "SnapshotDone", "Cutover"];

export class ClusterHistory {
  constructor() {
    this.nodes = new Map();
    this.shards = new Map();
    this.changes = [];
    this.gaps = [];
  }

  /** Add the next status of a node or shard. Returns the resulting change, if there is one. */
  addStatus(status) {
    return status.shard === undefined ? this.#addNodeStatus(status) : this.#addShardStatus(status);
  }

  /** Apply a Shard event that arrived at `at`. `isSnapshot`: it is the state at `at`, and does not replace later phases. */
  fold({ ts, event: { type, data } }, at, isSnapshot = false) {
    if (type !== "Shard") return undefined;
    const shard = this.#shard(data.shard);
    const { moves } = shard;
    if (ts < shard.movedTs - RESTATED_MS) return undefined;
    shard.movedTs = Math.max(ts, shard.movedTs);
    return isSnapshot && moves.times[moves.times.length - 1] > at ? undefined : this.#move(data, moves, at);
  }

  /** `{at, value}`: a state of `/api/cluster`, and since when; undefined where nothing is known. */
  liveness(node, at) {
    return this.nodes.get(node)?.at(at);
  }

  /** `{at, value: {leader, term, why, before, candidates}}`; `leader` is null if there is none, undefined if unknown. */
  leadership(shard, at) {
    return this.shards.get(shard)?.leaders.at(at);
  }

  /** The numbers of all shards, in order. */
  shardIds() {
    return (this.#ids ??= [...this.shards.keys()].sort((one, other) => one - other));
  }

  #ids;

  /** The phase of the shard's move, 1 to 4; undefined if the shard is not moving. */
  moving(shard, at) {
    const phase = this.shards.get(shard)?.moves.at(at);
    return phase && phase.value < PHASES.length ? phase.value : undefined;
  }

  /** The most shards without a leader in each of `columns` equal parts of [from, to). @param {(gap: object) => boolean} isShown */
  leaderlessColumns(from, to, columns, isShown = () => true) {
    const steps = new Float64Array(columns + 1);
    const width = (to - from) / columns;
    for (const gap of this.gaps) {
      const end = gap.to ?? Infinity;
      if (end <= from || gap.from >= to || !isShown(gap)) continue;
      const first = Math.max(0, Math.floor((gap.from - from) / width));
      const last = Math.min(columns - 1, Math.floor((Math.min(end, to) - from) / width));
      steps[first] += 1;
      steps[last + 1] -= 1;
    }
    let sum = 0;
    return Array.from({ length: columns }, (_, index) => (sum += steps[index]));
  }

  #note(change) {
    this.changes.push(change);
    if (this.changes.length > MAX_CHANGES) this.changes.splice(0, MAX_CHANGES / 10);
    return change;
  }

  #addNodeStatus({ node, state, since_ms: since }) {
    if (state === FORGOTTEN) return void this.nodes.delete(node);
    if (!this.nodes.has(node)) this.nodes.set(node, new Changes());
    const liveness = this.nodes.get(node);
    const before = liveness.last;
    if (before === state) return undefined;
    const at = liveness.push(since, state);
    if (!BY_SWIM.has(state) || ((before === undefined || !BY_SWIM.has(before)) && state === "alive")) return undefined;
    return this.#note({ at, type: "Swim", node, status: state, before });
  }

  #addShardStatus({ shard: id, state, reason, since_ms: since, leader, last_leader: before, term, candidates }) {
    if (state === FORGOTTEN) {
      this.#ids = undefined;
      return void this.shards.delete(id);
    }
    const shard = this.#shard(id);
    const newest = shard.leaders.last;
    const now = { leader: state === "led" ? leader : state === "none" ? null : undefined, term, why: reason, before: before ?? undefined, candidates };
    if (newest && newest.leader === now.leader && newest.why === now.why) {
      Object.assign(newest, now);
      return undefined;
    }
    const at = shard.leaders.push(since, now);
    if (shard.gap) shard.gap.to = at;
    shard.gap = undefined;
    if (state === "none") {
      shard.gap = { shard: id, from: at, to: undefined };
      this.gaps.push(shard.gap);
      if (this.gaps.length > MAX_CHANGES) this.gaps.splice(0, MAX_CHANGES / 10);
    }
    if (newest === undefined || newest.leader === now.leader || (state === "unknown" && newest.leader === null)) return undefined;
    return this.#note({ at, type: "Raft", shard: id, leader: now.leader, before: now.before, lost: newest.leader, why: reason });
  }

  #move({ shard: id, kind }, moves, at) {
    const phase = PHASES.indexOf(kind) + 1;
    if (!phase || moves.last === phase) return undefined;
    const isNew = moves.last === undefined && kind === "Cutover";
    at = moves.push(at, phase);
    return isNew ? undefined : this.#note({ at, type: "Shard", shard: id, kind });
  }

  #shard(id) {
    if (!this.shards.has(id)) {
      this.#ids = undefined;
      this.shards.set(id, { leaders: new Changes(), moves: new Changes(), movedTs: -Infinity, gap: undefined });
    }
    return this.shards.get(id);
  }
}
