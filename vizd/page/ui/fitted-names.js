/** Fits the names of the nodes into the gutter left of the plots, and into cells. Lengths are CSS pixels. */
import { Memo } from "../data/lists.js";
import { ShortNames, cutDistinct } from "../text/names.js";
import { DECORATION, add, setAttribute, setStyles, setText } from "./dom.js";
import { theme } from "./theme.js";

/** The name of a node shares the gutter with its symbol and with the axis of its plot. */
const SYMBOL_WIDTH = 18;
/** The usual label of that axis, and the gaps on its two sides together. */
const AXIS_LABEL = "100 ms";
const AXIS_GAPS = 10;
const AXIS_FONT = "11px";
const NAME_FONT = "600 13px";

/** A canvas that only measures texts. */
let measuringContext;

/** @param {string} font its weight and size, as in CSS */
function textWidth(text, font) {
  measuringContext ??= document.createElement("canvas").getContext("2d");
  measuringContext.font = `${font} ${theme.font}`;
  return measuringContext.measureText(text).width;
}

const nameWidth = (name) => textWidth(name, NAME_FONT);

/** The last result of `fittedNames`, which is slow, and what it was made from. */
let fitted = { nodes: undefined, key: "", names: new Map() };

/** By node, its name as it fits beside the plots. Similar names keep the place where they begin to differ. */
export function fittedNames(/** @type {Page} */ { nodeLabels: { nodes }, sizes }) {
  // On a phone, a name shares its line only with the value.
  const room = sizes.isPhone ? sizes.total / 2 : sizes.x - SYMBOL_WIDTH;
  const key = `${room}/${sizes.isPhone}/${theme.version}`;
  if (fitted.nodes === nodes && fitted.key === key) return fitted.names;
  const width = sizes.isPhone ? room : room - textWidth(AXIS_LABEL, AXIS_FONT) - AXIS_GAPS;
  const titles = nodes.map((node) => node.title);
  const cut = cutDistinct(titles, width, nameWidth);
  fitted = { nodes, key, names: new Map(nodes.map(({ id }, index) => [id, cut[index]])) };
  return fitted.names;
}

const shortNamesMemo = new Memo();

/** The shorter forms of the labels of the members. It is the same object until these change. */
export function shortNamesOf(/** @type {Model} */ { nodes }) {
  const key = nodes.map(({ id, label, name }) => `${id}/${label}/${name}`).join();
  return shortNamesMemo.get([key], () => new ShortNames(nodes));
}

/** Give a cell that shows a shortened text the whole one as its tooltip, which screen readers say, too. */
export function setWholeText(cell, whole) {
  setAttribute(cell, "title", cell.textContent === whole ? undefined : whole);
}

/** Enough for all forms of the names in view. Each size of the wall's window adds others. */
const MAX_WIDTHS = 5_000;
/** By zoom, font and text. Each measurement makes the browser compute a layout. */
const widths = new Map();
/** An invisible element. Unlike a canvas, it has the page's digits of equal width. */
let ruler;

/**
 * Return a function that measures a text.
 * @param {{fontSize: string, fontWeight: string}} font such as the computed style of a cell
 */
export function measurer({ fontSize, fontWeight }) {
  return (/** @type {string} */ text) => {
    const key = `${devicePixelRatio}/${fontWeight}/${fontSize}/${text}`;
    if (!widths.has(key)) {
      if (widths.size >= MAX_WIDTHS) widths.clear();
      ruler ??= add(document.body, "span.ruler", "", DECORATION);
      setStyles(ruler, { fontSize, fontWeight });
      setText(ruler, text);
      widths.set(key, ruler.getBoundingClientRect().width);
      setText(ruler, "");
    }
    return widths.get(key);
  };
}
