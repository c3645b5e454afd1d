/** One node in the story, or two side by side: its requests, its disk, its storage engines and caches, and its incidents. */
import { clamp, mean, median } from "../data/lists.js";
import { readEngines, writeAmplification } from "../data/storage.js";
import { Latest, Refresh } from "../net/api.js";
import { newestPage } from "../net/newest-page.js";
import { paintSpark } from "../nodes/row-plot.js";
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
  element,
  nested,
  onClick,
  panelHeading,
  part,
  setAttribute,
  setHidden,
  setPieces,
  setText,
  setTexts,
  showEach,
} from "../ui/dom.js";
import { fill, prepare } from "../ui/draw.js";
import { notAvailable } from "../ui/manual.js";
import { theme } from "../ui/theme.js";
import { drawIncidentRows } from "./incident-list.js";

const MAX_LEVELS = 7;
const MAX_ENGINES = 8;
const MAX_INCIDENTS = 5;
const MAX_EVENTS = 5_000;
const REFRESH_MS = 10_000;
const [HEAT_HEIGHT, SPARK_WIDTH] = [20, 60];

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
  #history = { engines: [], caches: new Map() };

  constructor(/** @type {Page} */ page, parent) {
    this.page = page;
    this.node = add(parent, "div");
    this.heading = panelHeading(this.node, page);
    const compare = () => page.compare(page.time.range(page.plotWidth)[0], page.time.at, true);
    this.compare = onClick(
      add(this.heading.second.parentNode, "button.button.compare", "Compare with an hour earlier"),
      compare,
    );
    this.requests = part(this.node, "Requests over gRPC");
    this.disk = part(this.node, "Disk");
    this.diskRows = add(this.disk.body, "div");
    this.blind = add(this.disk.body, "p", notAvailable("Fsyncs, flushes and compactions"));
    this.levels = part(this.node, "Storage levels");
    this.levelRows = add(this.levels.body, "ul.levels");
    const ramp = nested("span.ramp i.heat0 i.heat1 i.heat2 i.heat3 i.heat4 i.heat5");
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
    for (const each of [this.requests, this.disk, this.levels, this.caches, this.engines, this.incidents]) {
      setHidden(each.node, !node);
    }
    if (!node) return setText(this.heading.second, "The log has nothing about this node.");
    const replicas = model.shards.filter((each) => each.leader !== id && each.replicas.includes(id)).length;
    const since = node.since === undefined ? "" : ` for ${formatDuration(model.at - node.since)}`;
    const more = replicas ? `, has replicas of ${replicas} more` : "";
    setText(this.heading.second, `${node.look.word}${since}, leads ${formatShards(node.leads)}${more}`);
    this.#drawMeasures(node, model.at);
    setHidden(this.levels.node, node.isWatched);
    this.#drawLevels(node, storage, model.at);
    this.#drawCaches(storage);
    this.#drawEngines(storage, model.at);
    const incidents = page.store.incidents.hourBefore(model.at).filter((each) => each.nodes.includes(id));
    setHidden(this.incidents.node, !incidents.length);
    drawIncidentRows(this.incidentList, incidents.slice(0, MAX_INCIDENTS), page);
  }

  /** The measures of the part of the window that is before `at`. */
  #drawMeasures(node, at) {
    const { store, time, plotWidth } = this.page;
    const [from] = time.range(plotWidth);
    const of = (field) => store.series.values(node.id, field, from, at);
    const p99 = median(of("p99"));
    const limit = node.limit === undefined ? "" : `, limit ${formatPercent(node.limit * 100)}`;
    drawRows(this.diskRows, [
      ["fsync p50", formatMs(median(of("p50")))],
      ["fsync p99", formatMs(p99), p99 > store.fsyncLimitMs],
      ["slowest fsync", formatMs(Math.max(...of("max")))],
      ["write pressure", formatPercent(node.pressure * 100) + limit, node.isPressed],
    ]);
    const rateRow = (words, field, isFailure = false) => {
      const rate = mean(of(field));
      return [words, formatRate(rate), isFailure && rate > 0];
    };
    const operationRows = (field) => [
      rateRow(`${field} succeeded`, field),
      rateRow(`${field} refused as not leader`, `${field}NotLeader`),
      rateRow(`${field} failed`, `${field}Failed`, true),
      rateRow(`${field} unanswered`, `${field}Unanswered`, true),
    ];
    // Earlier watchers do not count writes and reads apart.
    const outcomes = of("writes").length
      ? ["writes", "reads"].flatMap(operationRows)
      : [rateRow("refused as not leader", "notLeader"), rateRow("failed", "failed", true)];
    drawRows(this.requests.body, [
      rateRow("answered", "requests"),
      ...outcomes,
      ["mean latency, median over time", formatMs(median(of("latency")))],
    ]);
    for (const { note } of [this.requests, this.disk]) setText(note, `last ${formatDuration(at - from + 500)}`);
    setHidden(this.requests.node, !of("requests").length);
    for (const each of [this.diskRows, this.disk.note]) setHidden(each, node.isWatched);
    setHidden(this.blind, !node.isWatched);
  }

  #drawLevels(node, storage, at) {
    const count = storage?.isComplete ? Math.min(MAX_LEVELS, Math.max(4, storage.deepest + 1)) : 0;
    setText(this.levels.note, storage?.isComplete ? "" : "loading");
    setHidden(this.heatNote, !storage?.levels.size);
    showEach(this.levelRows, [...Array(count).keys()], "li span canvas span.text", (row, level) => {
      const [name, canvas, text] = row.children;
      const heats = storage.heatOf(level);
      setText(name, `Level ${level}`);
      setHidden(canvas, !heats.length);
      if (heats.length) paintHeat(canvas, heats);
      const stall = level === 0 && node.stall;
      const [doing] = storage.compactionsOf(level, at);
      const where = stall?.shard === undefined ? "" : ` to shard ${stall.shard}`;
      if (stall) setPieces(text, ["amber", `writes${where} wait: ${stall.files} files, limit ${stall.threshold}`]);
      else if (doing?.phase === "queued") setPieces(text, "compaction queued");
      else if (doing) setPieces(text, "compacting", doing.pct !== undefined && `, ${formatPercent(doing.pct)}`);
      else setPieces(text, level === 0 && !heats.length && "no stall");
    });
  }

  #drawCaches(storage) {
    const names = [...(storage?.caches.keys() ?? [])].sort();
    setHidden(this.caches.node, !names.length);
    showEach(this.caches.body, names, "p.change span canvas span.value", (row, name) => {
      const [label, canvas, value] = row.children;
      setText(label, name);
      paintSpark(canvas, SPARK_WIDTH, this.#history.caches.get(name) ?? []);
      setPieces(value, ["b", formatPercent(storage.caches.get(name) * 100)], " hit rate");
    });
  }

  #drawEngines(storage, at) {
    const { engines } = this.#history;
    const byShard = new Map(engines.map((each) => [each.shard, each]));
    const running = [...(storage?.runningCompactions(at) ?? [])];
    const shards = [...new Set([...running.map((each) => each.shard), ...byShard.keys()])].slice(0, MAX_ENGINES);
    setHidden(this.engines.node, !shards.length);
    showEach(this.engines.body, shards, "p.change span b.value", (row, shard) => {
      const [text, value] = row.children;
      const engine = byShard.get(shard);
      const compaction = ({ level, since }) => {
        const size = engine?.sizes.get(level);
        return `compacts level ${level} for ${formatDuration(at - since)}${size ? `, last time ${formatBytes(size)}` : ""}`;
      };
      const doing = running.filter((each) => each.shard === shard).map(compaction);
      setPieces(text, ["text", shard < 0 ? "Own engine" : `Shard ${shard}`], doing.length && ` ${doing.join("; ")}`);
      setText(value, engine?.flushed ? `${writeAmplification(engine).toFixed(1)}×` : UNKNOWN);
    });
  }

  /** Request the storage events of the last minutes periodically. */
  async #request(id) {
    const { page } = this;
    const { time } = page;
    if (!this.#refresh.key.startsWith(`${id}/`)) this.#history = { engines: [], caches: new Map() };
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

/** @param {any[][]} rows a name, a value, and whether this is over its limit */
function drawRows(parent, rows) {
  showEach(parent, rows, "p.change span b.value", (row, [name, value, isOver]) => {
    setTexts(row, name);
    setPieces(row.children[1], [isOver ? "amber" : "", value]);
  });
}

function paintHeat(canvas, heats) {
  const pitch = Math.min(21, 168 / heats.length);
  const context = prepare(canvas, 168, HEAT_HEIGHT);
  heats.forEach((heat, slot) => {
    const colour = theme.heat[clamp(Math.round(heat * 5) || 0, 0, 5)];
    fill(context, colour, slot * pitch, 0, Math.max(1, pitch - (pitch > 6 ? 1 : 0.5)), HEAT_HEIGHT);
  });
}
