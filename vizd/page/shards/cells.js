/**
 * The shards as cells with their number and their leader: on phones, and if there are more shards or nodes than a grid
 * has room for.
 */
import { clamp } from "../data/lists.js";
import { add, setAttribute, setAttributes, setStyles, setTexts } from "../ui/dom.js";
import { shardState, shardsOf, showShards } from "./label.js";

const PHONE_COLUMNS = 8;
const CELL_WIDTH = 62;
/** Lower cells have room for the number only. */
const [GAP, MOST_HEIGHT, LEAST_HEIGHT] = [4, 44, 20];

export class ShardCells {
  constructor(/** @type {Page} */ page, box) {
    this.page = page;
    this.node = add(box, "div.cells");
    this.box = box;
  }

  draw(/** @type {Model} */ model, { moved }) {
    const { page } = this;
    const { place, selection } = page;
    const { shards, byNode } = model;
    const columns = place.isPhone ? PHONE_COLUMNS : Math.max(1, Math.floor(place.total / CELL_WIDTH));
    const rows = Math.max(1, Math.ceil(shards.length / columns));
    const room = (this.box.clientHeight + GAP) / rows - GAP;
    const height = place.isPhone ? MOST_HEIGHT : clamp(Math.floor(room), LEAST_HEIGHT, MOST_HEIGHT);
    const pointed = new Set(shardsOf(page.pointedStep));
    setStyles(this.node, { gridTemplateColumns: `repeat(${columns}, minmax(0, 1fr))`, gridAutoRows: height });
    setAttribute(this.node, "data-low", height < 36);
    showShards(this.node, page, model, "button.cell span.unseen b span.leader", (cell, shard) => {
      const { id, leader } = shard;
      const node = byNode.get(leader);
      setTexts(cell, "Shard ", String(id), leader === null ? "none" : (node?.label ?? String(leader ?? "?")));
      setAttributes(cell, { "data-state": shardState(shard, moved.has(id)), "data-pointed": pointed.has(id) });
      setAttribute(cell, "data-led", node !== undefined && (leader === selection.node || leader === page.pointedNode));
    });
  }
}
