/**
 * The lane above the plots of the nodes. Each of its columns stacks the shares of the shards that took no writes, were
 * at risk, or were not known at that time. Lengths are CSS pixels.
 */
import { STAKE_WORDS } from "../data/stake.js";
import { paintStake } from "../ui/draw.js";

export const LANE_HEIGHT = 28;
const COLUMN_HEIGHT = 22;
const COLUMN_WIDTH = 3;
/** The columns stand on the line that is below the lane. */
const COLUMN_TOP = LANE_HEIGHT - 1 - COLUMN_HEIGHT;
/** The least height of a part of a column, so that one shard of many stays visible. */
const LEAST_PART = 5;
/** The worst first, which is at the bottom. */
const STAKES = Object.keys(STAKE_WORDS);

export function paintLane(context, /** @type {Plot} */ { x, width, from, to, until }, { stakeSpans, shards }) {
  const columns = Math.max(1, Math.floor(width / COLUMN_WIDTH));
  const counts = STAKES.map((stake) => stakeSpans.countByColumn(stake, from, to, columns));
  const pitch = width / columns;
  for (let column = 0; column < columns; column++) {
    const columnAt = from + ((to - from) * column) / columns;
    if (columnAt >= until) break;
    const left = Math.round(x + column * pitch);
    const right = Math.round(x + (column + 1) * pitch);
    // A shard whose verdict changes within the column counts twice. So the stack can be too high, and is then cut.
    let free = COLUMN_HEIGHT;
    STAKES.forEach((stake, index) => {
      const share = counts[index][column] / shards.size;
      if (!share || !free) return;
      const height = Math.min(free, Math.max(LEAST_PART, Math.round(share * COLUMN_HEIGHT)));
      free -= height;
      paintStake(context, stake, left, COLUMN_TOP + free, right - left, height);
    });
  }
}
