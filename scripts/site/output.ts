// Puts a built site into a folder that may have other files, such as an apt repository. A list in the folder has the hash of each file that
// the last run wrote. Only files that still have that hash are replaced or removed.
import { createHash } from "node:crypto";
import { copyFileSync, lstatSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { StepError } from "../steps.mjs";

const LIST = "site-files.json";
const FORMAT = "weft-site-1";

const hashOf = (path: string) => createHash("sha256").update(readFileSync(path)).digest("hex");
const entryAt = (path: string) => lstatSync(path, { throwIfNoEntry: false });

const inTheWay = (path: string) =>
  new StepError(`${path} is in the way, and isn't the site's: move it, or choose another folder with --out`);

/** Throws if the path, or one above it, exists and is no folder. */
function checkFolder(path: string) {
  if (dirname(path) !== path) checkFolder(dirname(path));
  if (entryAt(path) && !statSync(path, { throwIfNoEntry: false })?.isDirectory()) throw inTheWay(path);
}

/** Returns the hashes of the last run's files, by their paths. */
function readList(out: string): Record<string, string> {
  const path = join(out, LIST);
  const entry = entryAt(path);
  if (entry === undefined) return {};
  try {
    const { format, files } = JSON.parse(readFileSync(path, "utf8"));
    if (entry.isFile() && format === FORMAT && Object.keys(files).every((name) => !name.split("/").includes(".."))) return files;
  } catch {
    // It is somebody else's file.
  }
  throw inTheWay(path);
}

/**
 * Throws StepError before any change, if another file is in the way.
 * @param out an absolute path
 */
export function writeOutput(built: string, out: string): void {
  const all = readdirSync(built, { recursive: true, encoding: "utf8" });
  const names = all.filter((name) => entryAt(join(built, name))?.isFile()).sort();
  for (const name of names) checkFolder(dirname(join(out, name)));
  const own = Object.entries(readList(out)).flatMap(([name, hash]) =>
    entryAt(join(out, name))?.isFile() && hashOf(join(out, name)) === hash ? [name] : [],
  );
  const other = names.find((name) => entryAt(join(out, name)) && !own.includes(name));
  if (other !== undefined) throw inTheWay(join(out, other));

  for (const name of own) rmSync(join(out, name));
  // The list comes first, so that the next run knows the files of an interrupted one.
  const files = Object.fromEntries(names.map((name) => [name, hashOf(join(built, name))]));
  mkdirSync(out, { recursive: true });
  writeFileSync(join(out, LIST), `${JSON.stringify({ format: FORMAT, files }, null, 2)}\n`);
  for (const name of names) {
    mkdirSync(dirname(join(out, name)), { recursive: true });
    copyFileSync(join(built, name), join(out, name));
  }
}
