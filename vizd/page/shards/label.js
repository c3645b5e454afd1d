/**
 * The words and the style of a shard, for all views of the shards.
 */

const PHASES = ["", "planned", "copying", "copied", "cut over"];
const WRITES = { no: "It takes no writes.", unknown: "It is not known whether it takes writes." };
/** The keys of the legend, by `writes`. */
const KEYS = { no: ["none", "no writes"], unknown: ["unknown", "not known"] };

/** Why a shard takes no writes, or why this is not known; an empty string if it takes writes. */
export const writesText = ({ writes, detail }) => (writes === "yes" ? "" : `${WRITES[writes]} ${detail}`.trim());

/** The name of its style: `none` if it takes no writes, `unknown`, `moved` or `calm`. */
export const shardState = ({ writes }, hasMoved = false) => KEYS[writes]?.[0] ?? (hasMoved ? "moved" : "calm");

/** The keys of the legend for the verdicts that are in use. */
export const writesKeys = (shards) => Object.keys(KEYS).filter((writes) => shards.some((each) => each.writes === writes)).map((writes) => KEYS[writes]);

/** For screen readers and tooltips, such as `Shard 7, led by node 2`. */
export function shardLabel(shard, { byNode }) {
  const { id, leader, phase } = shard;
  const led = leader === null ? "no leader" : leader === undefined ? "leader not known" : `led by ${byNode.get(leader)?.label ?? `node ${leader}`}`;
  return [`Shard ${id}, ${led}${phase === undefined ? "" : `, moving: ${PHASES[phase]}`}`, writesText(shard)].filter(Boolean).join(". ");
}
