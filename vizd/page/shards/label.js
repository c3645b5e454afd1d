/** The words and the style of a shard, for all views of the shards. */
import { STAKE_WORDS, stakeOf } from "../data/stake.js";
import { onClick, setAttributes, showEach } from "../ui/dom.js";

/** By the phase of a move, as `ClusterHistory.moving` numbers them. */
const PHASES = { 1: "planned", 2: "copying", 3: "copied" };
/** By stake; see `stake.js`. */
const WRITES = {
  no: "It takes no writes.",
  risk: "It probably takes no writes.",
  unknown: "It is not known whether it takes writes.",
};
/** The names of the styles, by stake. */
const STYLES = { no: "none", risk: "risk", unknown: "unknown" };

/** Why a shard takes no writes, or why this is not known; an empty string if it takes writes. */
export function writesText(shard) {
  if (shard.writes === "yes") return "";
  // Only counters show this risk, and some writes may succeed.
  const verdict = shard.reason === "failing" ? "Writes to it may fail." : WRITES[stakeOf(shard)];
  return `${verdict} ${shard.detail}`.trim();
}

/** The style of a shard: `none` without writes, `risk`, `unknown`, `problem`, `moved` for a new leader, or `calm`. */
export function shardState(shard, hasNewLeader = false) {
  if (shard.writes !== "yes") return STYLES[stakeOf(shard)];
  if (shard.problem) return "problem";
  return hasNewLeader ? "moved" : "calm";
}

/** The entries of the legend, `[className, text]`, for the stakes that these shards have. */
export function writesKeys(shards) {
  const used = new Set(shards.map(stakeOf));
  const stakes = Object.keys(STYLES).filter((stake) => used.has(stake));
  return stakes.map((stake) => [STYLES[stake], STAKE_WORDS[stake]]);
}

/** For screen readers and tooltips, such as `Shard 7, led by node 2`. */
export function shardLabel(shard, { byNode }) {
  const { id, leader, phase } = shard;
  let first = `Shard ${id}, ${leaderText(leader, byNode)}`;
  if (phase !== undefined) first += `, moving: ${PHASES[phase]}`;
  const spare = shard.lacksSpare ? "No spare replica is seen to work." : "";
  const sentences = [writesText(shard), spare, shard.problem].filter(Boolean);
  return sentences.length ? `${first}. ${sentences.join(" ")}` : first;
}

function leaderText(leader, byNode) {
  if (leader === null) return "no leader";
  if (leader === undefined) return "leader not known";
  const name = byNode.get(leader)?.label ?? `node ${leader}`;
  return `led by ${name}`;
}

/** The shards that a step of an incident is about. Without any, it is `[undefined]`, which matches no shard. */
export const shardsOf = (step) => step?.subject.shards ?? [step?.subject.shard];

/** Give `parent` a button for each shard, which opens it. `createButton` and `show` are as for `showEach`. */
export function showShards(parent, /** @type {Page} */ page, model, createButton, show) {
  const create = (currentShard) => onClick(createButton(), () => page.toggleShard(currentShard().id));
  showEach(parent, model.shards, create, (button, shard, index) => {
    const isOpen = page.selection.shard === shard.id;
    setAttributes(button, {
      "data-shard": shard.id,
      "aria-pressed": isOpen,
      title: page.asOf + shardLabel(shard, model),
    });
    show(button, shard, index);
  });
}
