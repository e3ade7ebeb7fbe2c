// The arithmetic that benchmarks share. A figure of no values is NaN, which fails every target.

const ascending = (values: Iterable<number>): number[] => [...values].sort((a, b) => a - b);

export const sum = (values: readonly number[]): number => values.reduce((all, one) => all + one, 0);

/** Returns the middle value, or the mean of the two in the middle. */
export function median(values: Iterable<number>): number {
  const sorted = ascending(values);
  const middle = (sorted.length - 1) / 2;
  return ((sorted[Math.floor(middle)] ?? Number.NaN) + (sorted[Math.ceil(middle)] ?? Number.NaN)) / 2;
}

/** Returns the smallest value that at least 99 % of the values don't exceed. */
export function p99(values: Iterable<number>): number {
  const sorted = ascending(values);
  return sorted[Math.ceil((sorted.length * 99) / 100) - 1] ?? Number.NaN;
}

export interface Summary {
  median: number;
  min: number;
  max: number;
}

/** @param values not empty */
export const summary = (values: readonly number[]): Summary => ({
  median: median(values),
  min: Math.min(...values),
  max: Math.max(...values),
});

/** Returns the items in random order. */
export const shuffled = <T>(items: Iterable<T>): T[] =>
  Array.from(items, (item) => ({ item, rank: Math.random() }))
    .sort((a, b) => a.rank - b.rank)
    .map(({ item }) => item);
