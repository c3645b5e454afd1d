/**
 * The sizes of the plots: nodes, shards and time line share one left edge and one width, and rows shrink to fit the
 * height. All are CSS pixels, and those of fixed parts repeat what the styles set.
 */
import { clamp } from "../data/lists.js";
import { cutDistinct } from "../text/names.js";
import { byId } from "./dom.js";
import { theme } from "./theme.js";

/** More nodes are drawn as a raster. */
export const MAX_ROWS = 8;
/** In the grid, the column of a shard needs this width for its number. */
const SHARD_COLUMN = 23;
/** All height that is not rows: two headings, the lane above the plots, the axis, the shards' numbers, and margins. */
const FIXED_HEIGHT = 170;
/** The height of the line about what a watcher cannot see. */
const WATCHED_NOTE = 28;
/** The padding at the left and the right together. */
const WIDE_PADDING = 44;
const NARROW_PADDING = 32;
const LEAST_PLOT_WIDTH = 60;
/**
 * By screen: the widths of the names left of a plot and of the values right of it; the heights of a node's plot and of
 * its row in the grid of shards.
 */
const LARGE = { gutter: 180, readouts: 176, row: 88, cell: 27 };
const USUAL = { gutter: 156, readouts: 128, row: 74, cell: 33 };
const SMALL = { gutter: 152, readouts: 0, row: 54, cell: 30 };
const PHONE = { gutter: 124, readouts: 92, row: 40, cell: 44 };
/** The least window for `USUAL`, and that for `LARGE`. */
const USUAL_WIDTH = 1_180;
const LARGE_WIDTH = 1_800;
const LARGE_HEIGHT = 1_200;
/** The name of a node shares the gutter with its symbol and with the axis of its plot. */
const SYMBOL_WIDTH = 18;
const AXIS_WIDTH = 44;
const NAME_FONT_SIZE = 13;
/** Few nodes use the free height for their plots, up to this. */
const MOST_ROW = 140;
const LEAST_ROW = 44;
const LEAST_CELL = 24;
/** The bar of a node above the table of shards. */
const BAR = 24;
export const TABLE_ROW = 25;
const TABLE_NOTE = 36;
/** Two further bars, five rows of the table and its note. */
const LEAST_TABLE = 2 * BAR + 5 * TABLE_ROW + TABLE_NOTE;

function screenOf(isPhone, isLarge) {
  if (isPhone) return PHONE;
  if (isLarge) return LARGE;
  return innerWidth >= USUAL_WIDTH ? USUAL : SMALL;
}

/** Return the sizes for this frame. The plots start at `x` and are `width` wide; `total` includes names and values. */
export function measure(isPhone, nodes, shardCount) {
  const isLarge = innerWidth >= LARGE_WIDTH && innerHeight >= LARGE_HEIGHT;
  const screen = screenOf(isPhone, isLarge);
  const padding = screen === PHONE || screen === SMALL ? NARROW_PADDING : WIDE_PADDING;
  const cluster = byId("cluster");
  const total = cluster.clientWidth - padding;
  const width = Math.max(LEAST_PLOT_WIDTH, total - screen.gutter - screen.readouts);
  const sizes = {
    x: screen.gutter,
    width,
    total,
    height: cluster.clientHeight,
    row: screen.row,
    cell: screen.cell,
    isPhone,
    isLarge,
    /** Whether there is room for values at the right of the plots. */
    hasReadouts: total > screen.gutter + width,
    hasGrid: !isPhone && nodes.length <= MAX_ROWS && shardCount * SHARD_COLUMN <= width,
    storyWidth: byId("story-body").clientWidth,
    shardsHeight: byId("shards").clientHeight,
  };
  if (isPhone || isLarge || !nodes.length) return sizes;
  return { ...sizes, ...fittedHeights(sizes, nodes) };
}

/** Return the heights `row` and `cell` with which nodes and shards fill the page. */
function fittedHeights({ height, row, cell, hasGrid }, nodes) {
  let free = height - FIXED_HEIGHT;
  if (nodes.some((node) => node.isWatched)) free -= WATCHED_NOTE;
  const count = Math.min(MAX_ROWS, nodes.length);
  // The grid gets its usual share of the height, and the plots get the rest.
  const gridHeight = (free * cell) / (row + cell);
  const fittedCell = clamp(Math.floor(gridHeight / count), LEAST_CELL, cell);
  const shardsHeight = hasGrid ? count * fittedCell : count * BAR + LEAST_TABLE;
  const mostRow = hasGrid ? MOST_ROW : row;
  const fittedRow = clamp(Math.floor((free - shardsHeight) / count), LEAST_ROW, mostRow);
  return { row: fittedRow, cell: fittedCell };
}

/**
 * Change the coordinate `axis` of sorted `items` so that they are at least `pitch` apart, and from `first` to `last`.
 * Those for which there is no room end up before `first`.
 */
export function moveApart(items, axis, first, last, pitch) {
  let least = first;
  for (const item of items) {
    item[axis] = Math.max(item[axis], least);
    least = item[axis] + pitch;
  }
  let most = last;
  for (const item of items.toReversed()) {
    item[axis] = Math.min(item[axis], most);
    most = item[axis] - pitch;
  }
}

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

/** By node, its name as it fits beside the plots. The names stay distinct. */
export function fittedNames(/** @type {Page} */ { nodeLabels: { nodes }, sizes }) {
  const key = `${sizes.x}/${theme.version}`;
  if (fitted.nodes === nodes && fitted.key === key) return fitted.names;
  const titles = nodes.map((node) => node.title);
  const cut = cutDistinct(titles, sizes.x - SYMBOL_WIDTH - AXIS_WIDTH, nameWidth);
  fitted = { nodes, key, names: new Map(nodes.map(({ id }, index) => [id, cut[index]])) };
  return fitted.names;
}
