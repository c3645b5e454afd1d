/**
 * One node in the story, or two side by side: its requests, its disk, its storage engines and caches, and its
 * incidents.
 */
import { clamp, mean, median } from "../data/lists.js";
import { readEngines, writeAmplification } from "../data/storage.js";
import { newestPage } from "../net/newest-page.js";
import { Latest, Refresh } from "../net/requests.js";
import {
  UNKNOWN,
  formatBytes,
  formatDuration,
  formatMs,
  formatPercent,
  formatRate,
  formatShards,
} from "../text/numbers.js";
import {
  add,
  createValueRow,
  element,
  onClick,
  panelHeading,
  part,
  setAttribute,
  setHidden,
  setPieces,
  setText,
  showEach,
} from "../ui/dom.js";
import { fill, prepare } from "../ui/draw.js";
import { notAvailable } from "../ui/manual.js";
import { theme } from "../ui/theme.js";
import { drawIncidentRows } from "./incident-list.js";
import { paintSpark } from "./spark.js";

/** The number of storage levels that are listed. */
const MIN_LEVELS = 4;
const MAX_LEVELS = 7;
const MAX_ENGINES = 8;
const MAX_INCIDENTS = 5;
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

export class NodeStory {
  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.node = element("div.nodes-open");
    this.views = [new OneNode(page, this.node), new OneNode(page, this.node)];
  }

  draw(/** @type {Model} */ model) {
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
  #refresh = new Refresh(REFRESH_MS, this.#latest);
  /** What `readEngines` has made of the node's last storage events. */
  #history = { engines: [], caches: new Map() };

  constructor(/** @type {Page} */ page, parent) {
    this.page = page;
    this.node = add(parent, "div");
    this.heading = panelHeading(this.node, page);
    const compare = add(this.heading.second.parentNode, "button.button.compare", "Compare with an hour earlier");
    onClick(compare, () => {
      const [from] = page.time.range(page.plotWidth);
      page.compare(from, page.time.at, true);
    });
    this.requests = part(this.node, "Requests over gRPC");
    this.disk = part(this.node, "Disk");
    this.diskRows = add(this.disk.body, "div");
    this.watchedNote = add(this.disk.body, "p", notAvailable("Fsyncs, flushes and compactions"));
    this.levels = part(this.node, "Storage levels");
    this.levelRows = add(this.levels.body, "ul.levels");
    const shades = [0, 1, 2, 3, 4, 5].map((level) => element(`i.heat${level}`));
    const ramp = element("span.ramp", shades);
    this.heatNote = add(this.levels.body, "p.heat-legend", ["Keys are used: rarely ", ramp, " often"]);
    this.caches = part(this.node, "Caches");
    this.engines = part(this.node, "Engines", "write amplification");
    this.incidents = part(this.node, "Incidents", "last 60 min");
    this.incidentList = add(this.incidents.body, "ul.incidents");
  }

  draw(/** @type {Model} */ model, id) {
    const { page } = this;
    const node = model.byNode.get(id);
    const storage = page.store.storages.get(id);
    setText(this.heading.title, node?.title ?? `Node ${id}`);
    this.#request(id);
    for (const section of [this.requests, this.disk, this.levels, this.caches, this.engines, this.incidents]) {
      setHidden(section.node, !node);
    }
    if (!node) {
      setText(this.heading.second, "The log has nothing about this node.");
      return;
    }
    setText(this.heading.second, roleText(node, model));
    this.#drawMeasures(node, model.at);
    setHidden(this.levels.node, node.isWatched);
    this.#drawLevels(node, storage, model.at);
    this.#drawCaches(storage);
    this.#drawEngines(storage, model.at);
    const incidents = page.store.incidents.hourBefore(model.at).filter((incident) => incident.nodes.includes(id));
    setHidden(this.incidents.node, !incidents.length);
    drawIncidentRows(this.incidentList, incidents.slice(0, MAX_INCIDENTS), page);
  }

  /** The measures of the part of the window that is before `at`. */
  #drawMeasures(node, at) {
    const { store, time, plotWidth } = this.page;
    const [from] = time.range(plotWidth);
    const valuesOf = (field) => store.series.values(node.id, field, from, at);
    drawRows(this.diskRows, diskRows(node, valuesOf, store.fsyncLimitMs));
    drawRows(this.requests.body, requestRows(valuesOf));
    // The half second rounds the duration, which would otherwise be truncated.
    const span = `last ${formatDuration(at - from + 500)}`;
    setText(this.requests.note, span);
    setText(this.disk.note, span);
    setHidden(this.requests.node, !valuesOf("requests").length);
    setHidden(this.diskRows, node.isWatched);
    setHidden(this.disk.note, node.isWatched);
    setHidden(this.watchedNote, !node.isWatched);
  }

  #drawLevels(node, storage, at) {
    const count = storage?.isComplete ? clamp(storage.deepest + 1, MIN_LEVELS, MAX_LEVELS) : 0;
    const note = storage?.isComplete ? "" : "loading";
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
    setHidden(this.caches.node, !names.length);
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
    setHidden(this.engines.node, !shards.length);
    showEach(this.engines.body, shards, createValueRow, (row, shard) => {
      const [text, value] = row.children;
      const engine = byShard.get(shard);
      const name = shard < 0 ? "Own engine" : `Shard ${shard}`;
      const own = running.filter((compaction) => compaction.shard === shard);
      const activity = own.map((compaction) => activityText(compaction, engine, at)).join("; ");
      const amplification = engine?.flushed ? `${writeAmplification(engine).toFixed(1)}×` : UNKNOWN;
      setPieces(text, ["text", name], activity && ` ${activity}`);
      setText(value, amplification);
    });
  }

  /** Request the storage events of the last minutes periodically. */
  async #request(id) {
    const { page } = this;
    const { time } = page;
    const isOtherNode = !this.#refresh.key.startsWith(`${id}/`);
    if (isOtherNode) this.#history = { engines: [], caches: new Map() };
    const key = this.#refresh.due(id, time);
    if (!key) return;
    const to = Math.ceil(time.at) + 1;
    const query = { types: "lsm,compaction,cache", nodes: id, to, limit: MAX_EVENTS };
    const ask = (from) => this.#latest.ask("api/history", { ...query, from });
    const answer = await newestPage(ask, Math.min(to, Math.floor(page.oldestAt ?? 0)), to);
    if (!answer || key !== this.#refresh.key) return;
    this.#history = readEngines(answer.batches, id);
    page.changed();
  }
}

/** `up for 2 min, leads 8 shards, has replicas of 16 more`. */
function roleText(node, /** @type {Model} */ { shards, at }) {
  const followed = shards.filter((shard) => shard.leader !== node.id && shard.replicas.includes(node.id));
  let text = node.look.word;
  if (node.since !== undefined) text += ` for ${formatDuration(at - node.since)}`;
  text += `, leads ${formatShards(node.leads)}`;
  if (followed.length) text += `, has replicas of ${followed.length} more`;
  return text;
}

function diskRows(node, valuesOf, fsyncLimitMs) {
  const p99 = median(valuesOf("p99"));
  let pressure = formatPercent(node.pressure * 100);
  if (node.limit !== undefined) pressure += `, limit ${formatPercent(node.limit * 100)}`;
  return [
    { name: "fsync p50", value: formatMs(median(valuesOf("p50"))) },
    { name: "fsync p99", value: formatMs(p99), isBad: p99 > fsyncLimitMs },
    { name: "slowest fsync", value: formatMs(Math.max(...valuesOf("max"))) },
    { name: "write pressure", value: pressure, isBad: node.isPressed },
  ];
}

function requestRows(valuesOf) {
  const rateRow = (name, field, { isFailure = false } = {}) => {
    const rate = mean(valuesOf(field));
    return { name, value: formatRate(rate), isBad: isFailure && rate > 0 };
  };
  const operationRows = (field) => [
    rateRow(`${field} succeeded`, field),
    rateRow(`${field} refused as not leader`, `${field}NotLeader`),
    rateRow(`${field} failed`, `${field}Failed`, { isFailure: true }),
    rateRow(`${field} unanswered`, `${field}Unanswered`, { isFailure: true }),
  ];
  const rows = [rateRow("answered", "requests")];
  // Earlier watchers do not count writes and reads apart.
  if (valuesOf("writes").length) rows.push(...operationRows("writes"), ...operationRows("reads"));
  else rows.push(rateRow("refused as not leader", "notLeader"), rateRow("failed", "failed", { isFailure: true }));
  return [...rows, { name: "mean latency, median over time", value: formatMs(median(valuesOf("latency"))) }];
}

/** @param {{name: string, value: string, isBad?: boolean}[]} rows */
function drawRows(parent, rows) {
  showEach(parent, rows, createValueRow, (row, { name, value, isBad }) => {
    const style = isBad ? "amber" : "";
    setText(row.children[0], name);
    setPieces(row.children[1], [style, value]);
  });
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
    const level = clamp(Math.round(heat * hottest) || 0, 0, hottest);
    fill(context, theme.heat[level], slot * pitch, 0, Math.max(1, pitch - gap), HEAT_HEIGHT);
  });
}
