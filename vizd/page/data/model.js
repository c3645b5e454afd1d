/**
 * The cluster at one instant, from the daemon's verdicts in the store. Rows, cells and plots are drawn from it. Pure.
 */
import { RATE_FIELDS } from "./measures.js";
import { FORGOTTEN } from "./cluster-history.js";
import { absentSince, faultsOf } from "./faults.js";
import { lasts } from "./incidents.js";
import { Memo, countBy, sortedBy } from "./lists.js";

/** How each verdict about a node is shown. Measurements have the severities 1 and 2. */
const VERDICTS = {
  up: { word: "up", glyph: "alive", severity: 0, sendsData: true },
  left: { word: "left", glyph: "left", severity: 0 },
  "not-reporting": { word: "no data", glyph: "nodata", severity: 3 },
  partitioned: { word: "partitioned", glyph: "cut", colour: "amber", severity: 4, sendsData: true },
  unreachable: { word: "unreachable", glyph: "unreachable", colour: "amber", severity: 5 },
  dead: { word: "dead", glyph: "dead", colour: "amber", severity: 6 },
};

/** `{word, glyph, colour, severity, sendsData}` of a verdict. */
export const lookOf = (verdict) => VERDICTS[verdict] ?? VERDICTS["not-reporting"];

/**
 * @param {Store} store @param {NodeLabels} nodeLabels @param {WritePressure} writePressure current or earlier
 * @param {number} at ms @param {number} oldest the beginning of the stored history
 * @param {{incidents?: any[], judgedAt?: number, isLive?: boolean}} told the incidents as they were at that time, and
 * the instant whose verdicts they and the summary count
 */
export function modelAt(store, nodeLabels, writePressure, at, oldest = -Infinity, told = {}) {
  const { incidents = [], judgedAt = at, isLive } = told;
  const { shards, leads } = shardsAt(store.clusterHistory, judgedAt, isLive ? Infinity : at, problemsOf(incidents));
  const known = nodesAt(store, nodeLabels, writePressure, at, oldest, judgedAt, leads);
  const faults = faultsOf(incidents);
  for (const node of known) {
    const fault = faults.get(node.id);
    if (node.verdict === "up") node.fault = fault?.word && fault;
    else if (fault)
      node.fault = { ...fault, since: absentSince(fault, store.clusterHistory.awayAt(node.id, judgedAt)) };
  }
  const byNode = new Map(known.map((each) => [each.id, each]));
  const name = (node) => byNode.get(node)?.label ?? `node ${node}`;
  return { at, nodes: known.filter((each) => each.verdict !== FORGOTTEN), byNode, shards, name };
}

/** The nodes of a model, also those that are no members any more. */
export function nodesAt(store, nodeLabels, writePressure, at, oldest, judgedAt = at, leads = new Map()) {
  const statusOf = (node) => (at >= oldest && store.clusterHistory.verdict(node, judgedAt)) || {};
  return nodeLabels.nodes.map((each) =>
    nodeAt(store, writePressure, each, at, leads.get(each.id) ?? 0, statusOf(each.id)),
  );
}

const newest = new Memo();

/** The shards, and how many each node `leads`. They are the same objects until something changes. */
function shardsAt(history, judgedAt, at, problems) {
  return newest.get([history, history.version, judgedAt, at, [...problems].join()], () => {
    const shards = history.shardIds().flatMap((id) => shardAt(history, id, judgedAt, at, problems.get(id)) ?? []);
    return { shards, leads: countBy(shards, (each) => each.leader) };
  });
}

/** By shard, the title of an incident that is about the shard itself, and not about its nodes. */
function problemsOf(incidents) {
  const ofShards = incidents.filter((each) => lasts(each) && !each.nodes.length);
  const open = (incident) => incident.steps.filter((each) => !each.over).map((each) => each.subject);
  const shardsOf = (incident) => open(incident).flatMap(({ shard, shards }) => shards ?? [shard]);
  return new Map(ofShards.flatMap((each) => shardsOf(each).map((shard) => [shard, each.title])));
}

function shardAt(clusterHistory, id, judgedAt, at, problem) {
  const leadership = clusterHistory.leadership(id, judgedAt)?.value;
  const phase = clusterHistory.moving(id, at);
  if (!leadership && phase === undefined) return undefined;
  const { leader, term, before, candidates, since } = leadership ?? {};
  const verdict = clusterHistory.writes(id, judgedAt)?.value ?? {};
  const { writes = "unknown", isAtRisk = false, reason = "unreported", detail = "", replicas = [] } = verdict;
  const isChange = typeof leader === "number" && before !== undefined && before !== leader;
  const changedAt = isChange ? since : undefined;
  return { id, writes, isAtRisk, reason, detail, replicas, leader, term, since, changedAt, candidates, phase, problem };
}

function nodeAt(store, writePressure, label, at, leads, { value: verdict = undefined, at: since = undefined }) {
  const { id } = label;
  const { series, fsyncLimitMs } = store;
  const look = lookOf(verdict);
  const last = (field, backMs) => (look.sendsData ? series.lastValue(id, field, at, backMs) : NaN);
  const [pressure, p99, latency] = [last("pressure", 30_000), last("p99"), last("latency", 5_000)];
  const rates = Object.fromEntries(RATE_FIELDS.map((field) => [field, last(field)]));
  const stall = look.sendsData ? writePressure.stall(id, at) : undefined;
  const limit = writePressure.limit(id);
  // Real nodes report high pressure all the time. It is a problem only while writes stall.
  const [isSlow, isPressed] = [p99 > fsyncLimitMs, stall !== undefined && pressure > limit];
  const measures = { pressure, p99, latency, ...rates };
  return { ...label, verdict, look, since, leads, limit, stall, isSlow, isPressed, fault: undefined, ...measures };
}

/** The look of a node's verdict, or of its fault while it is up. */
export function lookWithFault({ look, verdict, fault }) {
  return verdict === "up" && fault ? { ...look, word: fault.word, glyph: "limit", colour: "amber" } : look;
}

/** The severity of a node's state; 0: no problem. */
export const severityOf = ({ look, fault, isPressed, isSlow }) =>
  look.severity || (fault || isPressed ? 2 : Number(isSlow));

export const worstFirst = (nodes) => sortedBy(nodes, (each) => -severityOf(each));
