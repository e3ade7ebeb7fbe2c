// What Compose's tags `!reset` and `!override` remove from earlier files. Only without-compose.ts needs this.
import { type Document, isMap, isScalar } from "yaml";
import { isMergeKey, mergedInto, OVERRIDE, RESET, resolved, tagOf } from "./editing/nodes.ts";

/** The keys of a map that have a tag, or lead to one. */
type Tags = ReadonlyMap<string, string | Tags>;

const NO_TAGS: Tags = new Map();
/** Each map is read once, however many aliases lead to it. */
const known = new WeakMap<object, Tags>();

function tagsIn(document: Document, node: unknown = document.contents): Tags {
  if (!isMap(node)) return NO_TAGS;
  if (known.has(node)) return known.get(node)!;
  known.set(node, NO_TAGS); // for an alias within its own anchor
  const merged = mergedInto(document, node).toReversed();
  const tags = new Map(merged.flatMap((one) => [...tagsIn(document, one)]));
  for (const { key, value } of node.items) {
    if (!isScalar(key) || isMergeKey(key)) continue;
    const inner = resolved(document, value);
    const found = tagOf(inner) ?? tagsIn(document, inner ?? null);
    if (typeof found === "string" || found.size > 0) tags.set(String(key.value), found);
    else tags.delete(String(key.value));
  }
  known.set(node, tags);
  return tags;
}

/**
 * Returns a value without the keys that have one of the `removing` tags. From compose-go 2.18 on, that includes KEY and KEY=VALUE in a
 * list. Weft follows that with every Compose, so that it never counts an allowlist that Compose may have removed.
 */
function without(value: unknown, tags: Tags, removing: readonly string[]): unknown {
  if (tags.size === 0 || typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.filter((item) => !removing.some((tag) => tag === tags.get(String(item).split("=")[0]!)));
  const kept = Object.entries(value).flatMap(([key, inner]) => {
    const found = tags.get(key) ?? NO_TAGS;
    if (typeof found !== "string") return [[key, without(inner, found, removing)]];
    return removing.includes(found) ? [] : [[key, inner]];
  });
  return Object.fromEntries(kept);
}

/** Returns the part of a document's value that is in force, if Compose reads the `later` documents after it. */
export function inForce(value: unknown, document: Document, later: readonly Document[]): unknown {
  return later.reduce((left, one) => without(left, tagsIn(one), [RESET, OVERRIDE]), without(value, tagsIn(document), [RESET]));
}
