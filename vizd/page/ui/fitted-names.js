/** Shortens the names of the nodes so that they fit into the gutter left of the plots. Lengths are CSS pixels. */
import { cutDistinct } from "../text/names.js";
import { theme } from "./theme.js";

/** The name of a node shares the gutter with its symbol and with the axis of its plot. */
const SYMBOL_WIDTH = 18;
const AXIS_WIDTH = 44;
const NAME_FONT_SIZE = 13;

/** A canvas that only measures texts. */
let measuringContext;

/** The width of the name of a node, which is bold. */
function nameWidth(name) {
  measuringContext ??= document.createElement("canvas").getContext("2d");
  measuringContext.font = `600 ${NAME_FONT_SIZE}px ${theme.font}`;
  return measuringContext.measureText(name).width;
}

/** The last result of `fittedNames`, which is slow, and what it was made from. */
let fitted = { nodes: undefined, key: "", names: new Map() };

/** By node, its name as it fits beside the plots. Similar names keep the place where they begin to differ. */
export function fittedNames(/** @type {Page} */ { nodeLabels: { nodes }, sizes }) {
  // On a phone, a name shares its line only with the value.
  const width = sizes.isPhone ? sizes.total / 2 : sizes.x - SYMBOL_WIDTH - AXIS_WIDTH;
  const key = `${width}/${theme.version}`;
  if (fitted.nodes === nodes && fitted.key === key) return fitted.names;
  const titles = nodes.map((node) => node.title);
  const cut = cutDistinct(titles, width, nameWidth);
  fitted = { nodes, key, names: new Map(nodes.map(({ id }, index) => [id, cut[index]])) };
  return fitted.names;
}
