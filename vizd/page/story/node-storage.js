/**
 * The parts of a node's story about its storage: the levels with their heat and compactions, the caches, and the
 * engines. Their state is in the store; what they have done in the last minutes is requested here.
 */
import { readEngines, writeAmplification } from "../data/engines.js";
import { clamp } from "../data/lists.js";
import { OWN_ENGINE } from "../data/storage.js";
import { Latest, Refresh } from "../net/requests.js";
import { UNKNOWN, formatBytes, formatDuration, formatPercent } from "../text/numbers.js";
import { add, createValueRow, element, part, setHidden, setPieces, setText, showEach } from "../ui/dom.js";
import { fill, prepare } from "../ui/draw.js";
import { theme } from "../ui/theme.js";
import { paintSpark } from "./spark.js";

/** The number of storage levels that are listed. */
const MIN_LEVELS = 4;
const MAX_LEVELS = 7;
const MAX_ENGINES = 8;
/** The limit for one answer with storage events. */
const MAX_EVENTS = 5_000;
const REFRESH_MS = 10_000;
/** In pixels: the strip with the heat of a level's slots, and the widest cell in it. */
const HEAT_WIDTH = 168;
const HEAT_HEIGHT = 20;
const MAX_CELL = 21;
/** Cells of at most this width have only half a pixel between them. */
const NARROW_CELL = 6;
const SPARK_WIDTH = 60;
const NO_HISTORY = { engines: [], caches: new Map() };

export class NodeStorage {
  #latest = new Latest();
  #refresh = new Refresh(REFRESH_MS, this.#latest);
  /** The node that is shown, and what `readEngines` has made of its last storage events. */
  #id;
  #history = NO_HISTORY;

  constructor(/** @type {Page} */ page, parent) {
    this.page = page;
    this.levels = part(parent, "Storage levels");
    this.levelRows = add(this.levels.body, "ul.levels");
    const shades = [0, 1, 2, 3, 4, 5].map((shade) => element(`i.heat${shade}`));
    const ramp = element("span.ramp", shades);
    this.heatNote = add(this.levels.body, "p.heat-legend", ["Keys are used: rarely ", ramp, " often"]);
    this.caches = part(parent, "Caches");
    this.engines = part(parent, "Engines", "write amplification");
  }

  draw(/** @type {Model} */ { byNode, at }, id) {
    const { store, time } = this.page;
    if (id !== this.#id) this.#history = NO_HISTORY;
    this.#id = id;
    this.#refresh.runIfDue(() => this.#request(id), id, time);

    const node = byNode.get(id);
    if (!node) {
      for (const section of [this.levels, this.caches, this.engines]) setHidden(section.root, true);
      return;
    }
    const storage = store.storages.get(id);
    setHidden(this.levels.root, node.isWatched);
    this.#drawLevels(node, storage, at);
    this.#drawCaches(storage);
    this.#drawEngines(storage, at);
  }

  #drawLevels(node, storage, at) {
    const count = storage?.isComplete ? clamp(storage.deepest + 1, MIN_LEVELS, MAX_LEVELS) : 0;
    const note = storage?.isComplete ? "" : this.page.fetches.storages.whyMissing(node.id);
    setText(this.levels.note, note);
    setHidden(this.heatNote, !storage?.levels.size);
    const levels = [...Array(count).keys()];
    const createRow = () => element("li", [element("span"), element("canvas"), element("span.text")]);
    showEach(this.levelRows, levels, createRow, (row, level) => {
      const [name, canvas, text] = row.children;
      const heats = storage.heatOf(level);
      setText(name, `Level ${level}`);
      setHidden(canvas, !heats.length);
      if (heats.length) paintHeat(canvas, heats);
      const [compaction] = storage.compactionsOf(level, at);
      if (level === 0 && node.stall) setPieces(text, ["amber", stallText(node.stall)]);
      else if (compaction) setPieces(text, compactionText(compaction));
      else if (level === 0 && !heats.length) setPieces(text, "no stall");
      else setPieces(text);
    });
  }

  #drawCaches(storage) {
    const names = [...(storage?.caches.keys() ?? [])].sort();
    setHidden(this.caches.root, !names.length);
    const createRow = () => element("p.change", [element("span"), element("canvas"), element("span.value")]);
    showEach(this.caches.body, names, createRow, (row, name) => {
      const [label, canvas, value] = row.children;
      setText(label, name);
      paintSpark(canvas, SPARK_WIDTH, this.#history.caches.get(name) ?? []);
      setPieces(value, ["b", formatPercent(storage.caches.get(name) * 100)], " hit rate");
    });
  }

  #drawEngines(storage, at) {
    const { engines } = this.#history;
    const byShard = new Map(engines.map((engine) => [engine.shard, engine]));
    const running = storage?.runningCompactions(at) ?? [];
    // Those that compact come first.
    const all = new Set([...running.map((compaction) => compaction.shard), ...byShard.keys()]);
    const shards = [...all].slice(0, MAX_ENGINES);
    setHidden(this.engines.root, !shards.length);
    showEach(this.engines.body, shards, createValueRow, (row, shard) => {
      const [text, value] = row.children;
      const engine = byShard.get(shard);
      const name = shard === OWN_ENGINE ? "Own engine" : `Shard ${shard}`;
      const own = running.filter((compaction) => compaction.shard === shard);
      const activity = own.map((compaction) => activityText(compaction, engine, at)).join("; ");
      const amplification = engine?.flushed ? `${writeAmplification(engine).toFixed(1)}×` : UNKNOWN;
      setPieces(text, ["text", name], activity && ` ${activity}`);
      setText(value, amplification);
    });
  }

  /** Request the storage events of the last minutes before the shown time. */
  async #request(id) {
    const { page } = this;
    // A range does not include its end.
    const to = Math.ceil(page.time.at) + 1;
    const query = { types: "lsm,compaction,cache", nodes: id, to, limit: MAX_EVENTS };
    const answer = await this.#latest.askNewest(query, page.oldestAt);
    if (!answer) return;
    this.#history = readEngines(answer.batches, id);
    page.changed();
  }
}

function stallText({ shard, files, threshold }) {
  const subject = shard === undefined ? "writes" : `writes to shard ${shard}`;
  return `${subject} wait: ${files} files, limit ${threshold}`;
}

function compactionText({ phase, pct }) {
  if (phase === "queued") return "compaction queued";
  return pct === undefined ? "compacting" : `compacting, ${formatPercent(pct)}`;
}

/** What an engine does, with the size of its last compaction of the same level. */
function activityText({ level, since }, engine, at) {
  const text = `compacts level ${level} for ${formatDuration(at - since)}`;
  const size = engine?.sizes.get(level);
  return size ? `${text}, last time ${formatBytes(size)}` : text;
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
