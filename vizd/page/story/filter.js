/**
 * What the list of events is filtered by: types, and words that name nodes or shards. Pure.
 */

/** The groups that the user switches on and off. The list begins with the first one. */
export const EVENT_GROUPS = [
  { label: "Cluster", types: ["raft", "swim", "shard"] },
  { label: "Storage", types: ["lsm", "compaction", "wal", "cache", "heat"] },
];
export const DEFAULT_TYPES = EVENT_GROUPS[0].types;

export const isKnownType = (type) => EVENT_GROUPS.some(({ types }) => types.includes(type));

/**
 * Parse the text of a filter.
 * @param {string} text such as `node-3 s7`
 * @param {{id: number, name: string, label: string}[]} nodes that are known
 * @returns {{nodes: number[], shards: number[], unknown: string[]}}
 */
export function parseFilter(text, nodes) {
  const found = { nodes: [], shards: [], unknown: [] };
  for (const word of text.match(/\bnode \d+\b|[^\s,]+/gi) ?? []) {
    const lower = word.toLowerCase();
    const label = lower.replace(/^n(?=\d+$)/, "node ");
    const node = nodes.find((each) => each.name.toLowerCase() === lower || each.label.toLowerCase() === label) ?? nodes.find((each) => String(each.id) === lower);
    const shard = /^s(?:hard)?-?(\d+)$/.exec(lower);
    if (node) found.nodes.push(node.id);
    else if (shard) found.shards.push(Number(shard[1]));
    else found.unknown.push(word);
  }
  return found;
}
