/**
 * The cluster at one instant, from the daemon's verdicts in the store. Rows, cells and plots are drawn from it. Pure.
 */
import { FORGOTTEN } from "./cluster-history.js";
import { sortedBy } from "./lists.js";

/** How each verdict about a node is shown. Measurements have the severities 1 and 2. */
const VERDICTS = {
  up: { word: "up", glyph: "alive", severity: 0, sendsData: true },
  left: { word: "left", glyph: "left", severity: 0 },
  "not-reporting": { word: "no data", glyph: "nodata", severity: 3 },
  partitioned: { word: "partitioned", glyph: "cut", colour: "amber", severity: 4, sendsData: true },
  unreachable: { word: "unreachable", glyph: "unreachable", colour: "red", severity: 5 },
  dead: { word: "dead", glyph: "dead", colour: "red", severity: 6 },
};

/** `{word, glyph, colour, severity, sendsData}` of a verdict. */
export const lookOf = (verdict) => VERDICTS[verdict] ?? VERDICTS["not-reporting"];

/**
 * @param {Store} store @param {NodeLabels} nodeLabels @param {WritePressure} writePressure current or earlier
 * @param {number} at ms @param {number} oldest the beginning of the stored history
 */
export function modelAt(store, nodeLabels, writePressure, at, oldest = -Infinity) {
  const { clusterHistory } = store;
  const shards = clusterHistory.shardIds().flatMap((id) => shardAt(clusterHistory, id, at) ?? []);
  const leads = new Map();
  for (const { leader } of shards) leads.set(leader, (leads.get(leader) ?? 0) + 1);
  const known = nodeLabels.nodes.map((each) => nodeAt(store, writePressure, each, at, leads.get(each.id) ?? 0, oldest));
  const byNode = new Map(known.map((each) => [each.id, each]));
  const name = (node) => byNode.get(node)?.label ?? `node ${node}`;
  return { at, nodes: known.filter((each) => each.verdict !== FORGOTTEN), byNode, shards, name };
}

function shardAt(clusterHistory, id, at) {
  const leadership = clusterHistory.leadership(id, at)?.value;
  const phase = clusterHistory.moving(id, at);
  if (!leadership && phase === undefined) return undefined;
  const { leader, term, before, candidates, since } = leadership ?? {};
  const { writes = "unknown", detail = "", replicas = [] } = clusterHistory.writes(id, at)?.value ?? {};
  const isChange = typeof leader === "number" && before !== undefined && before !== leader;
  const changedAt = isChange ? since : undefined;
  return { id, writes, detail, replicas, leader, term, since, changedAt, candidates, phase };
}

function nodeAt(store, writePressure, label, at, leads, oldest) {
  const { id } = label;
  const { series, clusterHistory, fsyncLimitMs } = store;
  const { value: verdict, at: since } = (at >= oldest && clusterHistory.verdict(id, at)) || {};
  const look = lookOf(verdict);
  const pressure = look.sendsData ? series.lastValue(id, "pressure", at, 30_000) : NaN;
  const p99 = look.sendsData ? series.lastValue(id, "p99", at) : NaN;
  const stall = look.sendsData ? writePressure.stall(id, at) : undefined;
  const limit = writePressure.limit(id);
  // Real nodes report high pressure all the time. It is a problem only while writes stall.
  const [isSlow, isPressed] = [p99 > fsyncLimitMs, stall !== undefined && pressure > limit];
  return { ...label, verdict, look, since, leads, pressure, limit, stall, p99, isSlow, isPressed };
}

/** The severity of a node's state; 0: no problem. */
export const severityOf = ({ look, isPressed, isSlow }) => look.severity || (isPressed ? 2 : Number(isSlow));

export const worstFirst = (nodes) => sortedBy(nodes, (each) => -severityOf(each));
