/**
 * The cluster at one instant, computed from the store. Rows, cells and plots are drawn from it. Pure.
 */

import { isProblem } from "./leadergaps.js";

/** Above it, an fsync is slow. */
export const FSYNC_LIMIT_MS = 100;

/**
 * @param {object} store @param {object} nodeLabels of `nodelabels.js` @param {object} writePressure current or earlier
 * @param {number} at ms @param {number} oldest the beginning of the stored history
 * @returns {object} `{at, nodes, byNode, shards, leaderless}`
 */
export function modelAt(store, nodeLabels, writePressure, at, oldest = -Infinity) {
  const { clusterHistory } = store;
  const shards = clusterHistory.shardIds().map((id) => shardAt(store, id, at)).filter(Boolean);
  const leads = new Map();
  for (const { leader } of shards) if (leader !== undefined && leader !== null) leads.set(leader, (leads.get(leader) ?? 0) + 1);
  const nodes = nodeLabels.nodes.map((each) => nodeAt(store, writePressure, each, at, leads.get(each.id) ?? 0, oldest));
  const byNode = new Map(nodes.map((each) => [each.id, each]));
  return { at, nodes, byNode, shards, leaderless: shards.filter((each) => each.leader === null) };
}

function shardAt({ clusterHistory, incidents }, id, at) {
  const now = clusterHistory.leadership(id, at);
  const phase = clusterHistory.moving(id, at);
  if (!now && phase === undefined) return undefined;
  if (!now) return { id, leader: undefined, phase };
  const { term, why, before, candidates } = now.value;
  let { leader } = now.value;
  // An incident has the reason for a lost leader. Until there is one, a leader on a disconnected node is unknown.
  if (leader === undefined && why === "disconnected" && incidents.includes(id, at)) leader = null;
  if (leader === null && !isProblem({ shard: id, from: now.at }, incidents, at)) leader = before;
  const isChange = leader !== undefined && before !== undefined && before !== leader;
  return { id, leader, term, why, before, since: now.at, changedAt: isChange ? now.at : undefined, candidates, phase };
}

function nodeAt(store, writePressure, label, at, leads, oldest) {
  const { id } = label;
  const { series, coverage, clusterHistory } = store;
  const known = clusterHistory.liveness(id, at);
  const [status, since] = at < oldest || !known ? ["nodata", undefined] : [known.value === "disconnected" ? "nodata" : known.value, known.at];
  const isSilent = status === "dead" || status === "left" || status === "nodata";
  const pressure = isSilent ? NaN : series.lastValue(id, "pressure", at, 30_000);
  const stall = isSilent ? undefined : writePressure.stall(id, at);
  const limit = writePressure.limit(id);
  return {
    ...label, status, since, leads, pressure, limit, stall,
    p99: isSilent ? NaN : series.lastValue(id, "p99", at),
    // Real nodes report high pressure all the time. It is a problem only while writes stall.
    isPressed: stall !== undefined && pressure > limit,
    losses: coverage.losses(id, 0, Infinity),
  };
}

/** The severity of a node's state; 0: no problem. */
export function severityOf(node) {
  if (node.status === "dead") return 5;
  if (node.status === "suspect") return 4;
  if (node.status === "nodata") return 3;
  if (node.isPressed) return 2;
  return node.p99 >= FSYNC_LIMIT_MS ? 1 : 0;
}

const WORDS = { alive: "up", connected: "up", nodata: "no data" };

/** A node's status in a word or two. */
export const statusWord = ({ status }) => WORDS[status] ?? status;
