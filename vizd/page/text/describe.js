/**
 * Describes an event in a few words: its subject, what happened, and the most important value. The texts are those of the
 * daemon's catalogue of events.
 */
import { EVENT_TYPES, REASON_TEXTS } from "./event-texts.js";
import { atBeginning } from "./names.js";
import { UNKNOWN, formatBytes, formatMs, formatPercent, formatRatio } from "./numbers.js";

/**
 * Events with the same `key` are repeats.
 * @param {VizEvent} event
 * @param {(node: number, publisher?: number) => string} spoken a node's name, or its publisher's if it is not known
 */
export function describe(event, spoken) {
  const { type, data } = event.event;
  const kind = data.kind?.kind ?? data.kind ?? "";
  const { label = type, subjectShard = "", texts = {} } = EVENT_TYPES[type] ?? {};
  const shard = subjectShard ? data[subjectShard] : undefined;
  const node = shard === undefined ? data.node || event.node : undefined;
  const values = { ...data, ...(data.kind?.kind ? data.kind : {}), publisher: event.node };
  const [text, value = []] = texts[kind] ?? [[String(kind)]];
  const write = (parts) => parts.map((part) => format(part, values, spoken)).join("");
  // Each candidate has a row of its own; the votes for one candidate share a row.
  const ofShard = `${shard}/${data.term ?? ""}/${event.node}/${kind === "VoteReq" ? data.kind.from : ""}`;
  return {
    type: label,
    subject: node === undefined ? `Shard ${shard}` : atBeginning(spoken(node, event.node)),
    text: write(text),
    value: write(value),
    key: `${type}/${kind}/${node === undefined ? ofShard : `${node}/${data.level ?? data.name ?? ""}`}`,
    node,
    shard,
  };
}

function format(part, values, spoken) {
  if (typeof part === "string") return part;
  const [name, ...fields] = part;
  const found = fields.map((field) => values[field]);
  if (name === "node") return spoken(...found);
  return found.some((value) => value === null || value === undefined) ? UNKNOWN : FORMATS[name](...found);
}

/** The formats of `vizd/events/text_template.py`, without `node`. */
const FORMATS = {
  plain: String,
  yes_no: (value) => (value ? "yes" : "no"),
  ratio: formatRatio,
  reason: (value) => REASON_TEXTS[value] ?? value,
  bytes: formatBytes,
  ms: formatMs,
  percent: formatPercent,
  levels: (level) => `L${level}→L${level + 1}`,
  change: (before, after) => `${before}→${after}`,
  bytes_change: formatBytesChange,
};

/** `212→198 MB` if both have the same unit. */
function formatBytesChange(bytesBefore, bytesAfter) {
  const [before, after] = [formatBytes(bytesBefore), formatBytes(bytesAfter)];
  const unit = after.slice(after.lastIndexOf(" "));
  return before.endsWith(unit) ? `${before.slice(0, -unit.length)}→${after}` : `${before}→${after}`;
}
