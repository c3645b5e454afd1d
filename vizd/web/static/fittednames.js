/**
 * Shortens the names of nodes to fit beside the plots, and keeps them distinct.
 */
import { cutMiddle } from "./names.js";
import { theme } from "./theme.js";

const context = document.createElement("canvas").getContext("2d");
let fitted = { nodes: undefined, key: "", names: new Map() };

/** By node, its name in at most `width` px. Names are cut in the middle; if they are the same then, they are shorter. */
export function fittedNames(nodes, width) {
  const key = `${width}/${theme.version}`;
  if (fitted.nodes === nodes && fitted.key === key) return fitted.names;
  context.font = `600 13px ${theme.font}`;
  const measure = (text) => context.measureText(text).width;
  const cut = nodes.map((each) => cutMiddle(each.title, width, measure));
  const names = new Map(nodes.map(({ id, short }, index) => [id, cut.indexOf(cut[index]) === cut.lastIndexOf(cut[index]) ? cut[index] : cutMiddle(short, width, measure)]));
  fitted = { nodes, key, names };
  return names;
}
