/**
 * The filter of the table of events: a text such as `node 3, s7, -Wal`, and whether gauges are shown. Pure.
 *
 * A term is a word of the text, or neighbouring words that fit one kind. Its `field` is the parameter of the daemon that
 * gets its `values`.
 */
import { fieldsOf } from "../text/describe.js";
import { EVENT_TYPES } from "../text/event-texts.js";
import { KINDS, TITLES, hasInName, kindName, kindsOf, kindsWithOrder, kindsWithPair, kindsWithWord } from "./kinds.js";

/** @type {EventFilter} */
export const DEFAULT_FILTER = { text: "", hasGauges: false };
/** @type {EventFilter} */
export const NO_FILTER = { text: "", hasGauges: true };

/** The titles with several words. */
const LONG_TITLES = TITLES.map(([pattern]) => pattern).filter((pattern) => pattern.includes(" "));
/** `2-4`, `2 - 4`, `2..4` or `2 to 4`. In `2 -4`, the minus leaves something out. */
const FROM_TO = String.raw`(\d{1,10})(?:-| - | ?(?:–|\.\.) ?| to | through )(?:[sn](?=\d))?(\d{1,10})`;
/** The end of a word, perhaps with a full stop. */
const WORD_END = String.raw`(?=\.*(?!\S))`;
/** A range of shards or nodes, such as `shard 2-4`, `s2-s4` or `node 1 to 3`. Bare numbers are nodes. */
const RANGE = new RegExp(`^(s|shard[- ]?|n|node |)${FROM_TO}$`);
/** The daemon gets each number of a range in a URL, which a proxy may limit to 8 kB. */
export const MAX_IN_RANGE = 256;
/** A range, `node 3`, `shards 7` and a title count as one word. */
const PHRASES = [
  `(?:(?:node|shard)s? |shard|[sn])?${FROM_TO}${WORD_END}`,
  String.raw`(?:node|shard)s? \d+\b(?![-–.]+\w)`,
  String.raw`(?:${LONG_TITLES.join("|")})\b:?`,
];
const WORD = new RegExp(String.raw`-?\b(?:${PHRASES.join("|")})|[^\s,]+`, "gi");
/** `and` and `or` separate terms as a comma does. */
const SEPARATOR = /,|\s(?:and|or)\s/i;
/** Articles, prepositions and conjunctions. `without`, `except` and `but` are refused: ignoring them inverts a filter. */
export const STOP_WORD =
  /^(a|an|the|about|across|after|as|at|before|between|by|during|for|from|in|into|of|on|over|per|since|to|under|until|with|within|and|or|when|while)$/i;
/** `s7`, `shard7`, `shard-7` or `shard 7`. */
const SHARD = /^s(?:hard)?[- ]?(\d{1,10})$/;
/** `3`, `n3` or `node 3`. */
const NODE = /^(?:n|node )?(\d{1,10})$/;
/** A text that begins with a number or a range as a word of its own. */
const NUMBER_FIRST = new RegExp(String.raw`^\s*(?:${FROM_TO}|\d+)${WORD_END}`);

/**
 * The terms of a text. A word that names nothing has no `field`, nor has a range that `isTooWide`.
 * @param {NodeLabels["nodes"]} nodes that are known
 * @returns {{word: string, isExcluded: boolean, field?: string, values?: any[], isTooWide?: boolean}[]}
 */
export function parseTerms(text, nodes) {
  const terms = [];
  for (const part of text.replace(/\s+/g, " ").split(SEPARATOR)) {
    const before = terms.at(-1);
    const prefix = NUMBER_FIRST.test(part) ? listPrefix(before) : "";
    terms.push(...termsOfPart(prefix + part.trimStart(), nodes));
  }
  return terms;
}

/** What a number after a separator takes from the term before it: `-shard 2 and 4` is `-shard 2, -shards 4`. */
function listPrefix(before) {
  const minus = before?.isExcluded ? "-" : "";
  if (before?.field === "shards") return `${minus}shards `;
  return before?.lastName.startsWith("node ") ? `${minus}nodes ` : "";
}

/** The terms of a text without separators. */
function termsOfPart(part, nodes) {
  const terms = [];
  for (const word of searchWords(part, nodes)) {
    const term = termOf(word, nodes);
    const phrase = joined(terms.at(-1), term);
    if (phrase) terms.pop();
    terms.push(phrase ?? term);
  }
  return terms;
}

/** The text that has these words as terms. A number comes first, because it would continue a list of shards or nodes. */
export function joinWords(words) {
  const numbers = words.filter((word) => NUMBER_FIRST.test(word));
  const others = words.filter((word) => !NUMBER_FIRST.test(word));
  return [...numbers, ...others].join(", ");
}

/** The words of a text, without its stop words. */
function searchWords(text, nodes) {
  // In `-the stalls`, the minus belongs to the stalls.
  const typed = text.replace(/(?<!\S)-the\s+/gi, "-").match(WORD) ?? [];
  const words = typed.map((word) => withoutFullStop(word, nodes)).filter(Boolean);
  const names = words.map((word) => word.toLowerCase().replace(/^-/, ""));
  return words.filter((word, index) => {
    const name = names[index];
    if (!STOP_WORD.test(word) || findNode(name, nodes) !== undefined) return true;
    // Within a quote from a row, it counts: `seen as leader` must not find "seen open, not leader".
    const withNext = kindsWithPair(name, names[index + 1] ?? "");
    if (index === 0) return withNext.length > 0;
    return kindsWithPair(names[index - 1], name).some((kind) => withNext.includes(kind));
  });
}

function withoutFullStop(word, nodes) {
  // A DNS name can end with a dot.
  const isName = findNode(word.toLowerCase().replace(/^-/, ""), nodes) !== undefined;
  return isName ? word : word.replace(/\.+$/, "");
}

function termOf(word, nodes) {
  // A list can begin with a plural, as in `nodes 1 and 2`.
  const lower = word.toLowerCase().replace(/(?<=node|shard)s(?= \d)/, "");
  // The name of a node can begin with a minus.
  const isExcluded = lower.startsWith("-") && findNode(lower, nodes) === undefined;
  const name = isExcluded ? lower.slice(1) : lower;
  return { word, lastName: name, isExcluded, ...meaningOf(name, nodes) };
}

/** One term for the kinds that fit both `term` and the `next` word; undefined if there are none. */
function joined(term, next) {
  if (term?.field !== "types" || next.isExcluded) return undefined;
  const ofNext = kindsContinuing(term, next);
  const common = term.values.flatMap(kindsOf).filter((kind) => ofNext.includes(kind));
  if (!common.length) return undefined;
  const values = common.map((kind) => kind.name);
  return { ...term, word: `${term.word} ${next.word}`, lastName: next.lastName, values };
}

/** The kinds in which the `next` word can continue `term`. */
function kindsContinuing(term, next) {
  const withPair = kindsWithPair(term.lastName, next.lastName);
  // `writes 5` is two terms. `after 5` is one, because a row reads so.
  if (next.field !== "types") return withPair;
  if (!term.isExcluded) return next.values.flatMap(kindsOf);
  // `-flush start` leaves out one kind, but `-start flush` selects the other flushes.
  const inOrder = kindsWithOrder(term.lastName, next.lastName);
  // A longer phrase can repeat a word of the name, as in `-asks for votes`.
  const isPhrase = term.word.includes(" ");
  return isPhrase ? [...inOrder, ...withPair] : inOrder;
}

function meaningOf(name, nodes) {
  const type = Object.keys(EVENT_TYPES).find((each) =>
    [each.toLowerCase(), EVENT_TYPES[each].countName].includes(name),
  );
  const exact = type ?? KINDS.find((kind) => kind.name.toLowerCase() === name)?.name;
  if (exact) return { field: "types", values: [exact] };
  const node = findNode(name, nodes);
  if (node !== undefined) return { field: "nodes", values: [node] };
  const shard = SHARD.exec(name);
  if (shard) return { field: "shards", values: [Number(shard[1])] };
  const range = RANGE.exec(name);
  if (range) return meaningOfRange(range, nodes);
  const [, titled] = TITLES.find(([pattern]) => new RegExp(`^${pattern}:?$`, "i").test(name)) ?? [];
  if (titled) return { field: "types", values: [titled] };
  // A word that is copied from a row can have a colon.
  const similar = kindsWithWord(name.replace(/:$/, ""));
  return similar.length ? { field: "types", values: similar.map((kind) => kind.name) } : {};
}

/** A range means the same as the list of its numbers. */
function meaningOfRange(match, nodes) {
  const [, prefix, one, other] = match;
  const first = Math.min(Number(one), Number(other));
  const length = Math.abs(Number(other) - Number(one)) + 1;
  if (length > MAX_IN_RANGE) return { isTooWide: true };
  const numbers = Array.from({ length }, (_, index) => first + index);
  if (prefix.startsWith("s")) return { field: "shards", values: numbers };
  const values = numbers.map((number) => findNode(`${prefix}${number}`, nodes));
  return values.includes(undefined) ? {} : { field: "nodes", values };
}

/** The number of the node with this name or label, or else the number in `name`. */
function findNode(name, nodes) {
  const label = name.replace(/^n(?=\d+$)/, "node ");
  const named = nodes.find((node) => node.name.toLowerCase() === name || node.label.toLowerCase() === label);
  if (named) return named.id;
  const number = NODE.exec(name);
  // Until the nodes are known, `node 3` may be the label of a node with another number.
  return number && nodes.length ? Number(number[1]) : undefined;
}

/** The word that selects `value` of a field. */
export function wordOf(field, value, nodes) {
  if (field === "types") return value;
  if (field === "shards") return `shard ${value}`;
  const label = nodes.find((node) => node.id === value)?.label ?? `node ${value}`;
  const [term, ...others] = parseTerms(label, nodes);
  // A label can have several words, or be the name of a type.
  const isUsable = term?.field === "nodes" && term.values[0] === value && !others.length;
  return isUsable ? label : String(value);
}

/**
 * Return `text` changed to "only this value", or to "not this value" if it `isExcluded`. Without a value, all terms of
 * the field are removed.
 */
export function withChoice(text, /** @type {Choice} */ { field, value, isExcluded = false }, nodes) {
  const isReplaced = (term) => {
    if (term.field !== field) return false;
    if (value === undefined) return true;
    if (isExcluded) return term.values.every((each) => each === value);
    const hidesValue = term.values.some((each) => each === value || String(value).startsWith(`${each}.`));
    return !term.isExcluded || hidesValue;
  };
  const kept = parseTerms(text, nodes).filter((term) => !isReplaced(term));
  const words = kept.map((term) => term.word);
  if (value !== undefined) words.push((isExcluded ? "-" : "") + wordOf(field, value, nodes));
  return joinWords(words);
}

/** The values of a field that `terms` include, or that they exclude. */
export function valuesOf(terms, field, isExcluded = false) {
  const ofField = terms.filter((term) => term.field === field && term.isExcluded === isExcluded);
  return ofField.flatMap((term) => term.values);
}

/**
 * The parameters `types`, `nodes` and `shards` of the daemon; an empty one selects all.
 * @returns {EventQuery}
 */
export function queryOf(terms, hasGauges) {
  const listOf = (field, alsoExcluded = []) => {
    const excluded = [...valuesOf(terms, field, true), ...alsoExcluded];
    const mark = field === "types" ? "-" : "not:";
    const items = [...valuesOf(terms, field), ...excluded.map((value) => mark + value)];
    return [...new Set(items)].join();
  };
  return { types: listOf("types", hiddenKinds(terms, hasGauges)), nodes: listOf("nodes"), shards: listOf("shards") };
}

/** Return `filter`, changed as little as needed so that it does not hide the kind of `event`. */
export function withKindOf(/** @type {VizEvent} */ event, /** @type {EventFilter} */ filter, nodes) {
  const { type } = event.event;
  const name = kindName(type, fieldsOf(event).kind);
  const terms = parseTerms(filter.text, nodes);
  const isHidden = (hasGauges) => hiddenKinds(terms, hasGauges).some((each) => each === name || each === type);
  if (!isHidden(filter.hasGauges)) return filter;
  if (!isHidden(true)) return { ...filter, hasGauges: true };
  return { ...filter, text: `${filter.text}, ${name}` };
}

/** Whether selecting `Gauges` would let further kinds pass. */
export const hidesGauges = (terms, hasGauges) => hiddenKinds(terms, hasGauges).length > hiddenKinds(terms, true).length;

/** The names of the kinds that are left out although no term says so. A whole type has one name. */
function hiddenKinds(terms, hasGauges) {
  // The daemon lets an event without a shard pass, but "only this shard" does not mean those.
  const needsShard = valuesOf(terms, "shards").length > 0;
  const isHidden = (kind) => (kind.isGauge && !hasGauges) || (needsShard && kind.hasNoShard);
  const included = terms.filter((term) => term.field === "types" && !term.isExcluded);
  const wanted = included.flatMap((term) => wantedKinds(term, isHidden));
  const selected = included.length ? valuesOf(terms, "types").flatMap(kindsOf) : KINDS;
  const hidden = selected.filter((kind) => isHidden(kind) && !wanted.includes(kind));
  const isWholeType = (type) => kindsOf(type).every((kind) => hidden.includes(kind));
  return hidden.map(({ type, name }) => (isWholeType(type) ? type : name));
}

/** The kinds that a term shows even if they would be hidden. */
function wantedKinds({ values, lastName }, isHidden) {
  const kinds = values.flatMap(kindsOf);
  // The user wants to see what a term selects, so no term is hidden entirely.
  if (kinds.every(isHidden)) return kinds;
  // A word of the text is not enough: `leader` would bury the elections in the counts of requests.
  return kinds.filter((kind) => values.includes(kind.name) && hasInName(kind, lastName));
}
