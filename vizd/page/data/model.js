/**
 * The cluster at one instant, from the daemon's verdicts in the store. Rows, cells and plots are drawn from it. Pure.
 */
import { FORGOTTEN } from "./cluster-history.js";
import { absentSince, faultsOf } from "./faults.js";
import { lasts } from "./incidents.js";
import { Memo, countBy, sortedBy } from "./lists.js";
import { RATE_FIELDS } from "./measures.js";
import { sidesIn } from "./partition.js";
import { countedRate, reportedRate } from "./rates.js";
import { REPORT_FIELDS } from "./series.js";

/** How each verdict about a node is shown. The severities 1 and 2 are for nodes that are up; see `severityOf`. */
const VERDICTS = {
  up: { word: "up", glyph: "alive", severity: 0, sendsData: true },
  left: { word: "left", glyph: "left", severity: 0 },
  "not-reporting": { word: "no data", glyph: "nodata", severity: 3 },
  partitioned: { word: "partitioned", glyph: "cut", colour: "amber", severity: 4, sendsData: true },
  unreachable: { word: "unreachable", glyph: "unreachable", colour: "amber", severity: 5 },
  dead: { word: "dead", glyph: "dead", colour: "amber", severity: 6 },
};

/** For how long the last reading of these measures counts as current. The others have the default of `lastValue`. */
const PRESSURE_HOLDS_MS = 30_000;
const LATENCY_HOLDS_MS = 5_000;
const REPORT_HOLDS_MS = 3_000;

/** `{word, glyph, colour, severity, sendsData}` of a verdict. Without a known verdict, that of a node without data. */
export const lookOf = (verdict) => VERDICTS[verdict] ?? VERDICTS["not-reporting"];

/**
 * What a model is made from. The page has these fields.
 * @typedef {object} Sources
 * @property {Store} store
 * @property {NodeLabels} nodeLabels
 * @property {number} [oldestAt] the start of the buffer. Before it, no node has a verdict.
 */

/** Whether there are nodes, and none reports its storage. Any such measurement is then one of a former member. */
export const areAllWatched = (nodes) => nodes.length > 0 && nodes.every((node) => node.isWatched);

/**
 * Return the `nodes` and `shards` at the time `at`. `byNode` also has former members, and `name(id)` returns a label.
 * @param {Sources} sources
 * @param {number} at ms
 * @param {{incidents?: any[], judgedAt?: number, isLive?: boolean}} options `incidents` are as they were at that time.
 *   The verdicts are those of `judgedAt`, the time of the summary, so that the two agree.
 */
export function modelAt(sources, at, { incidents = [], judgedAt = at, isLive = false } = {}) {
  const { clusterHistory, spares } = sources.store;
  // While live, a time that does not change lets the shards be reused from frame to frame.
  const movesAt = isLive ? Infinity : at;
  const { shards, leads } = shardsAt(clusterHistory, judgedAt, movesAt, problemsOf(incidents), spares);
  const sides = sidesIn(incidents);
  const known = nodesAt(sources, at, judgedAt, incidents).map((node) => ({
    ...node,
    leads: leads.get(node.id) ?? 0,
    side: sides.get(node.id),
  }));
  const byNode = new Map(known.map((node) => [node.id, node]));
  const name = (id) => byNode.get(id)?.label ?? `node ${id}`;
  return { at, nodes: known.filter((node) => node.verdict !== FORGOTTEN), byNode, shards, name };
}

/** The verdicts, faults and measurements of all nodes, also of former members. `modelAt` adds `leads` and `side`. */
export function nodesAt(/** @type {Sources} */ sources, at, judgedAt = at, incidents = []) {
  const { store, nodeLabels, oldestAt = -Infinity } = sources;
  const faults = faultsOf(incidents);
  return nodeLabels.nodes.map((label) => {
    const status = at >= oldestAt ? store.clusterHistory.verdict(label.id, judgedAt) : undefined;
    const node = nodeAt(sources, label, at, status);
    return { ...node, fault: shownFault(node, faults.get(node.id), store.clusterHistory, judgedAt) };
  });
}

/** The `fault` of a node as its row shows it. A node that is up shows only a fault that has a word. */
function shownFault(node, fault, clusterHistory, judgedAt) {
  if (!fault) return undefined;
  if (node.verdict === "up") return fault.word ? fault : undefined;
  return { ...fault, since: absentSince(fault, clusterHistory.awayAt(node.id, judgedAt)) };
}

const shardsMemo = new Memo();

/** The shards, and how many each node `leads`. They are the same objects until something changes. */
function shardsAt(history, judgedAt, movesAt, problems, /** @type {Spares} */ spares) {
  return shardsMemo.get([history, history.version, judgedAt, movesAt, [...problems].join(), spares], () => {
    const [noSpare, byPartition] = [new Set(spares?.no_spare), new Set(spares?.by_partition)];
    const shards = history.shardIds().flatMap((id) => shardAt(history, id, judgedAt, movesAt, problems.get(id)) ?? []);
    for (const shard of shards) {
      shard.lacksSpare = shard.writes === "yes" && noSpare.has(shard.id);
      shard.hasLostSpare = shard.lacksSpare && !byPartition.has(shard.id);
    }
    return { shards, leads: countBy(shards, (shard) => shard.leader) };
  });
}

/** By shard, the title of an incident that is about the shard itself, and not about its nodes. */
function problemsOf(incidents) {
  const titles = new Map();
  for (const incident of incidents) {
    if (!lasts(incident) || incident.nodes.length) continue;
    for (const { over, subject } of incident.steps) {
      if (over) continue;
      for (const shard of subject.shards ?? [subject.shard]) titles.set(shard, incident.title);
    }
  }
  return titles;
}

/**
 * A shard of the model; undefined if nothing was known about it then. Its `leader` is null if it has none, and
 * undefined if that is not known. `changedAt` is set if the leader has replaced another one. `ClusterHistory.leadership`
 * describes `mayBeOlder`. If it `lacksSpare` for another reason than a partition, it `hasLostSpare`.
 */
function shardAt(clusterHistory, id, judgedAt, movesAt, problem) {
  const leadership = clusterHistory.leadership(id, judgedAt)?.value;
  const phase = clusterHistory.moving(id, movesAt);
  if (!leadership && phase === undefined) return undefined;
  const { leader, term, before, candidates, since, mayBeOlder } = leadership ?? {};
  const verdict = clusterHistory.writes(id, judgedAt)?.value ?? {};
  const { writes = "unknown", isAtRisk = false, reason = "unreported", detail = "", replicas = [] } = verdict;
  const isChange = typeof leader === "number" && before !== undefined && before !== leader;
  const changedAt = isChange ? since : undefined;
  const aboutLeader = { leader, term, since, mayBeOlder, changedAt, candidates };
  return {
    id,
    writes,
    isAtRisk,
    reason,
    detail,
    replicas,
    ...aboutLeader,
    phase,
    problem,
    lacksSpare: false,
    hasLostSpare: false,
  };
}

/** A node of the model. `status` is the result of `ClusterHistory.verdict`. A measure without a value is NaN. */
function nodeAt(/** @type {Sources} */ sources, label, at, status) {
  const { store } = sources;
  const { id } = label;
  const { series, fsyncLimitMs, writePressure } = store;
  const look = lookOf(status?.value);
  const heldAt = series.heldAt(at);
  const last = (field, backMs) => (look.sendsData ? series.lastValue(id, field, heldAt, backMs) : NaN);
  const pressure = last("pressure", PRESSURE_HOLDS_MS);
  const reportHoldsMs = REPORT_HOLDS_MS + series.stepMs;
  const reported = (field) => (look.sendsData ? reportedRate(series, id, field, heldAt) : NaN);
  // A watcher has no counters of the engines, so a step without them is not idle.
  const isCounting = look.sendsData && !label.isWatched;
  const counted = (field) => (isCounting ? countedRate(sources, id, field, heldAt, reportHoldsMs) : NaN);
  const p99 = look.sendsData ? series.lastP99(id, heldAt) : NaN;
  const stall = look.sendsData ? writePressure.stall(id, at) : undefined;
  const limit = writePressure.limits.get(id);
  return {
    ...label,
    verdict: status?.value,
    since: status?.at,
    look,
    limit,
    stall,
    isSlow: p99 > fsyncLimitMs,
    // Real nodes report high pressure all the time. It is a problem only while writes stall.
    isPressed: stall !== undefined && pressure > limit,
    pressure,
    p99,
    idleMs: Number.isNaN(p99) ? series.idleMs(id, at) : 0,
    latency: last("latency", LATENCY_HOLDS_MS),
    ...Object.fromEntries(RATE_FIELDS.map((field) => [field, last(field)])),
    ...Object.fromEntries(Object.keys(REPORT_FIELDS).map((field) => [field, last(field, reportHoldsMs)])),
    // Failures keep their newest value: a mean would still show them after their end.
    requests: reported("requests"),
    writes: reported("writes"),
    reads: reported("reads"),
    engineWrites: counted("engineWrites"),
    engineReads: counted("engineReads"),
  };
}

/** The look of a node's verdict, or of its fault while it is up. */
export function lookWithFault({ look, verdict, fault }) {
  if (verdict !== "up" || !fault) return look;
  return { ...look, word: fault.word, glyph: "limit", colour: "amber" };
}

/** How bad the state of a node is: 0 without a problem, 1 with slow fsyncs, 2 with a fault, more if it is not up. */
export function severityOf({ look, fault, isPressed, isSlow }) {
  if (look.severity) return look.severity;
  if (fault || isPressed) return 2;
  return isSlow ? 1 : 0;
}

export const worstFirst = (nodes) => sortedBy(nodes, (node) => -severityOf(node));
