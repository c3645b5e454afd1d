/**
 * Shortens the names of nodes to fit beside the plots, and keeps them distinct.
 */
import { cutDistinct } from "./names.js";
import { theme } from "../ui/theme.js";

const context = document.createElement("canvas").getContext("2d");
let fitted = { nodes: undefined, key: "", names: new Map() };

/** By node, its name in at most `width` px. */
export function fittedNames(nodes, width) {
  const key = `${width}/${theme.version}`;
  if (fitted.nodes === nodes && fitted.key === key) return fitted.names;
  context.font = `600 13px ${theme.font}`;
  const measure = (text) => context.measureText(text).width;
  const cut = cutDistinct(nodes.map((each) => each.title), width, measure);
  const names = new Map(nodes.map(({ id }, index) => [id, cut[index]]));
  fitted = { nodes, key, names };
  return names;
}
