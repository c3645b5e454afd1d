/** Lists the nodes of an incident that are not up, if its sentences only count them. Pure. */
import { worstFirst } from "../data/model.js";
import { formatCount } from "../text/numbers.js";

/** The daemon's sentences name up to so many nodes. Of more, they name three. */
const MAX_IN_SENTENCE = 8;
/** More names for one state would push the steps far down. */
const MAX_NAMED = 100;

/**
 * Return `{state, labels, more, isAmber}` for each verdict, the worst first. `state` is a text such as `120 dead`, and
 * `more` one such as ` and 20 more`, or empty. The result is empty if the nodes are few enough for a sentence.
 */
export function unnamedNodesByState({ nodes: ids, omitted }, /** @type {Model} */ model) {
  const involved = new Set(ids);
  // A node has no verdict before the daemon knew it, and before the log begins.
  const notUp = model.nodes.filter(({ id, verdict }) => involved.has(id) && verdict && verdict !== "up");
  if (notUp.length <= MAX_IN_SENTENCE) return [];

  const looks = new Set(worstFirst(notUp).map((node) => node.look));
  const atLeast = omitted?.nodes ? "at least " : "";
  return [...looks].map((look) => {
    const labels = notUp.filter((node) => node.look === look).map((node) => node.label);
    const more = labels.length > MAX_NAMED ? ` and ${formatCount(labels.length - MAX_NAMED)} more` : "";
    return {
      state: `${atLeast}${formatCount(labels.length)} ${look.word}`,
      labels: labels.slice(0, MAX_NAMED),
      more,
      isAmber: look.colour === "amber",
    };
  });
}
