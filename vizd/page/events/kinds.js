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

/** The words of a kind's name, fixed text and topic, in this order and in lower case. */
function wordsOf(name, { text, value = [], topic = "" }) {
  const nameParts = name.split(/(?=[A-Z])/);
  const fixedParts = [...text, ...value].filter((part) => typeof part === "string");
  const whole = [...nameParts, ...fixedParts, topic].join(" ");
  return whole.toLowerCase().match(/\w+/g);
}

/** The kinds of a type, or the one with this name. */
export const kindsOf = (name) => KINDS.filter((kind) => kind.name === name || kind.type === name);

/** The kinds with a word that begins with `typed`, which is in lower case and may be a plural. */
export function kindsWithWord(typed) {
  // `ms` is no plural.
  const stem = typed.length > 2 ? typed.replace(/s$/, "") : typed;
  if (!stem) return [];
  const found = KINDS.filter((kind) => kind.words.some((word) => word.startsWith(stem)));
  // Otherwise any part of a name will do, such as `l0stall` or `sync`.
  return found.length ? found : KINDS.filter((kind) => kind.name.toLowerCase().includes(stem));
}

/** The kinds in which the word `second` follows the word `first`. */
export function kindsWithPair(first, second) {
  return KINDS.filter(({ words }) => words.some((word, index) => word === first && words[index + 1] === second));
}
