/**
 * One node in the story, or two side by side: its disk, its storage engines and caches, and its incidents.
 */
import { readEngines, writeAmplification } from "../data/storage.js";
import { Latest } from "../net/api.js";
import { newestPage } from "../net/newest-page.js";
import { paintSpark } from "../nodes/row-plot.js";
import { formatBytes, formatDuration, formatMs, formatPercent, formatShards } from "../text/numbers.js";
import { element, panelHeading, part, pool, rebuild, setAttribute, setHidden, setPieces, setText } from "../ui/dom.js";
import { prepare } from "../ui/draw.js";
import { heatColour, theme } from "../ui/theme.js";
import { drawIncidentRows } from "./incident.js";

const DISK_MS = 5 * 60_000;
const HOUR_MS = 3_600_000;
const MAX_LEVELS = 7;
const MAX_ENGINES = 8;
const MAX_INCIDENTS = 5;
const MAX_EVENTS = 5_000;
const REFRESH_MS = 10_000;
const [HEAT_HEIGHT, SPARK] = [20, [60, 16]];
const PERCENT = 100;

export class NodeStory {
  constructor(page) {
    this.page = page;
    this.views = [new OneNode(page), new OneNode(page)];
    this.node = element("div", "nodes-open", this.views.map((each) => each.node));
    this.node.dataset.part = "node";
  }

  draw(model) {
    const { node, secondNode } = this.page.selection;
    setAttribute(this.node, "data-two", secondNode !== undefined);
    [node, secondNode].forEach((id, index) => {
      const view = this.views[index];
      setHidden(view.node, id === undefined);
      if (id !== undefined) view.draw(model, id);
    });
  }
}

class OneNode {
  #latest = new Latest();
  #asked = { key: "", at: -Infinity };
  #history = { engines: [], caches: new Map() };

  constructor(page) {
    this.page = page;
    this.heading = panelHeading(page);
    this.disk = part("Disk");
    this.levels = part("Storage levels");
    this.levelRows = this.levels.body.appendChild(element("ul", "levels"));
    this.heatNote = this.levels.body.appendChild(element("p", "heat-legend", ["Keys are used: rarely ", element("span", "ramp", [0, 1, 2, 3, 4, 5].map((each) => element("i", `heat${each}`))), " often"]));
    this.caches = part("Caches");
    this.engines = part("Engines");
    this.incidents = part("Incidents");
    this.incidents.note.textContent = "last 60 min";
    this.incidentList = this.incidents.body.appendChild(element("ul", "incidents"));
    this.node = element("div", "", [this.heading, this.disk, this.levels, this.caches, this.engines, this.incidents].map((each) => each.node));
  }

  draw(model, id) {
    const { page } = this;
    const node = model.byNode.get(id);
    const storage = page.store.storages.get(id);
    setText(this.heading.title, node?.title ?? `Node ${id}`);
    this.#request(id);
    for (const each of [this.disk, this.levels, this.caches, this.engines, this.incidents]) setHidden(each.node, !node);
    if (!node) {
      setText(this.heading.second, "The log has nothing about this node.");
      return;
    }
    const replicas = model.shards.filter((each) => each.leader !== id && each.replicas.includes(id)).length;
    const since = node.since === undefined ? "" : ` for ${formatDuration(Math.max(0, model.at - node.since))}`;
    setText(this.heading.second, `${node.look.word}${since}, leads ${formatShards(node.leads)}${replicas ? `, has replicas of ${replicas} more` : ""}`);
    this.#drawDisk(node, model.at);
    this.#drawLevels(node, storage, model.at);
    this.#drawCaches(storage);
    this.#drawEngines(storage, model.at);
    const incidents = page.store.incidents.newestFirst().filter((each) => each.nodes.includes(id) && each.from_ms <= model.at && each.from_ms > model.at - HOUR_MS);
    setHidden(this.incidents.node, !incidents.length);
    drawIncidentRows(this.incidentList, incidents.slice(0, MAX_INCIDENTS), page);
  }

  #drawDisk(node, at) {
    const { series, fsyncLimitMs } = this.page.store;
    const of = (field) => series.values(node.id, field, at - DISK_MS, at).sort((one, other) => one - other);
    const middle = (values) => values[values.length >> 1];
    const p99 = middle(of("p99"));
    const rows = [
      ["fsync p50", formatMs(middle(of("p50"))), ""],
      ["fsync p99", formatMs(p99), p99 > fsyncLimitMs ? "amber" : ""],
      ["slowest fsync", formatMs(of("max").at(-1)), ""],
      ["write pressure", `${formatPercent(node.pressure * PERCENT)}${node.limit === undefined ? "" : ` of ${formatPercent(node.limit * PERCENT)}`}`, node.isPressed ? "amber" : ""],
    ];
    setText(this.disk.note, `last ${formatDuration(Math.min(DISK_MS, this.page.time.widthMs))}`);
    drawValues(this.disk.body, rows);
  }

  #drawLevels(node, storage, at) {
    const count = storage?.isComplete ? Math.min(MAX_LEVELS, Math.max(4, storage.deepest + 1)) : 0;
    setText(this.levels.note, storage?.isComplete ? "" : "loading");
    setHidden(this.heatNote, !storage?.levels.size);
    const rows = pool(this.levelRows, count, () => element("li", "", [element("span"), element("canvas", "", undefined, { "aria-hidden": "true" }), element("span", "text")]));
    for (let level = 0; level < count; level++) {
      const [name, canvas, text] = rows[level].children;
      const heats = storage.heatOf(level);
      setText(name, `Level ${level}`);
      setHidden(canvas, !heats.length);
      if (heats.length) paintHeat(canvas, heats);
      const stall = level === 0 && node.stall ? [["amber", `writes wait: ${node.stall.files} files, limit ${node.stall.threshold}`]] : [];
      const [doing] = storage.compactionsOf(level, at);
      const progress = doing && (doing.phase === "queued" ? "compaction queued" : `compacting${doing.pct === undefined ? "" : `, ${formatPercent(doing.pct)}`}`);
      setPieces(text, stall.length ? stall : [["", progress ?? (level === 0 && !heats.length ? "no stall" : "")]]);
    }
  }

  #drawCaches(storage) {
    const names = [...(storage?.caches.keys() ?? [])].sort();
    setHidden(this.caches.node, !names.length);
    const rows = pool(this.caches.body, names.length, () => element("p", "change", [element("span"), element("canvas", "", undefined, { "aria-hidden": "true" }), element("span", "value")]));
    names.forEach((name, index) => {
      const [label, canvas, value] = rows[index].children;
      const readings = this.#history.caches.get(name) ?? [];
      setText(label, name);
      setHidden(canvas, readings.length < 2);
      if (readings.length > 1) paintSpark(canvas, SPARK, readings, false);
      setPieces(value, [["b", formatPercent(storage.caches.get(name) * PERCENT)], ["", " found"]]);
    });
  }

  #drawEngines(storage, at) {
    const { engines } = this.#history;
    const byShard = new Map(engines.map((each) => [each.shard, each]));
    const running = [...(storage?.runningCompactions(at) ?? [])];
    const shards = [...new Set([...running.map((each) => each.shard), ...byShard.keys()])].slice(0, MAX_ENGINES);
    setHidden(this.engines.node, !shards.length);
    setText(this.engines.note, "write amplification");
    const rows = shards.map((shard) => {
      const engine = byShard.get(shard);
      const amplification = engine ? writeAmplification(engine) : NaN;
      const doing = running.filter((each) => each.shard === shard).map(({ level, since }) => {
        const size = engine?.sizes.get(level);
        return `compacts level ${level} for ${formatDuration(Math.max(0, at - since))}${size ? `, last time ${formatBytes(size)}` : ""}`;
      });
      return [shard < 0 ? "Own engine" : `Shard ${shard}`, doing.join("; "), Number.isNaN(amplification) ? "–" : `${amplification.toFixed(1)}×`];
    });
    rebuild(this.engines.body, rows, () => rows.map(([name, doing, value]) => element("p", "change", [element("span", "", [element("span", "text", name), doing && ` ${doing}`]), element("b", "value", value)])));
  }

  /** Request the storage events of the last minutes periodically. */
  async #request(id) {
    const { page } = this;
    const { time } = page;
    const key = `${id}/${time.instant ?? "live"}`;
    const now = performance.now();
    if (key === this.#asked.key && (!time.isLive || now - this.#asked.at < REFRESH_MS)) return;
    if (!this.#asked.key.startsWith(`${id}/`)) this.#history = { engines: [], caches: new Map() };
    this.#asked = { key, at: now };
    const to = Math.ceil(time.at) + 1;
    const ask = (from) => this.#latest.ask("api/history", { types: "lsm,compaction,cache", nodes: id, from, to, limit: MAX_EVENTS });
    const answer = await newestPage(ask, Math.min(to, Math.floor(page.oldestAt ?? 0)), to);
    if (!answer || key !== this.#asked.key) return;
    this.#history = readEngines(answer.batches, id);
    page.changed();
  }
}

function drawValues(body, rows) {
  const lines = pool(body, rows.length, () => element("p", "change", [element("span"), element("b", "value")]));
  rows.forEach(([name, value, className], index) => {
    setText(lines[index].children[0], name);
    setPieces(lines[index].children[1], [[className, value]]);
  });
}

function paintHeat(canvas, heats) {
  const pitch = Math.min(21, 168 / heats.length);
  const context = prepare(canvas, 168, HEAT_HEIGHT);
  heats.forEach((heat, slot) => {
    context.fillStyle = Number.isNaN(heat) ? theme.heat[0] : heatColour(heat);
    context.fillRect(slot * pitch, 0, Math.max(1, pitch - (pitch > 6 ? 1 : 0.5)), HEAT_HEIGHT);
  });
}
