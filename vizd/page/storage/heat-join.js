/** Joins an answer of `/api/storage/heat` with one about its last step and the time since. Pure. */
import { sortedBy } from "../data/lists.js";

/** The `from` of the newer answer. The last step was not over. */
export const lastStepOf = (answer) => answer.from + (answer.covered_ms.length - 1) * answer.step_ms;

/** Whether new steps can be added. The metric of an empty map is arbitrary, and omitted rows depend on the range. */
export const canExtend = (answer) => !answer.omitted_shards && answer.shards.some((row) => row.counts.some(Boolean));

/** Return the answer from `from` on; undefined if `newer` shows that the earlier steps may have changed. */
export function joinedHeat(earlier, newer, from) {
  const { step_ms: stepMs } = earlier;
  const continues = newer.from === lastStepOf(earlier) && newer.step_ms === stepMs && newer.covered_ms.length > 0;
  const hasNewUncounted = newer.uncounted_nodes.some((node) => !earlier.uncounted_nodes.includes(node));
  // A late time is not covered. It becomes known when its events arrive, and can begin in any earlier step.
  const [firstMs] = newer.covered_ms;
  const isLate = newer.covered_ms.length > 1 ? firstMs < stepMs : firstMs <= earlier.covered_ms.at(-1);
  if (!continues || newer.truncated || newer.omitted_shards || hasNewUncounted || isLate) return undefined;

  const end = earlier.covered_ms.length - 1;
  const first = Math.min(end, Math.max(0, Math.floor((from - earlier.from) / stepMs)));
  const joinTimes = (before, after) => joinedTimes(before, after, [from, newer.from], stepMs);
  const [earlierRow, newerRow] = [earlier, newer].map(rowFinder);
  const numbers = new Set([...earlier.shards, ...newer.shards].map((row) => row.shard));
  const shards = sortedBy([...numbers], (shard) => shard).map((shard) => {
    const [before, after] = [earlierRow(shard), newerRow(shard)];
    return {
      shard,
      counts: [...before.counts.slice(first, end), ...after.counts],
      no_writes: joinTimes(before.no_writes, after.no_writes),
      at_risk: joinTimes(before.at_risk, after.at_risk),
    };
  });
  const coveredMs = [...earlier.covered_ms.slice(first, end), ...newer.covered_ms];
  const truncated = earlier.truncated && earlier.complete_from_ms > from;
  return { ...earlier, from: earlier.from + first * stepMs, covered_ms: coveredMs, shards, truncated };
}

/** Return a function that finds the row of a shard. One without a row was idle. */
function rowFinder(answer) {
  const rows = new Map(answer.shards.map((row) => [row.shard, row]));
  const idle = { counts: answer.covered_ms.map(() => 0), no_writes: [], at_risk: [] };
  return (shard) => rows.get(shard) ?? idle;
}

/** The times of `before` within a range, and then those of `after`. As in the daemon, a gap below a step is closed. */
function joinedTimes(before, after, [from, to], stepMs) {
  const clipped = before.map(([start, end]) => [Math.max(start, from), Math.min(end, to)]);
  const kept = clipped.filter(([start, end]) => start < end);
  const isOneTime = kept.length > 0 && after.length > 0 && after[0][0] - kept.at(-1)[1] < stepMs;
  return isOneTime ? [...kept.slice(0, -1), [kept.at(-1)[0], after[0][1]], ...after.slice(1)] : [...kept, ...after];
}
