/** Arithmetic on lists of numbers, and sorting. Pure. */

/** The upper one of two middle values; NaN if there are none. */
export const median = (values) => [...values].sort((one, other) => one - other)[values.length >> 1] ?? NaN;
export const sum = (values) => values.reduce((total, each) => total + each, 0);
export const mean = (values) => sum(values) / values.length;
export const clamp = (value, least, most) => Math.max(least, Math.min(most, value));

/** A sorted copy of `items`, the lowest `key` first. */
export const sortedBy = (items, key) => [...items].sort((one, other) => key(one) - key(other));
