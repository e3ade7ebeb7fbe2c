// Takes Weft's settings out of a Compose file that somebody may have edited since, so that its splices no longer fit. Whatever the user
// has changed stays, also a setting that now has another value. Copies and maps that set.ts has made of shared nodes and lists stay too,
// because they mean the same.
import { isCollection, isMap, isPair } from "yaml";
import { withoutComment } from "./comments.ts";
import { deleteItems, deleteLines } from "./deleting.ts";
import { itemOf, pairOf } from "./nodes.ts";
import { afterKey, type Collection } from "./positions.ts";
import { restore } from "./replacing.ts";
import type { Written } from "./set.ts";
import { bomOf, lineEndOf, parsed, refuseShared, type Source } from "./source.ts";
import { applied, type Edit, insertion } from "./splices.ts";
import { batchesOf, cannotEdit, isSameElsewhere, parsedAgain, type Tree, treeOf } from "./trees.ts";
import { isSame, valueAt } from "./values.ts";

interface Removal {
  readonly edits: readonly Edit[];
  /** The collection has lost its last item. */
  readonly isEmptied: boolean;
}

/** Compose takes null for a network, at the top level or in a service, but not for its other maps. */
const mayBeNull = (path: readonly string[]): boolean => path.at(-2) === "networks" && path.length === (path[0] === "services" ? 4 : 2);

function removeFrom(source: Source, node: Collection, tree: Tree<Written>): Removal {
  const edits: Edit[] = [];
  const doomed = new Set<unknown>();
  for (const [key, { path, leaves, branches }] of tree.branches) {
    const item = isMap(node) ? pairOf(node, key) : itemOf(source.document, node, key);
    if (item === undefined) continue;
    const inner = isPair(item) ? item.value : item;
    if (branches.size === 0) {
      const { value, replaced } = leaves[0]!;
      if (!isSame(valueAt(source.value, path), value)) continue;
      refuseShared(source, inner, path);
      if (replaced === null) doomed.add(item);
      else edits.push(...restore(source, item, replaced, node.flow === true));
    } else if (isPair(item) && isCollection(inner)) {
      const removal = removeFrom(source, inner, { path, leaves, branches });
      if (removal.edits.length > 0) refuseShared(source, inner, path);
      if (removal.isEmptied && leaves.some(({ keptDepth }) => keptDepth < path.length)) {
        doomed.add(item);
        continue;
      }
      if (removal.isEmptied && !inner.flow && !mayBeNull(path))
        edits.push(insertion(afterKey(source.text, item), isMap(inner) ? " {}" : " []"));
      edits.push(...removal.edits);
    }
  }
  return { edits: [...edits, ...deleteItems(source, node, doomed)], isEmptied: doomed.size > 0 && doomed.size === node.items.length };
}

/**
 * Puts back what the settings have replaced, or removes their keys and the maps that only they have needed, from the last to the first.
 * Their comments go too. `text`: the file's exact text. `name`: for errors. Throws a UsageError if anything else would change.
 */
export function withoutSettings(name: string, text: string, written: readonly Written[]): string {
  const bom = bomOf(text);
  const isUnfinished = !text.endsWith("\n");
  let source = parsed(name, text.slice(bom.length) + (isUnfinished ? lineEndOf(text) : ""));
  for (const one of written) source = withoutComment(source, one);
  // In the reverse of the order in which they were written, because `keptDepth` describes the file before a setting's batch.
  for (const batch of batchesOf(written).toReversed()) {
    const { root, value } = source;
    if (root === null) break;
    const tree = treeOf(batch);
    const { edits, isEmptied } = removeFrom(source, root, tree);
    if (edits.length === 0) continue;
    const result = applied(source.text, isEmptied && root.flow ? [deleteLines(source, root)] : edits);
    source = parsedAgain(source, result.text, tree);
    if (!isSameElsewhere(value, source.value, tree)) throw cannotEdit(name, tree);
  }
  return bom + (isUnfinished ? source.text.replace(/\r?\n$/, "") : source.text);
}
