/**
 * One shard in the story: who has led it over the whole buffer, its moves, and the storage of each replica.
 */
import { EventList } from "../data/event-list.js";
import { sortedBy } from "../data/lists.js";
import { Storage } from "../data/storage.js";
import { placedEvents } from "../data/store.js";
import { rangeParameters } from "../net/api.js";
import { Latest, Refresh } from "../net/requests.js";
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
  createEventRow,
  createSpan,
  element,
  panelHeading,
  part,
  rebuild,
  setHidden,
  setStyles,
  setText,
  setTexts,
  showEach,
} from "../ui/dom.js";
import { LEAST_SPAN, NO_DATA_HATCH, fill, hatch, prepare, scaleOf } from "../ui/draw.js";
import { notAvailable } from "../ui/manual.js";
import { theme } from "../ui/theme.js";

/** In pixels: the height and the least width of the bar of leaders, and the space around a name in it. */
const BAR = 20;
const LEAST_BAR_WIDTH = 50;
const NAME_LEFT = 6;
const NAME_RIGHT = 4;
/** A narrower span is drawn without the leader's name. */
const NAMED_PX = 56;
const MAX_LINES = 14;
/** The number of hot slots that are named for a replica. */
const MAX_SLOTS = 1;
const MAX_EVENTS = 2_000;
/** From this heat on, a slot counts as hot. */
const HOT = 0.5;
/** These events get no row, because `leaderChanges` reports them. */
const LEADERSHIP = new Set(["LeaderElected", "StepDown"]);
const REFRESH_MS = 3_000;
const NO_STORAGE = { events: [], replicas: [], spanMs: NaN };

export class ShardStory {
  #history = new Latest();
  #state = new Latest();
  #measures = new Latest();
  #refresh = new Refresh(REFRESH_MS, this.#history, this.#state, this.#measures);
  #events = [];
  /** The events of its storage in the state, and its replicas in `/api/shards`. */
  #storage = NO_STORAGE;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.node = element("div");
    this.heading = panelHeading(this.node, page);
    this.replicas = part(this.node, "Replicas");
    this.leaders = part(this.node, "Leaders");
    this.bar = add(this.leaders.body, "div.bar", [element("canvas"), element("p.bar-names")]);
    this.ends = add(this.leaders.body, "p.ends", [element("span"), element("span")]);
    this.lines = add(this.leaders.body, "ol.rows");
  }

  draw(/** @type {Model} */ model) {
    const { page } = this;
    const id = page.selection.shard;
    const shard = model.shards.find((candidate) => candidate.id === id);
    const { name } = model;
    setText(this.heading.title, `Shard ${id}`);
    if (shard) setText(this.heading.second, statusText(shard, model, page.store.clusterHistory));
    else setText(this.heading.second, "The log has nothing about this shard.");
    this.#request(id);
    this.#drawBar(model, id);
    this.#drawLines(model.at, id, name);
    this.#drawReplicas(model, shard);
  }

  #drawBar(model, id) {
    const { page } = this;
    const [canvas, names] = this.bar.children;
    const width = Math.max(LEAST_BAR_WIDTH, this.bar.clientWidth);
    const [from, to] = page.bufferRange();
    const scale = scaleOf(from, to, width);
    const context = prepare(canvas, width, BAR);
    setText(this.leaders.note, `last ${Math.round((to - from) / MINUTE_MS)} min`);
    hatch(context, 0, 0, width, BAR, theme.line2, NO_DATA_HATCH);
    const labels = [];
    const history = page.store.clusterHistory.shards.get(id);
    history?.leaders.between(from, page.knownUntil(), (start, end, { leader }) => {
      if (typeof leader !== "number") return;
      const x = scale(start);
      const right = Math.max(scale(end), x + LEAST_SPAN);
      fill(context, theme.fill, x, 0, right - x - 1, BAR);
      const node = model.byNode.get(leader);
      if (node && right - x > NAMED_PX) labels.push({ x, text: node.label, room: right - x - NAME_LEFT - NAME_RIGHT });
    });
    paintWrites(context, history?.writes, { from, until: page.knownUntil(), scale, y: 0, height: BAR });
    // A line of two pixels marks the shown time.
    if (!page.time.isLive) fill(context, theme.text, Math.round(scale(model.at)) - 1, 0, 2, BAR);
    showEach(names, labels, createSpan, (span, { x, text, room }) => {
      setText(span, text);
      setStyles(span, { left: x + NAME_LEFT, maxWidth: room });
    });
    setTexts(this.ends, formatMinute(from), formatMinute(to));
  }

  #drawLines(at, id, name) {
    const all = [...otherEvents(this.#events, name), ...leaderChanges(this.page.store.clusterHistory, id, name)];
    const newestFirst = sortedBy(all, (row) => -row.at).filter((row) => row.at <= at);
    showEach(this.lines, newestFirst.slice(0, MAX_LINES), createEventRow, (line, row) => {
      setTexts(line, formatTenths(row.at), row.text, row.value);
    });
  }

  #drawReplicas(/** @type {Model} */ model, shard) {
    const { spanMs } = this.#storage;
    const nodes = replicasOf(shard);
    const rows = nodes.map((node) => this.#describeReplica(model, shard, node));
    const hasWatched = nodes.some((node) => model.byNode.get(node)?.isWatched);
    const note = spanMs && !hasWatched ? `last ${formatDuration(spanMs)}` : "";
    setHidden(this.replicas.node, !rows.length);
    setText(this.replicas.note, note);
    rebuild(this.replicas.body, [rows, hasWatched], () => {
      const children = rows.map(replicaRow);
      if (hasWatched) children.push(element("p", notAvailable("Fsyncs, stalls and heat")));
      return children;
    });
  }

  #describeReplica(/** @type {Model} */ { at, byNode, name }, shard, node) {
    const { look, isWatched } = byNode.get(node) ?? {};
    const title = node === shard.leader ? `${name(node)}, leader` : name(node);
    if (!look?.sendsData || isWatched) return { title, look, lines: [] };
    const { events, replicas } = this.#storage;
    const storage = new Storage(node);
    for (const event of events) {
      if (event.shard === shard.id) storage.fold(event, event.ts);
    }
    const measured = replicas.find((replica) => replica.node === node) ?? {};
    return { title, look, lines: storageLines(measured, storage, at, this.page.store.fsyncLimitMs) };
  }

  async #request(id) {
    const { page } = this;
    const { time } = page;
    const isOtherShard = !this.#refresh.key.startsWith(`${id}/`);
    if (isOtherShard) {
      this.#events = [];
      this.#storage = NO_STORAGE;
    }
    const key = this.#refresh.due(id, time);
    if (!key) return;
    const [from, to] = page.bufferRange();
    const [history, state, measures] = await Promise.all([
      this.#history.ask("api/history", {
        types: "raft,shard",
        shards: id,
        ...rangeParameters(from, to),
        limit: MAX_EVENTS,
      }),
      this.#state.ask("api/state", { at: time.atParameter, shards: id, types: "compaction,heat" }),
      this.#measures.ask("api/shards", { at: time.atParameter, shards: id }),
    ]);
    if (key !== this.#refresh.key) return;
    if (history) this.#events = placedEvents(history.batches);
    const replicas = measures?.shards[0]?.replicas ?? [];
    this.#storage = { events: state?.events ?? [], replicas, spanMs: measures?.to_ms - measures?.from_ms };
    page.changed();
  }
}

/** The nodes that have a shard. If they are not known, at least its leader has it. */
function replicasOf(shard) {
  if (shard?.replicas.length) return shard.replicas;
  return typeof shard?.leader === "number" ? [shard.leader] : [];
}

/** `{name, value, isBad}` of what can delay the writes of one replica. */
function storageLines({ fsync_p99_ms: p99, stalls, pressure }, storage, at, fsyncLimitMs) {
  const lines = [];
  lines.push({ name: "fsync p99", value: formatMs(p99), isBad: p99 > fsyncLimitMs });
  if (stalls) lines.push({ name: "stalls, in which writes wait", value: formatCount(stalls), isBad: true });
  if (typeof pressure === "number") lines.push({ name: "write pressure", value: formatPercent(pressure * 100) });
  for (const { level, since, pct } of storage.runningCompactions(at)) {
    const progress = pct === undefined ? "" : `${formatPercent(pct)}, `;
    lines.push({ name: `compaction of level ${level}`, value: progress + formatDuration(at - since) });
  }
  for (const { level, slot, heat } of storage.hottest(MAX_SLOTS)) {
    if (heat >= HOT) lines.push({ name: `hot keys: level ${level}, slot ${slot}`, value: formatPercent(heat * 100) });
  }
  return lines;
}

function replicaRow({ title, look, lines }) {
  const status = element(`span.value.${look?.colour ?? ""}`, look?.word);
  const heading = element("p.change", [element("b", title), status]);
  return element("div.of-replica", [heading, ...lines.map(storageRow)]);
}

function storageRow({ name, value, isBad }) {
  const valueName = isBad ? "b.value.amber" : "b.value";
  return element("p.change", [element("span", name), element(valueName, value)]);
}

/** Whether a leader was only found in office: it is watched, and no change of the leader was seen. */
const wasSeenOnly = (clusterHistory, leader, hasChanged) => !hasChanged && clusterHistory.names.get(leader)?.watched;

function statusText(shard, /** @type {Model} */ model, clusterHistory) {
  return `${writesText(shard)} ${shard.problem ?? ""} ${leaderText(shard, model, clusterHistory)}`.trim();
}

function leaderText({ leader, term, since, candidates, changedAt }, { at, name }, clusterHistory) {
  if (leader === undefined) return "Its leader is not known.";
  let age = formatDuration(at - since);
  if (leader === null) {
    const running = candidates ? `, ${candidates} ${plural(candidates, "candidate")}` : "";
    const sentence = `No leader for ${age}${running}.`;
    return term === null ? sentence : `${sentence} Term ${term}.`;
  }
  if (wasSeenOnly(clusterHistory, leader, changedAt !== undefined)) age = `at least ${age}`;
  const inTerm = term === null ? "" : `, term ${term}`;
  return `Led by ${name(leader)} for ${age}${inTerm}.`;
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
    const followsNoLeader = values[index - 1]?.leader === null;
    const after = followsNoLeader ? `, after ${formatExactDuration(at - times[index - 1])}` : "";
    const verb = wasSeenOnly(clusterHistory, leader, before !== undefined) ? "seen as leader" : "elected";
    return { at, value, text: `${name(leader)} ${verb}${after}` };
  });
}
