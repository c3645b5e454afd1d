/** Arithmetic on lists of numbers, and sorting. Pure. */

/** The upper one of two middle values; NaN if there are none. */
export function median(values) {
  const sorted = [...values].sort((one, other) => one - other);
  return sorted[Math.floor(sorted.length / 2)] ?? NaN;
}
export const sum = (values) => values.reduce((total, value) => total + value, 0);
export const mean = (values) => sum(values) / values.length;
export const clamp = (value, least, most) => Math.max(least, Math.min(most, value));

/** A sorted copy of `items`, the lowest `key` first. */
export const sortedBy = (items, key) => [...items].sort((one, other) => key(one) - key(other));

/** How many items have each key. */
export function countBy(items, keyOf) {
  const counts = new Map();
  for (const key of items.map(keyOf)) counts.set(key, (counts.get(key) ?? 0) + 1);
  return counts;
}

/** The newest result of a costly function. */
export class Memo {
  #inputs;
  #result;

  /**
   * Return the result of `compute`, which is called only if one of `inputs` has changed.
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
