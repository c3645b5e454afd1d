/**
 * Finds the time from which the daemon's answers about the past include something. An answer says what the daemon knew
 * at its time: it knows an event at the end of its window, and some problems only after a minute.
 */

/** The time that is found can be this much later than the first one. A delay of 30 s then takes 19 requests. */
const PRECISION_MS = 100;
/** The daemon stores its answers once a second, with the next window. So each change is in one after this time. */
export const STORED_WITHIN_MS = 2_000;

/**
 * The first answer of `/api/incidents` in [from, to] that `isWanted`, or else that of `from`. Its time is its `at`. The
 * result is undefined if `request` fails or is cancelled.
 * @param {import("./requests.js").Latest} request
 */
export async function firstAnswer(request, { from, to, isWanted, query = {} }) {
  let first, found;
  let tooEarly = from;
  let at = from;
  while (!found || found.at - tooEarly > PRECISION_MS) {
    const answer = await request.ask("api/incidents", { ...query, at });
    if (!answer) return undefined;
    first ??= { ...answer, at };
    if (isWanted(answer)) found = { ...answer, at };
    else if (at >= to) return first;
    else tooEarly = at;
    // Double the distance until an answer is wanted, and then bisect.
    const doubled = at + Math.max(PRECISION_MS, at - from);
    at = Math.ceil(found ? (tooEarly + found.at) / 2 : Math.min(doubled, to));
  }
  return found;
}
