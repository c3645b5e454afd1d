/**
 * The ticks of a time axis, at round times.
 */
import { formatClock } from "../text/numbers.js";

const STEPS_MS = [5, 10, 15, 30, 60, 120, 300, 600, 900, 1_800].map((seconds) => seconds * 1_000);

/** At most about `count` ticks in [from, to], `{at, text}`: hours and minutes, with seconds where steps are shorter. */
export function ticks(from, to, count) {
  const step = STEPS_MS.find((each) => (to - from) / each <= count) ?? STEPS_MS[STEPS_MS.length - 1];
  // Ticks are aligned in UTC. Zone offsets are multiples of 15 minutes, so the local times are round enough.
  const found = [];
  for (let at = Math.ceil(from / step) * step; at <= to; at += step) {
    found.push({ at, text: step % 60_000 ? formatClock(at) : formatClock(at).slice(0, 5) });
  }
  return found;
}
