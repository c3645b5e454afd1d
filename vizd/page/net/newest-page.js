/**
 * Finds the newest events before a time. Pure.
 *
 * `/api/history` returns the oldest events of a range first, up to a limit. So this module searches for a start from
 * which the answer is complete and has enough events. A start that is too early gives an incomplete answer, and one
 * that is too late gives too few events. Once it has one of each, it bisects the time between them.
 */
import { sum } from "../data/lists.js";

/** The usual length of the first range. */
const FIRST_SPAN_MS = 5 * 60_000;
/** The factors by which a range shrinks after too many events, and grows after too few. */
const SHORTER = 8;
const LONGER = 4;
/** This many fill a list on any screen. */
const ENOUGH_EVENTS = 100;
/** The bisection stops at this distance, which has only a few windows of the log. The rest is read page by page. */
const FEW_WINDOWS_MS = 200;
/** Enough for the hardest case: very many events in one moment, and few after it. */
const MAX_REQUESTS = 16;
/** Of incomplete answers that follow each other, this many are kept. */
const MAX_PAGES = 3;

/**
 * `{batches, gaps, total_events}` with the newest events before `to`, without a hole between them; undefined if a
 * request fails.
 *
 * @param {(from: number) => Promise<HistoryPage | undefined>} ask requests the events between `from` and `to`
 * @param {number} oldest ms; the start of the log
 * @param {number} to ms
 * @param {number} firstSpanMs the length of the first range; `Infinity` saves requests if events are usually rare
 */
export async function newestPage(ask, oldest, to, firstSpanMs = FIRST_SPAN_MS) {
  const search = new Search(oldest, to);
  let from = Math.max(oldest, to - firstSpanMs);
  for (let count = 0; count < MAX_REQUESTS; count++) {
    const answer = await ask(from);
    if (!answer) return undefined;
    search.add(from, answer);
    if (search.isDone) return search.complete;
    from = search.startAfter(from);
  }
  // The search has not ended in time. Older events are better than none.
  return search.complete?.total_events ? search.complete : joined(search.incomplete);
}

/** What the answers so far have shown. */
class Search {
  isDone = false;
  /** The events of the last complete answer, and the start of its range. */
  complete;
  #completeFrom;
  /** The last incomplete answers that follow each other, and the time at which they end. */
  incomplete = [];
  #incompleteTo;

  constructor(oldest, to) {
    this.oldest = oldest;
    this.to = to;
  }

  /** Take the answer for the range that starts at `from`. */
  add(from, /** @type {HistoryPage} */ answer) {
    const isContinuation = from === this.#incompleteTo;
    const answers = isContinuation ? [...this.incomplete, answer] : [answer];
    if (answer.next_from === null) {
      this.complete = joined(answers);
      this.#completeFrom = from;
      this.isDone = isContinuation || from <= this.oldest || this.complete.total_events >= ENOUGH_EVENTS;
    } else {
      this.incomplete = answers.slice(-MAX_PAGES);
      this.#incompleteTo = answer.next_from;
    }
  }

  /** The start of the next range to request, after the one that starts at `from`. */
  startAfter(from) {
    const { oldest, to } = this;
    // Each answer has had too few events.
    if (!this.incomplete.length) return Math.max(oldest, to - (to - from) * LONGER);
    // Each answer has had too many.
    if (!this.complete) return Math.max(this.#incompleteTo, Math.ceil(to - (to - from) / SHORTER));
    if (this.#completeFrom - this.#incompleteTo <= FEW_WINDOWS_MS) return this.#incompleteTo;
    return Math.ceil((this.#incompleteTo + this.#completeFrom) / 2);
  }
}

function joined(answers) {
  return {
    batches: answers.flatMap((answer) => answer.batches),
    gaps: answers.flatMap((answer) => answer.gaps),
    total_events: sum(answers.map((answer) => answer.total_events)),
  };
}
