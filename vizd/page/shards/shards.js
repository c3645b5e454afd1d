/**
 * The verdict and the leader of each shard. The available space decides the view: a grid, a history, cells, or a raster.
 */
import { unknownShards } from "../data/incidents.js";
import { formatCount } from "../text/numbers.js";
import { byId, element, rebuild, setAttribute, setHidden, setPieces } from "../ui/dom.js";
import { MAX_ROWS, SHARD_COLUMN } from "../ui/layout.js";
import { ShardCells } from "./cells.js";
import { ShardGrid } from "./grid.js";
import { ShardHistory } from "./history.js";
import { shardsOf, writesKeys } from "./label.js";
import { ShardRaster } from "./raster.js";

/** More shards have no room for their numbers. */
const MAX_CELLS = 96;

export class Shards {
  constructor(/** @type {Page} */ page) {
    this.page = page;
    const box = byId("shards-body");
    this.views = {
      grid: new ShardGrid(page, box),
      history: new ShardHistory(page, box),
      cells: new ShardCells(page, box),
      raster: new ShardRaster(page, box),
    };
  }

  draw(/** @type {Model} */ model) {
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

  /** The counts of the summary, each with the number of the step that reports it. */
  #drawNote({ shards }, { moved }, kind) {
    const { page } = this;
    const steps = page.incident?.steps ?? [];
    const stepOf = (ids) => {
      const isAbout = (step) => shardsOf(step).some((each) => ids.has(each));
      return steps.findLastIndex((each) => isAbout(each) && each.at_ms <= page.time.at) + 1;
    };
    const pieces = [];
    const note = (ids, text, className) => {
      const step = stepOf(ids);
      if (step) pieces.push([`number${steps[step - 1] === page.pointedStep ? ".pointed" : ""}`, String(step)]);
      pieces.push([className, text]);
    };
    const { summary } = page;
    const { total, with_writes: working, without_writes: stopped } = summary?.shards ?? {};
    const idsOf = (writes) => new Set(shards.filter((each) => each.writes === writes).map((each) => each.id));
    if (total === 0) pieces.push(["count", "no node has reported a shard"]);
    const all = total === 1 ? "it takes writes" : `all ${formatCount(total)} take writes`;
    if (total && working === total) pieces.push(["count", all]);
    if (stopped) note(idsOf("no"), `${formatCount(stopped)} without writes`, "red");
    const unknown = total && unknownShards(summary);
    if (unknown) note(idsOf("unknown"), `${formatCount(unknown)} not known`, "count");
    if (moved.size) note(new Set(moved.keys()), "new leaders", "count");
    setPieces(byId("shards-note"), ...pieces);
    const keys = [...(this.views[kind].legend ?? []), ...writesKeys(shards)].reverse();
    const key = ([className, text]) => element("span.key", [element(`i.${className}`), text]);
    rebuild(byId("shards-legend"), keys, () => keys.map(key));
  }
}

/** Leaders are lost at the time at which an incident begins, or at most so much earlier. */
const BEFORE_MS = 1;

/** By shard: who led it `before` the shown incident, and the new leader if it has `moved` at the shown time. */
function changesOf({ incident, store }, { at, shards }) {
  const changes = { before: new Map(), moved: new Map() };
  if (!incident || at < incident.from_ms) return changes;
  const own = new Set(incident.shards);
  for (const { id, leader } of shards) {
    if (!own.has(id)) continue;
    const before = store.clusterHistory.leadership(id, incident.from_ms - BEFORE_MS)?.value.leader;
    if (before === undefined || before === null || before === leader) continue;
    changes.before.set(id, before);
    if (leader !== null && leader !== undefined) changes.moved.set(id, leader);
  }
  return changes;
}
