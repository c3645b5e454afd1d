/**
 * The story while no incident is shown: what the cluster stores, the last days, the newest incidents, other changes,
 * and the measurements nearest to a limit.
 */
import { endOf } from "../data/incidents.js";
import { Memo, median, sortedBy } from "../data/lists.js";
import { MEASURES } from "../data/measures.js";
import { atBeginning } from "../text/names.js";
import {
  HOUR_MS,
  formatClock,
  formatCount,
  formatDuration,
  formatMs,
  formatPercent,
  formatRate,
  formatShards,
} from "../text/numbers.js";
import {
  add,
  element,
  onClick,
  part,
  setHidden,
  setPieces,
  setStyles,
  setText,
  setTexts,
  showEach,
} from "../ui/dom.js";
import { Days } from "./days.js";
import { drawIncidentRows } from "./incident-list.js";

const MAX_INCIDENTS = 5;
const MAX_CHANGES = 6;
/** Changes of one kind at about the same time are one row. */
const TOGETHER_MS = 2_000;
/** While live, the changes are drawn only this often, because a large cluster has thousands to look through. */
const CHANGES_EVERY_MS = 1_000;

/** By rate, what it counts. Events do not show how many writes an fsync stores. */
const STORED = {
  writes: "successful writes on the watched nodes",
  fsyncs: "fsyncs of all replicas. One can store many writes.",
};

export class CalmStory {
  #changesDrawnAt = -Infinity;
  #replicas = new Memo();

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.node = element("div");
    this.stored = part(this.node, "What the cluster stores");
    this.days = new Days(page, this.node);
    this.incidents = part(this.node, "Incidents");
    this.all = onClick(add(this.incidents.note, "button.more"), () => page.openIncidents());
    this.incidentRows = add(this.incidents.body, "ul.incidents");
    this.none = add(this.incidents.body, "p");
    this.changes = part(this.node, "Other changes", "last 60 min");
    this.changeRows = add(this.changes.body, "ol.rows.wrapped");
    this.limits = part(this.node, "Nearest to a limit");
    this.limitRows = add(this.limits.body, "div.limits");
    this.terms = add(this.limits.body, "div");
    /** The parts that `Story` may leave out if they do not fit. */
    this.optional = [this.incidents.node, this.changes.node, this.limits.node];
  }

  draw(/** @type {Model} */ model) {
    const { page } = this;
    const all = page.store.incidents.withArchived();
    const ended = all.filter((incident) => endOf(incident) <= model.at);
    setHidden(this.all, !all.length);
    setText(this.all, `Show all ${formatCount(all.length)}`);
    drawIncidentRows(this.incidentRows, ended.slice(0, MAX_INCIDENTS), page, { isFull: true });
    setText(this.none, this.#noneText(model.at, ended.length > 0));
    this.#drawStored(model.at);
    this.days.draw();
    this.#drawChanges(model);
    this.#drawLimits(model);
  }

  #drawStored(at) {
    const { store, isStale, summary } = this.page;
    const rates = store.storedRates(at);
    const known = isStale || !summary ? [] : Object.keys(STORED).filter((field) => !Number.isNaN(rates[field]));
    setHidden(this.stored.node, !known.length);
    const createRow = () => element("p.stored", [element("b"), element("span")]);
    showEach(this.stored.body, known, createRow, (row, field) =>
      setTexts(row, formatRate(rates[field]), STORED[field]),
    );
  }

  /** The text below the incidents. It says "none" only when the daemon has answered, and not during a problem. */
  #noneText(at, hasEnded) {
    const { isStale, oldestAt, store, summary } = this.page;
    if (!summary || !store.incidents.isLoaded) return "Loading.";
    if (summary.severity) return "The problem above has no incident yet. One opens if it lasts.";
    if (hasEnded || !oldestAt) return "";
    if (isStale) return `None from ${formatClock(oldestAt)} to ${formatClock(at)}.`;
    return `None since ${formatClock(oldestAt)}.`;
  }

  /** Leaders that changed, shards that moved and nodes that came back, outside of incidents. */
  #drawChanges({ at, name }) {
    const { page } = this;
    const now = performance.now();
    if (now - this.#changesDrawnAt < CHANGES_EVERY_MS && page.time.isLive) return;
    this.#changesDrawnAt = now;
    const { incidents, clusterHistory } = page.store;
    const spans = [...incidents.byId.values()].map((incident) => [incident.from_ms, endOf(incident) ?? Infinity]);
    const isInIncident = (when) => spans.some(([from, to]) => when >= from - TOGETHER_MS && when <= to + TOGETHER_MS);
    const isShown = (change) => change.at <= at && change.at > at - HOUR_MS && !isInIncident(change.at);
    const groups = groupChanges(clusterHistory.changes.filter(isShown));
    setHidden(this.changes.node, !groups.length);
    const newestFirst = groups.slice(-MAX_CHANGES).reverse();
    const createRow = () => element("li", [element("time"), element("span.text")]);
    showEach(this.changeRows, newestFirst, createRow, (row, group) => {
      setTexts(row, formatClock(group.at), changeText(group, name));
    });
  }

  #drawLimits({ nodes, shards }) {
    const { time, isStale } = this.page;
    const { fsyncLimitMs } = this.page.store;
    const rows = [];
    const meanings = [];
    const mostPressed = highest(nodes, (node) => node.pressure / node.limit);
    if (mostPressed) {
      rows.push(pressureRow(mostPressed));
      meanings.push(MEASURES.pressure.meaning);
    }
    const slowest = highest(nodes, (node) => node.p99);
    if (slowest && fsyncLimitMs < Infinity) {
      rows.push(fsyncRow(slowest, fsyncLimitMs));
      meanings.push(MEASURES.p99.meaning);
    }
    rows.push(...this.#replicas.get([shards], () => replicaRows(shards)));
    const note = time.isLive && !time.file && !isStale ? "now" : "";
    setHidden(this.limits.node, !rows.length);
    setText(this.limits.note, note);
    showEach(this.limitRows, rows, createLimitRow, showLimit);
    showEach(this.terms, meanings, () => element("p.explained"), setText);
  }
}

/**
 * Select the changes that are worth a row: new leaders, finished moves and returning nodes. Similar ones within
 * `TOGETHER_MS` are one group: the first of them, with the `shards` of all.
 */
export function groupChanges(changes) {
  const groups = [];
  const newestByKey = new Map();
  for (const change of sortedBy(changes, ({ at }) => at)) {
    const { type, at, leader, before, kind, node, shard } = change;
    const isNewLeader = typeof leader === "number" && before !== undefined && before !== leader;
    if (!isNewLeader && kind !== "Cutover" && type !== "Node") continue;
    const key = `${type}/${leader ?? node}`;
    let group = newestByKey.get(key);
    if (!group || at - group.at >= TOGETHER_MS) {
      group = { ...change, shards: new Set() };
      groups.push(group);
      newestByKey.set(key, group);
    }
    group.shards.add(shard);
  }
  return groups;
}

/** The sentence about a group of changes. */
export function changeText({ type, node, awayMs, leader, before, shards }, name) {
  if (type === "Node") return `${atBeginning(name(node))} connected again after ${formatDuration(awayMs)}.`;
  const isOne = shards.size === 1;
  const [shard] = shards;
  if (type === "Shard") return isOne ? `Shard ${shard} was moved.` : `${formatShards(shards.size)} were moved.`;
  const what = isOne ? `shard ${shard} from ${name(before)}` : formatShards(shards.size);
  return `${atBeginning(name(leader))} took over ${what}.`;
}

/** The node with the highest value; undefined if no node has one. */
function highest(nodes, valueOf) {
  const measured = nodes.filter((node) => valueOf(node) >= 0);
  return sortedBy(measured, (node) => -valueOf(node))[0];
}

function replicaRows(shards) {
  const counts = shards.map((shard) => shard.replicas.length).filter(Boolean);
  if (!counts.length) return [];
  // The usual number is the median, not the highest: while a shard moves, it has more replicas.
  return [{ name: "replicas of a shard, fewest", value: String(Math.min(...counts)), rest: ` of ${median(counts)}` }];
}

function fsyncRow({ label, p99 }, limitMs) {
  return { name: `fsync p99, ${label}`, value: formatMs(p99), rest: `, limit ${limitMs} ms`, share: p99 / limitMs };
}

/** Above the limit there is no gauge, but a word on stalls: real nodes report high pressure all the time. */
function pressureRow({ label, pressure, limit, stall }) {
  const name = `write pressure, ${label}`;
  const value = formatPercent(pressure * 100);
  if (pressure < limit) return { name, value, rest: `, limit ${formatPercent(limit * 100)}`, share: pressure / limit };
  const rest = stall ? ", some stalls" : ", no stalls";
  return { name, value, rest };
}

function createLimitRow() {
  const gauge = element("span.gauge", [element("i")]);
  return element("p.change", [element("span"), gauge, element("span.value")]);
}

/** `share` is that of the limit; undefined: the row has no gauge. */
function showLimit(row, { name, value, rest, share }) {
  const [label, gauge, text] = row.children;
  setText(label, name);
  setHidden(gauge, share === undefined);
  setStyles(gauge.firstChild, { width: `${Math.min(1, share ?? 0) * 100}%` });
  setPieces(text, ["b", value], rest);
}
