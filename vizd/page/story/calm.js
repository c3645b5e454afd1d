/** While nothing is wrong: the incidents of the last hour, other changes, and the measurements nearest to a limit. */
import { endOf } from "../data/incidents.js";
import { median } from "../data/lists.js";
import { HOUR_MS, formatClock, formatTenths, zoneName } from "../text/numbers.js";
import {
  add,
  element,
  elements,
  nested,
  part,
  rebuild,
  setHidden,
  setStyles,
  setText,
  setTexts,
  showEach,
} from "../ui/dom.js";
import { drawIncidentRows } from "./incident.js";

const MAX_INCIDENTS = 6;
const MAX_CHANGES = 6;
/** Leaders that change at about the same time are one row. */
const TOGETHER_MS = 2_000;
/** A large cluster has thousands of changes to look through. */
const CHANGES_EVERY_MS = 1_000;

export class CalmStory {
  #changesDrawnAt = -Infinity;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.node = element("div");
    this.incidents = part(this.node, "Incidents");
    this.incidents.body.append(...elements("ul.incidents ol.past-steps ul.incidents"), element("p", "None."));
    this.changes = part(this.node, "Other changes", "newest first");
    this.changeRows = add(this.changes.body, "ol.rows");
    this.limits = part(this.node, "Nearest to a limit");
    /** The parts that are left out in small windows. */
    this.optional = [...this.node.children];
  }

  draw(/** @type {Model} */ model) {
    const { page } = this;
    const { at } = model;
    const { incidents } = page.store;
    const known = (page.time.file ? incidents.newestFirst() : incidents.hourBefore(at)).filter(
      (each) => endOf(each) <= at,
    );
    const [last, ...others] = known.slice(0, MAX_INCIDENTS);
    setText(this.incidents.note, `${page.time.file ? "in this file" : "last 60 min"}, ${zoneName(at)}`);
    const [newest, steps, earlier, none] = this.incidents.body.children;
    setHidden(none, known.length > 0);
    drawIncidentRows(newest, last ? [last] : [], page);
    drawIncidentRows(earlier, others, page);
    showEach(steps, last?.steps ?? [], "li time span", (row, { at_ms, text }) =>
      setTexts(row, formatTenths(at_ms), text),
    );
    this.#drawChanges(model);
    this.#drawLimits(model);
  }

  /** Leaders that changed outside of incidents. */
  #drawChanges({ at, name }) {
    const { page } = this;
    const now = performance.now();
    if (now - this.#changesDrawnAt < CHANGES_EVERY_MS && page.time.isLive) return;
    this.#changesDrawnAt = now;
    const { incidents, clusterHistory } = page.store;
    const spans = [...incidents.byId.values()].map((each) => [each.from_ms, endOf(each) ?? Infinity]);
    const isInIncident = (when) => spans.some(([from, to]) => when >= from - TOGETHER_MS && when <= to + TOGETHER_MS);
    const groups = [];
    for (const each of clusterHistory.changes) {
      if (each.type !== "Raft" || typeof each.leader !== "number" || each.before === each.leader) continue;
      if (each.at > at || each.at <= at - HOUR_MS || isInIncident(each.at)) continue;
      const group = groups.findLast((other) => other.leader === each.leader && each.at - other.at < TOGETHER_MS);
      if (group) group.shards.add(each.shard);
      else groups.push({ at: each.at, leader: each.leader, shards: new Set([each.shard]), before: each.before });
    }
    setHidden(this.changes.node, !groups.length);
    showEach(this.changeRows, groups.slice(-MAX_CHANGES).reverse(), "li time span.text", (row, group) => {
      const { leader, shards, before } = group;
      const from = before === undefined ? "" : `${name(before)} `;
      const subject = shards.size === 1 ? `Shard ${[...shards]}: ${from}` : `${shards.size} shards: `;
      setTexts(row, formatClock(group.at), `${subject}→ ${name(leader)}`);
    });
  }

  #drawLimits({ nodes, shards }) {
    const { fsyncLimitMs: slowMs } = this.page.store;
    const highest = (value) => nodes.filter((each) => value(each) >= 0).sort((a, b) => value(b) - value(a))[0];
    const rows = [];
    const { label, pressure, limit } = highest((node) => node.pressure / node.limit) ?? {};
    if (label) rows.push([`write pressure, ${label}`, Math.round(pressure * 100), Math.round(limit * 100), "%"]);
    const slow = highest((node) => node.p99);
    if (slow && slowMs < Infinity) rows.push([`fsync p99, ${slow.label}`, Math.round(slow.p99), slowMs, "ms"]);
    const counts = shards.map((each) => each.replicas.length).filter(Boolean);
    // While a shard moves, it has more replicas than usual.
    if (counts.length) rows.push(["replicas of a shard, fewest", Math.min(...counts), median(counts)]);
    setHidden(this.limits.node, !rows.length);
    setText(this.limits.note, this.page.time.isLive && !this.page.time.file ? "now" : "");
    rebuild(this.limits.body, rows, () => rows.map(limitRow));
  }
}

function limitRow([name, value, limit, unit]) {
  const gauge = nested("span.gauge i");
  setStyles(gauge.firstChild, { width: `${Math.min(1, value / limit) * 100}%` });
  const text = element("span.value", [element("b", String(value)), ` of ${limit}${unit ? ` ${unit}` : ""}`]);
  return element("p.change", [element("span", name), unit && gauge, text]);
}
