/**
 * One shard in the story: its status, its replicas, a bar with its leaders over the whole buffer, and below that a line
 * for each of its newest elections, votes and moves.
 */
import { EventList } from "../data/event-list.js";
import { sortedBy } from "../data/lists.js";
import { placedEvents } from "../data/store.js";
import { Latest, Refresh } from "../net/requests.js";
import { paintWrites } from "../shards/history.js";
import { writesText } from "../shards/label.js";
import { formatMinute, formatTenths } from "../text/clocks.js";
import { MINUTE_MS, formatDuration, formatExactDuration, plural } from "../text/numbers.js";
import {
  add,
  createEventRow,
  createSpan,
  element,
  panelHeading,
  part,
  setStyles,
  setText,
  setTexts,
  showEach,
} from "../ui/dom.js";
import { LEAST_SPAN, NO_DATA_HATCH, fill, hatch, prepare, scaleOf } from "../ui/draw.js";
import { theme } from "../ui/theme.js";
import { Replicas } from "./replicas.js";

/** In pixels: the height and the least width of the bar of leaders, and the space around a name in it. */
const BAR_HEIGHT = 20;
const LEAST_BAR_WIDTH = 50;
const NAME_LEFT = 6;
const NAME_RIGHT = 4;
/** A narrower span is drawn without the leader's name. */
const NAMED_PX = 56;
/** The list of events has the older lines. */
const MAX_LINES = 14;
/** The limit for one answer with events. */
const MAX_EVENTS = 2_000;
/** These events get no line, because `leaderChanges` reports them. */
const LEADERSHIP = new Set(["LeaderElected", "StepDown"]);
const REFRESH_MS = 3_000;
/** While live, the range reaches this far beyond the shown time, because the daemon's clock can be ahead. */
const LIVE_AHEAD_MS = 1_000;
/** In the past, the events of this further time are loaded, so that the lines follow playback and dragging at once. */
const PAST_AHEAD_MS = MINUTE_MS;

export class ShardStory {
  #latest = new Latest();
  #refresh = new Refresh(REFRESH_MS, this.#latest);
  /** The shard that is shown, and its Raft and Shard events around the shown time. */
  #id;
  #events = [];

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.root = element("div");
    this.heading = panelHeading(this.root, page);
    this.replicas = new Replicas(page, this.root);
    this.leaders = part(this.root, "Leaders");
    this.bar = add(this.leaders.body, "div.bar", [element("canvas"), element("p.bar-names")]);
    this.ends = add(this.leaders.body, "p.ends", [element("span"), element("span")]);
    this.lines = add(this.leaders.body, "ol.rows");
  }

  draw(/** @type {Model} */ model) {
    const { page } = this;
    const id = page.selection.shard;
    if (id !== this.#id) this.#events = [];
    this.#id = id;
    this.#refresh.runIfDue(() => this.#request(id), id, page.time);

    const shard = model.shards.find((candidate) => candidate.id === id);
    setText(this.heading.title, `Shard ${id}`);
    if (shard) setText(this.heading.second, statusText(shard, model, page.store.clusterHistory));
    else setText(this.heading.second, "The log has nothing about this shard.");
    this.#drawBar(model, id);
    this.#drawLines(model.at, id, model.name);
    this.replicas.draw(model, shard);
  }

  #drawBar(model, id) {
    const { page } = this;
    const [canvas, names] = this.bar.children;
    const width = Math.max(LEAST_BAR_WIDTH, this.bar.clientWidth);
    const [from, to] = page.bufferRange();
    const scale = scaleOf(from, to, width);
    const context = prepare(canvas, width, BAR_HEIGHT);
    setText(this.leaders.note, `last ${Math.round((to - from) / MINUTE_MS)} min`);
    hatch(context, 0, 0, width, BAR_HEIGHT, theme.line2, NO_DATA_HATCH);
    const labels = [];
    const history = page.store.clusterHistory.shards.get(id);
    history?.leaders.between(from, page.knownUntil(), (start, end, { leader }) => {
      if (typeof leader !== "number") return;
      const x = scale(start);
      const right = Math.max(scale(end), x + LEAST_SPAN);
      fill(context, theme.fill, x, 0, right - x - 1, BAR_HEIGHT);
      const node = model.byNode.get(leader);
      if (node && right - x > NAMED_PX) labels.push({ x, text: node.label, room: right - x - NAME_LEFT - NAME_RIGHT });
    });
    paintWrites(context, history?.writes, { from, until: page.knownUntil(), scale, y: 0, height: BAR_HEIGHT });
    // A line of two pixels marks the shown time.
    if (!page.time.isLive) fill(context, theme.text, Math.round(scale(model.at)) - 1, 0, 2, BAR_HEIGHT);
    showEach(names, labels, createSpan, (span, { x, text, room }) => {
      setText(span, text);
      setStyles(span, { left: x + NAME_LEFT, maxWidth: room });
    });
    setTexts(this.ends, formatMinute(from), formatMinute(to));
  }

  #drawLines(at, id, name) {
    // Later events are left out first: they would merge with earlier rows, or displace them.
    const events = this.#events.filter((event) => event.at <= at);
    const all = [...otherEvents(events, name), ...leaderChanges(this.page.store.clusterHistory, id, name)];
    const newestFirst = sortedBy(all, (row) => -row.at).filter((row) => row.at <= at);
    showEach(this.lines, newestFirst.slice(0, MAX_LINES), createEventRow, (line, row) => {
      setTexts(line, formatTenths(row.at), row.text, row.value);
    });
  }

  async #request(id) {
    const { page } = this;
    const { isLive, at } = page.time;
    const query = { types: "raft,shard", shards: id, limit: MAX_EVENTS };
    const end = Math.ceil(isLive ? at + LIVE_AHEAD_MS : at);
    // Most shards have so few events that one answer covers the whole buffer.
    const firstSpanMs = Infinity;
    const before = await this.#latest.askNewest({ ...query, to: end }, page.oldestAt, firstSpanMs);
    if (!before) return;
    // Later events have a request of their own, so that many of them cannot displace those before the shown time.
    const laterQuery = { ...query, from: end, to: end + PAST_AHEAD_MS };
    const after = isLive ? { batches: [] } : await this.#latest.ask("api/history", laterQuery);
    if (!after) return;
    this.#events = placedEvents([...before.batches, ...after.batches]);
    page.changed();
  }
}

/** Whether a leader was only found in office: it is watched, and no change of the leader was seen. */
const wasSeenOnly = (clusterHistory, leader, hasChanged) => !hasChanged && clusterHistory.names.get(leader)?.watched;

function statusText(shard, /** @type {Model} */ model, clusterHistory) {
  const sentences = [writesText(shard), shard.problem, leaderText(shard, model, clusterHistory)];
  return sentences.filter(Boolean).join(" ");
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
    const { data } = event.event;
    // A kind with fields is an object, and one without is only its name.
    const kind = data.kind?.kind ?? data.kind;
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
