/**
 * What the table of events shows: its filter, its place, and the rows there. It needs no document; `table.js` draws it.
 *
 * While the page is live, a `LiveFeed` is the source of the rows. At an earlier time a `LogReader` is, and the table and
 * the shown time follow each other: scrolling moves the time, and another time moves the table.
 */
import { Memo } from "../data/lists.js";
import { fieldsOf } from "../text/describe.js";
import { DEFAULT_FILTER, NO_FILTER, parseTerms, queryOf, withChoice, withKindOf } from "./filter.js";
import { LiveFeed } from "./live-feed.js";
import { LogReader } from "./log-reader.js";
import { TablePlace } from "./place.js";
import { findRow, placeOfId } from "./rows.js";

/** A time this near to the present means that the user has paused, and has not gone elsewhere. */
const PAUSED_WITHIN_MS = 1_000;
/** @type {Stretch} */
const NO_ROWS = { rows: [] };

export class TableState {
  filter = DEFAULT_FILTER;
  place = new TablePlace();
  /** @type {RowSource} */
  source;
  /** It stays in view until a new source has rows. */
  stretch = NO_ROWS;
  /** @type {(filter: EventFilter) => void} It is called at once, because the user can type before the next frame. */
  onFilter;
  #parsed = new Memo();
  /** The query that has selected the rows of `stretch`, as JSON. */
  #queryOfRows;
  /** The filter of a link, while its event is searched without it. */
  #linkedFilter = DEFAULT_FILTER;

  constructor(/** @type {Page} */ page) {
    this.page = page;
  }

  get terms() {
    const { text } = this.filter;
    const { nodes } = this.page.nodeLabels;
    return this.#parsed.get([text, nodes], () => parseTerms(text, nodes));
  }

  /** The first word of the filter that names nothing. */
  get unknownWord() {
    return this.terms.find((term) => !term.field)?.word;
  }

  /** The row of an event that has set the time of the page; undefined if none has. */
  get row() {
    const target = /** @type {Row} */ (this.place.target);
    return target?.event && this.place.instant === this.page.time.instant ? target : undefined;
  }

  /** Whether the rows are not yet those of the filter and the place. */
  get isLoading() {
    const { source, place } = this;
    const hasArrived = place.isLive || place.arrival;
    return !source?.isReady || Boolean(source.request.source.error) || !hasArrived;
  }

  /** Whether the rows are still those of an earlier filter. They keep their places, but must not be shown. */
  get hasOutdatedRows() {
    return this.stretch !== NO_ROWS && this.#queryOfRows !== JSON.stringify(this.#query);
  }

  // User actions.

  /** Set the filter and the open row that a URL has. */
  restore({ text = "", hasGauges = false, eventId = undefined }) {
    const { time } = this.page;
    this.stop();
    this.place = new TablePlace();
    this.filter = { text, hasGauges };
    this.onFilter?.(this.filter);
    const linked = placeOfId(eventId);
    if (!linked) return;
    time.instant ??= linked.at;
    this.place.moveTo("link", time.instant, linked);
  }

  setFilter(/** @type {EventFilter} */ filter) {
    this.filter = filter;
    this.onFilter?.(filter);
    this.page.url.updateSoon();
    this.page.invalidate();
  }

  /** Change the filter to "only this" or "not this". The `row` that was clicked keeps its position. */
  choose(/** @type {Choice} */ choice, /** @type {Row} */ row = undefined) {
    const { nodes } = this.page.nodeLabels;
    const chosen = { ...this.filter, text: withChoice(this.filter.text, choice, nodes) };
    if (row && !this.place.isLive) this.stopAt(row);
    const keepsRow = row && !choice.isExcluded;
    this.setFilter(keepsRow ? withKindOf(row.event, chosen, nodes) : chosen);
  }

  /** Show a row among all others. Back returns to the filter, at this row. */
  showInContext(/** @type {Row} */ row) {
    const { isGauge = false } = fieldsOf(row.event).facts;
    this.stopAt(row);
    this.page.url.addEntry(() => {
      this.#goToRow("context", row);
      this.setFilter({ text: "", hasGauges: this.filter.hasGauges || isGauge });
    });
  }

  /** Open the JSON of a row, or close it. */
  toggleRow(/** @type {Row} */ row) {
    this.stopAt(row);
    this.place.toggle(row);
  }

  /** Make a row in view the place of the table, and its time that of the page. */
  stopAt(/** @type {Row} */ row) {
    this.#goToRow("row", row);
  }

  #goToRow(state, row) {
    this.page.goTo(row.at);
    this.place.moveTo(state, this.page.time.instant, row);
  }

  // Loading.

  /** Stop loading, and drop all rows. The next `update` starts again. */
  stop() {
    this.#setSource(undefined);
    this.stretch = NO_ROWS;
  }

  /** Before each frame: follow the page, take the rows that have arrived, and request those that are missing. */
  update() {
    const { page } = this;
    if (!page.selection.hasEvents) {
      this.stop();
      this.place = new TablePlace();
      return;
    }
    this.#followTime();
    if (this.unknownWord || page.isRefused || !page.time.isKnown) {
      this.stop();
    } else {
      // Taking the rows can change the filter or the place, so the source is checked again.
      if (this.#hasRightSource()) this.#takeRows();
      if (!this.#hasRightSource() || this.source.misses(this.place.target)) this.#startSource();
      this.source.readAround(this.place.arrival?.row);
    }
    // The URL waits until the view stops changing, which it never would during playback.
    if (!page.time.isPlaying) page.url.updateSoon();
  }

  /** Move the place if another part of the page has changed the time. */
  #followTime() {
    const { time } = this.page;
    if (time.instant === this.place.instant) return;
    const newest = this.stretch.rows.at(-1);
    const isPresent = (at) => time.now - at < PAUSED_WITHIN_MS;
    const hasPaused = this.place.isLive && !time.isPlaying && isPresent(time.instant);
    if (time.isLive) this.place = new TablePlace();
    else if (hasPaused && isPresent(newest?.at)) this.stopAt(newest);
    else this.place.moveTo("time", time.instant);
  }

  get #query() {
    return queryOf(this.terms, this.filter.hasGauges);
  }

  #hasRightSource() {
    const { source, place } = this;
    return source?.isLive === place.isLive && JSON.stringify(source.query) === JSON.stringify(this.#query);
  }

  #startSource() {
    const { page, place } = this;
    this.#setSource(place.isLive ? new LiveFeed(page, this.#query) : new LogReader(page, this.#query, place.target));
  }

  #setSource(/** @type {RowSource} */ source) {
    this.source?.close();
    this.source = source;
    this.place.awaitRows();
  }

  #takeRows() {
    const { source, place } = this;
    // While the user waits for the log around a row in view, the rows of an earlier place must not replace it.
    const isElsewhere = source.misses(place.target);
    if (isElsewhere && place.state === "row") return;
    const { stretch, request } = source;
    if (stretch) [this.stretch, this.#queryOfRows] = [stretch, JSON.stringify(source.query)];
    else if (request.error || request.failureText) this.stretch = NO_ROWS;
    if (place.isLive || place.arrival || !source.isReady || isElsewhere) return;
    if (place.state === "link") this.#openLink();
    else place.arriveIn(this.stretch.rows);
  }

  #openLink() {
    const { place, page } = this;
    const { rows } = this.stretch;
    const row = findRow(rows, place.target);
    if (row) {
      // The time in a link can differ from that of its row.
      this.#goToRow("link", row);
      place.arriveIn(rows);
    } else if (this.filter !== NO_FILTER) {
      // The filter of the link may hide its event.
      this.#linkedFilter = this.filter;
      this.setFilter(NO_FILTER);
    } else {
      place.moveTo("lost", page.time.instant);
      this.setFilter(this.#linkedFilter);
    }
  }
}
