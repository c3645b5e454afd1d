/**
 * The shards as cells with their number and their leader: on phones, and if there are more shards or nodes than a grid
 * has room for.
 */
import { element, pool, setAttribute, setStyle, setText } from "../ui/dom.js";
import { shardLabel, shardState } from "./label.js";

const PHONE_COLUMNS = 8;
const CELL_WIDTH = 62;
/** Lower cells have room for the number only. */
const [GAP, MOST_HEIGHT, LEAST_HEIGHT] = [4, 44, 20];

export class ShardCells {
  constructor(page, box) {
    this.page = page;
    this.node = box.appendChild(element("div", "cells"));
    this.box = box;
  }

  draw(model, { moved }) {
    const { page } = this;
    const { place, selection } = page;
    const { shards, byNode } = model;
    const columns = place.isPhone ? PHONE_COLUMNS : Math.max(1, Math.floor(place.total / CELL_WIDTH));
    const rows = Math.max(1, Math.ceil(shards.length / columns));
    const room = (this.box.clientHeight + GAP) / rows - GAP;
    const height = place.isPhone ? MOST_HEIGHT : Math.max(LEAST_HEIGHT, Math.min(MOST_HEIGHT, Math.floor(room)));
    const pointed = new Set(page.pointedStep?.subject.shards ?? [page.pointedStep?.subject.shard]);
    setStyle(this.node, "gridTemplateColumns", `repeat(${columns}, minmax(0, 1fr))`);
    setStyle(this.node, "gridAutoRows", `${height}px`);
    setAttribute(this.node, "data-low", height < 36);
    const cells = pool(this.node, shards.length, () => this.#makeCell());
    shards.forEach((shard, index) => {
      const cell = cells[index];
      const [, id, leader] = cell.children;
      const node = byNode.get(shard.leader);
      cell.shardId = shard.id;
      setText(id, String(shard.id));
      setText(leader, shard.leader === null ? "none" : (node?.label ?? (shard.leader === undefined ? "?" : String(shard.leader))));
      setAttribute(cell, "data-shard", shard.id);
      setAttribute(cell, "data-state", shardState(shard, moved.has(shard.id)));
      setAttribute(cell, "data-led", node !== undefined && (node.id === selection.node || node.id === page.pointedNode));
      setAttribute(cell, "data-pointed", pointed.has(shard.id));
      setAttribute(cell, "aria-pressed", selection.shard === shard.id);
      setAttribute(cell, "title", shardLabel(shard, model));
    });
  }

  #makeCell() {
    const cell = element("button", "cell", [element("span", "unseen", "Shard "), element("b"), element("span", "leader")], { type: "button" });
    cell.addEventListener("click", () => this.page.openShard(cell.shardId));
    return cell;
  }
}
