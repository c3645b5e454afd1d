/**
 * The label of a shard for screen readers.
 */
import { formatDuration } from "./numbers.js";

const PHASES = ["", "planned", "copying", "copied", "cut over"];

/** Such as `Shard 7, led by node 2`. */
export function shardLabel({ id, leader, since, phase }, { at, byNode }) {
  const moving = phase === undefined ? "" : `, moving: ${PHASES[phase]}`;
  if (leader === null) return `Shard ${id}, no leader for ${formatDuration(Math.max(0, at - since))}${moving}`;
  return `Shard ${id}, ${leader === undefined ? "leader not known" : `led by ${byNode.get(leader)?.spoken ?? `node ${leader}`}`}${moving}`;
}
