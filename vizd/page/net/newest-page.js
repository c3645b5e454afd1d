/** Finds the newest events before a time with `/api/history`, which returns the oldest ones of a range first. Pure. */
import { sum } from "../data/lists.js";

/** The time range of the first request. The next ones are shorter or longer, depending on the answer. */
const FIRST_SPAN_MS = 5 * 60_000;
const SHORTER = 8;
const LONGER = 4;
const ENOUGH_EVENTS = 100;
/** An answer ends between two windows of the log. This range has only a few of them. */
const FEW_WINDOWS_MS = 200;
/** Enough for many events in one moment and few after it. */
const MAX_REQUESTS = 16;
const MAX_PAGES = 3;

/**
 * `{batches, gaps, total_events}` with the newest events before `to`, without a hole between them.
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
    const isNext = from === next;
    const before = isNext ? pages : [];
    if (answer.next_from === null) {
      newest = joined([...before, answer]);
      newestFrom = from;
      if (isNext || from <= oldest || newest.total_events >= ENOUGH_EVENTS) return newest;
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
  return newest?.total_events ? newest : joined(pages);
}

function joined(answers) {
  return {
    batches: answers.flatMap((answer) => answer.batches),
    gaps: answers.flatMap((answer) => answer.gaps),
    total_events: sum(answers.map((answer) => answer.total_events)),
  };
}
