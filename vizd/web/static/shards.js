/**
 * The leader of each shard. The available space decides the view: a grid, a history, cells, or a raster.
 */
import { byId, element, setAttribute, setHidden, setPieces } from "./dom.js";
import { MAX_ROWS, SHARD_COLUMN } from "./measures.js";
import { formatCount } from "./numbers.js";
import { ShardCells } from "./shardcells.js";
import { changesOf } from "./shardchanges.js";
import { ShardGrid } from "./shardgrid.js";
import { ShardHistory } from "./shardhistory.js";
import { ShardRaster } from "./shardraster.js";

/** More shards have no room for their numbers. */
const MAX_CELLS = 96;

export class Shards {
  constructor(page) {
    this.page = page;
    const box = byId("shards-body");
    this.views = { grid: new ShardGrid(page, box), history: new ShardHistory(page, box), cells: new ShardCells(page, box), raster: new ShardRaster(page, box) };
  }

  draw(model) {
    const changes = changesOf(this.page, model);
    const kind = this.#kind(model);
    setAttribute(byId("shards"), "data-view", kind);
    for (const [name, view] of Object.entries(this.views)) setHidden(view.node, name !== kind);
    this.views[kind].draw(model, changes);
    this.#drawNote(model, changes, kind);
  }

  #kind({ shards, nodes }) {
    const { place } = this.page;
    if (shards.length > MAX_CELLS) return "raster";
    if (place.isPhone || nodes.length > MAX_ROWS) return "cells";
    const rowsHeight = 70 + nodes.length * place.row;
    if (place.isLarge && place.height - rowsHeight - 60 >= shards.length * ShardHistory.LEAST_ROW) return "history";
    return shards.length * SHARD_COLUMN <= place.width ? "grid" : "cells";
  }

  /** How many shards have no leader or a new one, each with the number of the step that reports it. */
  #drawNote({ shards, leaderless }, { moved }, kind) {
    const { page } = this;
    const steps = page.incident?.steps ?? [];
    const stepOf = (ids) => {
      const isAbout = ({ subject }) => (subject.shards ?? [subject.shard]).some((each) => ids.has(each));
      return steps.findLastIndex((each) => isAbout(each) && each.at_ms <= page.time.at) + 1;
    };
    const pieces = [];
    const add = (ids, text, className) => {
      const step = stepOf(ids);
      if (step) pieces.push([`number${steps[step - 1] === page.pointedStep ? " pointed" : ""}`, String(step)]);
      pieces.push([className, text]);
    };
    if (leaderless.length) add(new Set(leaderless.map((each) => each.id)), `${formatCount(leaderless.length)} without leader`, "red");
    if (moved.size) add(new Set(moved.keys()), `${formatCount(moved.size)} with a new leader`, "count");
    const unknown = shards.filter((each) => each.leader === undefined).length;
    if (!shards.length) pieces.push(["count", "no shard has reported a leader"]);
    else if (!pieces.length && !unknown) pieces.push(["count", shards.length === 1 ? "it has a leader" : `all ${formatCount(shards.length)} have a leader`]);
    else if (unknown) pieces.push(["count", `${formatCount(unknown)} of ${formatCount(shards.length)} without a known leader`]);
    setPieces(byId("shards-note"), pieces);
    const legend = byId("shards-legend");
    const keys = this.views[kind].legend ?? [];
    const shown = JSON.stringify(keys);
    if (legend.dataset.shown === shown) return;
    legend.dataset.shown = shown;
    legend.replaceChildren(...keys.toReversed().map(([className, text]) => element("span", "key", [element("i", className), text])));
  }
}
