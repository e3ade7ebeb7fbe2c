// Compose's YAML tags. `!override` replaces what earlier files have at its place, instead of merging with it. `!reset` removes that, and
// its own value too.
import { type Document, isAlias, isMap, isNode, isScalar, isSeq } from "yaml";

export const RESET = "!reset";
const OVERRIDE = "!override";

const resolved = (document: Document, node: unknown): unknown => (isAlias(node) ? node.resolve(document) : node);

/** Returns the node that a map has for this key, itself or from the maps that it merges with `<<`. */
export function inherited(document: Document, map: unknown, key: string): unknown {
  if (!isMap(map)) return undefined;
  const own = map.items.find((pair) => String(isScalar(pair.key) ? pair.key.value : pair.key) === key);
  if (own !== undefined) return resolved(document, own.value);
  return map.items
    .filter((pair) => isScalar(pair.key) && (pair.key.source ?? pair.key.value) === "<<")
    .map((pair) => resolved(document, pair.value))
    .flatMap((merged) => (isSeq(merged) ? merged.items : [merged]))
    .map((one) => inherited(document, resolved(document, one), key))
    .find((one) => one !== undefined);
}

/** Undefined: the node has none of Compose's tags. */
export const tagOf = (node: unknown): string | undefined => [RESET, OVERRIDE].find((tag) => isNode(node) && node.tag === tag);

/** Returns a file's value without the keys that have one of these tags in `node`. As in Compose, a tag removes no item of a list. */
function without(value: unknown, tags: readonly string[], document: Document, node: unknown = document.contents): unknown {
  if (typeof value !== "object" || value === null || Array.isArray(value) || !isMap(node)) return value;
  const kept = Object.entries(value).flatMap(([key, inner]) => {
    const there = inherited(document, node, key) ?? null;
    return tags.includes(tagOf(there) ?? "") ? [] : [[key, without(inner, tags, document, there)]];
  });
  return Object.fromEntries(kept);
}

/** Returns the part of a document's value that is in force, if Compose reads the `later` documents after it. */
export function inForce(value: unknown, document: Document, later: readonly Document[]): unknown {
  return later.reduce((left, one) => without(left, [RESET, OVERRIDE], one), without(value, [RESET], document));
}
