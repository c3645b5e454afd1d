/** Finds the item of a picture that the pointer or the keyboard is at. Pure. */
import { clamp, sortedBy } from "../data/lists.js";

const distance = ({ from, to }, at) => Math.max(0, from - at, at - to);
const nearest = (items, at) => sortedBy(items, (item) => distance(item, at))[0];

/** The item that is nearest to `at`, within `withinMs`. A stop of writes is painted over the others, so it is first. */
export function itemAt(items, at, withinMs) {
  const near = items.filter((item) => distance(item, at) <= withinMs);
  return near.findLast((item) => item.stake) ?? nearest(near, at);
}

/** By key, how many rows and items it moves. */
export const MOVES = {
  ArrowUp: [-1, 0],
  ArrowDown: [1, 0],
  PageUp: [-10, 0],
  PageDown: [10, 0],
  ArrowLeft: [0, -1],
  ArrowRight: [0, 1],
};

const beside = (list, entry, by) => list[clamp(list.indexOf(entry) + by, 0, list.length - 1)];

/** The cursor `{row, item}` after a key of `MOVES`. In another row, it prefers the items of the same shard. */
export function moved(rows, { row, item }, key) {
  const [byRows, byItems] = MOVES[key];
  if (byItems) return { row, item: beside(row.items, item, byItems) };
  const next = beside(
    rows.filter((each) => each.items.length),
    row,
    byRows,
  );
  const ofShard = next.items.filter(({ span }) => span && span.shard === item.span?.shard);
  return cursorIn(next, (item.from + item.to) / 2, ofShard.length ? ofShard : next.items);
}

/** The cursor at the one of `items` that is nearest to a time. */
export const cursorIn = (row, at, items = row.items) => ({ row, item: itemAt(items, at, 0) ?? nearest(items, at) });

/** The same cursor in new rows; undefined if its row is gone. */
export function carriedOver(rows, { row, item }) {
  const same = rows.find(({ key, items }) => key === row.key && items.length);
  if (!same) return undefined;
  const isSame = ({ from, span, stake }) =>
    from === item.from && span?.shard === item.span?.shard && stake === item.stake;
  return { row: same, item: same.items.find(isSame) ?? nearest(same.items, item.from) };
}
