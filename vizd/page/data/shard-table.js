/** The rows of the table of shards, their order, and the bars above them. Pure. */
import { countBy, sortedBy } from "./lists.js";
import { STAKE_WORDS, stakeOf } from "./stake.js";

/** NoriKV opens a shard at its first request, so these are no problem. */
const UNUSED = ["not-open", "partly-open", "left"];

/** 0 for the worst. */
function rankOf({ writes, isAtRisk, reason, problem, stalls }) {
  if (isAtRisk) return 1;
  if (UNUSED.includes(reason)) return 6;
  if (writes === "no") return 0;
  if (problem) return 2;
  if (writes !== "yes") return 3;
  return stalls ? 4 : 5;
}

const highestFirst = (field) => (row) => -(row[field] ?? -1);

/** By column, the key that its rows are sorted by, the lowest first. */
const KEYS = {
  shard: (row) => row.id,
  writes: rankOf,
  leader: (row, { nodes, byNode }) => nodes.indexOf(byNode.get(row.leader)),
  replicas: (row, { byNode }) => row.replicas.filter((each) => byNode.get(each)?.verdict === "up").length,
  elections: highestFirst("elections"),
  fsync: highestFirst("fsync"),
  stalls: highestFirst("stalls"),
  heat: highestFirst("heat"),
};
export const COLUMNS = Object.keys(KEYS);

const BAR_NAMES = { no: "No writes", risk: "At risk", unknown: "Not known" };

/** The name of a bar that is not that of one node. */
export const barName = ({ key, nodes }) => BAR_NAMES[key] ?? `${nodes} more nodes`;

/** The length of a bar of `count` shards. One shard stays visible. */
export const barStyles = (count, total) => ({ width: `${Math.min(1, count / total) * 100}%`, minWidth: count && 3 });

/** The bar that counts a shard: its stake, or the number of its leader if it takes writes. */
export const barOf = (shard) => (shard.writes === "yes" ? shard.leader : stakeOf(shard));

/** By shard, what the table shows of the items of `/api/shards`. */
export function measuredOf(items) {
  const kept = ({ elections, fsync_p99_ms: fsync, stalls, heat, replicas = [] }) => {
    const stalled = stalls && replicas.filter((each) => each.stalls).map((each) => each.node);
    return { elections, fsync, stalls, heat, stalled };
  };
  return new Map(items.map((each) => [each.shard, kept(each)]));
}

/**
 * @param {Model} model @param {Map} measured by shard, from `measuredOf`
 * @param {{column: string, isReversed: boolean, bar?: string | number, text: string}} view `text` begins the number
 */
export function tableRows(model, measured, { column, isReversed, bar, text }) {
  const isWanted = (each) => (bar === undefined || barOf(each) === bar) && String(each.id).startsWith(text);
  const rows = model.shards.filter(isWanted).map((shard) => {
    const { id, writes, isAtRisk, reason, problem, leader, replicas, phase, detail } = shard;
    const { elections, fsync, stalls, heat, stalled } = measured.get(id) ?? {};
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
      elections,
      fsync,
      stalls,
      heat,
      stalled,
    };
  });
  const sign = isReversed ? -1 : 1;
  // Sorting is stable, so equal rows are the slowest first, and then by number.
  const ties = column === "writes" && !text ? sortedBy(rows, KEYS.fsync) : rows;
  return sortedBy(ties, (row) => sign * KEYS[column](row, model));
}

/**
 * `{key, count, node}` of each bar. Each shard counts in one of them. Of more than `most` nodes, those with a problem
 * and those that lead most have a bar, and `others` counts the shards of the rest.
 */
export function barsOf({ shards, nodes }, most) {
  const counts = countBy(shards, barOf);
  const all = nodes.map((node) => ({ key: node.id, count: counts.get(node.id) ?? 0, node }));
  const byWeight = sortedBy(all, ({ node, count }) => -(node.look.severity * shards.length + count));
  const rest = new Set(all.length > most ? byWeight.slice(most - 1) : []);
  const others = { key: "others", count: [...rest].reduce((total, each) => total + each.count, 0), nodes: rest.size };
  const verdicts = Object.keys(STAKE_WORDS)
    .filter((key) => counts.get(key))
    .map((key) => ({ key, count: counts.get(key) }));
  return [...verdicts, ...all.filter((each) => !rest.has(each)), ...(rest.size ? [others] : [])];
}
