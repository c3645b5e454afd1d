/**
 * Names of nodes: their order, how they are fitted into a width, and their colours. Pure.
 *
 * A name is any string that a node sends. It can be empty or contain markup or control characters, and two nodes can
 * have the same name. The results are plain text, and must not be set as HTML.
 */
import { sortedBy } from "../data/lists.js";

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
  const names = areNumbered ? labels.map(shortLabel) : labels;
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

/** A word with the separators after it, and with those before it. */
const WORD_FROM_START = /[^-_.:]+[-_.:]*/gu;
const WORD_FROM_END = /[-_.:]*[^-_.:]+/gu;
/** A label whose middle the daemon has cut out. It ends with the number of its node if another node has the same name. */
const CUT_LABEL = /^(?<head>.+)…(?<tail>[^#]+)(?<number>#\d+)?$/u;
/** The daemon puts these invisible characters around a label that runs from right to left. */
const ISOLATE = "\u2068";
const END_ISOLATE = "\u2069";
const ISOLATES = /[\u2068\u2069]/g;

/**
 * Shorter forms of the labels of a cluster. With each step, they lose a further word that all of them share: from the
 * start, and then from the end. So `kv-fra1-db` becomes `…fra1-db` and `…fra1…`, and no two nodes get the same form.
 *
 * A label such as `node 2` is no name, and shares no words. It becomes `2` if all nodes have such labels.
 */
export class ShortNames {
  #ids;
  /** By node, the names that are divided into words. */
  #names;
  /** For each step, how many characters a name loses at its `start` and at its `end`. */
  #steps;

  /** @param {{id: number, label: string, name: string}[]} nodes */
  constructor(nodes) {
    const named = nodes.filter(({ label }) => shortLabel(label) === label);
    this.#ids = new Set(nodes.map(({ id }) => id));
    this.#names = new Map(named.map((node) => [node.id, uncutLabel(node)]));
    this.#steps = stepsOf([...this.#names.values()]);
    /** The step with the shortest forms. Step 0 has the labels themselves. */
    this.lastStep = named.length ? this.#steps.length - 1 : 1;
  }

  /** The form of a node's label at `step`. `label` is returned for a node that is not one of the cluster. */
  at({ id, label }, step) {
    if (step === 0 || !this.#ids.has(id)) return label;
    if (!this.#names.size) return shortLabel(label);
    if (!this.#names.has(id)) return label;
    const { start, end } = this.#steps[step];
    const rest = this.#rest(id, step);
    // If the daemon's cut could not be undone, its ellipsis stays the only one.
    const mark = rest.includes("…") ? "" : "…";
    const form = isolatedLike(label, `${start ? mark : ""}${rest}${end ? mark : ""}`);
    // The daemon may have cut out more than these words.
    return form.length < label.length ? form : label;
  }

  /** The first step for which `fits` is true; undefined if there is none. */
  firstStep(/** @type {(step: number) => boolean} */ fits) {
    for (let step = 0; step <= this.lastStep; step++) {
      if (fits(step)) return step;
    }
    return undefined;
  }

  /**
   * The longest form of a node's label that is at most `width` wide. If no form is, the label is also cut within its
   * own words, so that it still matches no other node. If that is impossible, it ends with the number of its node.
   * @param {{id: number, label: string}} node
   * @param {number} width in the unit of `measure`
   * @param {(text: string) => number} measure
   */
  fitted(node, width, measure) {
    const step = this.firstStep((each) => measure(this.at(node, each)) <= width);
    if (step !== undefined) return this.at(node, step);
    if (!this.#names.size) return shortLabel(node.label);
    // Beside named nodes, `2` would look like `…2`. A filter of events has `n2` for `node 2`, too.
    if (!this.#names.has(node.id)) return node.label.replace(/^node /, "n");

    const own = this.#rest(node.id, this.lastStep);
    const others = [...this.#names.keys()].filter((id) => id !== node.id).map((id) => this.#rest(id, this.lastStep));
    const cut = cutUnlike(own, others, width, measure);
    if (cut !== undefined) return isolatedLike(node.label, cut);
    const number = `#${node.id}`;
    const start = cutUnlike(own, [], width - measure(number), measure) ?? "";
    return isolatedLike(node.label, start + number);
  }

  /** What is left of a name at `step`, without marks. */
  #rest(id, step) {
    const name = this.#names.get(id);
    const { start, end } = this.#steps[step];
    return name.slice(start, name.length - end);
  }
}

const isolatedLike = (label, text) => (label.startsWith(ISOLATE) ? `${ISOLATE}${text}${END_ISOLATE}` : text);

/** A label with the middle that the daemon has cut out. That cut moves with a name's length, and hides shared words. */
function uncutLabel({ label, name }) {
  const text = label.replace(ISOLATES, "");
  const { head, tail, number = "" } = CUT_LABEL.exec(text)?.groups ?? {};
  if (head === undefined) return text;
  // The daemon drops the domain of a long host name. It also replaces some characters, and then nothing matches.
  const [host] = name.split(".");
  const whole = [host, name].find((each) => each.startsWith(head) && each.endsWith(tail));
  return whole === undefined ? text : whole + number;
}

/** The steps of `ShortNames`. */
function stepsOf(names) {
  const first = sharedWords(names.map((name) => name.match(WORD_FROM_START) ?? []));
  const start = first.join("").length;
  const last = sharedWords(names.map((name) => (name.slice(start).match(WORD_FROM_END) ?? []).toReversed()));
  const lengthsOf = (words) => words.map((_, index) => words.slice(0, index + 1).join("").length);
  return [
    { start: 0, end: 0 },
    ...lengthsOf(first).map((length) => ({ start: length, end: 0 })),
    ...lengthsOf(last).map((length) => ({ start, end: length })),
  ];
}

/** The words with which all `lists` begin, if there are several lists. Each keeps at least one word. */
function sharedWords(lists) {
  if (lists.length < 2) return [];
  const [words] = lists;
  const isShared = (word, index) => lists.every((list) => list[index] === word && index < list.length - 1);
  const count = words.findIndex((word, index) => !isShared(word, index));
  return words.slice(0, count);
}

/**
 * Shorten `text` to `width` with one ellipsis, so that none of `others` has the same start and end. The cut is as near
 * to the middle as that allows. Returns undefined if there is no such cut.
 */
function cutUnlike(text, others, width, measure) {
  const characters = [...text];
  const mostKept = Math.min(characters.length, [...cutMiddle(text, width, measure)].length) - 1;
  for (let kept = mostKept; kept > 0; kept--) {
    const headLengths = Array.from({ length: kept + 1 }, (_, length) => length);
    for (const headLength of sortedBy(headLengths, (length) => Math.abs(2 * length - kept))) {
      const head = characters.slice(0, headLength).join("");
      const tail = characters.slice(characters.length - kept + headLength).join("");
      const isAlike = others.some((other) => other.startsWith(head) && other.endsWith(tail));
      const cut = `${head}…${tail}`;
      if (!isAlike && !(head + tail).includes("…") && measure(cut) <= width) return cut;
    }
  }
  return undefined;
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
