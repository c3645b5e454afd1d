/**
 * The newest events before the shown time, in the story: those of the cluster, and on request those of the storage.
 * Repeated events are one row.
 */
import { Latest } from "../net/api.js";
import { Connection } from "../net/connection.js";
import { element, part, pool, setAttribute, setHidden, setText } from "../ui/dom.js";
import { EventList } from "./event-list.js";
import { DEFAULT_TYPES, EVENT_GROUPS, isKnownType, parseFilter } from "./filter.js";
import { newestPage } from "../net/newest-page.js";
import { formatClock, formatCount, formatTenths } from "../text/numbers.js";
import { placed } from "../data/store.js";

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

export class Events {
  #latest = new Latest();
  #drawnAt = -Infinity;
  #connection;
  #refilledAt;
  #isHeld = false;
  #timer;

  constructor(page) {
    this.page = page;
    this.types = new Set(DEFAULT_TYPES);
    this.text = "";
    this.list = new EventList((node, publisher) => page.nodeLabels.spoken(node, publisher));
    this.#build();
  }

  #build() {
    const section = part("Events");
    this.node = section.node;
    this.node.dataset.part = "events";
    this.note = section.note;
    this.groups = EVENT_GROUPS.map(({ label, types }) => {
      const button = element("button", "", label, { type: "button" });
      button.addEventListener("click", () => this.#toggle(types));
      return { button, types };
    });
    this.filter = element("input", "", undefined, { type: "text", autocomplete: "off", spellcheck: "false", "aria-label": "Filter events by node or shard", placeholder: "node-2 s7" });
    let wait;
    this.filter.addEventListener("input", () => {
      clearTimeout(wait);
      wait = setTimeout(() => {
        this.text = this.filter.value;
        this.#changed();
      }, TYPING_MS);
    });
    this.rows = element("ol", "rows");
    this.none = element("p", "", "No event matches.");
    const bar = element("div", "event-filter", [element("div", "choices", this.groups.map((each) => each.button), { role: "group", "aria-label": "Types of events" }), element("label", "", [element("kbd", "", "/"), this.filter])]);
    section.body.append(bar, this.rows, this.none);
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

  /** The live stream of the events that pass the filter, from the first time that the list is shown. */
  #connect() {
    const query = new URLSearchParams({ json: "true", state: "false", max_kbps: MAX_KBPS });
    for (const [name, values] of Object.entries(this.#fields())) if (name !== "unknown" && values.length) query.set(name, values.join());
    this.#connection = new Connection(query, { message: (message) => this.#receive(message), status: () => {} });
    this.#connection.open();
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
    const { types, nodes, shards, unknown } = this.#fields();
    const to = Math.ceil(time.at) + 1;
    this.#refilledAt = time.at;
    if (!types.length || unknown.length) {
      this.list.clear();
      this.page.invalidate();
      return;
    }
    const ask = (from) => this.#latest.ask("api/history", { types: types.join(), nodes: nodes.join(), shards: shards.join(), from, to, limit: MAX_EVENTS });
    const answer = await newestPage(ask, Math.min(to, Math.floor(this.page.oldestAt ?? 0)), to);
    if (!answer) return;
    this.list.clear();
    for (const gap of answer.gaps) if (gap.reason !== "trimmed") this.#addGap(gap);
    for (const each of answer.batches) for (const event of each.events) this.list.add(event, placed(event.ts, each.window_start, each.window_end));
    this.page.invalidate();
  }

  /** The shown time has changed. */
  moved() {
    if (!this.#connection) return;
    this.#connection.send({ type: this.page.time.isLive ? "resume" : "pause" });
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.refill(), SETTLES_MS);
  }

  /** @param {object} model @param {boolean} isAlone the list fills the whole story, not only the space below another part */
  draw(model, isAlone) {
    const { page } = this;
    const { time } = page;
    setAttribute(this.node, "data-alone", isAlone);
    if (!this.#connection && !page.isRefused && time.isKnown) this.#connect();
    const now = performance.now();
    if (this.#isHeld && time.isLive && !page.isStale) return;
    if (now - this.#drawnAt < REFRESH_MS && time.isLive) {
      page.scene.invalidateIn(REFRESH_MS);
      return;
    }
    this.#drawnAt = now;
    if (time.isPlaying && Math.abs(time.at - this.#refilledAt) > 2_000) this.refill();
    const body = this.node.parentElement;
    const room = Math.floor((body.clientHeight + body.offsetTop - this.rows.offsetTop - MARGIN_PX) / (page.place.isLarge ? LARGE_ROW_PX : ROW_PX));
    const shown = this.list.shown(time.isLive ? Infinity : time.at, Math.max(LEAST_ROWS, room));
    const rows = pool(this.rows, shown.length, () => element("li", "", [element("time"), element("span", "text"), element("span")]));
    shown.forEach((row, index) => {
      const [when, text, value] = rows[index].children;
      setText(when, formatTenths(row.at));
      setText(text, row.subject ? `${row.subject}: ${row.text}` : row.text);
      setAttribute(text, "title", text.textContent);
      setText(value, row.count > 1 ? `×${formatCount(row.count)}` : row.value);
      setAttribute(rows[index], "data-gap", row.isGap);
    });
    for (const { button, types } of this.groups) {
      const count = types.filter((each) => this.types.has(each)).length;
      setAttribute(button, "aria-pressed", count === types.length ? "true" : count ? "mixed" : "false");
    }
    setText(this.note, time.isLive ? "newest first" : `up to ${formatClock(time.at)}`);
    setHidden(this.none, shown.length > 0);
  }

  #fields() {
    return { types: [...this.types], ...parseFilter(this.text, this.page.nodeLabels.nodes) };
  }

  #receive(message) {
    if (!this.page.time.isLive || this.#fields().unknown.length) return;
    if (message.type === "gap") this.#addGap(message);
    if (message.type !== "batch" || message.snapshot || message.history) return;
    const { events, window_start: start, window_end: end } = message.data;
    for (const event of events) this.list.add(event, placed(event.ts, start, end));
    if (message.of > message.sent) this.list.addOmitted(message.of - message.sent, end);
    this.page.changed();
  }

  #addGap({ from_ms: from, to_ms: to, events }) {
    this.list.addOmitted(events, to ?? from, from);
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
    const { types, nodes, shards, unknown } = this.#fields();
    if (types.length && !unknown.length) this.#connection?.send({ type: "filter", types, nodes, shards });
    this.#connection?.query.set("types", types.join());
    this.#drawnAt = -Infinity;
    this.list.clear();
    this.refill();
    this.page.remember();
    this.page.invalidate();
  }
}
