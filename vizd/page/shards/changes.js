/**
 * Which shards have changed their leader in the shown incident. Pure.
 */

/** Leaders are lost at the time at which an incident begins, or at most so much earlier. */
const BEFORE_MS = 1;

/**
 * @returns {{before: Map<number, number>, moved: Map<number, number>}} by shard: who led it before the incident, and the
 *   new leader, if it has another one at the shown time
 */
export function changesOf({ incident, store }, { at, shards }) {
  const changes = { before: new Map(), moved: new Map() };
  if (!incident || at < incident.from_ms) return changes;
  const own = new Set(incident.shards);
  for (const { id, leader } of shards) {
    if (!own.has(id)) continue;
    const before = store.clusterHistory.leadership(id, incident.from_ms - BEFORE_MS)?.value.leader;
    if (before === undefined || before === null || before === leader) continue;
    changes.before.set(id, before);
    if (leader !== null && leader !== undefined) changes.moved.set(id, leader);
  }
  return changes;
}
