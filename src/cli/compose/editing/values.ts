// The plain value of a Compose file, which the editor compares before and after a change. Scalars stay text, so 022 doesn't become 22.
// An anchored node is read and compared once, however many aliases lead to it.
import { type Document, isAlias, isMap, isScalar, isSeq } from "yaml";
import { isMergeKey, isNull, mergedInto, resolved } from "./nodes.ts";

const isRecord = (value: unknown): value is Record<string, unknown> => typeof value === "object" && value !== null;

/** Returns a document's value, and the nodes that aliases use. Throws if an alias has no value. */
export function contentOf(document: Document): { value: unknown; shared: Set<unknown> } {
  const known = new Map<unknown, unknown>();
  const shared = new Set<unknown>();

  function read(node: unknown): unknown {
    if (isAlias(node)) {
      const anchored = resolved(document, node);
      if (!isScalar(anchored) && !known.has(anchored)) throw new Error(`the alias *${node.source} must come after its anchor's value`);
      shared.add(anchored);
      return read(anchored);
    }
    if (!isMap(node) && !isSeq(node)) return isScalar(node) && !isNull(node) ? node.source : null;
    if (known.has(node)) return known.get(node);
    if (isSeq(node)) known.set(node, node.items.map(read));
    else {
      const pairs = node.items.map(({ key, value }) => ({ key, name: read(key), value: read(value) }));
      const own = pairs.filter(({ key }) => !isMergeKey(key)).map(({ key, name, value }) => [isScalar(key) ? key.source : name, value]);
      const merged = mergedInto(document, node).flatMap((one) => [...fieldsOf(read(one))].reverse());
      known.set(node, Object.fromEntries([...merged.reverse(), ...own]));
    }
    return known.get(node);
  }

  return { value: read(document.contents), shared };
}

/** Returns the fields of a map, or of a list of `key=value` and `key`. Anything else has none. */
export function fieldsOf(value: unknown): Map<string, unknown> {
  if (!Array.isArray(value)) return new Map(isRecord(value) ? Object.entries(value) : []);
  const fields = new Map<string, unknown>();
  for (const item of value.filter((one) => typeof one === "string")) {
    const at = item.indexOf("=");
    if (at === -1) fields.set(item, null);
    else fields.set(item.slice(0, at), item.slice(at + 1));
  }
  return fields;
}

/** Undefined: the value has nothing at this path. */
export function valueAt(root: unknown, path: readonly string[]): unknown {
  return path.reduce((value, key) => {
    if (Array.isArray(value)) return fieldsOf(value).get(key);
    return isRecord(value) && Object.hasOwn(value, key) ? value[key] : undefined;
  }, root);
}

/** Reports whether a file's value is the wanted one, whose numbers and booleans count as their text. */
export function isSame(found: unknown, wanted: unknown, equal = new WeakMap<object, object>()): boolean {
  if (!isRecord(wanted)) return found === (wanted === null || wanted === undefined ? null : String(wanted));
  if (!isRecord(found) || Array.isArray(found) !== Array.isArray(wanted)) return false;
  if (equal.get(found) === wanted) return true;
  const keys = Object.keys(wanted);
  if (keys.length !== Object.keys(found).length) return false;
  if (!keys.every((key) => Object.hasOwn(found, key) && isSame(found[key], wanted[key], equal))) return false;
  equal.set(found, wanted);
  return true;
}
