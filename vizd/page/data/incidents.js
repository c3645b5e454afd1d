/** Questions about incidents and the summary: whether they last, which is the worst, and which match a filter. Pure. */
import { sortedBy } from "./lists.js";

/** The worst first. */
const SEVERITIES = ["critical", "warning", "info"];

/** The incidents that match all given parts of a filter. Each word of its `text` must occur in their sentences. */
export function filtered(incidents, { severity, node, text, day = undefined }) {
  const words = text.toLowerCase().match(/\S+/g) ?? [];
  return incidents.filter((incident) => {
    if (severity && incident.severity !== severity) return false;
    if (node !== undefined && !incident.nodes.includes(node)) return false;
    if (day && !lastsOn(incident, day)) return false;
    return !words.length || hasWords(incident, words);
  });
}

const lastsOn = (incident, day) => incident.from_ms < day.to_ms && (incident.to_ms ?? Infinity) >= day.from_ms;

function hasWords({ title, rest, steps }, words) {
  const sentences = [title, rest, ...steps.map((step) => step.text)];
  const text = sentences.join(" ").toLowerCase();
  return words.every((word) => text.includes(word));
}

/** Whether its problems last. The daemon keeps an incident open for a while after they have ended. */
export const lasts = ({ open, steps }) => open && steps.some((step) => !step.over);

/** Steps have no id, and each version of an incident has its own objects. */
export const isSameStep = (one, other) => one.at_ms === other.at_ms && one.text === other.text;

/** The time that stands for each step in a link. Steps with the same time get the following milliseconds. */
export function linkTimes(steps) {
  const times = [];
  for (const step of steps) times.push(Math.max(step.at_ms, (times.at(-1) ?? 0) + 1));
  return times;
}

/** The worst one that lasts: the one that has the `title` of the summary, else the most severe, then the newest. */
export function worstOf(incidents, title) {
  const order = (one, other) =>
    SEVERITIES.indexOf(one.severity) - SEVERITIES.indexOf(other.severity) || other.from_ms - one.from_ms;
  const lasting = [...incidents].filter(lasts).sort(order);
  return lasting.find((incident) => incident.title === title) ?? lasting[0];
}

/** The worst severity of some incidents; null without any. */
export const worstSeverity = (incidents) =>
  SEVERITIES.find((each) => incidents.some(({ severity }) => severity === each)) ?? null;

/** The incident that a file is about, if it does not name one: of those that began in it, the most severe, and then the longest. */
export function mainIncidentOf(incidents, /** @type {FileInfo} */ file) {
  const lengthOf = (incident) => (endOf(incident) ?? file.to_ms) - incident.from_ms;
  const longestFirst = sortedBy(incidents, (incident) => -lengthOf(incident));
  const worstFirst = sortedBy(longestFirst, ({ severity }) => SEVERITIES.indexOf(severity));
  return worstFirst.find((incident) => incident.from_ms >= file.from_ms);
}

/** Whether a summary says that the cluster is healthy: all nodes are up, and all open shards take writes. */
export function isFine({ severity, nodes, shards }) {
  if (severity || !nodes.up || nodes.up !== nodes.total) return false;
  const working = shards.with_writes + (shards.pausing ?? 0);
  // NoriKV opens a shard at its first use, so unopened ones are no problem. But at least one must take writes.
  if (!working) return shards.total === 0;
  return working + (shards.unopened ?? 0) === shards.total;
}

/** The warning that goes with the title of an incident wherever it is shown; else an empty string. */
export const lossText = ({ impact }) => (impact.may_have_lost_data ? "Writes may be lost." : "");

/** When its problems ended; undefined while they last. */
export function endOf(incident) {
  if (incident.to_ms !== null) return incident.to_ms;
  if (lasts(incident)) return undefined;
  return Math.max(incident.from_ms, ...incident.steps.map((step) => step.at_ms));
}

/** The first incident after `at` if `sign` is 1, the last one before it if it is -1. That with `id` is skipped. */
export function neighbour(incidents, at, sign, id) {
  const others = incidents.filter((incident) => incident.id !== id && (incident.from_ms - at) * sign > 0);
  return sortedBy(others, (incident) => incident.from_ms * sign)[0];
}

/** The step after the `current` one if `sign` is 1, the one before it if it is -1. Without one, `at` is the place. */
export function stepBeside(steps, current, at, sign) {
  // Several steps can have the same time.
  if (current) return steps[steps.indexOf(current) + sign];
  return sign > 0 ? steps.find((step) => step.at_ms > at) : steps.findLast((step) => step.at_ms < at);
}
