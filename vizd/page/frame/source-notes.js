/**
 * Says which sources of data are overdue, since when, and why, and hatches the views that depend on them. It lets the
 * user repeat or cancel those of their requests that have waited long.
 */
import { excuseSources, unansweredSources } from "../net/sources.js";
import { formatClock } from "../text/clocks.js";
import { byId, setAttribute } from "../ui/dom.js";
import { WaitButtons } from "../ui/wait-buttons.js";

const MARK = "data-overdue";

/** The visible elements of a view. */
const shownElements = (view) => [...document.querySelectorAll(view)].filter((each) => each.getClientRects().length);

export class SourceNotes {
  /** One for each reason; none while all is well. */
  sentences = [];
  #marked = new Set();
  /** The sources that the sentences name. */
  #overdue = [];

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.buttons = WaitButtons.forAll(page, byId("source-wait"), () => this.#longWaits);
  }

  get #longWaits() {
    return this.#overdue.flatMap((source) => source.longWait ?? []);
  }

  /** Before each full frame. */
  update() {
    // The headline says this, about all sources.
    if (this.page.isOutOfDate) excuseSources();
    const isNeeded = ({ kind }) => !kind.view || shownElements(kind.view).length > 0;
    const overdue = unansweredSources().filter((source) => source.isOverdue && isNeeded(source));
    this.#overdue = overdue;
    this.sentences = this.#describe(overdue);
    this.buttons.draw(this.#longWaits);
    this.page.hasLongWait = this.#longWaits.length > 0;

    const marked = new Set(overdue.flatMap(({ kind }) => (kind.isMarked ? shownElements(kind.view) : [])));
    for (const view of [...this.#marked, ...marked]) setAttribute(view, MARK, marked.has(view));
    this.#marked = marked;
  }

  /** `Out of date (HTTP 502): plots since 12:07:11, lanes since 12:07:09.` */
  #describe(sources) {
    const { time } = this.page;
    const bySubject = new Map(sources.map((source) => [source.kind.subject, source]));
    const itemsByStart = new Map();
    for (const subject of [...bySubject.keys()].sort()) {
      const { receivedAt, reason } = bySubject.get(subject);
      // In the past and in a file, data does not age.
      const hasAge = receivedAt !== undefined && time.isLive && !time.file;
      const start = `${hasAge ? "Out of date" : "Not loaded"} (${reason})`;
      const item = hasAge ? `${subject} since ${formatClock(time.now - (performance.now() - receivedAt))}` : subject;
      itemsByStart.set(start, [...(itemsByStart.get(start) ?? []), item]);
    }
    return [...itemsByStart].map(([start, items]) => `${start}: ${items.join(", ")}.`);
  }
}
