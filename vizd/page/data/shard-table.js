/** The rows of the table of shards, their order, and the bars above them. Pure. */
import { countBy, sortedBy, sum } from "./lists.js";
import { STAKE_WORDS, stakeOf } from "./stake.js";

/** These reasons are no problem: NoriKV opens a shard only at its first request, or its nodes have left on purpose. */
const UNUSED = ["not-open", "partly-open", "left"];

/** The conditions of shards, the worst first. */
const CONDITIONS = ["no writes", "at risk", "in an incident", "not known", "stalls", "no spare", "well", "unused"];

function conditionOf(row) {
  const { writes, isAtRisk, reason, problem, stalls } = row;
  if (isAtRisk) return "at risk";
  if (UNUSED.includes(reason)) return "unused";
  if (writes === "no") return "no writes";
  if (problem) return "in an incident";
  if (writes !== "yes") return "not known";
  if (stalls) return "stalls";
  // A partition does not count: gossip changes its sides for moments, so the rows would jump and jump back.
  return row.hasLostSpare ? "no spare" : "well";
}

/** A key that puts the highest value of `field` first, and unknown values last. */
const highestFirst = (field) => (row) => -(row[field] ?? -1);

/** By column, the key that its rows are sorted by, the lowest first. */
const KEYS = {
  shard: (row) => row.id,
  writes: (row) => CONDITIONS.indexOf(conditionOf(row)),
  leader: (row, { nodes, byNode }) => nodes.indexOf(byNode.get(row.leader)),
  replicas: (row, { byNode }) => row.replicas.filter((node) => byNode.get(node)?.verdict === "up").length,
  elections: highestFirst("elections"),
  fsync: highestFirst("fsync"),
  stalls: highestFirst("stalls"),
  heat: highestFirst("heat"),
  load: ({ load }) => (load ? -sum(load) : 1),
};
export const COLUMNS = Object.keys(KEYS);

const BAR_NAMES = { no: "No writes", risk: "Probably no writes", unknown: "Not known", others: "With writes" };

/** The name of a bar that is not that of one node. */
export const barName = ({ key }) => BAR_NAMES[key];

/** The styles for a bar of `count` shards. It has at least 3 pixels, so that one shard of many stays visible. */
export function barStyles(count, total) {
  const percent = count && Math.min(1, count / total) * 100;
  const minWidth = count ? 3 : 0;
  return { width: `${percent}%`, minWidth };
}

/** The bar that counts a shard: its stake, or the number of its leader if it takes writes. */
const barOf = (shard) => (shard.writes === "yes" ? shard.leader : stakeOf(shard));

/** By shard, what the table shows of the items of `/api/shards`. */
export function measuredOf(items) {
  const byShard = new Map();
  for (const { shard, elections, fsync_p99_ms: fsync, stalls, heat, replicas = [], ...rates } of items) {
    const stalled = stalls && replicas.filter((replica) => replica.stalls).map((replica) => replica.node);
    const load = Number.isFinite(rates.writes_per_s) ? [rates.reads_per_s, rates.writes_per_s] : undefined;
    byShard.set(shard, { elections, fsync, stalls, heat, stalled, load });
  }
  return byShard;
}

/**
 * Return the shards that the table shows, in its order, each with its measurements.
 * @param {Model} model
 * @param {Map} measured by shard, from `measuredOf`
 * @param {{column: string, isReversed: boolean, bar?: string | number, text: string}} view `text` is the start of a
 *   number
 */
export function tableRows(model, measured, { column, isReversed, bar, text }) {
  const isWanted = (shard) => (bar === undefined || barOf(shard) === bar) && String(shard.id).startsWith(text);
  let rows = model.shards.filter(isWanted).map((shard) => rowOf(shard, measured.get(shard.id) ?? {}));
  // Sorting is stable, so equal rows are the slowest first, and then by number.
  if (column === "writes" && !text) rows = sortedBy(rows, KEYS.fsync);
  const sign = isReversed ? -1 : 1;
  return sortedBy(rows, (row) => sign * KEYS[column](row, model));
}

/** A shard of the model with its measurements. This runs for each of thousands of shards, so it uses no spread. */
function rowOf(shard, { elections, fsync, stalls, heat, stalled, load }) {
  const { id, writes, isAtRisk, reason, problem, leader, replicas, phase, detail, lacksSpare, hasLostSpare } = shard;
  return {
    id,
    writes,
    isAtRisk,
    reason,
    problem,
    leader,
    replicas,
    phase,
    detail,
    lacksSpare,
    hasLostSpare,
    elections,
    fsync,
    stalls,
    heat,
    stalled,
    load,
  };
}

/**
 * `{key, count, node}` of each bar. Each shard counts in one of them. Of more than `most` nodes, each would have an
 * almost empty bar. So they share the bar `others`.
 */
export function barsOf({ shards, nodes }, most) {
  const counts = countBy(shards, barOf);
  const stakesInUse = Object.keys(STAKE_WORDS).filter((stake) => counts.has(stake));
  const stakeBars = stakesInUse.map((stake) => ({ key: stake, count: counts.get(stake) }));
  const nodeBars = nodes.map((node) => ({ key: node.id, count: counts.get(node.id) ?? 0, node }));
  if (nodeBars.length <= most) return [...stakeBars, ...nodeBars];

  const count = sum(nodeBars.map((bar) => bar.count));
  return count ? [...stakeBars, { key: "others", count }] : stakeBars;
}
