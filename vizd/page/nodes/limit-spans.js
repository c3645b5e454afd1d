/** When the measure of a node has a limit. Its row and the raster show the values over that limit in amber. Pure. */

/** Pressure is reported only every few seconds. So readings this near to a stall belong to it. */
const STALL_NEAR_MS = 10_000;

/**
 * Return `{start, end, limit}` of the times in [from, to] in which a measure of `node` has a limit. Pressure has one
 * only while writes stall, because real nodes report high pressure all the time.
 */
export function limitSpans(/** @type {Page} */ { store }, node, field, from, to) {
  if (field === "p99" && store.fsyncLimitMs < Infinity) return [{ start: from, end: to, limit: store.fsyncLimitMs }];
  if (field !== "pressure" || node.limit === undefined) return [];
  const spans = [];
  for (const stall of store.writePressure.stalls) {
    if (stall.node !== node.id) continue;
    const start = Math.max(from, stall.from_ms - STALL_NEAR_MS);
    const end = Math.min(to, stall.until_ms + STALL_NEAR_MS);
    if (start >= end) continue;
    const last = spans.at(-1);
    if (last?.end >= start) last.end = Math.max(last.end, end);
    else spans.push({ start, end, limit: node.limit });
  }
  return spans;
}
