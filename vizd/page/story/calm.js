/**
 * While nothing is wrong: the incidents of the last hour, other changes, and the measurements nearest to a limit.
 */
import { endOf } from "../data/incidents.js";
import { formatClock, formatTenths, zoneName } from "../text/numbers.js";
import { element, part, pool, rebuild, setHidden, setText } from "../ui/dom.js";
import { drawIncidentRows } from "./incident.js";

const HOUR_MS = 3_600_000;
const MAX_INCIDENTS = 6;
const MAX_CHANGES = 6;
/** Leaders that change at about the same time are one row. */
const TOGETHER_MS = 2_000;
const PERCENT = 100;
/** A large cluster has thousands of changes to look through. */
const CHANGES_EVERY_MS = 1_000;

export class CalmStory {
  #changesDrawnAt = -Infinity;

  constructor(page) {
    this.page = page;
    this.incidents = part("Incidents");
    this.newest = this.incidents.body.appendChild(element("ul", "incidents"));
    this.steps = this.incidents.body.appendChild(element("ol", "past-steps"));
    this.others = this.incidents.body.appendChild(element("ul", "incidents"));
    this.none = this.incidents.body.appendChild(element("p", "", "None."));
    this.changes = part("Other changes");
    this.changes.note.textContent = "newest first";
    this.limits = part("Nearest to a limit");
    /** The parts that are left out in small windows. */
    this.optional = [this.incidents, this.changes, this.limits].map((each) => each.node);
    this.node = element("div", "", this.optional);
    this.node.dataset.part = "calm";
  }

  draw(model) {
    const { page } = this;
    const { at } = model;
    const known = page.store.incidents.newestFirst().filter((each) => endOf(each) <= at && each.from_ms > at - HOUR_MS);
    const [last, ...others] = known.slice(0, MAX_INCIDENTS);
    setText(this.incidents.note, `last 60 min, ${zoneName(at)}`);
    setHidden(this.none, known.length > 0);
    drawIncidentRows(this.newest, last ? [last] : [], page);
    drawIncidentRows(this.others, others, page);
    const steps = pool(this.steps, last?.steps.length ?? 0, () => element("li", "", [element("time"), element("span")]));
    last?.steps.forEach((step, index) => {
      setText(steps[index].children[0], formatTenths(step.at_ms));
      setText(steps[index].children[1], step.text);
    });
    this.#drawChanges(model);
    this.#drawLimits(model);
  }

  /** Leaders that changed outside of incidents. */
  #drawChanges({ at, byNode }) {
    const { page } = this;
    const now = performance.now();
    if (now - this.#changesDrawnAt < CHANGES_EVERY_MS && page.time.isLive) return;
    this.#changesDrawnAt = now;
    const { incidents, clusterHistory } = page.store;
    const spans = [...incidents.byId.values()].map((each) => [each.from_ms - TOGETHER_MS, (endOf(each) ?? Infinity) + TOGETHER_MS]);
    const isOther = (each) => each.at <= at && each.at > at - HOUR_MS && !spans.some(([from, to]) => each.at >= from && each.at <= to);
    const groups = [];
    for (const each of clusterHistory.changes) {
      if (each.type !== "Raft" || typeof each.leader !== "number" || each.before === each.leader || !isOther(each)) continue;
      const group = groups.findLast((other) => other.leader === each.leader && each.at - other.at < TOGETHER_MS);
      if (group) group.shards.add(each.shard);
      else groups.push({ at: each.at, leader: each.leader, shards: new Set([each.shard]), before: each.before });
    }
    const name = (node) => byNode.get(node)?.label ?? `node ${node}`;
    const rows = groups.slice(-MAX_CHANGES).reverse().map(({ at: when, leader, shards, before }) => {
      const [shard] = shards;
      const from = shards.size === 1 && before !== undefined && before !== leader ? `${name(before)} ` : "";
      return [formatClock(when), `${shards.size === 1 ? `Shard ${shard}` : `${shards.size} shards`}: ${from}→ ${name(leader)}`];
    });
    setHidden(this.changes.node, !rows.length);
    rebuild(this.changes.body, rows, () => [element("ol", "rows", rows.map(([time, text]) => element("li", "", [element("time", "", time), element("span", "text", text)])))]);
  }

  #drawLimits({ nodes, shards }) {
    const { fsyncLimitMs } = this.page.store;
    const highest = (value) => nodes.filter((each) => !Number.isNaN(value(each))).sort((one, other) => value(other) - value(one))[0];
    const rows = [];
    const pressed = highest((node) => node.pressure / node.limit);
    if (pressed) rows.push([`write pressure, ${pressed.label}`, Math.round(pressed.pressure * PERCENT), Math.round(pressed.limit * PERCENT), "%"]);
    const slow = highest((node) => node.p99);
    if (slow && fsyncLimitMs < Infinity) rows.push([`fsync p99, ${slow.label}`, Math.round(slow.p99), fsyncLimitMs, "ms"]);
    const counts = shards.map((each) => each.replicas.length).filter(Boolean).sort((one, other) => one - other);
    // While a shard moves, it has more replicas than usual.
    if (counts.length) rows.push(["replicas of a shard, fewest", counts[0], counts[counts.length >> 1]]);
    setHidden(this.limits.node, !rows.length);
    setText(this.limits.note, this.page.time.isLive ? "now" : "");
    rebuild(this.limits.body, rows, () => rows.map(([name, value, limit, unit]) => {
      const bar = element("i");
      bar.style.width = `${Math.min(1, value / limit) * PERCENT}%`;
      return element("p", "change", [element("span", "", name), unit && element("span", "gauge", [bar]), element("span", "value", [element("b", "", String(value)), ` of ${limit}${unit ? ` ${unit}` : ""}`])]);
    }));
  }
}
