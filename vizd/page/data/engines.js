/**
 * The storage engines of one node, from its events of the last minutes: a node has one for each shard. Pure.
 */

/** Enough for a curve. */
const MAX_CACHE_READINGS = 200;

/**
 * @param {object[]} batches of `/api/history` with events of the types `lsm`, `compaction` and `cache`
 * @returns {{engines: object[], caches: Map<string, number[]>}} `engines`: `{shard, flushed, written, size}`, in bytes;
 *   `size` is that of the last compaction by level. `caches`: the hit ratios by name, the oldest first.
 */
export function readEngines(batches, node) {
  const engines = new Map();
  const caches = new Map();
  const engineOf = (shard) => {
    if (!engines.has(shard)) engines.set(shard, { shard, flushed: 0, written: 0, sizes: new Map() });
    return engines.get(shard);
  };
  for (const { events } of batches) {
    for (const { node: publisher, shard = -1, event: { type, data } } of events) {
      const kind = data.kind?.kind;
      if (type === "Cache" && publisher === node) {
        if (!caches.has(data.name)) caches.set(data.name, []);
        const readings = caches.get(data.name);
        readings.push(data.hit_ratio);
        if (readings.length > MAX_CACHE_READINGS) readings.shift();
      } else if (data.node !== node) continue;
      else if (kind === "FlushComplete") engineOf(shard).flushed += data.kind.bytes;
      else if (kind === "Finish") {
        engineOf(shard).written += data.kind.out_bytes;
        engineOf(shard).sizes.set(data.level, data.kind.in_bytes);
      }
    }
  }
  return { engines: [...engines.values()].sort((one, other) => other.written + other.flushed - one.written - one.flushed), caches };
}

/** How many bytes the engine has written for each byte that was flushed; NaN: nothing was flushed. */
export const writeAmplification = ({ flushed, written }) => (flushed ? (flushed + written) / flushed : NaN);
