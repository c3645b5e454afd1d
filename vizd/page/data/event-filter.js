/** The filter of the list of events: groups of types, and a text that names nodes and shards. Pure. */

/** The groups that the user switches on and off. At first, only the first one is on. */
export const EVENT_GROUPS = [
  { label: "Cluster", types: ["raft", "swim", "shard"] },
  { label: "Storage", types: ["lsm", "compaction", "wal", "cache", "heat"] },
  { label: "Watched", types: ["watch", "requests"] },
];
export const DEFAULT_TYPES = EVENT_GROUPS[0].types;

/** Whether any event can pass a filter: it has a type, and no word that names neither a node nor a shard. */
export const canMatch = ({ types, unknown }) => types.length > 0 && !unknown.length;

export const isKnownType = (type) => EVENT_GROUPS.some(({ types }) => types.includes(type));

/**
 * Parse the text of a filter.
 * @param {string} text such as `node-3 s7`
 * @param {{id: number, name: string, label: string}[]} nodes that are known
 * @returns {{nodes: number[], shards: number[], unknown: string[]}}
 */
export function parseFilter(text, nodes) {
  const found = { nodes: [], shards: [], unknown: [] };
  for (const word of text.match(WORD) ?? []) {
    const lower = word.toLowerCase();
    const node = findNode(lower, nodes);
    const shard = SHARD.exec(lower);
    if (node) found.nodes.push(node.id);
    else if (shard) found.shards.push(Number(shard[1]));
    else found.unknown.push(word);
  }
  return found;
}

/** `node 3` and `shard 7` count as one word. */
const WORD = /\b(?:node|shard) \d+\b|[^\s,]+/gi;
/** `s7`, `shard7`, `shard-7` or `shard 7`. */
const SHARD = /^s(?:hard)?[- ]?(\d{1,9})$/;

/** The node with this name or label, or else with this number. `n3` is short for `node 3`. */
function findNode(word, nodes) {
  const label = word.replace(/^n(?=\d+$)/, "node ");
  const named = nodes.find((node) => node.name.toLowerCase() === word || node.label.toLowerCase() === label);
  const number = label.replace(/^node /, "");
  return named ?? nodes.find((node) => String(node.id) === number);
}
