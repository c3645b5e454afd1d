/**
 * The sizes of the plots: nodes, shards and time line share one left edge and one width, and rows shrink to fit the
 * height. If that is not enough, the page scrolls. All sizes are CSS pixels. Those of fixed parts repeat what
 * `styles/cluster.css` and `styles/layout.css` set.
 */
import { clamp } from "../data/lists.js";
import { byId } from "./dom.js";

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
 * its row in the grid of shards. A large screen and a phone use these heights; on others they are fitted to the page.
 */
const LARGE = { gutter: 180, readouts: 176, row: 88, cell: 27 };
const USUAL = { gutter: 156, readouts: 128, row: 74, cell: 33 };
const SMALL = { gutter: 152, readouts: 0, row: 54, cell: 30 };
const PHONE = { gutter: 48, readouts: 0, row: 68, cell: 44 };
/** On a phone, the name and the value of a node are in a line of this height above its plot. */
const PHONE_NAME_LINE = 28;
/** The smallest size of the browser's window for `USUAL`, and for `LARGE`. */
const USUAL_WIDTH = 1_180;
const LARGE_WIDTH = 1_800;
const LARGE_HEIGHT = 1_200;
/** In a lower window, the page always scrolls. */
const LEAST_HEIGHT = 700;
/** The attribute of the document with which the page grows with its content. */
export const SCROLLS = "data-scrolls";
/** Few nodes use the free height for their plots, up to this. */
const MAX_ROW_HEIGHT = 140;
const MIN_ROW_HEIGHT = 44;
/** Above a picture, the rows of the nodes share this height. Lanes need so much room that rows can have one line. */
const ROWS_ABOVE_PICTURE = 132;
const THIN_ROW_HEIGHT = 26;
/** A row of one line has no axis, and no status below its name. */
export const isThin = (rowHeight) => rowHeight < 40;
const MIN_CELL_HEIGHT = 24;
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

/** Whether the page scrolls in this window whatever it shows. */
export const alwaysScrolls = (isPhone) => isPhone || innerHeight < LEAST_HEIGHT;
export const isPageScrolling = () => document.documentElement.hasAttribute(SCROLLS);

/** Return the height that the window has for nodes and shards, whether the page scrolls or not. */
export function heightInWindow() {
  return innerHeight - byId("header").offsetHeight - byId("timeline").offsetHeight;
}

/**
 * Return the sizes for this frame. The plots start at `x` and are `width` wide; `total` includes names and values.
 * @param {object} below what is below the nodes
 * @param {"lanes" | "heat"} [below.picture] its name, if it is a picture over time
 * @param {boolean} below.isTableChosen whether the user has chosen the table of shards
 */
export function measure(isPhone, nodes, shardCount, { picture, isTableChosen }) {
  const isLarge = innerWidth >= LARGE_WIDTH && innerHeight >= LARGE_HEIGHT;
  const screen = screenOf(isPhone, isLarge);
  const padding = screen === PHONE || screen === SMALL ? NARROW_PADDING : WIDE_PADDING;
  // On a phone, the story is between the parts of the cluster, which then has no box.
  const cluster = isPhone ? document.documentElement : byId("cluster");
  const total = cluster.clientWidth - padding;
  const width = Math.max(LEAST_PLOT_WIDTH, total - screen.gutter - screen.readouts);
  // The page may scroll because of the grid, so the scrollbar must not replace the grid by the table.
  const scrollbarWidth = innerWidth - byId("page").clientWidth;
  const areColumnsWideEnough = shardCount * SHARD_COLUMN <= width + scrollbarWidth;
  // Unless the page scrolls anyway, no size may grow with it: it would then continue to scroll without need.
  const height = alwaysScrolls(isPhone) ? cluster.clientHeight : heightInWindow();
  const sizes = {
    x: screen.gutter,
    width,
    total,
    height,
    row: screen.row,
    cell: screen.cell,
    nameLine: isPhone ? PHONE_NAME_LINE : 0,
    isPhone,
    isLarge,
    isPageScrolling: isPageScrolling(),
    /** Whether there is room for values at the right of the plots, or above them on a phone. */
    hasReadouts: isPhone || total > screen.gutter + width,
    hasGrid: !isPhone && nodes.length <= MAX_ROWS && areColumnsWideEnough,
    hasPicture: picture !== undefined,
    storyWidth: byId("story-body").clientWidth,
    shardsHeight: byId("shards").clientHeight,
  };
  if (isPhone || isLarge || !nodes.length) return sizes;
  if (picture) {
    const least = picture === "lanes" ? THIN_ROW_HEIGHT : MIN_ROW_HEIGHT;
    return { ...sizes, row: clamp(Math.floor(ROWS_ABOVE_PICTURE / nodes.length), least, screen.row) };
  }
  const hasTable = isTableChosen || !sizes.hasGrid;
  return { ...sizes, ...fittedHeights(sizes, nodes, hasTable) };
}

/** Return the heights `row` and `cell` with which nodes and shards fill the window. */
function fittedHeights({ row, cell }, nodes, hasTable) {
  let free = heightInWindow() - FIXED_HEIGHT;
  if (nodes.some((node) => node.isWatched)) free -= WATCHED_NOTE;
  const count = Math.min(MAX_ROWS, nodes.length);
  // The grid gets its usual share of the height, and the plots get the rest.
  const gridHeight = (free * cell) / (row + cell);
  const fittedCell = clamp(Math.floor(gridHeight / count), MIN_CELL_HEIGHT, cell);
  const shardsHeight = hasTable ? count * BAR + LEAST_TABLE : count * fittedCell;
  const maxRowHeight = hasTable ? row : MAX_ROW_HEIGHT;
  const fittedRow = clamp(Math.floor((free - shardsHeight) / count), MIN_ROW_HEIGHT, maxRowHeight);
  return { row: fittedRow, cell: fittedCell };
}
