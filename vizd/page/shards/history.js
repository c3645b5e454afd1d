/**
 * The leader of each shard over the window, on large screens: a row for each shard. Only here each node has a colour.
 */
import { clamp } from "../data/lists.js";
import { STAKE_WORDS, isRed, stakeOf } from "../data/stake.js";
import { formatDuration } from "../text/numbers.js";
import { add, setAttribute, setPieces, setStyles, setTexts } from "../ui/dom.js";
import { faintly, fill, paintStake, prepareOutset, scaleOf } from "../ui/draw.js";
import { theme } from "../ui/theme.js";
import { showShards } from "./label.js";

const MOST_ROW = 27;
const INSET = 4;
/** A narrower span is drawn without the leader's name. */
const NAMED_PX = 60;

export class ShardHistory {
  /** The height that each shard needs. */
  static LEAST_ROW = 20;

  constructor(/** @type {Page} */ page, box) {
    this.page = page;
    this.box = box;
    this.node = add(box, "div.shard-history");
    this.canvas = add(this.node, "canvas");
    this.rows = add(this.node, "div");
  }

  draw(/** @type {Model} */ model, changes) {
    const { page } = this;
    const { place, time } = page;
    const { shards, nodes, byNode, at } = model;
    const height = clamp(Math.floor(this.box.clientHeight / (shards.length || 1)), ShardHistory.LEAST_ROW, MOST_ROW);
    this.legend = nodes.map((each) => [`node${(each.colour ?? -1) + 1}`, each.label]);
    const [from, to] = time.range(place.width);
    const until = Math.min(to, page.knownUntil());
    const scale = scaleOf(from, to, place.width, place.x);
    const context = prepareOutset(this.canvas, place.total, shards.length * height);
    context.font = `12px ${theme.font}`;
    context.textBaseline = "middle";
    showShards(this.rows, page, model, "button span span", (row, shard, index) => {
      const hasChanged = changes.before.has(shard.id) || (shard.changedAt ?? -Infinity) > from;
      setStyles(row, { height, lineHeight: height });
      setAttribute(row, "data-changed", hasChanged);
      setTexts(row, `Shard ${shard.id}`);
      const age = hasChanged && ` for ${formatDuration(at - shard.since)}`;
      if (shard.writes === "yes" && shard.problem) setPieces(row.children[1], ["amber", "in an incident"]);
      else if (shard.writes === "yes") setPieces(row.children[1], ["text", byNode.get(shard.leader)?.label ?? ""], age);
      else setPieces(row.children[1], [isRed(stakeOf(shard)) ? "red" : "", STAKE_WORDS[stakeOf(shard)]]);
      this.#paint(context, shard.id, { y: index * height, height, from, until, scale, byNode, hasChanged });
    });
  }

  #paint(context, id, { y, height, from, until, scale, byNode, hasChanged }) {
    const { leaders, writes } = this.page.store.clusterHistory.shards.get(id);
    leaders.between(from, until, (begin, end, { leader }) => {
      if (typeof leader !== "number") return;
      const [x, width] = [scale(begin), Math.max(3, scale(end) - scale(begin))];
      const node = byNode.get(leader);
      const colour = theme.node[node?.colour] ?? theme.base;
      faintly(context, hasChanged ? 0.42 : 0.22, () =>
        fill(context, colour, x, y + INSET, width - 1, height - 2 * INSET),
      );
      fill(context, colour, x, y + INSET, 3, height - 2 * INSET);
      if (width < NAMED_PX || !node) return;
      context.fillStyle = theme.text;
      context.fillText(node.label, x + 10, y + height / 2 + 1, width - 14);
    });
    paintWrites(context, writes, from, until, scale, y + 1, height - 2);
  }
}

/** Mark the times in which a shard took no writes, was at risk, or was not known. */
export function paintWrites(context, changes, from, until, scale, y, height) {
  changes?.between(from, until, (begin, end, verdict) => {
    if (verdict.writes === "yes") return;
    paintStake(context, stakeOf(verdict), scale(begin), y, Math.max(3, scale(end) - scale(begin)), height);
  });
}
