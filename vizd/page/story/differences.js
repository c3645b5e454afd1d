/**
 * What was different in a span of time from the time before it. Pure.
 */
import { TYPES } from "../data/series.js";

/** Is added to both values before they are compared, so that small differences of small values do not count. */
const NOISE = { p99: 20, pressure: 10, rate: 5 };
const LEAST_RATIO = 1.3;
const PERCENT = 100;
const TYPE_NAMES = { wal: "WAL", lsm: "LSM", raft: "Raft", swim: "Swim" };

/**
 * @param {object} timeline an answer of `/api/timeline` for twice the span: the time before, and the span itself
 * @param {(node: number) => string} name
 * @returns {{text: string, before: number, now: number, unit: string}[]} the largest difference first
 */
export function differences(timeline, name) {
  const middle = Math.floor(timeline.counts.wal.length / 2);
  const found = [];
  const add = (text, values, typical, noise, unit, factor = 1) => {
    const [before, now] = [values.slice(0, middle), values.slice(middle)].map((part) => typical(part.filter((each) => each !== null)) * factor);
    if (!Number.isFinite(before) || !Number.isFinite(now)) return;
    const ratio = (now + noise) / (before + noise);
    if (Math.max(ratio, 1 / ratio) >= LEAST_RATIO) found.push({ text, before, now, unit, size: Math.abs(Math.log(ratio)) });
  };
  for (const node of timeline.nodes) {
    add(`fsync p99, ${name(node.node)}`, node.fsync_p99, median, NOISE.p99, "ms");
    add(`write pressure, ${name(node.node)}`, node.pressure, median, NOISE.pressure, "%", PERCENT);
  }
  for (const type of TYPES) add(`${TYPE_NAMES[type] ?? type} events`, timeline.counts[type], mean, NOISE.rate, "a second", 1_000 / timeline.step_ms);
  return found.sort((one, other) => other.size - one.size).map(({ text, before, now, unit }) => ({ text, before, now, unit }));
}

const median = (values) => [...values].sort((one, other) => one - other)[values.length >> 1] ?? NaN;
const mean = (values) => values.reduce((sum, each) => sum + each, 0) / values.length;
