// For error messages: finds the name that a user probably meant by an unknown one.

/** Edit distance: insertions, deletions, substitutions, and swaps of two adjacent characters. */
export function distance(a: string, b: string): number {
  let before: number[] = [];
  let row = Array.from({ length: b.length + 1 }, (_, at) => at);
  for (let at = 0; at < a.length; at++) {
    const next = [at + 1];
    for (let column = 0; column < b.length; column++) {
      const replaced = row[column]! + (a[at] === b[column] ? 0 : 1);
      const isSwapped = at > 0 && column > 0 && a[at] === b[column - 1] && a[at - 1] === b[column];
      next.push(Math.min(replaced, row[column + 1]! + 1, next[column]! + 1, isSwapped ? before[column - 1]! + 1 : replaced));
    }
    [before, row] = [row, next];
  }
  return row[b.length]!;
}

/**
 * Returns the name in `known` with the smallest distance from `given`, if that is at most `limit`. For a name with dots, the last part or
 * the start of it is enough: "spinUs" means "datapath.spinUs".
 */
export function nearest(given: string, known: Iterable<string>, limit: number): string | null {
  const lower = given.toLowerCase();
  const cost = (name: string): number => {
    const whole = name.toLowerCase();
    const last = whole.slice(whole.lastIndexOf(".") + 1);
    if (last.startsWith(lower)) return last === lower ? 0.5 : 1;
    // If the lengths differ too much, the distance doesn't have to be computed.
    const compare = (other: string): number => (Math.abs(other.length - lower.length) > limit ? limit + 1 : distance(lower, other));
    return last === whole ? compare(whole) : Math.min(compare(whole), compare(last) + 1);
  };
  let best: { readonly name: string; readonly cost: number } | null = null;
  for (const name of known) {
    const found = cost(name);
    if (found <= limit && (best === null || found < best.cost)) best = { name, cost: found };
  }
  return best?.name ?? null;
}
