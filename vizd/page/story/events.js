/**
 * The newest events before the shown time, in the story: those of the cluster, and on request those of the storage.
 * Repeated events are one row.
 */
import { DEFAULT_TYPES, EVENT_GROUPS, canMatch, isKnownType, parseFilter } from "../data/event-filter.js";
import { EventList } from "../data/event-list.js";
import { Connection } from "../net/connection.js";
import { newestPage } from "../net/newest-page.js";
import { Latest } from "../net/requests.js";
import { formatClock, formatCount, formatTenths } from "../text/numbers.js";
import {
  add,
  createEventRow,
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

/** The height of a row, that on a large page, and the space below the last one. */
const ROW_PX = 22;
const LARGE_ROW_PX = 24;
const MARGIN_PX = 12;
/** While live, the list is drawn at most this often. */
const REFRESH_MS = 250;
/** At least this many rows are shown, even if the user has to scroll to them. */
const LEAST_ROWS = 12;
/** The limit for one answer: more events do not fit into the list anyway. */
const MAX_EVENTS = 2_000;
/** The budget of the list's own live stream. */
const MAX_KBPS = "100";
/** Requests wait until the user has stopped typing, or moving in time. */
const TYPING_MS = 200;
const SETTLES_MS = 150;
const RETRY_MS = 2_000;
/** During playback, the events are requested again after this time. */
const PLAYED_MS = 2_000;
/** The daemon's clock can be ahead of the time that the page knows. */
const AHEAD_MS = 1_000;

export class Events {
  #latest = new Latest();
  #drawnAt = -Infinity;
  #connection;
  /** At the last request: the shown time, and `performance.now()`. */
  #refilledAt;
  #askedAt;
  /** Whether the pointer is on the list, which then stands still. */
  #isHeld = false;
  #isLoading = true;
  #timer;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.types = new Set(DEFAULT_TYPES);
    this.text = "";
    this.list = new EventList((node, publisher) => page.nodeLabels.nameOf(node, publisher));
    this.#build();
  }

  #build() {
    const { node, note, body } = part(undefined, "Events");
    this.node = node;
    this.note = note;
    const bar = add(body, "div.event-filter");
    const choices = add(bar, "div.choices", undefined, { role: "group", "aria-label": "Types of events" });
    this.groups = EVENT_GROUPS.map(({ label, types }) => {
      const button = add(choices, "button", label);
      onClick(button, () => this.#toggle(types));
      return { button, types };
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
    this.rows.addEventListener("pointerenter", () => (this.#isHeld = true));
    this.rows.addEventListener("pointerleave", () => (this.#isHeld = false));
  }

  /** Open the list, and put the cursor into the filter. */
  focusFilter() {
    this.page.openEvents(true);
    setHidden(this.node, false);
    this.filter.focus();
  }

  /** Close the stream, so that the next `draw` opens one with the current token. */
  start() {
    this.#connection?.close();
    this.#connection = undefined;
  }

  /**
   * Open a live stream of the events that pass the filter. Each filter gets a new connection, so that no events of an
   * earlier one arrive.
   */
  #connect() {
    const query = new URLSearchParams({ json: "true", state: "false", max_kbps: MAX_KBPS });
    const fields = this.#fields();
    for (const name of ["types", "nodes", "shards"]) {
      if (fields[name].length) query.set(name, fields[name].join());
    }
    this.#connection?.close();
    this.#connection = new Connection(query, { message: (message) => this.#receive(message), status: () => {} });
    if (canMatch(fields)) this.#connection.open();
    this.refill();
  }

  /** Set the filter that the URL has. */
  restore({ types, text }) {
    if (types) this.types = new Set(types.filter(isKnownType));
    this.text = text ?? "";
    this.filter.value = this.text;
  }

  /** Called when nodes or their names have changed, because the filter may now match other nodes. */
  nodesChanged() {
    this.list.renamed();
    if (this.text) this.#changed();
  }

  /** Request the newest events before the shown time. */
  async refill() {
    const { time } = this.page;
    const fields = this.#fields();
    const { types, nodes, shards } = fields;
    // The range does not include its end, so it reaches at least 1 ms beyond the shown time.
    const aheadMs = time.isLive ? AHEAD_MS : 1;
    const to = Math.ceil(time.at) + aheadMs;
    this.#refilledAt = time.at;
    this.#askedAt = performance.now();
    this.#isLoading = canMatch(fields);
    if (!this.#isLoading) return;
    const query = { types: types.join(), nodes: nodes.join(), shards: shards.join(), to, limit: MAX_EVENTS };
    const ask = (from) => this.#latest.ask("api/history", { ...query, from });
    const answer = await newestPage(ask, Math.min(to, Math.floor(this.page.oldestAt ?? 0)), to);
    // Meanwhile, the filter may have been changed to one that nothing passes.
    if (!this.#isLoading) return;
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
    this.#connection.setPaused(!this.page.time.isLive);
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
    if (now - this.#drawnAt < REFRESH_MS && time.isLive) {
      page.scene.invalidateIn(REFRESH_MS);
      return;
    }
    this.#drawnAt = now;
    if (time.isPlaying && Math.abs(time.at - this.#refilledAt) > PLAYED_MS) this.refill();
    const until = time.isLive ? Infinity : time.at;
    const rows = this.list.shown(until, this.#rowsThatFit());
    showEach(this.rows, rows, createEventRow, showRow);
    for (const { button, types } of this.groups) setAttribute(button, "aria-pressed", this.#pressedState(types));
    const note = time.isLive ? "newest first" : `up to ${formatClock(time.at)}`;
    setText(this.note, note);
    const none = rows.length ? "" : this.#whyNone();
    setText(this.none, none);
  }

  #rowsThatFit() {
    const body = this.node.parentElement;
    const height = body.clientHeight + body.offsetTop - this.rows.offsetTop - MARGIN_PX;
    const rowPx = this.page.sizes.isLarge ? LARGE_ROW_PX : ROW_PX;
    return Math.max(LEAST_ROWS, Math.floor(height / rowPx));
  }

  /** The `aria-pressed` of the button for these types. */
  #pressedState(types) {
    const selected = types.filter((type) => this.types.has(type));
    if (selected.length === types.length) return "true";
    return selected.length ? "mixed" : "false";
  }

  #whyNone() {
    const [unknown] = this.#fields().unknown;
    if (unknown) return `“${unknown}” is no node and no shard. Use the name of a node, or s7 for shard 7.`;
    return this.#isLoading ? "Loading." : "No event matches.";
  }

  /** The filter: `{types, nodes, shards}`, and the words of its text that are `unknown`. */
  #fields() {
    return { types: [...this.types], ...parseFilter(this.text, this.page.nodeLabels.nodes) };
  }

  #receive(message) {
    const { type, reason, snapshot } = message;
    if (!this.page.time.isLive) return;
    if (type === "connected" || reason === "paused") {
      // The events since the last answer are missing.
      this.#refillSoon();
    } else if (type === "gap" || (type === "batch" && !snapshot)) {
      this.list.receive(message);
      this.page.changed();
    }
  }

  #toggle(types) {
    const isOn = types.every((type) => this.types.has(type));
    for (const type of types) {
      if (isOn) this.types.delete(type);
      else this.types.add(type);
    }
    this.#changed();
  }

  /** The filter has changed: start the list anew. */
  #changed() {
    this.#drawnAt = -Infinity;
    this.list.clear();
    if (this.#connection) this.#connect();
    this.page.remember();
    this.page.invalidate();
  }
}

function showRow(line, row) {
  const text = row.subject ? `${row.subject}: ${row.text}` : row.text;
  const value = row.count > 1 ? `×${formatCount(row.count)}` : row.value;
  setTexts(line, formatTenths(row.at), text, value);
  setAttribute(line.children[1], "title", text);
  setAttribute(line, "data-gap", row.isGap);
}
