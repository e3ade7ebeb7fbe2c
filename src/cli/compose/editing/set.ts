// Writes settings into a user's Compose file, and changes no other text. It returns the new text, and two ways back: splices for a file
// that nobody has edited since, and what remove.ts needs for any other.
//
// One pass plans the edits for all settings. Where an alias, an inherited key or a list is in the way, the pass only gives the file its
// own map with the same meaning, and the next pass continues there. So the depth of the paths limits the passes, and not their number.
import { isAlias, isMap, isSeq, type Pair, type YAMLMap, type YAMLSeq } from "yaml";
import { UsageError } from "../../errors.ts";
import { addToFile, addToList, addToMap, stepBetween, stepOf } from "./adding.ts";
import { withComment } from "./comments.ts";
import { inherited, isNull, itemOf, pairOf, RESET, resolved, tagOf } from "./nodes.ts";
import type { Entry } from "./printing.ts";
import { listToMap, mergeAlias, replaceValue, spelling } from "./replacing.ts";
import { bomOf, parsed, refuseShared, type Source } from "./source.ts";
import { applied, type Edit, type Splice } from "./splices.ts";
import { batchesOf, cannotEdit, isSameElsewhere, parsedAgain, type Tree, treeOf } from "./trees.ts";
import { isSame, valueAt } from "./values.ts";

/** The value is a string, or like JSON. The comment is one line, without its `#`. */
export type Setting = readonly [path: readonly string[], value: unknown, comment?: string];

export interface Written {
  readonly path: readonly string[];
  readonly value: unknown;
  /** The source text of the value that stood there, with its quotes. In a list, it is the whole item. Null: the key is new. */
  readonly replaced: string | null;
  /** How many keys of the path the file had before. */
  readonly keptDepth: number;
  /** The one that was asked for. The file may lack it. */
  readonly comment?: string | undefined;
}

type Change = { -readonly [Key in keyof Written]: Written[Key] };

interface Pass {
  readonly source: Source;
  /** Inner edits come first, because they may have the same offset as outer ones. */
  readonly edits: Edit[];
  /** The changes for the next pass. */
  readonly waiting: Change[];
}

/** Compose discards all that is written at or below `!reset`, and without the tag, the earlier files' settings would come back. */
function refuseReset({ document }: Source, path: readonly string[]): void {
  let node: unknown = document.contents;
  for (const [depth, key] of path.entries()) {
    node = inherited(document, node, key);
    if (tagOf(node) !== RESET) continue;
    const remedy =
      depth === path.length - 1 ? "remove that line" : "replace the tag and its value with `!override {}`, which means the same";
    throw new UsageError(
      `${path.slice(0, depth + 1).join(".")} has the tag ${RESET}, so Compose would ignore ${path.at(-1)} there: ${remedy}, and run this again`,
    );
  }
}

function keptDepthOf({ value }: Source, path: readonly string[]): number {
  const missing = path.findIndex((_, depth) => valueAt(value, path.slice(0, depth + 1)) === undefined);
  return missing === -1 ? path.length : missing;
}

/** Returns the value for a place where the file has nothing. */
function newValue({ branches, leaves }: Tree<Change>): unknown {
  return branches.size === 0 ? leaves[0]!.value : new Map([...branches].map(([key, branch]) => [key, newValue(branch)]));
}

function setInList({ source, edits }: Pass, list: YAMLSeq, tree: Tree<Change>, step: string): void {
  const added: string[] = [];
  for (const [key, branch] of tree.branches) {
    const change = branch.leaves[0]!;
    const text = change.value === null ? key : `${key}=${change.value}`;
    const item = itemOf(source.document, list, key);
    if (item === undefined) {
      added.push(text);
      continue;
    }
    refuseShared(source, item, branch.path);
    change.replaced = spelling(source, item);
    edits.push(...replaceValue(source, item, text, list.flow === true, step));
  }
  edits.push(...addToList(source, list, added, step));
}

function setInPair(pass: Pass, map: YAMLMap, pair: Pair, tree: Tree<Change>, step: string): void {
  const { source, edits, waiting } = pass;
  const node = pair.value;
  const isFlow = map.flow === true;
  refuseShared(source, node, tree.path);
  if (tree.branches.size === 0) tree.leaves[0]!.replaced = spelling(source, pair);
  if (tree.branches.size === 0 || isNull(node)) edits.push(...replaceValue(source, pair, newValue(tree), isFlow, step));
  else if (isMap(node)) setInMap(pass, node, tree, stepBetween(source, map, node) ?? step);
  else if (isSeq(node) && tree.path.at(-1) === "labels") setInList(pass, node, tree, step);
  else if (isSeq(node)) {
    edits.push(...listToMap(source, pair, tree.path, step));
    waiting.push(...tree.leaves);
  } else if (isAlias(node)) {
    const shared = resolved(source.document, node);
    // A merge key takes neither a list nor a tag.
    const canMerge = isMap(shared) && tagOf(shared) === undefined;
    edits.push(...(canMerge ? mergeAlias(source, pair) : replaceValue(source, pair, shared, isFlow, step)));
    waiting.push(...tree.leaves);
  } else throw new UsageError(`${tree.path.join(".")} in ${source.name} is not a map: correct it, and run this again`);
}

function setInMap(pass: Pass, map: YAMLMap, tree: Tree<Change>, step: string): void {
  const { source, edits, waiting } = pass;
  const added: Entry[] = [];
  for (const [key, branch] of tree.branches) {
    const pair = pairOf(map, key);
    if (pair !== undefined) {
      setInPair(pass, map, pair, branch, step);
      continue;
    }
    // A key of the map hides all of the inherited value, so it starts as a copy.
    const copied = branch.branches.size === 0 ? undefined : inherited(source.document, map, key);
    added.push([key, copied ?? newValue(branch)]);
    if (copied !== undefined && copied !== null) waiting.push(...branch.leaves);
  }
  edits.push(...addToMap(source, map, added, step));
}

function planned(source: Source, tree: Tree<Change>): Pass {
  const pass: Pass = { source, edits: [], waiting: [] };
  if (source.root !== null) setInMap(pass, source.root, tree, stepOf(source));
  else pass.edits.push(...addToFile(source, [...(newValue(tree) as Map<string, unknown>)], stepOf(source)));
  return pass;
}

/**
 * Sets values without changing what others share by anchors. A later setting may refine or replace an earlier one. `text`: the file's
 * exact text. `name`: for errors. Throws a UsageError if the result wouldn't mean the old file with these settings.
 */
export function withSettings(
  name: string,
  text: string,
  settings: readonly Setting[],
): { text: string; splices: Splice[]; written: Written[] } {
  const bom = bomOf(text);
  const written = settings.map(([path, value, comment]): Change => ({ path, value, replaced: null, keptDepth: 0, comment }));
  const splices: Splice[] = [];
  let source = parsed(name, text.slice(bom.length));
  for (const batch of batchesOf(written)) {
    for (const change of batch) {
      refuseReset(source, change.path);
      change.keptDepth = keptDepthOf(source, change.path);
    }
    const old = source.value;
    const tree = treeOf(batch);
    for (let left = batch; left.length > 0;) {
      const { edits, waiting } = planned(source, treeOf(left));
      const result = applied(source.text, edits);
      for (const splice of result.splices) splices.push({ ...splice, offset: bom.length + splice.offset });
      source = parsedAgain(source, result.text, tree);
      if (!isSameElsewhere(old, source.value, tree)) throw cannotEdit(name, tree);
      left = waiting;
    }
    if (!batch.every(({ path, value }) => isSame(valueAt(source.value, path), value))) throw cannotEdit(name, tree);
  }
  for (const change of written) {
    const result = withComment(source, change);
    for (const splice of result.splices) splices.push({ ...splice, offset: bom.length + splice.offset });
    source = result.source;
  }
  return { text: bom + source.text, splices, written };
}
