/**
 * The parts of a node's story about its storage: the levels with their heat, and the caches. Their state is in the
 * store; the earlier hit ratios are requested here.
 */
import { clamp, sortedBy } from "../data/lists.js";
import { hitRatiosOf } from "../data/storage.js";
import { Latest, Refresh } from "../net/requests.js";
import { formatPercent } from "../text/numbers.js";
import { add, element, part, setHidden, setPieces, setText, showEach } from "../ui/dom.js";
import { fill, prepare } from "../ui/draw.js";
import { theme } from "../ui/theme.js";
import { paintSpark } from "./spark.js";

/** At most this many storage levels are listed. */
const MAX_LEVELS = 7;
/** The limit for one answer with the events of caches. It is enough for their curves. */
const MAX_EVENTS = 600;
const REFRESH_MS = 10_000;
/** In pixels: the strip with the heat of a level's slots, and the widest cell in it. */
const HEAT_WIDTH = 168;
const HEAT_HEIGHT = 20;
const MAX_CELL = 21;
/** Cells of at most this width have only half a pixel between them. */
const NARROW_CELL = 6;
const SPARK_WIDTH = 60;
/** The plot of a cache shows at most this time. */
const HISTORY_MS = 5 * 60_000;

export class NodeStorage {
  #latest = new Latest("cache history");
  #refresh = new Refresh(REFRESH_MS, this.#latest);
  /** The node that is shown, and the result of `hitRatiosOf` for it. */
  #id;
  #history = new Map();

  constructor(/** @type {Page} */ page, parent) {
    this.page = page;
    this.levels = part(parent, "Storage levels");
    this.levelRows = add(this.levels.body, "ul.levels");
    const shades = [0, 1, 2, 3, 4, 5].map((shade) => element(`i.heat${shade}`));
    const ramp = element("span.ramp", shades);
    this.heatNote = add(this.levels.body, "p.heat-legend", ["Keys are used: rarely ", ramp, " often"]);
    this.caches = part(parent, "Caches");
  }

  draw(/** @type {Model} */ { byNode }, id) {
    const { store, time } = this.page;
    if (id !== this.#id) this.#history = new Map();
    this.#id = id;
    if (time.isKnown) this.#refresh.runIfDue(() => this.#request(id), id, time);
    if (this.#refresh.isBehind) this.#history.clear();

    const node = byNode.get(id);
    if (!node) {
      for (const section of [this.levels, this.caches]) setHidden(section.root, true);
      return;
    }
    const storage = store.storages.get(id);
    this.#drawLevels(node, storage);
    this.#drawCaches(storage);
  }

  #drawLevels(node, storage) {
    const note = storage?.isComplete ? "" : this.page.fetches.storages.whyMissing(node.id);
    setText(this.levels.note, note);
    setHidden(this.heatNote, !storage?.levels.size);
    const levels = sortedBy(storage?.levels.keys() ?? [], Number).slice(0, MAX_LEVELS);
    setHidden(this.levels.root, node.isWatched || (!levels.length && !note));
    const createRow = () => element("li", [element("span"), element("canvas")]);
    showEach(this.levelRows, levels, createRow, (row, level) => {
      const [name, canvas] = row.children;
      setText(name, `Level ${level}`);
      paintHeat(canvas, storage.heatOf(level));
    });
  }

  #drawCaches(storage) {
    const names = [...(storage?.caches.keys() ?? [])].sort();
    setHidden(this.caches.root, !names.length);
    const createRow = () => element("p.change", [element("span"), element("canvas"), element("span.value")]);
    showEach(this.caches.body, names, createRow, (row, name) => {
      const [label, canvas, value] = row.children;
      setText(label, name);
      paintSpark(canvas, SPARK_WIDTH, this.#history.get(name) ?? []);
      setPieces(value, ["b", formatPercent(storage.caches.get(name) * 100)], " hit rate");
    });
  }

  /** Request the hit ratios of the last minutes before the shown time. */
  async #request(id) {
    const { page } = this;
    // A range does not include its end.
    const to = Math.ceil(page.time.at) + 1;
    const query = { types: "cache", nodes: id, from: Math.max(0, to - HISTORY_MS), to, last: MAX_EVENTS };
    const answer = await this.#latest.ask("api/history", query);
    if (!answer) return;
    this.#history = hitRatiosOf(answer.batches);
    page.changed();
  }
}

/** A cell for each slot. */
function paintHeat(canvas, heats) {
  const pitch = Math.min(MAX_CELL, HEAT_WIDTH / heats.length);
  const gap = pitch > NARROW_CELL ? 1 : 0.5;
  const hottest = theme.heat.length - 1;
  const context = prepare(canvas, HEAT_WIDTH, HEAT_HEIGHT);
  heats.forEach((heat, slot) => {
    // A slot that was not reported has NaN, and is drawn as cold.
    const shade = clamp(Math.round(heat * hottest) || 0, 0, hottest);
    fill(context, theme.heat[shade], slot * pitch, 0, Math.max(1, pitch - gap), HEAT_HEIGHT);
  });
}
