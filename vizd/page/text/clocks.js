/**
 * Clock times and dates as the page writes them, and the time zone that they are in.
 *
 * Times are in ms since the Unix epoch. As in `numbers.js`, each `format` function writes an unknown value as `–`.
 */
import { MINUTE_MS, UNKNOWN, isKnown } from "./numbers.js";

/** The time zone of all clocks on the page: the browser's, or UTC. */
export const zone = { isUtc: false };

/** `12:07:11` in the page's time zone. */
export function formatClock(ms) {
  return isKnown(ms) ? clockParts(ms).map(padded).join(":") : UNKNOWN;
}

/** `12:07:11.2`, for the steps of an incident. */
export function formatTenths(ms) {
  return isKnown(ms) ? `${formatClock(ms)}.${Math.floor((ms % 1_000) / 100)}` : UNKNOWN;
}

/** `12:07:11.204`, for events. */
export function formatMillis(ms) {
  return isKnown(ms) ? `${formatClock(ms)}.${String(Math.floor(ms % 1_000)).padStart(3, "0")}` : UNKNOWN;
}

/** `12:07`. */
export const formatMinute = (ms) => formatClock(ms).slice(0, 5);

/** `2026-01-31` in the page's time zone. */
export function formatDate(ms) {
  if (!isKnown(ms)) return UNKNOWN;
  const offsetMs = zone.isUtc ? 0 : new Date(ms).getTimezoneOffset() * MINUTE_MS;
  return new Date(ms - offsetMs).toISOString().slice(0, 10);
}

/** `2026-01-31 12:07:11` in the page's time zone. */
export const formatDateAndClock = (ms) => (isKnown(ms) ? `${formatDate(ms)} ${formatClock(ms)}` : UNKNOWN);

/** `2026-01-31T12:07:11+01:00` in the page's time zone, with `Z` for the offset 0. */
export function formatIso(ms) {
  if (!isKnown(ms)) return UNKNOWN;
  const minutes = zone.isUtc ? 0 : -new Date(ms).getTimezoneOffset();
  const hoursAndMinutes = [Math.trunc(minutes / 60), minutes % 60].map(Math.abs).map(padded).join(":");
  const offset = `${minutes < 0 ? "-" : "+"}${hoursAndMinutes}`;
  return `${formatDate(ms)}T${formatClock(ms)}${minutes ? offset : "Z"}`;
}

/** The start of the day of an instant, or of a day so many `days` earlier, in the page's time zone. */
export function midnightBefore(ms, days = 0) {
  const hours = -24 * days;
  return zone.isUtc ? new Date(ms).setUTCHours(hours, 0, 0, 0) : new Date(ms).setHours(hours, 0, 0, 0);
}

/** The page's time zone as the daemon knows it, such as `Europe/Berlin`. */
export const zoneId = () => (zone.isUtc ? "UTC" : browserZone());

/** It is slow to make, so it is made when it is first needed. */
let dayFormat;

/** `Today` or `Tuesday 22 December`, in the page's time zone. */
export function formatDay(ms, nowMs) {
  if (!isKnown(ms)) return UNKNOWN;
  const date = formatDate(ms);
  dayFormat ??= new Intl.DateTimeFormat("en-GB", { weekday: "long", day: "numeric", month: "long", timeZone: "UTC" });
  // `new Date(date)` is midnight in UTC, which is why the format has that zone.
  return date === formatDate(nowMs) ? "Today" : dayFormat.format(new Date(date));
}

/** Two digits: `07`. */
const padded = (value) => String(value).padStart(2, "0");

/** `[hours, minutes, seconds]` of an instant in the zone. */
function clockParts(ms) {
  const moment = new Date(ms);
  if (zone.isUtc) return [moment.getUTCHours(), moment.getUTCMinutes(), moment.getUTCSeconds()];
  return [moment.getHours(), moment.getMinutes(), moment.getSeconds()];
}

/** The cache of `nameOf`. */
const names = new Map();

/** The short name of the zone at an instant, such as `UTC`, `CET` or `GMT+9`. */
export function zoneName(ms) {
  return zone.isUtc ? "UTC" : nameOf(ms, "short");
}

/** The long name, such as `Central European Standard Time, Europe/Berlin`. */
export function longZoneName(ms) {
  return zone.isUtc ? "Coordinated Universal Time" : nameOf(ms, "long");
}

/** The name of the browser's zone. It is slow to make, and changes only with the offset, so it is cached by that. */
function nameOf(ms, style) {
  const key = `${style}/${new Date(ms).getTimezoneOffset()}`;
  if (!names.has(key)) {
    let name = browserZoneName(ms, style);
    if (style === "long") name += `, ${browserZone()}`;
    names.set(key, name);
  }
  return names.get(key);
}

const browserZone = () => new Intl.DateTimeFormat().resolvedOptions().timeZone;

function browserZoneName(ms, style) {
  const parts = new Intl.DateTimeFormat("en-GB", { timeZoneName: style }).formatToParts(new Date(ms));
  const name = parts.find((part) => part.type === "timeZoneName").value;
  // Some browsers call UTC "GMT", which is also the winter time of London.
  const isUtc = name === "GMT" && new Date(ms).getTimezoneOffset() === 0 && browserZone() === "UTC";
  return isUtc ? "UTC" : name;
}
