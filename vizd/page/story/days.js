/**
 * The last 30 days, as on a status page: a mark for each day, which opens its incidents, and the time without writes.
 */
import { Latest, Refresh } from "../net/requests.js";
import { badTimes, dayText, markOf, shareText } from "../text/availability.js";
import { formatDate, formatDay, midnightBefore, zone, zoneId } from "../text/clocks.js";
import { DAY_MS } from "../text/numbers.js";
import {
  add,
  createValueRow,
  element,
  onClick,
  part,
  setAttributes,
  setHidden,
  setText,
  setTexts,
  showEach,
} from "../ui/dom.js";

const DAYS = 30;
const REFRESH_MS = 30_000;

export class Days {
  #latest = new Latest("days");
  #refresh = new Refresh(REFRESH_MS, this.#latest);
  /** The last answer of `/api/availability`, and the one that is on the page. */
  #answer;
  #drawn;

  constructor(/** @type {Page} */ page, parent) {
    this.page = page;
    const { root, note, body } = part(parent, `Last ${DAYS} days`);
    this.note = note;
    this.root = root;
    this.share = add(body, "p.text");
    this.marks = add(body, "ol.days");
    this.times = add(body, "div");
    this.kept = add(body, "p.explained", "Without --data-dir or --incident-dir, the daemon keeps only its history.");
  }

  draw() {
    const { page } = this;
    const { time, stats } = page;
    // The days end with the present, so they do not fit an earlier time or a file.
    const isWanted = time.isLive && time.isKnown && !time.file && page.summary !== undefined;
    if (isWanted) {
      // Each new headline can be the start or the end of an outage.
      const subject = `${zone.isUtc}/${page.summary.severity}/${page.summary.short}`;
      this.#refresh.runIfDue(() => this.#request(), subject, time);
    }
    const knownDays = this.#answer?.days.filter((day) => markOf(day) !== "unknown") ?? [];
    setHidden(this.root, !isWanted || knownDays.length <= 1);
    setHidden(this.kept, !stats || Boolean(stats.archive));
    if (this.#drawn === this.#answer) return;
    this.#drawn = this.#answer;
    this.#drawAnswer(this.#answer);
  }

  #drawAnswer({ total, days }) {
    const { page } = this;
    // Noon has the date of its day, also if the clocks were changed since.
    setText(this.note, `${formatDate(days[0]?.from_ms + DAY_MS / 2)} to today`);
    setText(this.share, shareText(total));
    const createMark = (currentDay) => {
      const button = onClick(element("button"), () => page.openIncidents(currentDay()));
      return element("li", [button]);
    };
    showEach(this.marks, days, createMark, ({ firstChild: button }, day) => {
      const label = `${formatDay(middleOf(day), page.time.now)}: ${dayText(day)}`;
      setAttributes(button, { "data-day": markOf(day), title: label, "aria-label": label });
    });
    showEach(this.times, badTimes(total), createValueRow, (row, [name, duration]) => setTexts(row, name, duration));
  }

  async #request() {
    const { page } = this;
    const midnight = midnightBefore(page.time.now);
    const from = midnightBefore(page.time.now, DAYS - 1);
    const answer = await this.#latest.ask("api/availability", { from, midnight, zone: zoneId() });
    if (!answer) return;
    this.#answer = answer;
    page.changed();
  }
}

/** A time that has the date of a day, also if the clocks were changed since. */
export const middleOf = (day) => (day.from_ms + day.to_ms) / 2;
