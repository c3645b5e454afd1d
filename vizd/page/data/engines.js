/** What the storage engines of a node have written in the last minutes, and how its caches have done. Pure. */
import { sortedBy } from "./lists.js";
import { OWN_ENGINE } from "./storage.js";

/** Enough for a curve. */
const MAX_CACHE_READINGS = 200;

/**
 * The storage engines of a node, one for each shard, from its events of the last minutes.
 * @param {Batch[]} batches with events of the types `lsm`, `compaction` and `cache`
 * @returns `engines`: `{shard, flushed, written, sizes}` in bytes, the busiest first. `written` is what compactions
 *   have written, and `sizes` has the input of the last one by level.
 *   `caches`: the hit ratios by name, the oldest first.
 */
export function readEngines(batches, node) {
  const engines = new Map();
  const caches = new Map();
  const engineOf = (shard) => {
    if (!engines.has(shard)) engines.set(shard, { shard, flushed: 0, written: 0, sizes: new Map() });
    return engines.get(shard);
  };
  for (const { node: publisher, shard = OWN_ENGINE, event } of batches.flatMap((batch) => batch.events)) {
    const { type, data } = event;
    if (type === "Cache" && publisher === node) {
      const ratios = [...(caches.get(data.name) ?? []), data.hit_ratio];
      caches.set(data.name, ratios.slice(-MAX_CACHE_READINGS));
    }
    if (data.node !== node) continue;
    if (data.kind?.kind === "FlushComplete") {
      engineOf(shard).flushed += data.kind.bytes;
    } else if (data.kind?.kind === "Finish") {
      engineOf(shard).written += data.kind.out_bytes;
      engineOf(shard).sizes.set(data.level, data.kind.in_bytes);
    }
  }
  return { engines: sortedBy(engines.values(), (engine) => -engine.written - engine.flushed), caches };
}

/** How many bytes the engine has written for each byte that was flushed; NaN: nothing was flushed. */
export const writeAmplification = ({ flushed, written }) => (flushed ? (flushed + written) / flushed : NaN);
