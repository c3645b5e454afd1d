/**
 * Names of nodes: their order, how they are fitted into a width, and their colours. Pure.
 *
 * A name is any string that a node sends. It can be empty or contain markup or control characters, and two nodes can
 * have the same name. The results are plain text, and must not be set as HTML.
 */

/** Each of the six colours is used at most twice. With more nodes, a colour would say too little. */
export const MOST_COLOURED = 12;
const COLOURS = 6;

const collator = new Intl.Collator("en", { numeric: true });

/** Natural order, `node-2` before `node-10`; different names never compare as equal. For `sort`. */
export function compareNatural(one, other) {
  const order = collator.compare(one, other);
  if (order !== 0 || one === other) return order;
  // The collator takes `node-1` and `node-01` as equal.
  return one < other ? -1 : 1;
}

/** A name without control characters and bidi controls, which are invisible or change the direction of the text. */
export const visible = (name) => name.replace(/[\p{Cc}\p{Bidi_Control}]/gu, "").trim();

/** A label at the beginning of a row or sentence. `node 2` becomes `Node 2`; a node's own name keeps its case. */
export const atBeginning = (label) => (/^node \d/.test(label) ? `N${label.slice(1)}` : label);

/** `2` for the label `node 2`. A node's own name stays. */
export const shortLabel = (label) => label.replace(/^node (?=\d+$)/, "");

/** `node 4`, `nodes 4 and 5`, or `east, north and west`. */
export function listText(labels) {
  if (labels.length === 1) return labels[0];
  const areNumbered = labels.every((label) => shortLabel(label) !== label);
  const names = (areNumbered ? labels.map(shortLabel) : labels).toSorted(compareNatural);
  const text = `${names.slice(0, -1).join(", ")} and ${names.at(-1)}`;
  return areNumbered ? `nodes ${text}` : text;
}

/**
 * Shorten a text in the middle, `norikv…-3`, to at most `width`. The end keeps the larger half, because names differ
 * there.
 * @param {string} text
 * @param {number} width in the unit of `measure`
 * @param {(text: string) => number} measure
 */
export function cutMiddle(text, width, measure) {
  if (measure(text) <= width) return text;
  const characters = [...text];
  const cut = (kept) => {
    const head = characters.slice(0, Math.floor(kept / 2));
    const tail = characters.slice(-Math.ceil(kept / 2));
    return [...head, "…", ...tail].join("");
  };
  // A binary search for the number of characters to keep.
  let fits = 0;
  let tooMany = characters.length;
  while (tooMany - fits > 1) {
    const kept = Math.floor((fits + tooMany) / 2);
    if (measure(cut(kept)) <= width) fits = kept;
    else tooMany = kept;
  }
  return fits ? cut(fits) : "…";
}

/** `cutMiddle` for each of `texts`. Those that would become equal lose their common beginning first. */
export function cutDistinct(texts, width, measure) {
  const cut = texts.map((text) => cutMiddle(text, width, measure));
  return texts.map((text, index) => {
    const isUnique = cut.indexOf(cut[index]) === cut.lastIndexOf(cut[index]);
    if (isUnique) return cut[index];
    const characters = [...text];
    const alike = texts.filter((_, other) => cut[other] === cut[index]).map((other) => [...other]);
    const firstDifference = characters.findIndex((character, at) => alike.some((other) => other[at] !== character));
    // All others begin with this whole text, so nothing of it would be left.
    if (firstDifference < 0) return cut[index];
    return cutMiddle(`…${characters.slice(firstDifference).join("")}`, width, measure);
  });
}

/**
 * The colour of the node at `index` of the order.
 *
 * @param {number} index from 0
 * @param {number} count of all nodes
 * @returns {number | undefined} 0 to 5; undefined if there are too many nodes for colours
 */
export function nodeColour(index, count) {
  return count > MOST_COLOURED ? undefined : index % COLOURS;
}
