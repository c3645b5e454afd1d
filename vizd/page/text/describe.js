/**
 * Describes an event in a few words: its subject, what happened, and the most important value. The texts are those of
 * the daemon's catalogue of events; `event-texts.js` has them, and explains their form.
 */
import { EVENT_TYPES, REASON_TEXTS } from "./event-texts.js";
import { atBeginning } from "./names.js";
import { UNKNOWN, formatBytes, formatMs, formatPercent, formatRatio, formatSpace } from "./numbers.js";

/** The name of the `kind` of an event, the `facts` of the catalogue about it, and the `values` of all its fields. */
export function fieldsOf(/** @type {VizEvent} */ event) {
  const { type, data } = event.event;
  // A kind with fields is an object, and one without is only its name.
  const kindFields = data.kind?.kind ? data.kind : {};
  const kind = kindFields.kind ?? data.kind ?? "";
  // A kind that only a newer daemon knows is shown by its name.
  const facts = EVENT_TYPES[type]?.kinds[kind] ?? { text: [String(kind)] };
  return { kind, facts, values: { ...data, ...kindFields, publisher: event.node } };
}

/**
 * Return the texts `type`, `subject`, `text` and `value`; the `node` or the `shard` that the event is about; and a
 * `key` that is equal for events that repeat each other.
 * @param {VizEvent} event
 * @param {(node: number, publisher?: number) => string} nameOf a node's name, or its publisher's if it is not known
 */
export function describe(event, nameOf) {
  const { type, data } = event.event;
  const { kind, facts, values } = fieldsOf(event);
  const { label = type, subjectShard = "" } = EVENT_TYPES[type] ?? {};
  const write = (parts) => parts.map((part) => format(part, values, nameOf)).join("");
  const { text, value = [] } = facts;
  const shard = subjectShard ? data[subjectShard] : undefined;
  let node;
  let subject;
  let key;
  if (shard === undefined) {
    // An engine that does not know its node reports 0.
    node = data.node || event.node;
    subject = atBeginning(nameOf(node, event.node));
    key = `${node}/${data.level ?? data.name ?? ""}`;
    // A role or a commit index says nothing without its shard.
    if (type === "Watch" && event.shard !== undefined) {
      subject += `, shard ${event.shard}`;
      key += event.shard;
    }
  } else {
    // Each candidate has a row of its own; the votes for one candidate share a row.
    const candidate = kind === "VoteReq" ? data.kind.from : "";
    subject = `Shard ${shard}`;
    key = `${shard}/${data.term ?? ""}/${event.node}/${candidate}`;
  }
  return { type: label, subject, text: write(text), value: write(value), key: `${type}/${kind}/${key}`, node, shard };
}

/** The text of one part of a template: a string, or a field as `[format, ...names of values]`. */
function format(part, values, nameOf) {
  if (typeof part === "string") return part;
  const [name, ...fields] = part;
  const found = fields.map((field) => values[field]);
  if (name === "node") return nameOf(...found);
  if (found.some((value) => value === null || value === undefined)) return UNKNOWN;
  return FORMATS[name](...found);
}

/** The formats of `vizd/events/text_template.py`, without `node`. */
const FORMATS = {
  plain: String,
  yes_no: (value) => (value ? "yes" : "no"),
  ratio: formatRatio,
  reason: (value) => REASON_TEXTS[value] ?? value,
  bytes: formatBytes,
  space: formatDiskSpace,
  ms: formatMs,
  percent: formatPercent,
  levels: (level) => `L${level}→L${level + 1}`,
  change: (before, after) => `${before}→${after}`,
  bytes_change: formatBytesChange,
};

/** A probe that can't measure the space reports a total of 0. */
function formatDiskSpace(freeBytes, totalBytes) {
  return totalBytes ? `${formatSpace(freeBytes)} of ${formatSpace(totalBytes)} free` : "space not known";
}

/** `212→198 MB` if both have the same unit. */
function formatBytesChange(bytesBefore, bytesAfter) {
  const before = formatBytes(bytesBefore);
  const after = formatBytes(bytesAfter);
  // NoriKV reports the output of a compaction as its input, too.
  if (bytesBefore === bytesAfter) return `${after} out`;
  const unit = after.slice(after.lastIndexOf(" "));
  return before.endsWith(unit) ? `${before.slice(0, -unit.length)}→${after}` : `${before}→${after}`;
}
