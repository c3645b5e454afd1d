/** What the table is about when it opens: the open nodes or shard, or the step of an incident at the shown time. Pure. */
import { joinWords, wordOf } from "./filter.js";

/** The daemon names at most this many nodes or shards of a step, so such a list may lack some. */
const MAX_NAMED = 100;

/** The text of the filter for what `page` shows; undefined if it shows no subject. */
export function subjectText(/** @type {import("../page-state.js").PageState} */ page) {
  const { selection, openNodes, step, nodeLabels } = page;
  if (openNodes.length) return textOf("nodes", openNodes, nodeLabels.nodes);
  if (selection.shard !== undefined) return textOf("shards", [selection.shard], nodeLabels.nodes);
  return step && stepText(step, nodeLabels.nodes);
}

/** The text of the filter for a step. Other nodes take part in what happens to a shard, so shards come first. */
export function stepText({ subject }, nodes) {
  const shards = [subject.shards ?? subject.shard ?? []].flat();
  if (shards.length) return textOf("shards", shards, nodes);
  return textOf("nodes", [subject.nodes ?? subject.node ?? []].flat(), nodes);
}

/** The text of the filter for some nodes or shards. */
export function textOf(field, values, nodes) {
  if (values.length >= MAX_NAMED) return "";
  return joinWords(values.map((value) => wordOf(field, value, nodes)));
}
