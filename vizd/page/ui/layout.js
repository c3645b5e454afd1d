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
const SHARD_COLUMN = 23;
/** Headings, the lane of shards without writes, the axis, the numbers of the shards, and margins. */
const FIXED_HEIGHT = 12 + 24 + 4 + 28 + 26 + 12 + 24 + 6 + 20 + 14;
/** The line about what a watcher cannot see. */
const WATCHED_NOTE = 28;
const PADDING = 44;
const LARGE = { gutter: 180, readouts: 176, row: 88, cell: 27 };
const USUAL = { gutter: 156, readouts: 128, row: 74, cell: 33 };
const SMALL = { gutter: 152, readouts: 0, row: 54, cell: 30 };
const PHONE = { gutter: 124, readouts: 92, row: 40, cell: 44 };
/** The symbol of a node, and the axis between its name and the plot. */
const NAME_INSET = 18 + 44;
/** Few nodes use the free height for their plots, up to this. */
const MOST_ROW = 140;
const [LEAST_ROW, LEAST_CELL] = [44, 24];
/** The bar of a node; and two further bars, five rows of the table and its note. */
const [BAR, LEAST_TABLE] = [24, 2 * 24 + 5 * 25 + 36];

/** The plot begins at `x` and is `width` wide. `hasReadouts`: there is room for values at its right. */
export function measure(isPhone, nodes, shardCount) {
  const isLarge = innerWidth >= 1_800 && innerHeight >= 1_200;
  const { gutter, readouts, row, cell } = isPhone ? PHONE : isLarge ? LARGE : innerWidth >= 1_180 ? USUAL : SMALL;
  const cluster = byId("cluster");
  const total = cluster.clientWidth - (isPhone ? 32 : innerWidth >= 1_180 ? PADDING : 32);
  const [width, height] = [Math.max(60, total - gutter - readouts), cluster.clientHeight];
  const [hasReadouts, storyWidth, shardsHeight] = [
    total > gutter + width,
    byId("story-body").clientWidth,
    byId("shards").clientHeight,
  ];
  const hasGrid = !isPhone && nodes.length <= MAX_ROWS && shardCount * SHARD_COLUMN <= width;
  const place = {
    x: gutter,
    width,
    total,
    height,
    row,
    cell,
    isPhone,
    isLarge,
    hasReadouts,
    hasGrid,
    storyWidth,
    shardsHeight,
  };
  if (isPhone || isLarge || !nodes.length) return place;
  const free = place.height - FIXED_HEIGHT - (nodes.some((each) => each.isWatched) ? WATCHED_NOTE : 0);
  const count = Math.min(MAX_ROWS, nodes.length);
  place.cell = Math.max(LEAST_CELL, Math.min(cell, Math.floor((free * cell) / (row + cell) / count)));
  const shards = hasGrid ? count * place.cell : count * BAR + LEAST_TABLE;
  place.row = Math.max(LEAST_ROW, Math.min(hasGrid ? MOST_ROW : row, Math.floor((free - shards) / count)));
  return place;
}

/** Move sorted `items` so that their field `axis` is `pitch` apart, and from `first` to `last` if there is room. */
export function moveApart(items, axis, first, last, pitch) {
  for (const each of items) first = (each[axis] = Math.max(each[axis], first)) + pitch;
  for (const each of [...items].reverse()) last = (each[axis] = Math.min(each[axis], last)) - pitch;
}

let context;

/** The width of a bold text. @param {number} size px */
export function textWidth(text, size) {
  context ??= document.createElement("canvas").getContext("2d");
  context.font = `600 ${size}px ${theme.font}`;
  return context.measureText(text).width;
}

let fitted = { nodes: undefined, key: "", names: new Map() };

/** By node, its name as it fits beside the plots. The names stay distinct. */
export function fittedNames(/** @type {Page} */ { nodeLabels: { nodes }, place }) {
  const key = `${place.x}/${theme.version}`;
  if (fitted.nodes === nodes && fitted.key === key) return fitted.names;
  const titles = nodes.map((each) => each.title);
  const cut = cutDistinct(titles, place.x - NAME_INSET, (text) => textWidth(text, 13));
  fitted = { nodes, key, names: new Map(nodes.map(({ id }, index) => [id, cut[index]])) };
  return fitted.names;
}
