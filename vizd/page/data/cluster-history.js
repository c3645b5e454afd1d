/**
 * The verdict about each node and shard, the leader of each shard, and shard moves, at any time in the buffer.
 *
 * The daemon decides all but the moves: `addStatus` takes the statuses of `/api/cluster`, in their order. Moves are
 * folded from Shard events. This module reads no clock; `at` is the daemon's time in ms.
 */
import { stakeOf } from "./stake.js";

/** Changes of the whole cluster that are kept for the list of changes. */
const MAX_CHANGES = 10_000;
export const FORGOTTEN = "forgotten";
/** Nodes that are no members any more are kept for earlier times, up to this number. */
const MAX_FORMER = 100;
/** A phase that is this much older than the newest one was restated by a node that had no part in the later phases. */
const RESTATED_MS = 10_000;
const PHASES = ["Plan", "SnapshotStart", "SnapshotDone", "Cutover"];

export class ClusterHistory {
  /** The `Changes` of the verdict, by node. */
  nodes = new Map();
  /** `{name, label, watched}` by node. */
  names = new Map();
  /** By shard, the `Changes` of its `leaders`, its `writes` and its `moves`. */
  shards = new Map();
  /** New leaders, moves and returning nodes of the whole cluster, for the list "Other changes". */
  changes = [];
  /** `{from, to, stake}`: the times in which a shard took no writes, was at risk, or was not known. */
  gaps = [];
  /** Increases with each change. */
  version = 0;
  #ids;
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
    this.#move(data, shard.moves, at);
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
   * `{at, value: {leader, term, why, before, candidates, since}}`; `leader` is null if there is none, undefined if
   * unknown.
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

  /** The phase of the shard's move, 1 to 4; undefined if the shard is not moving. */
  moving(shard, at) {
    const phase = this.shards.get(shard)?.moves.at(at);
    return phase && phase.value < PHASES.length ? phase.value : undefined;
  }

  /** The number of gaps with this stake in each of `columns` equal parts of [from, to). */
  gapColumns(stake, from, to, columns) {
    // Each gap adds 1 at its first column, and takes it back after its last one.
    const differences = new Float64Array(columns + 1);
    const width = (to - from) / columns;
    for (const gap of this.gaps) {
      const end = gap.to ?? Infinity;
      if (end <= from || gap.from >= to || gap.stake !== stake) continue;
      const first = Math.max(0, Math.floor((gap.from - from) / width));
      const last = Math.min(columns - 1, Math.floor((Math.min(end, to) - from) / width));
      differences[first] += 1;
      differences[last + 1] -= 1;
    }
    const counts = [];
    let count = 0;
    for (let column = 0; column < columns; column++) {
      count += differences[column];
      counts.push(count);
    }
    return counts;
  }

  #note(change) {
    this.changes.push(change);
    if (this.changes.length > MAX_CHANGES) this.changes.splice(0, MAX_CHANGES / 10);
  }

  #addNodeStatus({ node, name, label, state, verdict, stream, watched, changed_ms: at }) {
    if (!this.nodes.has(node)) this.nodes.set(node, new Changes());
    const verdicts = this.nodes.get(node);
    const now = state === FORGOTTEN ? FORGOTTEN : verdict;
    if (verdicts.last !== now) verdicts.push(at, now);
    this.names.set(node, { name, label, watched });
    this.#noteReturn(node, stream, at);
    if (now === FORGOTTEN) this.#former.add(node);
    else this.#former.delete(node);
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
      this.#note({ at, type: "Node", node, awayMs: at - closedAt });
    }
  }

  #addShardStatus(status) {
    const shard = this.#shard(status.shard);
    if (status.state === FORGOTTEN) {
      this.#setGap(shard, undefined, status.changed_ms);
      this.shards.delete(status.shard);
      this.#ids = undefined;
      return;
    }
    this.#addLeader(shard, status);
    const { writes, writes_reason: reason, writes_detail: detail, replicas } = status;
    const now = { writes, isAtRisk: Boolean(status.at_risk), reason, detail, replicas };
    if (JSON.stringify(shard.writes.last) === JSON.stringify(now)) return;
    const at = shard.writes.push(status.changed_ms, now);
    const stake = writes === "yes" ? undefined : stakeOf(now);
    this.#setGap(shard, stake, at);
  }

  #addLeader({ leaders }, status) {
    const { shard, state, reason, since_ms: since, changed_ms: changedAt, term, candidates } = status;
    const newest = leaders.last;
    const leader = leaderOf(status);
    const now = { leader, term, why: reason, before: status.last_leader ?? undefined, candidates, since };
    if (newest && newest.leader === leader && newest.why === reason) {
      Object.assign(newest, now);
      return;
    }
    const at = leaders.push(changedAt, now);
    if (newest === undefined || newest.leader === leader) return;
    if (state === "unknown" && newest.leader === null) return;
    this.#note({ at, type: "Raft", shard, leader, before: now.before, lost: newest.leader, why: reason });
  }

  /** End the gap of a shard, and start another one unless `stake` is undefined. */
  #setGap(shard, stake, at) {
    if (shard.gap?.stake === stake) return;
    if (shard.gap) shard.gap.to = at;
    shard.gap = undefined;
    if (stake) {
      shard.gap = { from: at, to: undefined, stake };
      this.gaps.push(shard.gap);
    }
    if (this.gaps.length <= MAX_CHANGES + 2 * this.shards.size) return;
    // Gaps that last are kept: each shard has at most one.
    const firstKept = this.gaps.length - MAX_CHANGES / 2;
    this.gaps = this.gaps.filter((gap, index) => gap.to === undefined || index >= firstKept);
  }

  #move({ shard: id, kind }, moves, at) {
    const phase = PHASES.indexOf(kind) + 1;
    if (!phase || moves.last === phase) return;
    const wasSeenMoving = moves.last !== undefined;
    const movedAt = moves.push(at, phase);
    if (wasSeenMoving || kind !== "Cutover") this.#note({ at: movedAt, type: "Shard", shard: id, kind });
  }

  #shard(id) {
    if (!this.shards.has(id)) {
      this.#ids = undefined;
      this.shards.set(id, { leaders: new Changes(), writes: new Changes(), moves: new Changes(), movedTs: -Infinity });
    }
    return this.shards.get(id);
  }
}

/** The leader in the status of a shard: null if there is none, undefined if it is not known. */
function leaderOf({ state, leader }) {
  if (state === "led") return leader;
  return state === "none" ? null : undefined;
}

/** The limit for one subject. A shard in an election storm of an hour stays below it. */
const MAX_ENTRIES = 600;
const NONE = [];

/** The history of one value: entries in order of time, each valid until the next one. */
class Changes {
  times = NONE;
  values = NONE;

  get last() {
    return this.values.at(-1);
  }

  /** Record `value` from `at` (ms) on. A time before the newest one counts as the newest. */
  push(at, value) {
    // Most values rarely change, and `push` would reserve room for 16 more.
    this.times = this.times.concat(Math.max(at, this.times.at(-1) ?? -Infinity));
    this.values = this.values.concat([value]);
    if (this.times.length > MAX_ENTRIES) {
      this.times.splice(0, MAX_ENTRIES / 4);
      this.values.splice(0, MAX_ENTRIES / 4);
    }
    return this.times.at(-1);
  }

  /** The index of the entry that is valid at `at`; -1 before the first entry. */
  indexAt(at) {
    let low = 0;
    let high = this.times.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.times[middle] <= at) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  /** The entry `{at, value}` that is valid at `at`, or undefined. */
  at(at) {
    const index = this.indexAt(at);
    return index < 0 ? undefined : { at: this.times[index], value: this.values[index] };
  }

  /** Call `visit(from, to, value)` for every span that overlaps [from, to). An open span ends at `to`. */
  between(from, to, visit) {
    const { times, values } = this;
    for (let index = Math.max(0, this.indexAt(from)); index < times.length && times[index] < to; index++) {
      visit(Math.max(from, times[index]), Math.min(to, times[index + 1] ?? to), values[index]);
    }
  }
}
