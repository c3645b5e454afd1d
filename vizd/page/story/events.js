/**
 * The list of the newest events before the shown time, with the buttons and the text field that filter it.
 * `net/event-feed.js` gets the events, and `data/event-list.js` makes the rows.
 */
import { DEFAULT_TYPES, EVENT_GROUPS, isKnownType, parseFilter } from "../data/event-filter.js";
import { EventFeed } from "../net/event-feed.js";
import { formatClock, formatTenths } from "../text/clocks.js";
import { formatCount } from "../text/numbers.js";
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
/** A new filter is applied when the user has stopped typing for this long. */
const TYPING_MS = 200;

export class Events {
  /** The filter: the types of events that are switched on, and the text that names nodes and shards. */
  types = new Set(DEFAULT_TYPES);
  text = "";
  #typingTimer;
  #drawnAt = -Infinity;
  /** Whether the list stands still because the pointer is on it. A new filter releases it. */
  #isHeld = false;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.feed = new EventFeed(page, () => this.#filter);
    const { root, note, body } = part(undefined, "Events");
    this.root = root;
    this.note = note;
    this.#buildFilter(add(body, "div.event-filter"));
    this.rows = add(body, "ol.rows");
    this.rows.addEventListener("pointerenter", () => (this.#isHeld = true));
    this.rows.addEventListener("pointerleave", () => (this.#isHeld = false));
    this.none = add(body, "p");
  }

  #buildFilter(bar) {
    const choices = add(bar, "div.choices", undefined, { role: "group", "aria-label": "Types of events" });
    this.groups = EVENT_GROUPS.map(({ label, types }) => {
      const button = onClick(add(choices, "button", label), () => this.#toggle(types));
      return { button, types };
    });
    this.input = element("input", undefined, { type: "text", autocomplete: "off", spellcheck: "false" });
    setAttributes(this.input, { "aria-label": "Filter events by node or shard", placeholder: "node-2 s7" });
    add(bar, "label", [element("kbd", "/"), this.input]);
    this.input.addEventListener("input", () => {
      clearTimeout(this.#typingTimer);
      this.#typingTimer = setTimeout(() => {
        this.text = this.input.value;
        this.#applyFilter();
      }, TYPING_MS);
    });
  }

  /** `{types, nodes, shards}`, and the words of the text that are `unknown`. */
  get #filter() {
    return { types: [...this.types], ...parseFilter(this.text, this.page.nodeLabels.nodes) };
  }

  /** Open the list, and put the cursor into the filter. */
  focusFilter() {
    this.page.openEvents();
    setHidden(this.root, false);
    this.input.focus();
  }

  /** Open the list with all events of one type. */
  openType(type) {
    this.restore({ types: [type], text: "" });
    this.#applyFilter();
    this.page.openEvents();
  }

  /** Set the filter that the URL has. */
  restore({ types, text }) {
    this.types = new Set(types?.filter(isKnownType) ?? DEFAULT_TYPES);
    this.text = text ?? "";
    this.input.value = this.text;
  }

  /** Called when nodes or their names have changed, because the filter may now match other nodes. */
  nodesChanged() {
    this.feed.list.updateNames();
    if (this.text) this.#applyFilter();
  }

  draw() {
    const { page, feed } = this;
    const { time } = page;
    setAttribute(this.root, "data-alone", page.selection.hasEvents);
    // The feed starts only here, so that a page that never shows the list has no second stream.
    if (!feed.isStarted && !page.isRefused && time.isKnown) feed.start();
    feed.fetchIfDue();
    if (this.#isHeld && time.isLive && !page.isDisconnected) return;
    const now = performance.now();
    if (time.isLive && now - this.#drawnAt < REFRESH_MS) {
      page.scene.invalidateIn(REFRESH_MS);
      return;
    }
    this.#drawnAt = now;
    this.#drawList();
  }

  #drawList() {
    const { time } = this.page;
    const until = time.isLive ? Infinity : time.at;
    const rows = this.feed.list.shown(until, this.#rowsThatFit());
    showEach(this.rows, rows, createEventRow, showRow);
    for (const { button, types } of this.groups) setAttribute(button, "aria-pressed", this.#pressedState(types));
    const note = time.isLive ? "newest first" : `up to ${formatClock(time.at)}`;
    // The buttons show only groups of types.
    const [onlyType] = this.types.size === 1 ? this.types : [];
    setText(this.note, onlyType ? `only ${onlyType}, ${note}` : note);
    const none = rows.length ? "" : this.#whyNone();
    setText(this.none, none);
  }

  #rowsThatFit() {
    const body = this.root.parentElement;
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
    const [unknown] = this.#filter.unknown;
    if (unknown) return `“${unknown}” is no node and no shard. Use the name of a node, or s7 for shard 7.`;
    if (this.feed.isLoading) return "Loading.";
    return this.feed.failureText ?? "No event matches.";
  }

  #toggle(types) {
    const isOn = types.every((type) => this.types.has(type));
    for (const type of types) {
      if (isOn) this.types.delete(type);
      else this.types.add(type);
    }
    this.#applyFilter();
  }

  /** Start the list anew, with the current filter. */
  #applyFilter() {
    this.#isHeld = false;
    this.#drawnAt = -Infinity;
    this.feed.list.clear();
    if (this.feed.isStarted) this.feed.start();
    this.page.url.updateSoon();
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
