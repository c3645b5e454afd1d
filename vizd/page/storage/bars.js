/** Arranges an answer of `/api/storage` as lanes of bars, and merges the bars for which there is no room. Pure. */
import { sortedBy, sum } from "../data/lists.js";

/** The order of the lanes. A stall is below the work that it waits for. */
const KINDS = ["flush", "compaction", "stall", "roll", "election"];

export const isMark = ({ kind }) => kind === "roll" || kind === "election";
export const isUnfinished = (span) => !isMark(span) && span.end !== "done";

/**
 * The lanes of a node that have data: its items of `totals`, each with its `pieces`. The daemon's `total_ms` and
 * `longest_ms` have only the spans that have ended. Those of a lane also have what is known of the others.
 */
export function lanesOf({ totals, spans, marks, merged }, node) {
  const ofNode = totals.filter((total) => total.node === node);
  const byLevel = sortedBy(ofNode, (total) => total.level);
  return sortedBy(byLevel, (total) => KINDS.indexOf(total.kind)).map((total) => {
    const isInLane = (item) => item.node === node && item.kind === total.kind && (item.level ?? null) === total.level;
    const pieces = [...spans, ...marks, ...merged].filter(isInLane).map(pieceOf);
    const lengthsSoFar = pieces.filter(hasLengthSoFar).map(lengthOf);
    return {
      ...total,
      total_ms: total.total_ms + sum(lengthsSoFar),
      longest_ms: Math.max(total.longest_ms, ...lengthsSoFar),
      pieces,
    };
  });
}

/**
 * Whether a span without an end has lasted at least as long as its bar. That of a stall ends at its last report. A flush
 * or a compaction that is not running may have ended at any time.
 */
const hasLengthSoFar = ({ span }) => (span.kind === "stall" ? isUnfinished(span) : span.end === "running");

/** One shape for a span, a mark, and several that the daemon has merged. `span` is the longest of these. */
function pieceOf(item) {
  const span = item.longest ?? item;
  const { count = 1, unfinished = Number(isUnfinished(span)) } = item;
  return { ...extentOf(item), span, count, unfinished };
}

export const extentOf = (item) => ({ from: item.from_ms ?? item.at_ms, to: item.until_ms ?? item.at_ms });

const lengthOf = ({ span }) => span.until_ms - span.from_ms || 0;
const overlap = (one, other, gapMs = 0) => one.from < other.to + gapMs && other.from < one.to + gapMs;

/**
 * Return the bars of a lane, by their start. Pieces that ran at the same time are on different tracks. One without
 * room joins a longer one, so the `span` of a bar is the longest of its `pieces`.
 * @param {number} leastMs the time that the narrowest bar covers
 */
export function barsOf(pieces, mostTracks, leastMs) {
  const tracks = Array.from({ length: mostTracks }, () => []);
  for (const piece of sortedBy(pieces, (each) => -lengthOf(each))) {
    const own = extentOf(piece.span);
    const free = tracks.findIndex((bars) => !bars.some((bar) => overlap(bar.own, own)));
    const track = free < 0 ? mostTracks - 1 : free;
    // A bar that is widened to be seen would cover its neighbours.
    const gapMs = Math.max(0, leastMs - lengthOf(piece));
    const longer = tracks[track].find((bar) => overlap(bar.own, own, gapMs));
    if (longer) join(longer, piece);
    else tracks[track].push({ ...piece, own, track, pieces: [piece] });
  }
  return sortedBy(tracks.flat(), (bar) => bar.from);
}

function join(bar, piece) {
  bar.from = Math.min(bar.from, piece.from);
  bar.to = Math.max(bar.to, piece.to);
  bar.count += piece.count;
  bar.unfinished += piece.unfinished;
  bar.pieces.push(piece);
}
