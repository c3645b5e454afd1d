/** The kinds of the catalogue, and the words by which a user finds them. Pure. */
import { EVENT_TYPES } from "../text/event-texts.js";

/** `Lsm.L0Stall`. A type without kinds has only its own name. */
export const kindName = (type, kind) => (kind ? `${type}.${kind}` : type);

/** All kinds, each with its `type`, its whole `name`, and its `words`. */
export const KINDS = Object.entries(EVENT_TYPES).flatMap(([type, { kinds }]) =>
  Object.entries(kinds).map(([kind, facts]) => {
    const name = kindName(type, kind);
    return { ...facts, type, name, words: wordsOf(name, facts) };
  }),
);

/** The titles of types, lanes and plots that the words of their kinds do not find: a pattern, and its type or kind. */
export const TITLES = [
  ...Object.entries(EVENT_TYPES).map(([type, { title }]) => [title, type]),
  ["compactions? L[0-9]+", "Compaction"],
  ["write stalls?", "Lsm.L0Stall"],
  ["elections? won", "Raft.LeaderElected"],
  ["fsync p99", "Wal.Fsync"],
  ["space", "Lsm.DiskProbe"],
  ["(?:reads|writes)/s", "Lsm.Operations"],
  ["mean latency", "Requests"],
];

/** The words of a kind's name, fixed text and topic, in this order and in lower case. */
function wordsOf(name, { text, value = [], topic = "" }) {
  const nameParts = name.split(/(?=[A-Z])/);
  const fixedParts = [...text, ...value].filter((part) => typeof part === "string");
  const whole = [...nameParts, ...fixedParts, topic].join(" ");
  return whole.toLowerCase().match(/\w+/g);
}

/** The kinds of a type, or the one with this name. */
export const kindsOf = (name) => KINDS.filter((kind) => kind.name === name || kind.type === name);

/** A word without the ending of its plural. `ms` is no plural. */
const stemOf = (typed) => (typed.length > 2 ? typed.replace(/(?<=sh)es$|s$/, "") : typed);

/** The index of the first word of a kind that begins with `typed`, or -1. */
const positionIn = (kind, typed) => kind.words.findIndex((word) => word.startsWith(stemOf(typed)));

export const hasInName = (kind, typed) => kind.name.toLowerCase().includes(stemOf(typed));

/** The kinds with a word that begins with `typed`, which is in lower case and may be a plural. */
export function kindsWithWord(typed) {
  if (!typed) return [];
  const found = KINDS.filter((kind) => positionIn(kind, typed) >= 0);
  // Otherwise any part of a name will do, such as `l0stall` or `sync`.
  return found.length ? found : KINDS.filter((kind) => hasInName(kind, typed));
}

/** The kinds that have both words, and `first` before any `second`. */
export function kindsWithOrder(first, second) {
  const withFirst = KINDS.filter((kind) => positionIn(kind, first) >= 0);
  return withFirst.filter((kind) => positionIn(kind, first) < positionIn(kind, second));
}

/** The kinds in which the word `second` directly follows the word `first`. */
export function kindsWithPair(first, second) {
  return KINDS.filter(({ words }) => words.some((word, index) => word === first && words[index + 1] === second));
}
