/** The texts for silences and acknowledgements, without full stops. Times are in ms since the Unix epoch. Pure. */
import { formatDate, formatMinute, zoneName } from "./clocks.js";

/** `18:30`, with the date if that is not the one of `nowMs`. */
export function minuteText(ms, nowMs) {
  const day = formatDate(ms) === formatDate(nowMs) ? "" : `${formatDate(ms)} `;
  return day + formatMinute(ms);
}

/** As `minuteText`, with the time zone. */
export const zonedText = (ms, nowMs) => `${minuteText(ms, nowMs)} ${zoneName(ms)}`;

const inBrackets = (text) => (text ? ` (${text})` : "");

/** `Notifications about db-2 are silenced until 18:30 UTC by Ana (new disk)`. A planned one also has its start. */
export function silenceText(/** @type {Silence} */ { about, by, from_ms, until_ms, reason }, nowMs, isPlanned = false) {
  const subject = about ? `Notifications about ${about}` : "All notifications";
  const verb = isPlanned ? `will be silenced from ${zonedText(from_ms, nowMs)}` : "are silenced";
  const owner = by ? ` by ${by}` : "";
  return `${subject} ${verb} until ${zonedText(until_ms, nowMs)}${owner}${inBrackets(reason)}`;
}

/** `Acknowledged by Ana at 03:12 (replacing the disk)`. */
export function acknowledgementText({ by, at_ms, note }, nowMs) {
  return `Acknowledged by ${by} at ${minuteText(at_ms, nowMs)}${inBrackets(note)}`;
}
