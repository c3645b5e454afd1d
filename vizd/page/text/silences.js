/** The text for a silence: a time of planned work in which the daemon sends no notifications. */
import { formatDate, formatMinute } from "./clocks.js";

/**
 * `Notifications about db-2 are silenced until 18:30 (new disk)`, with the date if that is not today.
 * @param {{about: string, until_ms: number, reason: string}} silence
 * @param {number} nowMs since the Unix epoch
 */
export function silenceText({ about, until_ms, reason }, nowMs) {
  const subject = about ? `Notifications about ${about}` : "All notifications";
  const day = formatDate(until_ms) === formatDate(nowMs) ? "" : `${formatDate(until_ms)} `;
  const why = reason ? ` (${reason})` : "";
  return `${subject} are silenced until ${day}${formatMinute(until_ms)}${why}`;
}
