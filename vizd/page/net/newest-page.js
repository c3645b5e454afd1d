/**
 * Finds the newest events before a time. Pure.
 *
 * `/api/history` returns the oldest events of a range first, up to a limit. So this module searches for a start from
 * which the answer is complete and has enough events. A start that is too early gives an incomplete answer, and one
 * that is too late gives too few events. Once it has one of each, it bisects the time between them.
 */
import { sum } from "../data/lists.js";

/** The length of the first range. */
const FIRST_SPAN_MS = 5 * 60_000;
/** The factors by which a range shrinks after too many events, and grows after too few. */
const SHORTER = 8;
const LONGER = 4;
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
 */
export async function newestPage(ask, oldest, to) {
  let from = Math.max(oldest, to - FIRST_SPAN_MS);
  /** Incomplete answers that follow each other, and the time at which the next one begins. */
  let pages = [];
  let next;
  /** The newest complete answer, and the time at which it begins. */
  let newest;
  let newestFrom;
  for (let count = 0; count < MAX_REQUESTS; count++) {
    const answer = await ask(from);
    if (!answer) return undefined;
    const continuesPages = from === next;
    const before = continuesPages ? pages : [];
    if (answer.next_from === null) {
      newest = joined([...before, answer]);
      newestFrom = from;
      if (continuesPages || from <= oldest || newest.total_events >= ENOUGH_EVENTS) return newest;
    } else {
      pages = [...before, answer].slice(-MAX_PAGES);
      next = answer.next_from;
    }
    if (next === undefined) {
      // Each answer has had too few events.
      from = Math.max(oldest, to - (to - from) * LONGER);
    } else if (newest === undefined) {
      // Each answer has had too many.
      from = Math.max(next, Math.ceil(to - (to - from) / SHORTER));
    } else if (newestFrom - next <= FEW_WINDOWS_MS) {
      from = next;
    } else {
      from = Math.ceil((next + newestFrom) / 2);
    }
  }
  // The search has not ended in time. Older events are better than none.
  return newest?.total_events ? newest : joined(pages);
}

function joined(answers) {
  return {
    batches: answers.flatMap((answer) => answer.batches),
    gaps: answers.flatMap((answer) => answer.gaps),
    total_events: sum(answers.map((answer) => answer.total_events)),
  };
}
