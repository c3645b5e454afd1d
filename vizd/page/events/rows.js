/**
 * Makes the rows of the table from batches and gaps, and finds a row again in other data. Pure.
 *
 * Events have no id. That of a row is the start of its window, a hash of its event, and a number if the window has
 * equal events. Equal events pass the same filters, so the id does not depend on the filter.
 */
import { sortedBy } from "../data/lists.js";
import { isTrusted } from "../data/store.js";

const ROW_ID = /^(\d{1,15})-[0-9a-z]{1,7}(?:-\d{1,9})?$/;

/**
 * The rows of a batch, in the order of their times.
 * @param {Batch} batch
 * @returns {Row[]}
 */
export function rowsOfBatch({ window_start: start, window_end: end, events }) {
  const counts = new Map();
  const rows = events.map((event) => {
    const hash = hashOf(JSON.stringify(event));
    const earlier = counts.get(hash) ?? 0;
    counts.set(hash, earlier + 1);
    const id = earlier ? `${start}-${hash}-${earlier}` : `${start}-${hash}`;
    const at = isTrusted(event.ts, start, end) ? event.ts : end;
    return { id, hash, at, start, end, event };
  });
  return sortedBy(rows, (row) => row.at);
}

/** The rows of the events and gaps of an answer, the oldest first. */
export function rowsOfAnswer(/** @type {HistoryPage} */ { batches, gaps }) {
  const rows = [...gaps.map(rowOfGap), ...batches.flatMap(rowsOfBatch)];
  return sortedBy(rows, (row) => row.start);
}

/** @returns {Row} */
function rowOfGap(gap) {
  const start = gap.from_ms ?? gap.to_ms;
  const end = gap.to_ms ?? start;
  return { id: `gap-${end}`, at: start, start, end, gap };
}

/** One row for two gaps that follow each other or overlap. */
export function joinedGap(/** @type {Row} */ older, /** @type {Row} */ newer) {
  if (older.start === newer.start && older.end === newer.end) return older;
  const canAdd = older.end <= newer.start && older.gap.events !== null && newer.gap.events !== null;
  const events = canAdd ? older.gap.events + newer.gap.events : null;
  return rowOfGap({ ...older.gap, to_ms: Math.max(older.end, newer.end), events });
}

/** FNV-1a with 32 bits. It has to tell apart only the events of one window. Links contain it, so it must not change. */
function hashOf(text) {
  let hash = 0x811c9dc5;
  for (let index = 0; index < text.length; index++) hash = Math.imul(hash ^ text.charCodeAt(index), 0x01000193);
  return (hash >>> 0).toString(36);
}

/**
 * The place of the row with the id in a link; undefined if it is no such id.
 * @returns {Place | undefined}
 */
export function placeOfId(id) {
  const match = ROW_ID.exec(id ?? "");
  if (!match) return undefined;
  const start = Number(match[1]);
  return { id, at: start, start };
}

/** The very row of `place` in `rows`; undefined if they do not have it. */
export function findRow(/** @type {Row[]} */ rows, /** @type {Place} */ place) {
  // A batch of the stream can have several windows, so only the content tells which row of the log it is.
  if (place.isStreamed) return rows.find((row) => row.hash === place.hash);
  return rows.find((row) => row.id === place.id);
}

/** As `findRow`; or else the first row from the time of `place` on, or the last one. */
export function nearestRow(/** @type {Row[]} */ rows, /** @type {Place} */ place) {
  return findRow(rows, place) ?? rows.find((row) => row.at >= place.at) ?? rows.at(-1);
}
