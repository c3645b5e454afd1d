/** The sides of a network partition: their names, and where the line between them is drawn. Pure. */
import { lasts } from "./incidents.js";

export const SIDE_NAMES = "ABCDEFGHIJKLMNOPQRSTUVWXYZ";

/** By node, the name of its side at the shown time; empty: there is no partition. */
export function sidesOf(/** @type {Page} */ { incident, incidentsThen }) {
  return sidesIn(incidentsThen.filter(({ id }) => id === incident?.id));
}

/** The same for the first of `incidents` that is an ongoing partition. */
export function sidesIn(incidents) {
  const partition = incidents.find((incident) => incident.sides?.length && lasts(incident));
  const names = new Map();
  partition?.sides.forEach((nodes, index) => {
    for (const node of nodes) names.set(node, SIDE_NAMES[index] ?? "?");
  });
  return names;
}

/** The number of rows above the line between two sides, if the rows of each side are adjacent; else undefined. */
export function partitionLine(sides, rows) {
  if (!sides.size) return undefined;
  const names = rows.map((row) => sides.get(row.id));
  const borders = [...names.keys()].filter((index) => index > 0 && names[index] !== names[index - 1]);
  return borders.length === 1 ? borders[0] : undefined;
}
