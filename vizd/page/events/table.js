/**
 * The table of events. While the page is live, a `LiveFeed` fills it. At an earlier time a `LogReader` does, and the
 * table and the shown time follow each other: scrolling moves the time, and another time scrolls the table.
 */
import { Memo } from "../data/lists.js";
import { add, byId, element, onClick, setAttribute, setHidden, setText } from "../ui/dom.js";
import { startText } from "./cells.js";
import { ChoiceMenu } from "./choice-menu.js";
import { historyCommand } from "./command.js";
import { FilterBar } from "./filter-bar.js";
import { DEFAULT_FILTER, NO_FILTER, parseTerms, queryOf, withChoice } from "./filter.js";
import { LiveFeed } from "./live-feed.js";
import { LogReader } from "./log-reader.js";
import { HEADINGS, RowView } from "./row-view.js";
import { findRow, nearestRow, placeOfId } from "./rows.js";
import { Scroller } from "./scroller.js";

/** A time this near to the present means that the user has paused, and has not gone elsewhere. */
const PAUSED_WITHIN_MS = 1_000;
const LOADING = "Loading.";

export class EventTable {
  filter = DEFAULT_FILTER;
  /** @type {Place} the row that shows its JSON */
  opened;
  /** @type {LiveFeed | LogReader} */
  #source;
  /** @type {Row[]} They stay in view until a new source is ready. */
  #rows = [];
  /** @type {Place} where the table goes when its source is ready */
  #target;
  /** The shown time that the table has last set or gone to. */
  #instant;
  /** The id of the first row from the time on that the user has gone to. */
  #markedId;
  /** Whether `opened` is from a link and has not been found yet, and whether the log turned out not to have it. */
  #isLinked = false;
  #isLinkLost = false;
  /** A row must not move or be replaced between the press and the release of a click. */
  #isPressed = false;
  #parsed = new Memo();

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.root = byId("events");
    const top = add(this.root, "div.event-top", [element("h2", "Events", { id: "events-title" })]);
    this.bar = new FilterBar(this, top);
    const copy = element("button.button", "Copy command", { title: "Copy this view as a command of vizctl" });
    const close = element("button.button", ["Close", element("kbd", "Esc")]);
    add(top, "div.event-actions", [onClick(copy, () => this.#copyCommand()), onClick(close, () => page.close())]);
    this.status = add(this.root, "p.event-status", undefined, { role: "status" });
    this.scroller = new Scroller(this.root, HEADINGS, {
      create: (row) => new RowView(this, row),
      scrolled: () => this.#onScrolled(),
      moved: (row) => this.#stopAt(row),
    });
    this.menu = new ChoiceMenu(this.root);
    this.scroller.body.addEventListener("pointerdown", () => (this.#isPressed = true));
    for (const name of ["pointerup", "pointercancel", "contextmenu"]) addEventListener(name, () => this.#release());
  }

  // User actions.

  /** Show the table, and put the focus into it: on its rows, or on the text of its filter. */
  focus({ onFilter = false } = {}) {
    setHidden(this.root, false);
    (onFilter ? this.bar.input : this.scroller.root).focus({ preventScroll: true });
  }

  /** Set the filter and the open row that a URL has. */
  restore({ text = "", hasGauges = false, eventId = undefined }) {
    this.stop();
    this.filter = { text, hasGauges };
    this.bar.show(this.filter);
    this.opened = placeOfId(eventId);
    this.#isLinked = this.opened !== undefined;
    if (this.opened) this.page.time.instant ??= this.opened.at;
  }

  /** @param {Row} [row] it stays in its place if it passes the new filter; default: the open row, or one in view */
  setFilter(/** @type {EventFilter} */ filter, row = undefined) {
    this.filter = filter;
    this.bar.show(filter);
    if (!this.page.time.isLive) this.#target = row ?? this.#target ?? this.#currentRow();
    this.page.url.updateSoon();
    this.page.invalidate();
  }

  /** Change the filter to "only this" or "not this". */
  choose(/** @type {Choice} */ choice, row = undefined) {
    const text = withChoice(this.filter.text, choice, this.page.nodeLabels.nodes);
    this.setFilter({ ...this.filter, text }, row);
  }

  offerChoices(button, choices, row) {
    this.menu.open(button, choices, (choice) => this.choose(choice, row));
  }

  showInContext(row) {
    this.setFilter(NO_FILTER, row);
  }

  /** Open the JSON of a row, or close it. */
  toggleRow(/** @type {Row} */ row) {
    this.#setOpened(this.opened?.id === row.id ? undefined : row);
    this.#stopAt(row);
    // Another row may close above this one.
    this.#drawRows(row, this.scroller.topOf(row.id));
    this.scroller.reveal(row.id);
  }

  /** Stop loading, and drop all rows. The next `draw` starts again. */
  stop() {
    this.#setSource(undefined);
    this.#rows = [];
    this.#target = this.#instant = undefined;
    this.#drawRows();
  }

  #release() {
    if (this.#isPressed) this.page.invalidate();
    this.#isPressed = false;
  }

  #onScrolled() {
    // A view that has become higher moves the rows, too.
    if (this.page.time.isLive && this.scroller.isAtBottom) return;
    const row = this.#currentRow();
    if (row) this.#stopAt(row);
  }

  /** Show the time of a row on the page. If the table has followed the stream, the row stays in its place. */
  #stopAt(row) {
    const { page } = this;
    if (page.time.isLive) this.#target = row;
    page.goTo(row.at);
    this.#instant = page.time.instant;
  }

  /** The open row if it is in view, or else the one in the middle. */
  #currentRow() {
    return this.scroller.visibleRows.find((row) => row.id === this.opened?.id) ?? this.scroller.middleRow;
  }

  #copyCommand() {
    const { time, scene } = this.page;
    if (!this.#source) return;
    const options = { pageUrl: location.href, follows: time.isLive && !time.file };
    scene.share.copy(historyCommand(this.#source.query, this.scroller.visibleRows, options), "The command");
  }

  // Drawing.

  draw(/** @type {Model} */ model) {
    const { page, filter } = this;
    const isShown = Boolean(page.selection.hasEvents);
    setHidden(this.root, !isShown);
    if (!isShown) {
      if (this.#source) this.stop();
      if (this.opened) this.#setOpened(undefined);
      return;
    }
    const { nodes } = page.nodeLabels;
    const terms = this.#parsed.get([filter, nodes], () => parseTerms(filter.text, nodes));
    const unknownWord = terms.find((term) => !term.field)?.word;
    this.bar.draw(terms, model);
    if (unknownWord || page.isRefused || !page.time.isKnown) {
      this.#setSource(undefined);
      this.#rows = [];
    } else {
      this.#updateSource(queryOf(terms, filter.hasGauges));
    }
    const isHeld = this.#isPressed || this.menu.root.open;
    if (!isHeld) this.#drawSource();
    const [status, isWarning = false] = this.#status(unknownWord);
    setText(this.status, status);
    setAttribute(this.status, "data-warning", isWarning);
    setAttribute(this.root, "data-following", page.time.isLive);
    setAttribute(this.scroller.body, "aria-busy", isHeld || status === LOADING);
  }

  #setSource(source) {
    this.#source?.close();
    this.#source = source;
    this.#isLinkLost = false;
  }

  /** Start another source if the filter or the shown time needs it. */
  #updateSource(query) {
    const { page } = this;
    const { time } = page;
    const source = this.#source;
    const hasQuery = JSON.stringify(source?.query) === JSON.stringify(query);
    if (time.isLive) {
      if (source instanceof LiveFeed && hasQuery) return;
      this.#setSource(new LiveFeed(page, query));
      this.#instant = this.#target = this.#markedId = undefined;
      this.#setOpened(undefined);
      return;
    }
    const isReading = source instanceof LogReader && hasQuery;
    // While the time line is dragged or played, a request ends before the next one begins. Otherwise none might end.
    if (isReading && !source.isReady && source.request.isWaiting) return;
    const hasMoved = time.instant !== this.#instant;
    if (hasMoved) this.#target = this.#placeOfShownTime();
    this.#instant = time.instant;
    if (isReading && (!hasMoved || source.covers(time.instant))) return;
    this.#target ??= this.#currentRow() ?? this.#placeOfShownTime();
    this.#setSource(new LogReader(page, query, this.#target));
  }

  /** @returns {Place} */
  #placeOfShownTime() {
    const { time } = this.page;
    if (this.#isLinked) return this.opened;
    const hasPaused = this.#source instanceof LiveFeed && time.now - time.instant < PAUSED_WITHIN_MS;
    return (hasPaused && this.#rows.at(-1)) || { at: time.instant };
  }

  #drawSource() {
    const source = this.#source;
    const { scroller } = this;
    // The stream can be ahead of the first answer.
    const hasRows = source instanceof LiveFeed ? source.isReady || source.data.rows.length : source?.isReady;
    if (hasRows) this.#rows = source.data.rows;
    else if (source?.request.error) this.#rows = [];
    if (this.page.time.isLive) {
      this.#drawRows();
    } else if (hasRows && this.#target) {
      this.#goToTarget();
    } else {
      const row = this.#currentRow() ?? this.#rows[0];
      const { anchor, top } = scroller.placeBeforeResize ?? { anchor: row, top: scroller.topOf(row?.id) };
      this.#drawRows(anchor, top);
    }
    if (source instanceof LogReader) source.readAround(scroller.middleRow);
  }

  /** Show the row of the target where it was, or else in the middle. */
  #goToTarget() {
    const { scroller } = this;
    const target = this.#target;
    const row = nearestRow(this.#rows, target);
    const isLinked = this.#isLinked;
    const opened = this.opened && findRow(this.#rows, this.opened);
    if (isLinked && !opened && this.filter !== NO_FILTER) {
      // The filter of the link may hide its event.
      this.setFilter(NO_FILTER, /** @type {Row} */ (target));
      return;
    }
    this.#target = undefined;
    this.#setOpened(opened);
    this.#isLinkLost = isLinked && !opened;
    if (!target.id) this.#markedId = row?.at >= target.at ? row.id : undefined;
    const { focusedRow } = scroller;
    this.#drawRows(row, scroller.topOf(target.id));
    if (isLinked && opened) scroller.reveal(opened.id);
    // The row with the focus has been replaced, or has not passed the filter.
    if (focusedRow) scroller.passFocusTo(nearestRow(this.#rows, focusedRow)?.id);
  }

  #setOpened(row) {
    this.opened = row;
    this.#isLinked = false;
    this.page.url.updateSoon();
  }

  /** Draw the rows with `anchor` at `top`; without an anchor, the newest ones. */
  #drawRows(anchor = undefined, top = undefined) {
    const update = (view) => {
      const { id } = view.row;
      view.draw({ isOpen: id === this.opened?.id, isMarked: id === this.#markedId });
    };
    this.scroller.draw(this.#rows, { anchor, top, update, ...this.#edgeTexts() });
  }

  /** The lines `above` the oldest row that is loaded, and `below` the newest. */
  #edgeTexts() {
    const source = this.#source;
    if (!source?.isReady) return { above: "", below: "" };
    const { data } = source;
    const above = data.isAtStart ? startText(data.logFrom) : LOADING;
    if (!this.#rows.length) return { above, below: "No event matches." };
    if (source instanceof LiveFeed) return { above, below: "" };
    const end = this.page.time.file ? "The file ends here." : "The log has no newer event that matches.";
    return { above, below: source.data.isAtEnd ? end : LOADING };
  }

  /**
   * The line above the table, and whether it is a warning.
   * @returns {[string, boolean?]}
   */
  #status(unknownWord) {
    const { time, hasHistory, isEmpty } = this.page;
    const source = this.#source;
    const knowsNodes = hasHistory || isEmpty;
    if (unknownWord && knowsNodes) return [`“${unknownWord}” is no node, shard, type or kind.`, true];
    if (source?.request.failureText) return [source.request.failureText, true];
    if (source instanceof LiveFeed && source.data.isIncomplete) {
      return ["The live stream has left out some events. Scroll or pause to see all.", true];
    }
    if (!source?.isReady || source.request.canRetry) return [LOADING];
    if (this.#isLinkLost) return ["The log does not have the event of this link.", true];
    if (source instanceof LogReader || time.file) return ["Complete: the table reads the log as you scroll."];
    return ["Following new events. Scroll or pause to stop."];
  }
}
