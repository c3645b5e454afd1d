/**
 * One shard in the story: who has led it over the whole buffer, its moves, and the storage of each replica.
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
  formatCount,
  formatMinute,
  formatMs,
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
  rebuild,
  setHidden,
  setStyles,
  setText,
  setTexts,
  showEach,
} from "../ui/dom.js";
import { fill, hatch, prepare, scaleOf } from "../ui/draw.js";
import { notAvailable } from "../ui/manual.js";
import { theme } from "../ui/theme.js";
import { EventList } from "./events.js";

const BAR = 20;
const MAX_LINES = 14;
const MAX_SLOTS = 1;
const MAX_EVENTS = 2_000;
/** Below it, keys are not hot. */
const HOT = 0.5;
/** These events are in the history of its leaders. */
const LEADERSHIP = new Set(["LeaderElected", "StepDown"]);
const REFRESH_MS = 3_000;

export class ShardStory {
  #history = new Latest();
  #state = new Latest();
  #measures = new Latest();
  #refresh = new Refresh(REFRESH_MS, this.#history, this.#state, this.#measures);
  #events = [];
  /** The events of its storage in the state, and its replicas in `/api/shards`. */
  #storage = { events: [], replicas: [], spanMs: NaN };

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.node = element("div");
    this.heading = panelHeading(this.node, page);
    this.replicas = part(this.node, "Replicas");
    this.leaders = part(this.node, "Leaders");
    this.bar = add(this.leaders.body, "div.bar", elements("canvas p.bar-names"));
    this.ends = add(this.leaders.body, "p.ends", elements("span span"));
    this.lines = add(this.leaders.body, "ol.rows");
  }

  draw(/** @type {Model} */ model) {
    const { page } = this;
    const id = page.selection.shard;
    const shard = model.shards.find((each) => each.id === id);
    const { name } = model;
    setText(this.heading.title, `Shard ${id}`);
    const text =
      shard &&
      `${writesText(shard)} ${shard.problem ?? ""} ${leaderText(shard, model.at, name, page.store.clusterHistory)}`.trim();
    setText(this.heading.second, text ?? "The log has nothing about this shard.");
    this.#request(id);
    this.#drawBar(model, id);
    this.#drawLines(model.at, id, name);
    this.#drawReplicas(model, shard);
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

  #drawReplicas({ at, byNode, name }, shard) {
    const { events, replicas, spanMs } = this.#storage;
    const nodes = shard?.replicas.length ? shard.replicas : [shard?.leader].filter((each) => typeof each === "number");
    const rows = nodes.map((id) => {
      const { look, isWatched } = byNode.get(id) ?? {};
      const storage = new Storage(id);
      for (const event of events) if (event.shard === shard.id) storage.fold(event, event.ts);
      const measured = replicas.find((each) => each.node === id) ?? {};
      const lines =
        look?.sendsData && !isWatched ? storageLines(measured, storage, at, this.page.store.fsyncLimitMs) : [];
      return { title: `${name(id)}${id === shard.leader ? ", leader" : ""}`, look, lines };
    });
    const isBlind = nodes.some((id) => byNode.get(id)?.isWatched);
    setHidden(this.replicas.node, !rows.length);
    setText(this.replicas.note, spanMs && !isBlind ? `last ${formatDuration(spanMs)}` : "");
    const blind = () => (isBlind ? [element("p", notAvailable("Fsyncs, stalls and heat"))] : []);
    rebuild(this.replicas.body, [rows, isBlind], () => [...rows.map(replicaRow), ...blind()]);
  }

  async #request(id) {
    const { page } = this;
    const { time } = page;
    if (!this.#refresh.key.startsWith(`${id}/`))
      [this.#events, this.#storage] = [[], { events: [], replicas: [], spanMs: NaN }];
    const key = this.#refresh.due(id, time);
    if (!key) return;
    const [from, to] = page.bufferRange();
    const [history, state, measures] = await Promise.all([
      this.#history.ask("api/history", { types: "raft,shard", shards: id, ...whole(from, to), limit: MAX_EVENTS }),
      this.#state.ask("api/state", { at: time.asked, shards: id, types: "compaction,heat" }),
      this.#measures.ask("api/shards", { at: time.asked, shards: id }),
    ]);
    if (key !== this.#refresh.key) return;
    if (history) this.#events = placedEvents(history.batches);
    const replicas = measures?.shards[0]?.replicas ?? [];
    this.#storage = { events: state?.events ?? [], replicas, spanMs: measures?.to_ms - measures?.from_ms };
    page.changed();
  }
}

/** `[name, value, isOver]` of what can delay the writes of one replica. */
function storageLines({ fsync_p99_ms: p99, stalls, pressure }, storage, at, fsyncLimitMs) {
  const lines = [["fsync p99", formatMs(p99), p99 > fsyncLimitMs]];
  if (stalls) lines.push(["stalls, in which writes wait", formatCount(stalls), true]);
  if (typeof pressure === "number") lines.push(["write pressure", formatPercent(pressure * 100), false]);
  for (const { level, since, pct } of storage.runningCompactions(at)) {
    const progress = pct === undefined ? "" : `${formatPercent(pct)}, `;
    lines.push([`compaction of level ${level}`, progress + formatDuration(at - since), false]);
  }
  for (const { level, slot, heat } of storage.hottest(MAX_SLOTS)) {
    if (heat >= HOT) lines.push([`hot keys: level ${level}, slot ${slot}`, formatPercent(heat * 100), false]);
  }
  return lines;
}

function replicaRow({ title, look, lines }) {
  const line = ([name, value, isOver]) =>
    element("p.change", [element("span", name), element(`b.value.${isOver ? "amber" : ""}`, value)]);
  const heading = element("p.change", [element("b", title), element(`span.value.${look?.colour ?? ""}`, look?.word)]);
  return element("div.of-replica", [heading, ...lines.map(line)]);
}

/** A watcher sees who leads, and not when that node was elected. */
const wasSeenOnly = (clusterHistory, leader, before) =>
  before === undefined && clusterHistory.names.get(leader)?.watched;

function leaderText({ leader, term, since, candidates, changedAt }, at, name, clusterHistory) {
  const age = `${wasSeenOnly(clusterHistory, leader, changedAt) ? "at least " : ""}${formatDuration(at - since)}`;
  const running = candidates ? `, ${candidates} ${plural(candidates, "candidate")}` : "";
  if (leader === null) return `No leader for ${age}${running}.${term === null ? "" : ` Term ${term}.`}`;
  return leader === undefined
    ? "Its leader is not known."
    : `Led by ${name(leader)} for ${age}${term === null ? "" : `, term ${term}`}.`;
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
    return {
      at,
      value,
      text: `${name(leader)} ${wasSeenOnly(clusterHistory, leader, before) ? "seen as leader" : "elected"}${after}`,
    };
  });
}
