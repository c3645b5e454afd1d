/** Compares the leaders of the shards with those before an incident. The views of the shards mark what differs. Pure. */
import { countBy } from "./lists.js";

/** Shards can replace a leader this long before its failure is noticed. */
const NOTICED_MS = 6_000;

/**
 * Return how the leaders of `shards` have changed since `incident` began. Without an incident, nothing has changed.
 *
 * - `formerLeaders`: by shard of the incident whose leader has changed, its former leader.
 * - `withNewLeader`: those of these shards that have a leader again.
 * - `ledBefore`: by node, how many of all shards it led.
 */
export function leaderChangesOf(clusterHistory, incident, shards) {
  const formerLeaders = new Map();
  const withNewLeader = new Set();
  if (!incident) return { formerLeaders, withNewLeader, ledBefore: new Map() };

  const affected = new Set(incident.shards);
  for (const { id, leader } of shards) {
    if (!affected.has(id)) continue;
    const former = leaderBefore(clusterHistory, incident, id);
    if (former === undefined || former === leader) continue;
    formerLeaders.set(id, former);
    if (typeof leader === "number") withNewLeader.add(id);
  }
  const ledBefore = countBy(shards, ({ id }) => leaderBefore(clusterHistory, incident, id));
  return { formerLeaders, withNewLeader, ledBefore };
}

/** The leader of a shard before the incident, or its last one if it had none then; undefined: it is not known. */
function leaderBefore(clusterHistory, incident, shard) {
  const then = clusterHistory.leadership(shard, incident.from_ms - 1)?.value;
  const isAlreadyReplaced = then?.since >= incident.from_ms - NOTICED_MS && incident.nodes.includes(then.before);
  if (isAlreadyReplaced) return then.before;
  return then?.leader ?? then?.before;
}
