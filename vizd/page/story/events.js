/**
 * The newest events before the shown time, in the story: those of the cluster, and on request those of the storage.
 * Repeated events are one row.
 */
import { placedEvents } from "../data/store.js";
import { Latest } from "../net/api.js";
import { Connection } from "../net/connection.js";
import { newestPage } from "../net/newest-page.js";
import { describe } from "../text/describe.js";
import { formatClock, formatCount, formatTenths } from "../text/numbers.js";
import {
  add,
  element,
  onClick,
  part,
  setAttribute,
  setAttributes,
  setHidden,
  setText,
  setTexts,
  showEach,
} from "../ui/dom.js";

const [ROW_PX, LARGE_ROW_PX] = [22, 24];
const MARGIN_PX = 12;
const REFRESH_MS = 250;
/** The rows below the story of a large page, and those of a phone. */
const LEAST_ROWS = 12;
/** The limit for one answer: more events do not fit into the list anyway. */
const MAX_EVENTS = 2_000;
const MAX_KBPS = "100";
const TYPING_MS = 200;
const SETTLES_MS = 150;
const RETRY_MS = 2_000;
/** The daemon's clock can be ahead of the time that the page knows. */
const AHEAD_MS = 1_000;

export class Events {
  #latest = new Latest();
  #drawnAt = -Infinity;
  #connection;
  #refilledAt;
  #askedAt;
  #isHeld = false;
  #isLoading = true;
  #timer;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.types = new Set(DEFAULT_TYPES);
    this.text = "";
    this.list = new EventList((node, publisher) => page.nodeLabels.spoken(node, publisher));
    this.#build();
  }

  #build() {
    const { node, note, body } = part(undefined, "Events");
    this.node = node;
    this.note = note;
    const bar = add(body, "div.event-filter");
    const choices = add(bar, "div.choices", undefined, { role: "group", "aria-label": "Types of events" });
    this.groups = EVENT_GROUPS.map(({ label, types }) => {
      return { button: onClick(add(choices, "button", label), () => this.#toggle(types)), types };
    });
    this.filter = element("input", undefined, { type: "text", autocomplete: "off", spellcheck: "false" });
    setAttributes(this.filter, { "aria-label": "Filter events by node or shard", placeholder: "node-2 s7" });
    add(bar, "label", [element("kbd", "/"), this.filter]);
    let wait;
    this.filter.addEventListener("input", () => {
      clearTimeout(wait);
      wait = setTimeout(() => {
        this.text = this.filter.value;
        this.#changed();
      }, TYPING_MS);
    });
    this.rows = add(body, "ol.rows");
    this.none = add(body, "p");
    // A row stays while the pointer is on it.
    this.rows.addEventListener("pointerenter", () => (this.#isHeld = true));
    this.rows.addEventListener("pointerleave", () => (this.#isHeld = false));
  }

  /** Open the list, and put the cursor into the filter. */
  focusFilter() {
    this.page.openEvents(true);
    setHidden(this.node, false);
    this.filter.focus();
  }

  /** Connect again, with the current token. */
  start() {
    this.#connection?.close();
    this.#connection = undefined;
  }

  /**
   * The live stream of the events that pass the filter, from the first time that the list is shown. Each filter has
   * its own, so that no events of an earlier one arrive.
   */
  #connect() {
    const query = new URLSearchParams({ json: "true", state: "false", max_kbps: MAX_KBPS });
    const fields = this.#fields();
    for (const name of ["types", "nodes", "shards"]) if (fields[name].length) query.set(name, fields[name].join());
    this.#connection?.close();
    this.#connection = new Connection(query, { message: (message) => this.#receive(message), status: () => {} });
    if (canMatch(fields)) this.#connection.open();
    this.refill();
  }

  /** The filter, as given in the URL. */
  restore({ types, text }) {
    if (types) this.types = new Set(types.filter(isKnownType));
    this.text = this.filter.value = text ?? "";
  }

  /** Called when nodes or their names have changed, because the filter may now match other nodes. */
  named() {
    this.list.renamed();
    if (this.text) this.#changed();
  }

  /** Request the newest events before the shown time. */
  async refill() {
    const { time } = this.page;
    const fields = this.#fields();
    const { types, nodes, shards } = fields;
    const to = Math.ceil(time.at) + (time.isLive ? AHEAD_MS : 1);
    [this.#refilledAt, this.#askedAt] = [time.at, performance.now()];
    this.#isLoading = canMatch(fields);
    if (!this.#isLoading) return;
    const query = { types: types.join(), nodes: nodes.join(), shards: shards.join(), to, limit: MAX_EVENTS };
    const ask = (from) => this.#latest.ask("api/history", { ...query, from });
    const answer = await newestPage(ask, Math.min(to, Math.floor(this.page.oldestAt ?? 0)), to);
    if (!this.#isLoading) return; // The filter has been changed to one that nothing passes.
    if (answer) this.list.replace(answer, time.isLive);
    this.#isLoading = this.#latest.isWaiting || this.#latest.canRetry;
    this.page.invalidate();
  }

  #refillSoon() {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.refill(), SETTLES_MS);
  }

  /** The shown time has changed. */
  moved() {
    if (!this.#connection) return;
    this.#connection.send({ type: this.page.time.isLive ? "resume" : "pause" });
    this.#refillSoon();
  }

  draw() {
    const { page } = this;
    const { time } = page;
    setAttribute(this.node, "data-alone", page.selection.hasEvents);
    if (!this.#connection && !page.isRefused && time.isKnown) this.#connect();
    const now = performance.now();
    if (this.#latest.canRetry && now - this.#askedAt > RETRY_MS) this.refill();
    if (this.#isHeld && time.isLive && !page.isDisconnected) return;
    if (now - this.#drawnAt < REFRESH_MS && time.isLive) return page.scene.invalidateIn(REFRESH_MS);
    this.#drawnAt = now;
    if (time.isPlaying && Math.abs(time.at - this.#refilledAt) > 2_000) this.refill();
    const body = this.node.parentElement;
    const height = body.clientHeight + body.offsetTop - this.rows.offsetTop - MARGIN_PX;
    const room = Math.floor(height / (page.place.isLarge ? LARGE_ROW_PX : ROW_PX));
    const shown = this.list.shown(time.isLive ? Infinity : time.at, Math.max(LEAST_ROWS, room));
    showEach(this.rows, shown, "li time span.text span", (line, row) => {
      const text = row.subject ? `${row.subject}: ${row.text}` : row.text;
      setTexts(line, formatTenths(row.at), text, row.count > 1 ? `×${formatCount(row.count)}` : row.value);
      setAttribute(line.children[1], "title", text);
      setAttribute(line, "data-gap", row.isGap);
    });
    for (const { button, types } of this.groups) {
      const count = types.filter((each) => this.types.has(each)).length;
      setAttribute(button, "aria-pressed", count === types.length ? "true" : count ? "mixed" : "false");
    }
    setText(this.note, time.isLive ? "newest first" : `up to ${formatClock(time.at)}`);
    const [unknown] = this.#fields().unknown;
    const none = unknown
      ? `“${unknown}” is no node and no shard. Use the name of a node, or s7 for shard 7.`
      : this.#isLoading
        ? "Loading."
        : "No event matches.";
    setText(this.none, shown.length ? "" : none);
  }

  #fields() {
    return { types: [...this.types], ...parseFilter(this.text, this.page.nodeLabels.nodes) };
  }

  #receive(message) {
    const { type, reason, snapshot } = message;
    if (!this.page.time.isLive) return;
    // The events since the last answer are missing.
    if (type === "connected" || reason === "paused") return this.#refillSoon();
    if (type !== "gap" && (type !== "batch" || snapshot)) return;
    this.list.receive(message);
    this.page.changed();
  }

  #toggle(types) {
    const isOn = types.every((each) => this.types.has(each));
    for (const each of types) {
      if (isOn) this.types.delete(each);
      else this.types.add(each);
    }
    this.#changed();
  }

  #changed() {
    this.#drawnAt = -Infinity;
    this.list.clear();
    if (this.#connection) this.#connect();
    this.page.remember();
    this.page.invalidate();
  }
}

/** The user can scroll through this many rows. Older events are requested when the user goes to an earlier time. */
const MAX_ROWS = 300;
/** A repeat that comes later than this after the last one is a row of its own. */
const REPEAT_WITHIN_MS = 10_000;
/** The newest messages of the stream are added again to an answer. These are those of at least 10 s. */
const MAX_RECENT = 200;

/** Rows of events, newest first: repeats of one key are one row with a count. */
export class EventList {
  #recent;
  /** The batches of the last answer, and the end of its newest batch or gap. */
  #answered;
  #answeredTo;

  /** @param {(node: number, publisher?: number) => string} short */
  constructor(short) {
    this.short = short;
    this.clear();
  }

  clear() {
    this.rows = [];
    this.byKey = new Map();
    this.#recent = [];
    this.#answered = [];
    this.#answeredTo = 0;
  }

  /** Replace the rows by an answer of `/api/history`. If it `isLive`, newer events of the stream are kept. */
  replace({ batches, gaps }, isLive) {
    const recent = isLive ? this.#recent : [];
    this.clear();
    for (const gap of gaps) if (gap.reason !== "trimmed") this.#addGap(gap);
    for (const { event, at } of placedEvents(batches)) this.add(event, at);
    this.#answered = batches;
    this.#answeredTo = Math.max(batches.at(-1)?.window_end ?? 0, gaps.at(-1)?.to_ms ?? 0);
    for (const message of recent) this.receive(message);
  }

  /** Add a batch or a gap of the stream, except what the last answer had. */
  receive(message) {
    const { data, of, sent } = message;
    const end = data?.window_end ?? message.to_ms;
    if (end && end <= this.#answeredTo) return;
    if (end && this.#recent.push(message) > MAX_RECENT) this.#recent.shift();
    if (!data) return this.#addGap(message);
    // A batch can have several windows, of which the answer had the first ones.
    const overlap = this.#answered.filter((each) => each.window_end > data.window_start);
    const known = new Set(placedEvents(overlap).map(({ event }) => JSON.stringify(event)));
    for (const { event, at } of placedEvents([data])) if (!known.has(JSON.stringify(event))) this.add(event, at);
    if (of > sent) this.addOmitted(of - sent, data.window_end);
  }

  #addGap({ from_ms: from, to_ms: to, events }) {
    this.addOmitted(events, to ?? from, from);
  }

  /** Add an event that arrived at `at`, as a new row or as a repeat of an existing one. */
  add(event, at) {
    const described = { ...describe(event, this.short), event };
    const before = this.byKey.get(described.key);
    if (before && at - before.at <= REPEAT_WITHIN_MS) {
      this.rows.splice(this.rows.indexOf(before), 1);
      const repeat = { at: Math.max(at, before.at), count: before.count + 1, ...grants(event, before, this.short) };
      return this.#insert(Object.assign(before, described, repeat));
    }
    const row = { ...described, at, count: 1, ...grants(event, undefined, this.short) };
    this.byKey.set(described.key, row);
    this.#insert(row);
    if (this.rows.length > MAX_ROWS) {
      const removed = this.rows.pop();
      if (this.byKey.get(removed.key) === removed) this.byKey.delete(removed.key);
    }
  }

  /** Some events are missing here. Neighbouring gaps are one row. @param {?number} count of events; null: not known */
  addOmitted(count, to, from = to) {
    if (!this.rows[0]?.isGap) {
      return this.#insert({ isGap: true, at: to, from, count: 1, omitted: count, text: gapText(count), value: "" });
    }
    const [newest] = this.rows;
    const all = count === null || newest.omitted === null ? null : newest.omitted + count;
    Object.assign(newest, { at: Math.max(to, newest.at), omitted: all, text: gapText(all) });
  }

  /** Describe all rows again after the names of nodes have changed. */
  renamed() {
    for (const row of this.rows.filter((each) => !each.isGap)) {
      Object.assign(row, describe(row.event, this.short));
      if (row.from) row.text = grantedBy(row.from, row.event, this.short);
    }
  }

  /** The rows not after `until`, at most `count`. */
  shown(until, count) {
    const first = this.rows.findIndex((row) => row.at <= until);
    return first < 0 ? [] : this.rows.slice(first, first + count);
  }

  #insert(row) {
    let index = 0;
    while (index < this.rows.length && this.rows[index].at > row.at) index++;
    this.rows.splice(index, 0, row);
  }
}

function gapText(count) {
  if (count === null) return "Some events are missing.";
  return `${formatCount(count)} ${count === 1 ? "event was" : "events were"} left out.`;
}

/** Votes granted to one candidate are one row that names the voters. */
function grants(event, before, short) {
  const { data } = event.event;
  if (data.kind?.kind !== "VoteGranted") return {};
  const from = before?.from?.includes(data.kind.from) ? before.from : [...(before?.from ?? []), data.kind.from];
  return { from, text: grantedBy(from, event, short), count: 1 };
}

function grantedBy(from, event, short) {
  const names = from.length > 3 ? `${from.length} nodes` : from.map((each) => short(each)).join(", ");
  return `${names} ${from.length > 1 ? "grant" : "grants"} ${short(event.node)}`;
}

/** The groups that the user switches on and off. The list begins with the first one. */
const EVENT_GROUPS = [
  { label: "Cluster", types: ["raft", "swim", "shard"] },
  { label: "Storage", types: ["lsm", "compaction", "wal", "cache", "heat"] },
  { label: "Watched", types: ["watch", "requests"] },
];
export const DEFAULT_TYPES = EVENT_GROUPS[0].types;

const canMatch = ({ types, unknown }) => types.length > 0 && !unknown.length;
const isKnownType = (type) => EVENT_GROUPS.some(({ types }) => types.includes(type));

/**
 * Parse the text of a filter.
 * @param {string} text such as `node-3 s7`
 * @param {{id: number, name: string, label: string}[]} nodes that are known
 * @returns {{nodes: number[], shards: number[], unknown: string[]}}
 */
export function parseFilter(text, nodes) {
  const found = { nodes: [], shards: [], unknown: [] };
  for (const word of text.match(/\b(?:node|shard) \d+\b|[^\s,]+/gi) ?? []) {
    const lower = word.toLowerCase();
    const label = lower.replace(/^n(?=\d+$)/, "node ");
    const isNamed = (each) => each.name.toLowerCase() === lower || each.label.toLowerCase() === label;
    const node = nodes.find(isNamed) ?? nodes.find((each) => String(each.id) === label.replace(/^node /, ""));
    const shard = /^s(?:hard)?[- ]?(\d{1,9})$/.exec(lower);
    if (node) found.nodes.push(node.id);
    else if (shard) found.shards.push(Number(shard[1]));
    else found.unknown.push(word);
  }
  return found;
}
