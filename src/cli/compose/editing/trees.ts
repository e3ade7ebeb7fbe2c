// Groups settings by their paths, so that one walk over a parsed file serves all of them, and checks that an edit has changed nothing else.
import { UsageError } from "../../errors.ts";
import { parsed, type Source } from "./source.ts";
import { fieldsOf, isSame } from "./values.ts";

interface Placed {
  readonly path: readonly string[];
}

export interface Tree<Leaf> {
  readonly path: readonly string[];
  /** The settings at and below the path. */
  readonly leaves: Leaf[];
  /** Empty at a setting's own path. */
  readonly branches: Map<string, Tree<Leaf>>;
}

/** No path may start with another one. */
export function treeOf<Leaf extends Placed>(leaves: readonly Leaf[]): Tree<Leaf> {
  const root: Tree<Leaf> = { path: [], leaves: [...leaves], branches: new Map() };
  for (const leaf of leaves) {
    let tree = root;
    for (const key of leaf.path) {
      tree = tree.branches.getOrInsert(key, { path: [...tree.path, key], leaves: [], branches: new Map() });
      tree.leaves.push(leaf);
    }
  }
  return root;
}

/** Splits settings into as few trees as possible. A setting comes in a later batch than the earlier ones at, above or below its path. */
export function batchesOf<Leaf extends Placed>(leaves: readonly Leaf[]): Leaf[][] {
  const batches: Leaf[][] = [];
  const lastAt = new Map<string, number>();
  const lastBelow = new Map<string, number>();
  for (const leaf of leaves) {
    const prefixes = leaf.path.map((_, depth) => JSON.stringify(leaf.path.slice(0, depth + 1)));
    const own = prefixes.at(-1)!;
    const index = 1 + Math.max(lastBelow.get(own) ?? -1, ...prefixes.map((one) => lastAt.get(one) ?? -1));
    lastAt.set(own, index);
    for (const one of prefixes) lastBelow.set(one, Math.max(index, lastBelow.get(one) ?? 0));
    batches[index] ??= [];
    batches[index].push(leaf);
  }
  return batches;
}

/** Reports whether two values only differ at the tree's settings. On the way there, a list or null counts as the map that it means. */
export function isSameElsewhere(before: unknown, after: unknown, tree: Tree<Placed>, equal = new WeakMap<object, object>()): boolean {
  if (tree.branches.size === 0) return true;
  const old = fieldsOf(before);
  const next = fieldsOf(after);
  return [...new Set([...old.keys(), ...next.keys()])].every((key) => {
    const branch = tree.branches.get(key);
    if (branch !== undefined) return isSameElsewhere(old.get(key), next.get(key), branch, equal);
    return old.has(key) && isSame(next.get(key), old.get(key), equal);
  });
}

/** Returns the error for a file whose YAML the editor has misjudged. */
export function cannotEdit(name: string, { leaves }: Tree<Placed>): UsageError {
  const which = `${leaves[0]!.path.join(".")}${leaves.length > 1 ? " and the other settings" : ""}`;
  return new UsageError(`cannot edit ${which} in ${name} without changing something else: edit the file by hand`);
}

/** Parses an edited text. A mistake in it isn't the user's, so its position would only mislead. */
export function parsedAgain({ name }: Source, text: string, tree: Tree<Placed>): Source {
  try {
    return parsed(name, text);
  } catch {
    throw cannotEdit(name, tree);
  }
}
