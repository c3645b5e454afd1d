/** The counts of a summary in words: how many nodes are up, and how many shards take writes. Pure. */
import { countStakes, isRed } from "../data/stake.js";
import { formatCount, plural } from "./numbers.js";

/** By stake, what one shard does and what several do. */
const VERBS = {
  yes: ["takes writes", "take writes"],
  no: ["takes no writes", "take no writes"],
  risk: ["probably takes no writes", "probably take no writes"],
  unknown: ["is not known", "are not known"],
};
const SHORT = { no: "stopped", risk: "probably", unknown: "not known" };

/** `[stake, count]` for each stake that a shard has. */
const stakesOf = (summary) => Object.entries(countStakes(summary)).filter(([, count]) => count > 0);

/** `all 3 nodes` or `2 of 3 nodes`. */
function shareText(count, total, noun) {
  const share = count === total && total > 1 ? "all" : `${formatCount(count)} of`;
  return `${share} ${formatCount(total)} ${plural(total, noun)}`;
}

/** `2 of 3 nodes are up`. */
export function nodesText({ nodes: { up, total } }) {
  // A count of 0 can also mean that the daemon has no data, so the text does not claim that all are down.
  if (!up) return "no node is known to be up";
  const verb = up === 1 ? "is" : "are";
  return `${shareText(up, total, "node")} ${verb} up`;
}

/** `6 of 12 shards take writes, 6 probably take no writes`. */
export function writesText(summary) {
  const clauses = stakesOf(summary).map(([stake, count], index) => {
    const subject = index === 0 ? shareText(count, summary.shards.total, "shard") : formatCount(count);
    const [ofOne, ofSeveral] = VERBS[stake];
    const verb = count === 1 ? ofOne : ofSeveral;
    return `${subject} ${verb}`;
  });
  return clauses.join(", ");
}

/** The stopped shards, `6 stopped, 2 probably` or `none`, as pieces for `setPieces`. */
export function shortWritesPieces(summary) {
  const pieces = [];
  for (const [stake, count] of stakesOf(summary)) {
    if (stake === "yes") continue;
    if (pieces.length) pieces.push(", ");
    const style = isRed(stake) ? "red" : "text";
    pieces.push([style, `${formatCount(count)} ${SHORT[stake]}`]);
  }
  return pieces.length || !summary.shards.total ? pieces : [["text", "none"]];
}
