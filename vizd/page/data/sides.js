/**
 * The sides of a partitioned cluster. Pure.
 */
import { lasts } from "./incidents.js";

const NAMES = "ABCDEFGHIJKLMNOPQRSTUVWXYZ";

/** By node, the name of its side at the shown time; empty: there is no partition. */
export function sidesOf({ incident, incidentsThen }) {
  const then = incident && incidentsThen.find((each) => each.id === incident.id);
  const sides = then && lasts(then) ? then.sides : [];
  return new Map(sides.flatMap((nodes, index) => nodes.map((node) => [node, NAMES[index] ?? "?"])));
}

/** The number of rows above the line between two sides, if the rows of each side are adjacent; else undefined. */
export function cutLine(sides, rows) {
  if (!sides.size) return undefined;
  const names = rows.map((each) => sides.get(each.id));
  const changes = names.flatMap((name, index) => (index && name !== names[index - 1] ? [index] : []));
  return changes.length === 1 ? changes[0] : undefined;
}
