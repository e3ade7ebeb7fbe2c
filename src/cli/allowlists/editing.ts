// Edits a user's Compose file. Everything else in it stays, with its comments, anchors and variables.
import { chmodSync, chownSync, existsSync, realpathSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import {
  type Document,
  isAlias,
  isCollection,
  isMap,
  isNode,
  isScalar,
  isSeq,
  type Node,
  parseDocument,
  Scalar,
  type SchemaOptions,
  visit,
  type YAMLMap,
} from "yaml";
import { cannotWrite, orNull } from "../../base/errors.ts";
import { yamlDocuments } from "../../base/yaml.ts";
import { callersPath, HAS_CALLER } from "../callers-files.ts";
import { UsageError } from "../errors.ts";
import { fieldsOf } from "./compose-files.ts";
import { inherited, RESET, tagOf } from "./tags.ts";

/** `text`: valid YAML with LF line ends. */
export function editable(name: string, text: string): Document {
  // With this schema, all values stay text, so 022 doesn't become 22.
  const options: SchemaOptions = { merge: true, schema: "failsafe", customTags: ["null", "bool"] };
  // Without a document, the parser would drop the comments.
  const [document = parseDocument(text, options), ...others] = yamlDocuments(text, options);
  if (others.length > 0) throw new UsageError(`${name} has several documents: write to another file`);
  if (!isMap(document.contents)) document.contents = document.createNode({});
  return document;
}

/** Returns the new text, indented as the old one. */
export function printed(document: Document, old: string, hasCrLf: boolean): string {
  const text = document.toString({ lineWidth: 0, indent: /^ +(?=\w)/m.exec(old)?.[0].length ?? 2 });
  return text.replace(/\r?\n/g, hasCrLf ? "\r\n" : "\n");
}

export const valueAt = (root: unknown, path: readonly string[]): unknown => path.reduce((value, key) => fieldsOf(value)[key], root);

/** Without quotes, some version of YAML may read such text as a number, a date, a boolean or null. */
const NEEDS_QUOTES = /^(y|n|yes|no|on|off|true|false|null|~|=)?$|^[-+.\d]/i;

/** Returns a node whose new text stays text. What the user has written keeps its spelling. */
function nodeOf(document: Document, value: unknown): Node {
  const node = isNode(value) ? value : document.createNode(value, { keepUndefined: true });
  visit(node, {
    Scalar(_, one) {
      if (!one.range && typeof one.value === "string" && NEEDS_QUOTES.test(one.value)) one.type = Scalar.QUOTE_DOUBLE;
    },
  });
  return node;
}

/** Returns a map with the same content and tag as the parent's key has now, which nothing else shares. */
function ownMap(document: Document, parent: YAMLMap, key: string): YAMLMap {
  const node = parent.get(key, true);
  if (isMap(node)) return node;
  const shared = inherited(document, parent, key);
  const tag = tagOf(shared);
  if (!isMap(shared)) {
    const map = nodeOf(document, fieldsOf(isSeq(shared) ? shared.toJS(document) : null)) as YAMLMap;
    if (tag !== undefined) map.tag = tag;
    return map;
  }
  if (isAlias(node) && tag === undefined) return nodeOf(document, { "<<": node }) as YAMLMap;
  const copy = shared.clone() as YAMLMap;
  visit(copy, {
    Value(_, one) {
      delete one.anchor;
    },
  });
  return copy;
}

/** Compose discards all that is written at or below `!reset`, and without the tag, the earlier files' settings would come back. */
function refuseReset(document: Document, path: readonly string[]): void {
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

function refuseShared(node: unknown, path: readonly string[]): void {
  if ((isCollection(node) || isScalar(node)) && node.anchor)
    throw new UsageError(
      `${path.join(".")} has the anchor &${node.anchor}, which others share: move it to a top-level key such as x-labels`,
    );
}

/** Sets a value without changing what other services share with this one by anchors. */
export function setAt(document: Document, path: readonly string[], value: unknown): void {
  refuseReset(document, path);
  const key = path.at(-1)!;
  let map = document.contents as YAMLMap;
  for (const [depth, name] of path.slice(0, -1).entries()) {
    const node: unknown = map.get(name, true);
    if (isCollection(node)) refuseShared(node, path.slice(0, depth + 1));
    if (isSeq(node) && name === "labels") {
      const item = node.items.find((one) => isScalar(one) && String(one.value).startsWith(`${key}=`));
      if (isScalar(item)) item.value = `${key}=${value}`;
      else node.add(document.createNode(`${key}=${value}`));
      return;
    }
    const inner = ownMap(document, map, name);
    map.set(nodeOf(document, name), inner);
    map = inner;
  }
  const old: unknown = map.get(key, true);
  const next = nodeOf(document, value);
  if (isScalar(old)) refuseShared(old, path);
  if (isScalar(old) && isScalar(next)) {
    // It keeps its comments.
    old.value = next.value;
    if (next.type !== undefined && old.type === Scalar.PLAIN) old.type = next.type;
    return;
  }
  if (key === "weft.egress" && isScalar(next)) next.type = Scalar.QUOTE_DOUBLE;
  map.set(nodeOf(document, key), next);
}

/** A full disk or a crash leaves the old file. `like`: a file whose owner a new one gets, so that it stays the user's after sudo. */
export function replaceFile(given: string, text: string, like: string): void {
  const found = callersPath(given);
  const old = existsSync(found) ? statSync(found) : undefined;
  // `callersPath` has followed the host's links, and realpath would lead into the container.
  const path = old && !HAS_CALLER ? realpathSync(found) : found;
  const next = join(dirname(path), `.${basename(path)}.new`);
  try {
    // With sudo, a link of that name could otherwise lead to any file.
    rmSync(next, { force: true });
    writeFileSync(next, text, { flag: "wx", mode: old?.mode, flush: true });
    if (old) chmodSync(next, old.mode);
    const { uid, gid } = old ?? statSync(callersPath(like));
    orNull(() => chownSync(next, uid, gid));
    renameSync(next, path);
  } catch (error) {
    throw cannotWrite(given, error);
  }
}
