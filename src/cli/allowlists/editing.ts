// Edits a user's Compose file. Everything else in it stays, with its comments, anchors and variables.
import { chmodSync, chownSync, existsSync, realpathSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { type Document, isAlias, isCollection, isMap, isScalar, isSeq, parseDocument, Scalar } from "yaml";
import { cannotWrite, orNull } from "../../base/errors.ts";
import { UsageError } from "../errors.ts";
import { fieldsOf } from "./compose-files.ts";

/** `text`: valid YAML with LF line ends. */
export function editable(name: string, text: string): Document {
  // With this schema, all values stay text, so 022 doesn't become 22.
  const document: Document = parseDocument(text, { merge: true, schema: "failsafe", customTags: ["null", "bool"] });
  if (document.errors.length > 0) throw new UsageError(`${name} has several documents: write to another file`);
  if (!isMap(document.contents)) document.contents = document.createNode({});
  return document;
}

/** Returns the new text, indented as the old one. */
export function printed(document: Document, old: string, hasCrLf: boolean): string {
  const text = document.toString({ lineWidth: 0, indent: /^ +(?=\w)/m.exec(old)?.[0].length ?? 2 });
  return text.replace(/\r?\n/g, hasCrLf ? "\r\n" : "\n");
}

export const valueAt = (root: unknown, path: readonly string[]): unknown => path.reduce((value, key) => fieldsOf(value)[key], root);

/** Sets a value without changing what other services share with this one by anchors. */
export function setAt(document: Document, path: readonly string[], value: unknown): void {
  const [before, key] = [document.toJS(), path.at(-1)!];
  for (let depth = 1; depth < path.length; depth++) {
    const start = path.slice(0, depth);
    const [node, fields] = [document.getIn(start, true), fieldsOf(valueAt(before, start))];
    if (isCollection(node) && node.anchor)
      throw new UsageError(
        `${start.join(".")} has the anchor &${node.anchor}, which others share: move it to a top-level key such as x-labels`,
      );
    if (isSeq(node) && start.at(-1) === "labels") {
      const item = node.items.find((one) => isScalar(one) && String(one.value).startsWith(`${key}=`));
      if (isScalar(item)) item.value = `${key}=${value}`;
      else node.add(document.createNode(`${key}=${value}`));
      return;
    }
    const own = isAlias(node) && isMap(node.resolve(document)) ? { "<<": node } : fields;
    if (!isMap(node)) document.setIn(start, document.createNode(own, { keepUndefined: true }));
  }
  const old = document.getIn(path, true);
  if (isScalar(old) && old.anchor)
    throw new UsageError(
      `${path.join(".")} has the anchor &${old.anchor}, which others share: move it to a top-level key such as x-labels`,
    );
  const isNewList = key === "weft.egress" && !isScalar(old);
  document.setIn(path, isNewList ? Object.assign(new Scalar(value), { type: Scalar.QUOTE_DOUBLE }) : value);
}

/** A full disk or a crash leaves the old file. */
export function replaceFile(given: string, text: string): void {
  const [path, old] = existsSync(given) ? [realpathSync(given), statSync(given)] : [given, undefined];
  const next = join(dirname(path), `.${basename(path)}.new`);
  try {
    // With sudo, a link of that name could otherwise lead to any file.
    rmSync(next, { force: true });
    writeFileSync(next, text, { flag: "wx", mode: old?.mode, flush: true });
    if (old) chmodSync(next, old.mode);
    if (old) orNull(() => chownSync(next, old.uid, old.gid));
    renameSync(next, path);
  } catch (error) {
    throw cannotWrite(given, error);
  }
}
