// `weft policy suggest --write`: adds a suggestion to a Compose file. Everything else in it stays, with its comments and variables.
import { chmodSync, chownSync, existsSync, realpathSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { type Document, isAlias, isCollection, isMap, isScalar, isSeq, parse, parseDocument, Scalar } from "yaml";
import { cannotWrite, orNull } from "../../base/errors.ts";
import { SERVES_HOST } from "../../base/platform.ts";
import { UsageError } from "../errors.ts";
import { documentsIn, textOf } from "../policy-files.ts";
import { type Files, fieldsOf, variablesIn } from "./compose-files.ts";
import type { Suggestion } from "./override.ts";
import { shortName } from "./project.ts";

/** In Compose's order. */
const MAIN_FILES = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const OVERRIDES = ["compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"];

/** The file to write, and those to read, the later overriding the earlier. `given` true: the override in the current folder. */
export function pathsFor(
  given: string | true,
  env: Readonly<Record<string, string | undefined>>,
): { readonly target: string; readonly paths: string[] } {
  const chosen = variablesIn(given === true ? "." : dirname(given), env).COMPOSE_FILE;
  if (chosen && (given === true || !chosen.includes(basename(given))))
    throw new UsageError(`COMPOSE_FILE is ${chosen}, so Compose reads no other file: name the last of these with --write FILE`);
  const first = (names: readonly string[]): string | undefined =>
    names.map((name) => join(given === true ? "." : dirname(given), name)).find(existsSync);
  const main = first(MAIN_FILES);
  const target = given === true ? main && (first(OVERRIDES) ?? main.replace(".", ".override.")) : join(given);
  const paths = [...new Set([main, target])].filter((path): path is string => path !== undefined && existsSync(path));
  if (SERVES_HOST && paths.length === 0)
    throw new UsageError(
      "the daemon's container doesn't see your files: in the project's folder, replace `weft` with `docker run --rm -v /run/weft:/run/weft -v \"$PWD:/w\" -w /w weft`",
    );
  if (target === undefined || paths.length === 0 || statSync(paths.at(-1)!).isDirectory())
    throw new UsageError(
      `found no Compose file at ${target ?? process.cwd()}: run this in the project's folder, or name its file with --write FILE`,
    );
  return { target, paths };
}

const valueAt = (root: unknown, path: readonly string[]): unknown => path.reduce((value, key) => fieldsOf(value)[key], root);

/** Sets a value without changing what other services share with this one by anchors. */
function setAt(document: Document, path: readonly string[], value: unknown): void {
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

/** Returns the new text of `target`, which is the last of the files if it exists. Null: it needs no change. */
export function amended(target: string, files: Files, { suggested }: Suggestion, override: string): string | null {
  const roots = files.flatMap(([name, bytes]) => documentsIn(name, textOf(name, bytes)).map(([root]) => root));
  const present = (...path: string[]): unknown => roots.map((root) => valueAt(root, path)).findLast((value) => value !== undefined);
  const own = files.find(([name]) => name === target);
  const old = own === undefined ? "" : textOf(...own);
  // With this schema, all values stay text, so 022 doesn't become 22.
  const document: Document = parseDocument(old, {
    merge: true,
    schema: "failsafe",
    customTags: ["null", "bool"],
  });
  if (document.errors.length > 0) throw new UsageError(`${target} has several documents: write to another file`);
  const changes = suggested.flatMap(({ service, entries, added, places }) => {
    const name = shortName(service.name);
    if (present("services", name) === undefined && present("include") === undefined)
      throw new UsageError(
        `${files[0]![0]} has no service ${name}: run this in the project's folder, or remove the container of ${service.name}`,
      );
    return places.flatMap((place): [string[], unknown][] => {
      const path = ["services", name, ...(place === "" ? ["labels"] : ["networks", place, "driver_opts"]), "weft.egress"];
      const text = present(...path) as string | undefined;
      if (text !== undefined && added.length === 0) return [];
      // `none` can't stand beside entries, not even as a variable's default.
      const all =
        text === undefined || added.length === entries.length
          ? entries
          : [text.replace(/[,\s]+$|(?<=\$\{\w+:?-)none(?=\})/g, ""), ...added];
      return [[path, all.join(text?.includes("\n") ? "\n" : ", ")]];
    });
  });
  for (const [name, fields] of Object.entries(fieldsOf(parse(override).networks)))
    for (const [key, value] of present("networks", name, "driver") === "weft" ? [] : Object.entries(fieldsOf(fields)))
      changes.push([["networks", name, key], value]);
  if (!isMap(document.contents)) document.contents = document.createNode({});
  for (const [path, value] of changes) setAt(document, path, value);
  const text = document.toString({ lineWidth: 0, indent: /^ +(?=\w)/m.exec(old)?.[0].length ?? 2 });
  return changes.length === 0 ? null : text.replace(/\r?\n/g, own?.[1].includes("\r".charCodeAt(0)) ? "\r\n" : "\n");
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
