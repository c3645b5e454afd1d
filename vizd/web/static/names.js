/**
 * Names of nodes: their order, their short forms, and their colours. Pure.
 *
 * A name is any string that a node sends. It can be empty or contain markup or control characters, and two nodes can
 * have the same name. The results are plain text, and must not be set as HTML.
 */

/** As many nodes as can be told apart by colour: six colours, plain and with a notch. */
export const MOST_COLOURED = 12;
const COLOURS = 6;

const collator = new Intl.Collator("en", { numeric: true });

/** Natural order, `node-2` before `node-10`; different names never compare as equal. For `sort`. */
export function compareNatural(one, other) {
  return collator.compare(one, other) || (one < other ? -1 : Number(one > other));
}

/** A name without control characters and bidi controls, which are invisible or change the direction of the text. */
export const visible = (name) => name.replace(/[\p{Cc}\u200E\u200F\u202A-\u202E\u2066-\u2069]/gu, "").trim();

/**
 * The short name of each node of a set, for cells and events: the shortest suffix of its name that no other name has,
 * beginning where a word or a number begins. A number alone is written `N3`, to distinguish it from a shard. A domain and
 * port that all names share are left out. If a name is missing or not unique, the node's number is used.
 *
 * @param {?string[]} names @param {number[]} ids of the same nodes @returns {string[]} one for each, all different
 */
export function shortNames(names, ids = []) {
  const shown = names.map((name) => visible(name ?? ""));
  const uses = countOf(shown);
  const own = shown.map((name, index) => (uses.get(name) === 1 && name ? name : String(ids[index] ?? name)));
  const shared = sharedEnd(own);
  const tails = own.map((name) => new Set(tailsOf(name.slice(0, name.length - shared)).map(labelled)));
  const taken = countOf(tails.flatMap((each) => [...each]));
  const labels = tails.map((each, index) => [...each].find((tail) => taken.get(tail) === 1) ?? labelled(own[index]));
  const given = countOf(labels);
  return labels.map((label, index) => (given.get(label) === 1 && label ? label : `${label}#${ids[index] ?? index + 1}`));
}

const labelled = (tail) => (/^\d+$/.test(tail) ? `N${tail}` : tail);

/**
 * The name of each node in sentences, as the daemon writes it: `node 2` for `node-2`, `node2` and `2`, and for a node
 * without a name; other names are unchanged. If two nodes would have the same name, their numbers are added.
 *
 * @param {?string[]} names @param {number[]} ids of the same nodes @returns {string[]} one for each, all different
 */
export function spokenNames(names, ids) {
  const spoken = names.map((name, index) => {
    const shown = visible(name ?? "");
    const numbered = /^(?:node-?)?(\d{1,10})$/.exec(shown);
    return numbered ? `node ${numbered[1]}` : shown || `node ${ids[index]}`;
  });
  const uses = countOf(spoken);
  return spoken.map((name, index) => (uses.get(name) === 1 ? name : `${name} (${ids[index]})`));
}

/** The same at the beginning of a row or sentence: `Node 2`. */
export const atBeginning = (spoken) => (/^node \d/.test(spoken) ? `N${spoken.slice(1)}` : spoken);

/** The suffixes that begin after a separator, or where letters end and a number begins; the shortest first. */
function tailsOf(name) {
  const starts = [...name.matchAll(/(?<=[\s._:/@#-])[^\s._:/@#-]|(?<=\p{L})\d/gu)].map((each) => each.index);
  return [...starts.reverse().map((start) => name.slice(start)), name].filter(Boolean);
}

/** Characters at the end that all names share and that are a domain or a port: `.norikv.svc`, `:9091`. */
function sharedEnd(names) {
  if (names.length < 2) return 0;
  const [first, ...others] = names;
  const ends = [...first.matchAll(/\.(?=\p{L})|:(?=\d+$)/gu)].map((each) => first.slice(each.index));
  return ends.find((end) => end.length < first.length && others.every((each) => each.length > end.length && each.endsWith(end)))?.length ?? 0;
}

function countOf(texts) {
  const counts = new Map();
  for (const text of texts) counts.set(text, (counts.get(text) ?? 0) + 1);
  return counts;
}

/**
 * Shorten a text in the middle, `norikv…-3`, to at most `width`. The end keeps the larger half, because names differ there.
 *
 * @param {string} text @param {number} width in the unit of `measure` @param {(text: string) => number} measure
 */
export function cutMiddle(text, width, measure) {
  if (measure(text) <= width) return text;
  const characters = [...text];
  const cut = (kept) => `${characters.slice(0, Math.floor(kept / 2)).join("")}…${characters.slice(characters.length - Math.ceil(kept / 2)).join("")}`;
  let fits = 0;
  for (let tooMany = characters.length; tooMany - fits > 1; ) {
    const kept = Math.floor((fits + tooMany) / 2);
    if (measure(cut(kept)) <= width) fits = kept;
    else tooMany = kept;
  }
  return fits ? cut(fits) : "…";
}

/**
 * The colour of the node at `index` of the order, if the nodes can be told apart by colour at all.
 *
 * @param {number} index from 0 @param {number} count of all nodes
 * @returns {?{index: number, notch: boolean}} 0 to 5, with a notch the second time; null: too many nodes for colours
 */
export function nodeColour(index, count) {
  return count > MOST_COLOURED ? null : { index: index % COLOURS, notch: index >= COLOURS };
}
