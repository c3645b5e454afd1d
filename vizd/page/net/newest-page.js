/** Finds the newest events before a time with `/api/history`, which returns the oldest ones of a range first. Pure. */
import { sum } from "../data/lists.js";

/** The time range of the first request. The next ones are shorter or longer, depending on the answer. */
const FIRST_SPAN_MS = 5 * 60_000;
const [SHORTER, LONGER] = [8, 4];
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
 * @param {number} oldest ms; the begin of the log @param {number} to ms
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
    if (answer.next_from === null) {
      newest = joined(isNext ? [...pages, answer] : [answer]);
      newestFrom = from;
      if (isNext || from <= oldest || newest.total_events >= ENOUGH_EVENTS) return newest;
    } else {
      pages = [...(isNext ? pages.slice(1 - MAX_PAGES) : []), answer];
      next = answer.next_from;
    }
    if (next === undefined) from = Math.max(oldest, to - (to - from) * LONGER);
    else if (newest === undefined) from = Math.max(next, Math.ceil(to - (to - from) / SHORTER));
    else from = newestFrom - next <= FEW_WINDOWS_MS ? next : Math.ceil((next + newestFrom) / 2);
  }
  return newest?.total_events ? newest : joined(pages);
}

function joined(answers) {
  const all = (name) => answers.flatMap((each) => each[name]);
  return { batches: all("batches"), gaps: all("gaps"), total_events: sum(all("total_events")) };
}
