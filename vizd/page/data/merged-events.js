/** Merges the events of a shard into few lines: repeats are one line, and so are the votes for one candidate. Pure. */
import { describe, fieldsOf } from "../text/describe.js";
import { listText } from "../text/names.js";

/** A repeat that comes later than this after the last one is a line of its own. */
const REPEAT_WITHIN_MS = 10_000;
/** More voters are counted, not named. */
const MAX_NAMED_VOTERS = 3;

/**
 * The lines `{at, text, value}`, each with the time of its newest event.
 * @param {{event: VizEvent, at: number}[]} events the oldest first
 * @param {(node: number, publisher?: number) => string} nameOf
 * @param {(nodes: number[]) => number[]} inOrder sorts nodes by their names
 */
export function mergedLines(events, nameOf, inOrder) {
  const lines = [];
  const newestByKey = new Map();
  for (const { event, at } of events) {
    const { key, text, value } = describe(event, nameOf);
    let line = newestByKey.get(key);
    if (!line || at - line.at > REPEAT_WITHIN_MS) {
      line = { at, voters: new Set() };
      newestByKey.set(key, line);
      lines.push(line);
    }
    Object.assign(line, { at: Math.max(at, line.at), text, value });
    const { kind, values } = fieldsOf(event);
    if (kind !== "VoteGranted") continue;
    line.voters.add(values.from);
    line.text = votesText(inOrder([...line.voters]), event.node, nameOf);
  }
  return lines;
}

function votesText(voters, candidate, nameOf) {
  let names = `${voters.length} nodes`;
  if (voters.length <= MAX_NAMED_VOTERS) names = listText(voters.map((node) => nameOf(node)));
  const verb = voters.length > 1 ? "vote for" : "votes for";
  return `${names} ${verb} ${nameOf(candidate)}`;
}
