/** Arithmetic on lists of numbers, and sorting. Pure. */

/** The upper one of two middle values; NaN if there are none. */
export const median = (values) => [...values].sort((one, other) => one - other)[values.length >> 1] ?? NaN;
export const sum = (values) => values.reduce((total, each) => total + each, 0);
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

  /** @template T @param {any[]} inputs `compute` is called only if one of them has changed @param {() => T} compute @returns {T} */
  get(inputs, compute) {
    if (!inputs.every((each, index) => this.#inputs && each === this.#inputs[index])) this.#result = compute();
    this.#inputs = inputs;
    return this.#result;
  }
}
