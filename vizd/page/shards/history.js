/**
 * The view of the shards on large screens: a row for each, with a bar for each leader that it has had in the window.
 * This is the only view that tells nodes apart by colour. Lengths are CSS pixels.
 */
import { FORGOTTEN, OMITTED } from "../data/cluster-history.js";
import { clamp } from "../data/lists.js";
import { STAKE_WORDS, isRed, stakeOf } from "../data/stake.js";
import { formatDuration } from "../text/numbers.js";
import { add, element, setAttribute, setPieces, setStyles, setText } from "../ui/dom.js";
import { LEAST_SPAN, faintly, fill, paintStake, prepareOutset, scaleOf } from "../ui/draw.js";
import { theme } from "../ui/theme.js";
import { showShards } from "./label.js";

const MOST_ROW = 27;
/** The space above and below a bar. */
const INSET = 4;
/** The solid edge at which a leader starts. */
const EDGE = 3;
/** The opacity of the bars: the shards whose leader has changed stand out. */
const CHANGED_ALPHA = 0.42;
const UNCHANGED_ALPHA = 0.22;
/** The space before and after the leader's name in a bar. */
const NAME_LEFT = 10;
const NAME_RIGHT = 4;
/** A narrower span is drawn without the leader's name. */
const NAMED_PX = 60;

export class ShardHistory {
  /** The height that each shard needs. */
  static LEAST_ROW = 20;
  /** `[className, text]` of the colour of each node. `draw` updates it. */
  legend = [];

  constructor(/** @type {Page} */ page, box) {
    this.page = page;
    this.box = box;
    this.root = add(box, "div.shard-history");
    this.canvas = add(this.root, "canvas");
    this.rows = add(this.root, "div");
  }

  draw(/** @type {Model} */ model, /** @type {LeaderChanges} */ { formerLeaders }) {
    const { page } = this;
    const { sizes, time } = page;
    const { shards, nodes, byNode } = model;
    const height = clamp(Math.floor(this.box.clientHeight / (shards.length || 1)), ShardHistory.LEAST_ROW, MOST_ROW);
    // The classes of the colours count from 1. A node without a colour gets `node0`.
    this.legend = nodes.map((node) => [`node${(node.colour ?? -1) + 1}`, node.label]);
    const [from, to] = time.range(sizes.width);
    const until = Math.min(to, page.knownUntil());
    const scale = scaleOf(from, to, sizes.width, sizes.x);
    const context = prepareOutset(this.canvas, sizes.total, shards.length * height);
    context.font = `12px ${theme.font}`;
    context.textBaseline = "middle";
    const createRow = () => element("button", [element("span"), element("span")]);
    showShards(this.rows, page, model, createRow, (row, shard, index) => {
      const [name, status] = row.children;
      const hasChanged = formerLeaders.has(shard.id) || (shard.changedAt ?? -Infinity) > from;
      setStyles(row, { height, lineHeight: height });
      setAttribute(row, "data-changed", hasChanged);
      setText(name, `Shard ${shard.id}`);
      setPieces(status, ...statusPieces(shard, model, hasChanged));
      this.#paint(context, shard.id, { y: index * height, height, from, until, scale, byNode, hasChanged });
    });
  }

  #paint(context, id, { y, height, from, until, scale, byNode, hasChanged }) {
    const { leaders, writes } = this.page.store.clusterHistory.shards.get(id);
    leaders.between(from, until, (start, end, { leader }) => {
      if (typeof leader !== "number") return;
      const x = scale(start);
      const width = Math.max(LEAST_SPAN, scale(end) - x);
      const node = byNode.get(leader);
      const colour = theme.node[node?.colour] ?? theme.base;
      const alpha = hasChanged ? CHANGED_ALPHA : UNCHANGED_ALPHA;
      faintly(context, alpha, () => fill(context, colour, x, y + INSET, width - 1, height - 2 * INSET));
      fill(context, colour, x, y + INSET, EDGE, height - 2 * INSET);
      if (width < NAMED_PX || !node) return;
      context.fillStyle = theme.text;
      context.fillText(node.label, x + NAME_LEFT, y + height / 2 + 1, width - NAME_LEFT - NAME_RIGHT);
    });
    paintWrites(context, writes, { from, until, scale, y: y + 1, height: height - 2 });
  }
}

/** The text at the right of a row: the problem of the shard, or its leader. */
function statusPieces(shard, { byNode, at }, hasChanged) {
  if (shard.writes !== "yes") {
    const stake = stakeOf(shard);
    const style = isRed(stake) ? "red" : "";
    return [[style, STAKE_WORDS[stake]]];
  }
  if (shard.problem) return [["amber", "in an incident"]];
  const leader = ["text", byNode.get(shard.leader)?.label ?? ""];
  if (!hasChanged) return [leader];
  const bound = shard.mayBeOlder ? "≥ " : "";
  return [leader, ` for ${bound}${formatDuration(at - shard.since)}`];
}

/** Mark the times in which a shard took no writes, was at risk, or was not known. `writes` are its verdicts. */
export function paintWrites(context, writes, { from, until, scale, y, height }) {
  writes?.between(from, until, (start, end, verdict) => {
    if (verdict.writes === "yes" || verdict.reason === FORGOTTEN) return;
    // The shard has not changed in the omitted time.
    if (verdict.reason === OMITTED && start === end) return;
    paintStake(context, stakeOf(verdict), scale(start), y, Math.max(LEAST_SPAN, scale(end) - scale(start)), height);
  });
}
