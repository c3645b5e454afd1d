/**
 * One shard in the story: who has led it over the whole buffer, its replicas, moves, hottest keys, and what delays its
 * writes.
 */
import { sortedBy } from "../data/lists.js";
import { Storage } from "../data/storage.js";
import { placedEvents } from "../data/store.js";
import { Latest, Refresh, whole } from "../net/api.js";
import { paintWrites } from "../shards/history.js";
import { writesText } from "../shards/label.js";
import {
  MINUTE_MS,
  formatDuration,
  formatExactDuration,
  formatMinute,
  formatPercent,
  formatTenths,
  plural,
} from "../text/numbers.js";
import {
  add,
  element,
  elements,
  panelHeading,
  part,
  setHidden,
  setStyles,
  setText,
  setTexts,
  showEach,
} from "../ui/dom.js";
import { fill, hatch, prepare, scaleOf } from "../ui/draw.js";
import { theme } from "../ui/theme.js";
import { EventList } from "./events.js";

const BAR = 20;
const MAX_LINES = 14;
const MAX_SLOTS = 3;
const MAX_EVENTS = 2_000;
/** Below it, keys are not hot. */
const HOT = 0.5;
/** These events are in the history of its leaders. */
const LEADERSHIP = new Set(["LeaderElected", "StepDown"]);
const REFRESH_MS = 3_000;

export class ShardStory {
  #history = new Latest();
  #state = new Latest();
  #refresh = new Refresh(REFRESH_MS);
  #events = [];
  #storage;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.node = element("div");
    this.heading = panelHeading(this.node, page);
    this.leaders = part(this.node, "Leaders");
    this.bar = add(this.leaders.body, "div.bar", elements("canvas p.bar-names"));
    this.ends = add(this.leaders.body, "p.ends", elements("span span"));
    this.lines = add(this.leaders.body, "ol.rows");
    this.storage = part(this.node, "Storage of its leader");
  }

  draw(/** @type {Model} */ model) {
    const { page } = this;
    const id = page.selection.shard;
    const shard = model.shards.find((each) => each.id === id);
    const { name } = model;
    setText(this.heading.title, `Shard ${id}`);
    const replicas = shard?.replicas.length ? `Replicas: ${shard.replicas.map(name).join(", ")}.` : "";
    const text = shard && `${writesText(shard)} ${leaderText(shard, model.at, name)} ${replicas}`.trim();
    setText(this.heading.second, text ?? "The log has nothing about this shard.");
    this.#request(id, shard?.leader);
    this.#drawBar(model, id);
    this.#drawLines(model.at, id, name);
    this.#drawStorage(model);
  }

  #drawBar(model, id) {
    const { page } = this;
    const [canvas, names] = this.bar.children;
    const width = Math.max(50, this.bar.clientWidth);
    const [from, to] = page.bufferRange();
    const scale = scaleOf(from, to, width);
    const context = prepare(canvas, width, BAR);
    setText(this.leaders.note, `last ${Math.round((to - from) / MINUTE_MS)} min`);
    hatch(context, 0, 0, width, BAR, theme.line2, 7);
    const labels = [];
    const history = page.store.clusterHistory.shards.get(id);
    history?.leaders.between(from, page.knownUntil(), (begin, end, { leader }) => {
      const [x, right] = [scale(begin), Math.max(scale(end), scale(begin) + 3)];
      if (typeof leader !== "number") return;
      fill(context, theme.fill, x, 0, right - x - 1, BAR);
      const node = model.byNode.get(leader);
      if (node && right - x > 56) labels.push([x, node.label, right - x - 10]);
    });
    paintWrites(context, history?.writes, from, page.knownUntil(), scale, 0, BAR);
    if (!page.time.isLive) fill(context, theme.text, Math.round(scale(model.at)) - 1, 0, 2, BAR);
    showEach(names, labels, "span", (span, [x, text, room]) => {
      setText(span, text);
      setStyles(span, { left: x + 6, maxWidth: room });
    });
    setTexts(this.ends, formatMinute(from), formatMinute(to));
  }

  #drawLines(at, id, name) {
    const all = [...otherEvents(this.#events, name), ...leaderChanges(this.page.store.clusterHistory, id, name)];
    const shown = sortedBy(all, (each) => -each.at).filter((each) => each.at <= at);
    showEach(this.lines, shown.slice(0, MAX_LINES), "li time span.text span", (line, each) => {
      setTexts(line, formatTenths(each.at), each.text, each.value);
    });
  }

  #drawStorage(model) {
    const storage = this.#storage;
    setHidden(this.storage.node, !storage);
    if (!storage) return;
    const node = model.byNode.get(storage.node);
    setText(this.storage.note, node?.label ?? "");
    const rows = storage.runningCompactions(model.at).map(({ level, since, pct }) => {
      const progress = pct === undefined ? "" : `${formatPercent(pct)}, `;
      return [`compaction of level ${level}, writes may wait`, progress + formatDuration(model.at - since)];
    });
    for (const { level, slot, heat } of storage.hottest(MAX_SLOTS)) {
      if (heat >= HOT) rows.push([`hot keys: level ${level}, slot ${slot}`, formatPercent(heat * 100)]);
    }
    if (!rows.length) rows.push(["no compaction runs, and no keys are hot", ""]);
    showEach(this.storage.body, rows, "p.change span b.value", (row, texts) => setTexts(row, ...texts));
  }

  async #request(id, leader) {
    const { page } = this;
    const { time } = page;
    if (!this.#refresh.key.startsWith(`${id}/`)) [this.#events, this.#storage] = [[], undefined];
    const key = this.#refresh.due(`${id}/${leader}`, time);
    if (!key) return;
    const [from, to] = page.bufferRange();
    const hasLeader = typeof leader === "number";
    const [history, state] = await Promise.all([
      this.#history.ask("api/history", { types: "raft,shard", shards: id, ...whole(from, to), limit: MAX_EVENTS }),
      hasLeader && this.#state.ask("api/state", { at: time.asked, nodes: leader, types: "compaction,heat" }),
    ]);
    if (key !== this.#refresh.key) return;
    if (history) this.#events = placedEvents(history.batches);
    if (state) {
      this.#storage = new Storage(leader, time.instant);
      for (const event of state.events) if (event.shard === id) this.#storage.fold(event, event.ts);
    } else if (!hasLeader) this.#storage = undefined;
    page.changed();
  }
}

function leaderText({ leader, term, since, candidates }, at, name) {
  const age = formatDuration(at - since);
  const running = candidates ? `, ${candidates} ${plural(candidates, "candidate")}` : "";
  if (leader === null) return `No leader for ${age}${running}.${term === null ? "" : ` Term ${term}.`}`;
  return leader === undefined ? "Its leader is not known." : `Led by ${name(leader)} for ${age}, term ${term}.`;
}

/** Votes and moves. Votes for one candidate are one row. */
function otherEvents(events, name) {
  const list = new EventList(name);
  for (const { event, at } of events) {
    const kind = event.event.data.kind?.kind ?? event.event.data.kind;
    if (!LEADERSHIP.has(kind)) list.add(event, at);
  }
  return list.rows;
}

/** What happened to the last leader, by the reason of the daemon. */
const REASONS = {
  restarted: "restarted",
  disconnected: "disconnected",
  dead: "went away",
  left: "left",
  "stepped-down": "stepped down",
};

/** Who led, why that ended, and for how long there was no leader. */
function leaderChanges(clusterHistory, id, name) {
  const { times, values } = clusterHistory.shards.get(id)?.leaders ?? { times: [], values: [] };
  return values.map(({ leader, why, before, term }, index) => {
    const at = times[index];
    const value = term === null ? "" : `term ${term}`;
    const who = before === undefined ? "its leader" : name(before);
    const reason = why in REASONS ? `: ${who} ${REASONS[why]}` : "";
    if (leader === null) return { at, value, text: `no leader${reason}` };
    if (leader === undefined) return { at, value, text: `leader not known${reason}` };
    const after = values[index - 1]?.leader === null ? `, after ${formatExactDuration(at - times[index - 1])}` : "";
    return { at, value, text: `${name(leader)} elected${after}` };
  });
}
