// Reads and replaces a project's files, byte for byte. All paths are the user's, also if Weft runs as a container.
import { isUtf8 } from "node:buffer";
import { type BigIntStats, existsSync, fchmodSync, fchownSync, readFileSync, realpathSync, rmSync, statSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { cannotWrite, forbidden, orNull } from "../../base/errors.ts";
import { HOST_ROOT } from "../../base/platform.ts";
import { replaceFileSync } from "../../base/replace-file.ts";
import { NOT_UTF8 } from "../../base/text-input.ts";
import { callersPath, HAS_CALLER } from "../callers-files.ts";

/** In Compose's order. */
const MAIN_FILES = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const OVERRIDES = ["compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"];

export const exists = (path: string): boolean => existsSync(callersPath(path));
const statOf = (path: string): BigIntStats | null => orNull(() => statSync(callersPath(path), { bigint: true }));

/** The files that Compose reads in a folder. The override needn't exist. Null: there is no main file. */
export function defaultFiles(folder: string): [main: string, override: string] | null {
  const first = (names: readonly string[]): string | undefined => names.find((name) => exists(join(folder, name)));
  const main = first(MAIN_FILES);
  return main === undefined ? null : [join(folder, main), join(folder, first(OVERRIDES) ?? main.replace(".", ".override."))];
}

export const isDefaultOverride = (folder: string, path: string): boolean => OVERRIDES.some((name) => join(folder, name) === path);

/** Reports whether two paths lead to the same file or folder, which needn't exist yet. */
export function isSamePath(a: string, b: string): boolean {
  const one = statOf(a);
  const other = statOf(b);
  if (one && other) return one.dev === other.dev && one.ino === other.ino;
  return !one && !other && basename(a) === basename(b) && dirname(a) !== a && isSamePath(dirname(a), dirname(b));
}

export const areSamePaths = (a: readonly string[], b: readonly string[]): boolean =>
  a.length === b.length && a.every((one, at) => isSamePath(one, b[at]!));

/** Reports whether nobody has permission to write the file, as with those that NixOS or a generator owns. */
export const isReadOnly = (path: string): boolean => (Number(statOf(path)?.mode ?? 0o200) & 0o222) === 0;

/** Returns the absolute path on the host. */
export const absolutePath = (path: string): string => (HAS_CALLER ? callersPath(path).slice(HOST_ROOT.length) : resolve(path));

/** Returns the path without symbolic links, as this process opens it. */
export function realPath(path: string): string {
  // `callersPath` follows the host's links, and realpath would lead into the container.
  return exists(path) && !HAS_CALLER ? realpathSync(path) : callersPath(path);
}

/** Null: the file doesn't exist. */
export function readBytes(path: string): Buffer | null {
  try {
    return readFileSync(callersPath(path));
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === "ENOENT") return null;
    throw forbidden(`cannot read ${path}: ${code === "EACCES" ? "run this command with sudo" : message}`);
  }
}

/** Returns the exact text of a YAML file, so that it can be edited and restored. Null: the file doesn't exist. */
export function readText(path: string): string | null {
  const bytes = readBytes(path);
  if (bytes !== null && !isUtf8(bytes)) throw forbidden(`${path}: ${NOT_UTF8}`);
  return bytes?.toString() ?? null;
}

/** The encoding that gives the same bytes back. Compose accepts any bytes in .env, and Latin-1 has a character for each. */
const losslessEncoding = (bytes: Buffer | null): BufferEncoding => (bytes === null || isUtf8(bytes) ? "utf8" : "latin1");

/** Like `readText`, for a file that may also be .env. `writeText` keeps its other bytes, if only ASCII is added. */
export function readAnyText(path: string): string | null {
  const bytes = readBytes(path);
  return bytes?.toString(losslessEncoding(bytes)) ?? null;
}

/** The reverse of `readAnyText`: returns the bytes that this file would have with the text. */
export const bytesFor = (path: string, text: string): Buffer => Buffer.from(text, losslessEncoding(readBytes(path)));

/**
 * A full disk or a crash leaves the old file. `text` null: removes it. `like`: a file whose owner a new one gets, so that it stays the
 * user's after sudo.
 */
export function writeText(given: string, text: string | null, like: string): void {
  if (text === readAnyText(given)) return;
  const path = realPath(given);
  const old = existsSync(path) ? statSync(path) : undefined;
  const draft = join(dirname(path), `.${basename(path)}.new`);
  const prepare = (fd: number): void => {
    if (old) fchmodSync(fd, old.mode);
    const { uid, gid } = old ?? statSync(callersPath(like));
    orNull(() => fchownSync(fd, uid, gid));
  };
  try {
    if (text === null) rmSync(path, { force: true });
    else replaceFileSync(path, bytesFor(given, text), { mode: old?.mode, flush: true, draft, prepare });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EACCES") throw forbidden(`you can't write ${given}: run this command with sudo`);
    throw cannotWrite(given, error);
  }
}
