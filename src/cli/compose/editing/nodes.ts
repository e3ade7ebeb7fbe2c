// Reads YAML nodes as Compose does: through aliases and merge keys, and with its tags. `!override` replaces what earlier files have at its
// place, instead of merging with it. `!reset` removes that, and its own value too.
import { type Document, isAlias, isMap, isNode, isScalar, isSeq, type Pair, Scalar, type YAMLMap, type YAMLSeq } from "yaml";

export const RESET = "!reset";
export const OVERRIDE = "!override";

/** Returns the node that an alias stands for, and any other node as it is. */
export const resolved = (document: Document, node: unknown): unknown => (isAlias(node) ? node.resolve(document) : node);

/** Reports whether a key is `<<`. */
export const isMergeKey = (key: unknown): boolean => isScalar(key) && (key.source ?? key.value) === "<<";

/** Returns the maps that a map merges with `<<`, the strongest first. */
export function mergedInto(document: Document, map: YAMLMap): unknown[] {
  return map.items
    .filter(({ key }) => isMergeKey(key))
    .map(({ value }) => resolved(document, value))
    .flatMap((merged) => (isSeq(merged) ? merged.items : [merged]))
    .map((one) => resolved(document, one));
}

/** Returns the node that a map has for this key, itself or from the maps that it merges. */
export function inherited(document: Document, map: unknown, key: string): unknown {
  if (!isMap(map)) return undefined;
  if (map.has(key)) return resolved(document, map.get(key, true));
  return mergedInto(document, map)
    .map((one) => inherited(document, one, key))
    .find((one) => one !== undefined);
}

/** Undefined: the node has none of Compose's tags. */
export const tagOf = (node: unknown): string | undefined => [RESET, OVERRIDE].find((tag) => isNode(node) && node.tag === tag);

/** Reports whether a node is missing or spelt as null. The parser takes a null with one of Compose's tags for text. */
export function isNull(node: unknown): boolean {
  if (!isScalar(node)) return node === null || node === undefined;
  return node.type === Scalar.PLAIN && node.tag !== "tag:yaml.org,2002:str" && /^(~|null|Null|NULL)?$/.test(node.source ?? "");
}

/** Reports whether a node is a text that starts with `|` or `>`. */
export const isBlockScalar = (node: unknown): boolean =>
  isScalar(node) && (node.type === Scalar.BLOCK_LITERAL || node.type === Scalar.BLOCK_FOLDED);

/** Returns the pair that a map itself has for this key. */
export const pairOf = (map: YAMLMap, key: string): Pair | undefined => map.items.find((one) => isScalar(one.key) && one.key.value === key);

/** Returns the item `key=value` or `key` of a list. As in Compose, the last one counts. */
export const itemOf = (document: Document, list: YAMLSeq, key: string): unknown =>
  list.items.findLast((item) => {
    const node = resolved(document, item);
    return isScalar(node) && String(node.value).split("=", 1)[0] === key;
  });
