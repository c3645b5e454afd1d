/**
 * The leader of each shard over the window, on large screens: a row for each shard. Only here each node has a colour.
 */
import { formatDuration } from "../text/numbers.js";
import { element, pool, setAttribute, setPieces, setStyle, setText } from "../ui/dom.js";
import { hatch, prepare } from "../ui/draw.js";
import { theme } from "../ui/theme.js";
import { shardLabel } from "./label.js";

const MOST_ROW = 27;
const INSET = 4;
/** A narrower span is drawn without the leader's name. */
const NAMED_PX = 60;
const OUTSET = 20;

export class ShardHistory {
  /** The height that each shard needs. */
  static LEAST_ROW = 20;

  constructor(page, box) {
    this.page = page;
    this.box = box;
    this.node = box.appendChild(element("div", "shard-history"));
    this.canvas = this.node.appendChild(element("canvas", "", undefined, { "aria-hidden": "true" }));
    this.rows = this.node.appendChild(element("div"));
  }

  draw(model, changes) {
    const { page } = this;
    const { place, time } = page;
    const { shards, nodes, byNode, at } = model;
    const height = Math.max(ShardHistory.LEAST_ROW, Math.min(MOST_ROW, Math.floor(this.box.clientHeight / Math.max(1, shards.length))));
    this.legend = nodes.map((each) => [`node${(each.colour ?? -1) + 1}`, each.label]);
    const rows = pool(this.rows, shards.length, () => this.#makeRow());
    const [from, to] = time.range(place.width);
    const until = Math.min(to, page.knownUntil());
    const scale = (instant) => place.x + ((instant - from) / (to - from)) * place.width;
    const context = prepare(this.canvas, place.total + 2 * OUTSET, shards.length * height);
    context.translate(OUTSET, 0);
    context.font = `12px ${theme.font}`;
    context.textBaseline = "middle";
    shards.forEach((shard, index) => {
      const row = rows[index];
      const hasChanged = changes.before.has(shard.id) || (shard.changedAt ?? -Infinity) > from;
      row.shardId = shard.id;
      setStyle(row, "height", `${height}px`);
      setStyle(row, "lineHeight", `${height}px`);
      setAttribute(row, "data-shard", shard.id);
      setAttribute(row, "data-changed", hasChanged);
      setAttribute(row, "aria-pressed", page.selection.shard === shard.id);
      setAttribute(row, "title", shardLabel(shard, model));
      setText(row.children[0], `Shard ${shard.id}`);
      const age = hasChanged ? ` for ${formatDuration(Math.max(0, at - shard.since))}` : "";
      setPieces(row.children[1], shard.writes === "yes" ? [["text", byNode.get(shard.leader)?.label ?? ""], ["", age]] : [shard.writes === "no" ? ["red", "no writes"] : ["", "writes not known"]]);
      this.#paint(context, shard.id, { y: index * height, height, from, until, scale, byNode, hasChanged });
    });
  }

  #makeRow() {
    const row = element("button", "", [element("span"), element("span")], { type: "button" });
    row.addEventListener("click", () => this.page.openShard(row.shardId));
    return row;
  }

  #paint(context, id, { y, height, from, until, scale, byNode, hasChanged }) {
    const { leaders, writes } = this.page.store.clusterHistory.shards.get(id);
    leaders.between(from, until, (begin, end, { leader }) => {
      if (typeof leader !== "number") return;
      const [x, width] = [scale(begin), Math.max(3, scale(end) - scale(begin))];
      const node = byNode.get(leader);
      context.fillStyle = node?.colour === undefined ? theme.base : theme.node[node.colour];
      context.globalAlpha = hasChanged ? 0.42 : 0.22;
      context.fillRect(x, y + INSET, width - 1, height - 2 * INSET);
      context.globalAlpha = 1;
      context.fillRect(x, y + INSET, 3, height - 2 * INSET);
      if (width < NAMED_PX || !node) return;
      context.fillStyle = theme.text;
      context.fillText(node.label, x + 10, y + height / 2 + 1, width - 14);
    });
    paintWrites(context, writes, [from, until], scale, y + 1, height - 2);
  }
}

/** Mark the times in which a shard took no writes in red, and hatch those of which this is not known. */
export function paintWrites(context, changes, [from, until], scale, y, height) {
  changes?.between(from, until, (begin, end, { writes }) => {
    const box = [scale(begin), y, Math.max(3, scale(end) - scale(begin)), height];
    context.fillStyle = theme.red;
    if (writes === "no") context.fillRect(...box);
    else if (writes !== "yes") hatch(context, ...box, theme.hatch, 4);
  });
}
