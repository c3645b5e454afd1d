/**
 * The sizes of the plots: nodes, shards and time line share one left edge and one width, and rows shrink to fit the
 * height.
 */
import { cutDistinct } from "../text/names.js";
import { byId } from "./dom.js";
import { theme } from "./theme.js";

/** More nodes are drawn as a raster. */
export const MAX_ROWS = 8;
/** A column with the number of a shard. */
export const SHARD_COLUMN = 23;
/** Headings, the lane of shards without writes, the axis, the numbers of the shards, and margins. */
const FIXED_HEIGHT = 12 + 24 + 4 + 28 + 26 + 12 + 24 + 6 + 20 + 14;
const PADDING = 44;
const LARGE = { gutter: 146, readouts: 176, row: 88, cell: 27 };
const USUAL = { gutter: 100, readouts: 128, row: 74, cell: 33 };
const SMALL = { gutter: 96, readouts: 0, row: 54, cell: 30 };
const PHONE = { gutter: 96, readouts: 104, row: 40, cell: 44 };
const [LEAST_ROW, LEAST_CELL] = [44, 24];

/** `{x, width, total, height, row, cell, isPhone, isLarge}`: the plot begins at `x` and is `width` wide. */
export function measure({ isPhone }, { nodes }) {
  const isLarge = innerWidth >= 1_800 && innerHeight >= 1_200;
  const { gutter, readouts, row, cell } = isPhone ? PHONE : isLarge ? LARGE : innerWidth >= 1_180 ? USUAL : SMALL;
  const cluster = byId("cluster");
  const total = cluster.clientWidth - (isPhone ? 32 : innerWidth >= 1_180 ? PADDING : 32);
  const place = { x: gutter, width: Math.max(60, total - gutter - readouts), total, height: cluster.clientHeight, row, cell, isPhone, isLarge };
  if (isPhone || isLarge || !nodes.length) return place;
  const free = place.height - FIXED_HEIGHT;
  const count = Math.min(MAX_ROWS, nodes.length);
  place.cell = Math.max(LEAST_CELL, Math.min(cell, Math.floor((free * cell) / (row + cell) / count)));
  place.row = Math.max(LEAST_ROW, Math.min(row, Math.floor(free / count) - place.cell));
  return place;
}

// Shortens the names of nodes to fit beside the plots, and keeps them distinct.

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
