/** The words and the style of a shard, for all views of the shards. */
import { nested, onClick, setAttributes, showEach } from "../ui/dom.js";

const PHASES = ["", "planned", "copying", "copied", "cut over"];
const WRITES = { no: "It takes no writes.", unknown: "It is not known whether it takes writes." };
/** The keys of the legend, by `writes`. */
const KEYS = { no: ["none", "no writes"], unknown: ["unknown", "not known"] };

/** Why a shard takes no writes, or why this is not known; an empty string if it takes writes. */
export const writesText = ({ writes, detail }) => (writes === "yes" ? "" : `${WRITES[writes]} ${detail}`.trim());

/** The name of its style: `none` if it takes no writes, `unknown`, `problem`, `moved` or `calm`. */
export const shardState = ({ writes, problem }, hasMoved = false) =>
  KEYS[writes]?.[0] ?? (problem ? "problem" : hasMoved ? "moved" : "calm");

/** The keys of the legend for the verdicts that are in use. */
export const writesKeys = (shards) =>
  Object.keys(KEYS).flatMap((writes) => (shards.some((each) => each.writes === writes) ? [KEYS[writes]] : []));

/** For screen readers and tooltips, such as `Shard 7, led by node 2`. */
export function shardLabel(shard, { byNode }) {
  const { id, leader, phase } = shard;
  const name = byNode.get(leader)?.label ?? `node ${leader}`;
  const led = leader === null ? "no leader" : leader === undefined ? "leader not known" : `led by ${name}`;
  const moving = phase === undefined ? "" : `, moving: ${PHASES[phase]}`;
  return [`Shard ${id}, ${led}${moving}`, writesText(shard), shard.problem].filter(Boolean).join(". ");
}

/** The shards that a step of an incident is about. */
export const shardsOf = (step) => step?.subject.shards ?? [step?.subject.shard];

/** Give `parent` a button for each shard, which opens it. `names` and `show` are as for `showEach`. */
export function showShards(parent, /** @type {Page} */ page, model, names, show) {
  const make = (shard) => onClick(nested(names), () => page.openShard(shard().id));
  showEach(parent, model.shards, make, (button, shard, index) => {
    const isOpen = page.selection.shard === shard.id;
    setAttributes(button, { "data-shard": shard.id, "aria-pressed": isOpen, title: shardLabel(shard, model) });
    show(button, shard, index);
  });
}
