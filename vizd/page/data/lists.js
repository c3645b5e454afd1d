/** Small helpers: arithmetic on lists, sorting, counting, and a cache for one result. Pure. */

/** The middle value, or the higher one of two; NaN for an empty list. */
export function median(values) {
  const sorted = [...values].sort((one, other) => one - other);
  return sorted[Math.floor(sorted.length / 2)] ?? NaN;
}

export const sum = (values) => values.reduce((total, value) => total + value, 0);
/** NaN for an empty list. */
export const mean = (values) => sum(values) / values.length;
export const clamp = (value, least, most) => Math.max(least, Math.min(most, value));

/** A sorted copy of `items`, the lowest key first. A key can be costly, so it is computed once for each item. */
export function sortedBy(items, keyOf) {
  const keyed = [...items].map((item) => ({ item, key: keyOf(item) }));
  keyed.sort((one, other) => one.key - other.key);
  return keyed.map(({ item }) => item);
}

/** A map from each key to the number of items that have it. */
export function countBy(items, keyOf) {
  const counts = new Map();
  for (const key of items.map(keyOf)) counts.set(key, (counts.get(key) ?? 0) + 1);
  return counts;
}

/** Keeps the last result of a costly function. */
export class Memo {
  #inputs;
  #result;

  /**
   * Return the result of `compute`, which is called only if one of `inputs` is not identical to the last time.
   * @template T
   * @param {any[]} inputs
   * @param {() => T} compute
   * @returns {T}
   */
  get(inputs, compute) {
    const isSame = this.#inputs && inputs.every((input, index) => input === this.#inputs[index]);
    if (!isSame) this.#result = compute();
    this.#inputs = inputs;
    return this.#result;
  }
}
