/**
 * Where the table of events is, and which rows are open and marked. Pure.
 *
 * The place has the time that the page shows. A filter does not move it, even if no row near it passes.
 */
import { findRow, nearestRow } from "./rows.js";

export class TablePlace {
  /**
   * - `live`: at the newest row.
   * - `time`: at the first row from a time on.
   * - `row`: at a row that the user has scrolled to or clicked. It keeps its position on the screen.
   * - `context`, `link`: on the way to the row of "Show in context" or of a URL. Both end as `row`.
   * - `lost`: as `time`, because the log does not have the row of the URL.
   * @type {"live" | "time" | "row" | "context" | "link" | "lost"}
   */
  state = "live";
  /** @type {Place} the time or the row; undefined while live */
  target;
  /** @type {number} the time of the page at this place; undefined while live */
  instant;
  /** @type {Place} the row that shows its JSON */
  opened;
  /** @type {{id: string, style: "time" | "row"}} the first row from a chosen time on, or the row in its context */
  mark;
  /** @type {Arrival} how the rows show the place; undefined until they have it */
  arrival;

  get isLive() {
    return this.state === "live";
  }

  /** The id of the row for the URL. A link leads to its row, so it has none once the user has moved on. */
  get linkedId() {
    const { opened, target } = this;
    // A row of the stream has no id that lasts.
    return opened && !opened.isStreamed && opened.id === target.id ? opened.id : undefined;
  }

  /** @param {TablePlace["state"]} state */
  moveTo(state, instant, /** @type {Place} */ target = { at: instant }) {
    this.state = state;
    this.instant = instant;
    this.target = target;
    this.arrival = undefined;
    if (state === "link") this.opened = target;
    if (state === "context" || state === "lost") this.opened = undefined;
  }

  toggle(/** @type {Row} */ row) {
    this.opened = this.opened?.id === row.id ? undefined : row;
  }

  /** Other rows will come, in which the place has to be found again. */
  awaitRows() {
    this.arrival = undefined;
  }

  /** Find the place in the `rows` around it. */
  arriveIn(/** @type {Row[]} */ rows) {
    const { state, target } = this;
    const found = findRow(rows, target);
    const row = nearestRow(rows, target);
    const isAfterRows = !found && !(row?.at >= target.at);
    const replacedId = state === "row" && !isAfterRows ? target.id : undefined;
    this.arrival = { row, replacedId, isCentred: state === "context", isWhole: state === "link" };
    if (state === "context") this.mark = found && { id: found.id, style: "row" };
    else if (!target.id) this.mark = isAfterRows ? undefined : { id: row.id, style: "time" };
    if (target.id) this.state = "row";
    // Rows of the stream become those of the log.
    this.target = found ?? target;
    this.opened &&= findRow(rows, this.opened);
  }
}
