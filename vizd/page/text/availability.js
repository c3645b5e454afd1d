/** The words and the marks for the items of `/api/availability`. Pure. */
import { formatDuration } from "./numbers.js";

/** A shorter time that is not known, such as a restart of the daemon, gets no mark. The text of its day has it. */
const LEAST_UNKNOWN_MS = 60_000;
/** The names of the fields with times that do not count as good. */
const DURATIONS = { no_writes_ms: "No writes", at_risk_ms: "Probably no writes", not_known_ms: "Not known" };

/** `99.98 %`, rounded down: only a time without any outage has 100 %. */
export function formatShare(share) {
  // Rounding first removes the error of floating point, which could otherwise lower the last digit.
  const millionths = Math.round(share * 1e6);
  return `${Math.floor(millionths / 100) / 100} %`;
}

const formatTime = (ms) => (ms < 1_000 ? "< 1 s" : formatDuration(ms));

/** `[name, duration]` of the times that do not count as good, without those that are 0. */
export function badTimes(times) {
  const fields = Object.keys(DURATIONS).filter((field) => times[field] > 0);
  return fields.map((field) => [DURATIONS[field], formatTime(times[field])]);
}

/** The sentence about the share of the time with writes. */
export function shareText({ share, judged_ms: judgedMs }) {
  if (share === null) return "Nothing shows yet whether all shards took writes.";
  return `All shards took writes in ${formatShare(share)} of the ${formatTime(judgedMs)} that the daemon could judge.`;
}

/** The style of a day: `no` writes, at `risk`, wholly `unknown`, `partly` unknown, or `yes`. The first that applies. */
export function markOf(day) {
  if (day.no_writes_ms) return "no";
  if (day.at_risk_ms) return "risk";
  if (!day.with_writes_ms) return "unknown";
  return day.not_known_ms >= LEAST_UNKNOWN_MS ? "partly" : "yes";
}

/** `With writes 23 h 58 min. No writes 40 s.` */
export function dayText(day) {
  const times = badTimes(day);
  if (day.with_writes_ms) times.unshift(["With writes", formatTime(day.with_writes_ms)]);
  return times.map(([name, time]) => `${name} ${time}.`).join(" ");
}
