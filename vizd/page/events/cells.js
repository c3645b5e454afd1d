/** What the cells of a row say. Pure. */
import { formatDate, formatMillis } from "../text/clocks.js";
import { describe, fieldsOf } from "../text/describe.js";
import { formatBytes, formatCount, formatMs, isKnown, plural } from "../text/numbers.js";
import { kindName } from "./kinds.js";

/** Why a part of the log is missing, by the `reason` of its gap. */
const GAP_REASONS = { corrupt: "are damaged", restart: "were lost in a restart", trimmed: "were deleted" };

/**
 * `{node, shard, type, kind, sentence, others, isWarning}` of the row of an event. `node` is the one that filters select
 * it by. `others` are the values that the sentence does not have, each as `[name, text]`.
 * @param {Row} row
 * @param {(node: number, publisher?: number) => string} nameOf
 */
export function cellsOf({ event, at }, nameOf) {
  const { type } = event.event;
  const { kind, facts, values } = fieldsOf(event);
  const { text, value } = describe(event, nameOf);
  const placeholders = [...facts.text, ...(facts.value ?? [])].filter(Array.isArray);
  const node = nodeOf(values[facts.subject], event.node, { facts, placeholders, nameOf });
  const shownFields = ["kind", "shard", "publisher", facts.subject, ...placeholders.flatMap((part) => part.slice(1))];
  const otherFields = Object.entries(values).filter(([name]) => !shownFields.includes(name));
  const others = otherFields.map(([name, each]) => withUnit(name, each));
  const namesPublisher = placeholders.some(([, field]) => field === "publisher");
  if (node !== event.node && !namesPublisher) others.push(["reported by", nameOf(event.node)]);
  if (at !== event.ts) others.push(["time on the node", dateAndTime(event.ts)]);
  const sentence = value ? `${text}${facts.separator}${value}` : text;
  const shard = values.shard ?? event.shard;
  return { node, shard, type, kind: kindName(type, kind), sentence, others, isWarning: facts.isWarning };
}

/** The node that an event is about: its `subject`, or else its publisher. */
function nodeOf(subject, publisher, { facts, placeholders, nameOf }) {
  // An engine that does not know its node reports 0.
  if (subject === undefined || (facts.isOfEngine && subject === 0)) return publisher;
  // A leader can report itself by a hash that the page does not know. Its sentence then names the publisher.
  const mayBePublisher = placeholders.some((part) => part[2] === "publisher");
  return mayBePublisher && nameOf(subject, publisher) === nameOf(publisher) ? publisher : subject;
}

/** `[name, text]` of a field. The catalogue has the unit of a field in its name. */
function withUnit(field, value) {
  const words = field.split("_");
  const nameWithout = (unit) => words.filter((word) => word !== unit).join(" ");
  if (words.includes("bytes")) return [nameWithout("bytes"), formatBytes(value)];
  if (words.includes("ms")) return [nameWithout("ms") || "took", formatMs(value)];
  return [words.join(" "), plainText(value)];
}

function plainText(value) {
  if (typeof value === "boolean") return value ? "yes" : "no";
  const isFraction = isKnown(value) && !Number.isInteger(value);
  return String(isFraction ? Number(value.toPrecision(4)) : (value ?? "–"));
}

/** A clock that is off can report a number that is no date. */
function dateAndTime(ms) {
  const isDate = new Date(ms).getUTCFullYear() < 10_000;
  return isDate ? `${formatDate(ms)} ${formatMillis(ms)}` : `${ms} ms`;
}

/** The sentence of the row of a gap. The daemon counts its events without the filter. */
export function gapText(/** @type {Row} */ { gap, end }) {
  const reason = GAP_REASONS[gap.reason] ?? "are missing";
  const count = isKnown(gap.events) ? ` They had ${formatCount(gap.events)} ${plural(gap.events, "event")}.` : "";
  return `Gap: the windows of the log up to ${formatMillis(end)} ${reason}.${count}`;
}
