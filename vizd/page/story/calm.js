/** While nothing is wrong: the newest incidents, other changes, and the measurements nearest to a limit. */
import { endOf } from "../data/incidents.js";
import { Memo, median, sortedBy } from "../data/lists.js";
import { atBeginning } from "../text/names.js";
import { HOUR_MS, formatClock, formatCount, formatDuration, formatShards } from "../text/numbers.js";
import {
  add,
  element,
  onClick,
  part,
  setPieces,
  setHidden,
  setStyles,
  setText,
  setTexts,
  showEach,
} from "../ui/dom.js";
import { drawIncidentRows } from "./incident-list.js";

const MAX_INCIDENTS = 5;
const MAX_CHANGES = 6;
/** Changes of one kind at about the same time are one row. */
const TOGETHER_MS = 2_000;
/** A large cluster has thousands of changes to look through. */
const CHANGES_EVERY_MS = 1_000;

export class CalmStory {
  #changesDrawnAt = -Infinity;
  #replicas = new Memo();

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.node = element("div");
    this.incidents = part(this.node, "Incidents");
    this.all = onClick(add(this.incidents.note, "button.more"), () => page.openIncidents());
    this.incidentRows = add(this.incidents.body, "ul.incidents");
    this.none = add(this.incidents.body, "p");
    this.changes = part(this.node, "Other changes", "last 60 min");
    this.changeRows = add(this.changes.body, "ol.rows.wrapped");
    this.limits = part(this.node, "Nearest to a limit");
    this.limits.body.classList.add("limits");
    /** The parts that are left out in small windows. */
    this.optional = [...this.node.children];
  }

  draw(/** @type {Model} */ model) {
    const { page } = this;
    const all = page.store.incidents.withArchived();
    const ended = all.filter((each) => endOf(each) <= model.at);
    setHidden(this.all, !all.length);
    setText(this.all, `Show all ${formatCount(all.length)}`);
    drawIncidentRows(this.incidentRows, ended.slice(0, MAX_INCIDENTS), page, true);
    setText(this.none, this.#noneText(model.at, ended.length > 0));
    this.#drawChanges(model);
    this.#drawLimits(model);
  }

  /** That there was no incident is said only with the daemon's answers, and not during a problem. */
  #noneText(at, hasEnded) {
    const { isStale, oldestAt, store, summary } = this.page;
    if (!summary || !store.incidents.isLoaded) return "Loading.";
    if (summary.severity) return "The problem above has no incident yet. One opens if it lasts.";
    if (hasEnded || !oldestAt) return "";
    return isStale
      ? `None from ${formatClock(oldestAt)} to ${formatClock(at)}.`
      : `None since ${formatClock(oldestAt)}.`;
  }

  /** Leaders that changed, shards that moved and nodes that came back, outside of incidents. */
  #drawChanges({ at, name }) {
    const { page } = this;
    const now = performance.now();
    if (now - this.#changesDrawnAt < CHANGES_EVERY_MS && page.time.isLive) return;
    this.#changesDrawnAt = now;
    const { incidents, clusterHistory } = page.store;
    const spans = [...incidents.byId.values()].map((each) => [each.from_ms, endOf(each) ?? Infinity]);
    const isInIncident = (when) => spans.some(([from, to]) => when >= from - TOGETHER_MS && when <= to + TOGETHER_MS);
    const isShown = (each) => each.at <= at && each.at > at - HOUR_MS && !isInIncident(each.at);
    const groups = groupChanges(clusterHistory.changes.filter(isShown));
    setHidden(this.changes.node, !groups.length);
    showEach(this.changeRows, groups.slice(-MAX_CHANGES).reverse(), "li time span.text", (row, group) =>
      setTexts(row, formatClock(group.at), changeText(group, name)),
    );
  }

  #drawLimits({ nodes, shards }) {
    const { time, isStale } = this.page;
    const { fsyncLimitMs: slowMs } = this.page.store;
    const highest = (value) => nodes.filter((each) => value(each) >= 0).sort((a, b) => value(b) - value(a))[0];
    const rows = [];
    const { label, pressure, limit } = highest((node) => node.pressure / node.limit) ?? {};
    if (label) rows.push([`write pressure, ${label}`, Math.round(pressure * 100), Math.round(limit * 100), "%"]);
    const slow = highest((node) => node.p99);
    if (slow && slowMs < Infinity) rows.push([`fsync p99, ${slow.label}`, Math.round(slow.p99), slowMs, "ms"]);
    rows.push(...this.#replicas.get([shards], () => replicaRows(shards)));
    setHidden(this.limits.node, !rows.length);
    setText(this.limits.note, time.isLive && !time.file && !isStale ? "now" : "");
    showEach(this.limits.body, rows, "p.change span span.gauge span.value", showLimit);
  }
}

/** The first of each group of changes, with the `shards` of all. */
export function groupChanges(changes) {
  const [groups, newest] = [[], new Map()];
  for (const change of sortedBy(changes, (each) => each.at)) {
    const { type, at, leader, before, kind, node, shard } = change;
    const isNewLeader = typeof leader === "number" && before !== undefined && before !== leader;
    if (!isNewLeader && kind !== "Cutover" && type !== "Node") continue;
    const key = `${type}/${leader ?? node}`;
    if (!(at - newest.get(key)?.at < TOGETHER_MS)) {
      groups.push({ ...change, shards: new Set() });
      newest.set(key, groups.at(-1));
    }
    newest.get(key).shards.add(shard);
  }
  return groups;
}

export function changeText({ type, node, awayMs, leader, before, shards }, name) {
  if (type === "Node") return `${atBeginning(name(node))} connected again after ${formatDuration(awayMs)}.`;
  const [isOne, [shard]] = [shards.size === 1, shards];
  if (type === "Shard") return isOne ? `Shard ${shard} was moved.` : `${formatShards(shards.size)} were moved.`;
  return `${atBeginning(name(leader))} took over ${isOne ? `shard ${shard} from ${name(before)}` : formatShards(shards.size)}.`;
}

function replicaRows(shards) {
  const counts = shards.map((each) => each.replicas.length).filter(Boolean);
  // While a shard moves, it has more replicas than usual.
  return counts.length ? [["replicas of a shard, fewest", Math.min(...counts), median(counts)]] : [];
}

function showLimit(row, [name, value, limit, unit]) {
  const [, gauge, text] = row.children;
  setTexts(row, name);
  setHidden(gauge, !unit);
  setStyles(gauge.firstChild ?? add(gauge, "i"), { width: `${Math.min(1, value / limit) * 100}%` });
  setPieces(text, ["b", `${value} ${unit ?? ""}`.trim()], unit ? `, limit ${limit} ${unit}` : ` of ${limit}`);
}
