/** A part of the calm story: the new leaders, moved shards and returning nodes that belong to no incident. */
import { endOf } from "../data/incidents.js";
import { sortedBy } from "../data/lists.js";
import { formatClock } from "../text/clocks.js";
import { atBeginning } from "../text/names.js";
import { HOUR_MS, formatDuration, formatShards } from "../text/numbers.js";
import { add, element, part, setHidden, setTexts, showEach } from "../ui/dom.js";

/** The table of events has the older ones. */
const MAX_ROWS = 6;
/** Changes of one kind within this time are one row. A change this near to an incident belongs to that. */
const TOGETHER_MS = 2_000;
/** While live, the rows are drawn only this often, because a large cluster has thousands of changes to look through. */
const DRAW_EVERY_MS = 1_000;

export class OtherChanges {
  #drawnAt = -Infinity;

  constructor(/** @type {Page} */ page, parent) {
    this.page = page;
    const { root, body } = part(parent, "Other changes", "last 60 min");
    this.root = root;
    this.rows = add(body, "ol.rows.wrapped");
  }

  draw(/** @type {Model} */ { at, name }) {
    const { time, store } = this.page;
    const now = performance.now();
    if (time.isLive && now - this.#drawnAt < DRAW_EVERY_MS) return;
    this.#drawnAt = now;
    // Without all incidents, their changes would be listed as other ones.
    const groups = store.incidents.isLoaded ? groupChanges(changesOutsideIncidents(store, at)) : [];
    setHidden(this.root, !groups.length);
    const newestFirst = groups.slice(-MAX_ROWS).reverse();
    const createRow = () => element("li", [element("time"), element("span.text")]);
    showEach(this.rows, newestFirst, createRow, (row, group) => {
      setTexts(row, formatClock(group.at), changeText(group, name));
    });
  }
}

/** The changes in the hour up to `at`, without those during an incident. */
function changesOutsideIncidents(/** @type {Store} */ { incidents, clusterHistory }, at) {
  const spans = [...incidents.byId.values()].map((incident) => [incident.from_ms, endOf(incident) ?? Infinity]);
  const isInIncident = (when) => spans.some(([from, to]) => when >= from - TOGETHER_MS && when <= to + TOGETHER_MS);
  return clusterHistory.changes.filter(
    (change) => change.at <= at && change.at > at - HOUR_MS && !isInIncident(change.at),
  );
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
