/**
 * The time zone of all clocks on the page: the browser's, or UTC.
 */

let isUtc = false;

export const zone = {
  get isUtc() {
    return isUtc;
  },
  set isUtc(value) {
    isUtc = value;
  },
};

/** `[hours, minutes, seconds]` of an instant in the zone. @param {number} ms since the Unix epoch */
export function clockParts(ms) {
  const moment = new Date(ms);
  if (isUtc) return [moment.getUTCHours(), moment.getUTCMinutes(), moment.getUTCSeconds()];
  return [moment.getHours(), moment.getMinutes(), moment.getSeconds()];
}

const names = new Map();

/** The short name of the zone at an instant, such as `UTC`, `CET` or `GMT+9`. */
export function zoneName(ms) {
  if (isUtc) return "UTC";
  // Names are slow to make. They change with the offset only.
  const offset = new Date(ms).getTimezoneOffset();
  if (!names.has(offset)) names.set(offset, partOf(ms, "short"));
  return names.get(offset);
}

/** The long name, such as `Central European Standard Time, Europe/Berlin`. */
export function longZoneName(ms) {
  return isUtc ? "Coordinated Universal Time" : `${partOf(ms, "long")}, ${new Intl.DateTimeFormat().resolvedOptions().timeZone}`;
}

function partOf(ms, style) {
  const parts = new Intl.DateTimeFormat("en-GB", { timeZoneName: style }).formatToParts(new Date(ms));
  const name = parts.find((each) => each.type === "timeZoneName").value;
  return name === "GMT" && new Date(ms).getTimezoneOffset() === 0 && new Intl.DateTimeFormat().resolvedOptions().timeZone === "UTC" ? "UTC" : name;
}
