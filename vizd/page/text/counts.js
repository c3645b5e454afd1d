/** The counts of a summary in words, as pieces for `setPieces`. A count of 0 is left out. Pure. */
import { countStakes, isRed } from "../data/stake.js";
import { formatCount, plural } from "./numbers.js";

/** By stake, what one shard does and what several do. */
const VERBS = {
  yes: ["takes writes", "take writes"],
  no: ["takes no writes", "take no writes"],
  risk: ["is at risk", "are at risk"],
  unknown: ["is not known", "are not known"],
};
const SHORT = { yes: "yes", no: "no", risk: "at risk", unknown: "not known" };

const stakesOf = (summary) => Object.entries(countStakes(summary)).filter(([, count]) => count > 0);

/** `all 3 nodes` or `2 of 3 nodes`. */
function shareText(count, total, noun) {
  const share = count === total && total > 1 ? "all" : `${formatCount(count)} of`;
  return `${share} ${formatCount(total)} ${plural(total, noun)}`;
}

/** `2 of 3 nodes are up`. Without any data, nothing shows that none is. */
export function nodesText({ nodes: { up, total } }) {
  if (!up) return "no node is known to be up";
  return `${shareText(up, total, "node")} ${up === 1 ? "is" : "are"} up`;
}

/** `6 of 12 shards take writes, 6 are at risk`. */
export function writesText(summary) {
  const clauses = stakesOf(summary).map(([stake, count], index) => {
    const subject = index ? formatCount(count) : shareText(count, summary.shards.total, "shard");
    return `${subject} ${VERBS[stake][count === 1 ? 0 : 1]}`;
  });
  return clauses.join(", ");
}

/** `6 yes, 6 at risk`. */
export function shortWritesPieces(summary) {
  return stakesOf(summary).flatMap(([stake, count], index) => [
    index > 0 && ", ",
    [isRed(stake) ? "red" : "text", `${formatCount(count)} ${SHORT[stake]}`],
  ]);
}
