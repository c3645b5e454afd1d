/** Rewrites the times in sentences of the daemon, which are in UTC, in the time zone of the page. Pure. */
import { sortedBy } from "../data/lists.js";
import { formatClock, formatDateAndClock, formatIso, zoneName } from "./clocks.js";
import { DAY_MS } from "./numbers.js";

const TIME = /(?:(\d{4}-\d\d-\d\d) )?((?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d)/g;
/** A list or a range of times, as in `14:31:58 and 14:32:23 UTC`. It begins at a word, because names can have colons. */
const TIMES_IN_UTC = new RegExp(`(?<= )(${TIME.source}(?:(?:,| and| to) ${TIME.source})*) UTC`, "g");
const ISO_TIME = /(?<= )\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ/g;

/**
 * Return a sentence or a command with its times in the zone of the page.
 * @param {number[]} nearMs times near to those without a date, at least one if there are any. The date decides whether
 *   there is summer time.
 */
export function inPageZone(text, nearMs) {
  const withClocks = text.replace(TIMES_IN_UTC, (_, times) => timesInZone(times, nearMs));
  return withClocks.replace(ISO_TIME, (iso) => formatIso(Date.parse(iso)));
}

/** The name of the zone follows the last time, and each one after which summer time begins or ends. */
function timesInZone(times, nearMs) {
  const instants = [...times.matchAll(TIME)].map(([, date, clock]) => instantOf(date, clock, nearMs));
  return times.replace(TIME, (_, date) => {
    const at = instants.shift();
    const text = date ? formatDateAndClock(at) : formatClock(at);
    const sharesZone = instants.length > 0 && zoneName(instants[0]) === zoneName(at);
    return sharesZone ? text : `${text} ${zoneName(at)}`;
  });
}

function instantOf(date, clock, nearMs) {
  if (date) return Date.parse(`${date}T${clock}Z`);
  const ofDayMs = Date.parse(`1970-01-01T${clock}Z`);
  const candidates = nearMs.map((near) => {
    const at = ofDayMs + Math.round((near - ofDayMs) / DAY_MS) * DAY_MS;
    return { at, distanceMs: Math.abs(at - near) };
  });
  return sortedBy(candidates, ({ distanceMs }) => distanceMs)[0].at;
}
