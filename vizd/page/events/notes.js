/** The lines around the rows of the table: its status, and what lies beyond the oldest and the newest row. Pure. */
import { formatClock, formatMillis } from "../text/clocks.js";
import { MAX_IN_RANGE, hidesGauges } from "./filter.js";

export const LOADING = "Loading.";
const POLLING = "The WebSocket of this table is interrupted, so new events are requested every 2 s.";
const NO_VALUES = "The table does not search values.";

/** A number, or a range of them. The name of a single node can begin with a digit, too. */
const isBareNumber = (term) => term.field === "nodes" && (term.values.length > 1 ? /^\d/ : /^\d+$/).test(term.word);
const selectsText = (term) => `“${term.word}” selects ${term.values.length > 1 ? "nodes" : "a node"}.`;
const numberText = (term) => `${selectsText(term)} ${NO_VALUES}`;

/**
 * The line above the table, and whether it is a warning.
 * @returns {[string, boolean?]}
 */
export function statusOf(/** @type {TableState} */ { page, source, place, terms, unknownWord, isLoading }, isHeld) {
  const wide = terms.find((term) => term.isTooWide);
  if (wide) return [`“${wide.word}” is too wide. A range can have at most ${MAX_IN_RANGE} numbers.`, true];
  if (unknownWord && page.knowsMembers) return [`“${unknownWord}” is no node, shard, type or kind. ${NO_VALUES}`, true];
  if (source?.request.failureText) return [source.request.failureText, true];
  if (page.isOld) return [`No new events have arrived since ${formatClock(page.knownUntil())}.`, true];
  if (source?.isPolling && !isLoading) return [POLLING, true];
  if (source?.isIncomplete) return ["The live stream has left out some events. Scroll or pause to see all.", true];
  // Held rows stay as they are, so nothing is loaded for their new place.
  const isDragged = isHeld && source?.isReady && !place.isLive;
  if (isDragged && source.isLive) return ["Stopped following new events."];
  if (isLoading && !isDragged) return [LOADING];
  if (place.state === "lost") return ["The log does not have the event of this link.", true];
  const isComplete = !place.isLive || page.time.file;
  const mode = isComplete
    ? "Complete: the table reads the log as you scroll."
    : "Following new events. Scroll or pause to stop.";
  const hint = hintOf(terms);
  return hint ? [`${mode} ${hint}`, true] : [mode];
}

/** What a word of the filter does, if the user may have meant something else; otherwise empty. */
export function hintOf(terms) {
  if (terms.some((term) => term.word.toLowerCase() === "not")) {
    return "“not” selects the rows with this word. A minus leaves something out, as in -Wal.";
  }
  if (terms.some((term) => /compactions? L\d/i.test(term.word))) return `All levels match. ${NO_VALUES}`;
  // In `term 2`, the number looks like a value, and in `shard 2 4` like a shard.
  const isMisleading = (before) => ["types", "shards"].includes(before?.field);
  const number = terms.find((term, index) => isBareNumber(term) && isMisleading(terms[index - 1]));
  if (!number) return "";
  const followsShard = terms[terms.indexOf(number) - 1].field === "shards";
  return followsShard ? `${selectsText(number)} For several shards, write shards 2, 4.` : numberText(number);
}

/** The line above the oldest row that is loaded. It stays as long as its rows, or they would move. */
export function textAbove(/** @type {TableState} */ { stretch }) {
  if (stretch.isAtStart)
    return `The log begins at ${formatMillis(stretch.logFrom)}. It knows nothing before this time.`;
  return stretch.rows.length ? LOADING : "";
}

/** The line below the newest row that is loaded. */
export function textBelow(/** @type {TableState} */ state) {
  const { page, source, stretch } = state;
  if (!source?.isReady) return "";
  if (!stretch.rows.length) return emptyText(state);
  if (source.isLive) return "";
  if (!stretch.isAtEnd) return LOADING;
  return page.time.file ? "The file ends here." : "The log has no newer event that matches.";
}

function emptyText(/** @type {TableState} */ { terms, filter }) {
  const sentences = ["No event matches."];
  if (hidesGauges(terms, filter.hasGauges)) sentences.push("Gauges, such as fsyncs, are hidden.");
  const number = terms.find(isBareNumber);
  if (number) sentences.push(numberText(number));
  return sentences.join(" ");
}
