// Where a user's keys may be stored. On Linux and macOS, modes keep other users out of any folder. On Windows, modes mean nothing, and Node
// can't set a file's access control list. Files inherit that of their folder, and only the user's profile is private by default.
import { chmodSync, existsSync, realpathSync, statSync } from "node:fs";
import { tmpdir, userInfo } from "node:os";
import { basename, dirname, isAbsolute, join, relative, resolve, sep } from "node:path";
import { invalidArgument } from "../base/errors.ts";
import { homeFolder } from "./account.ts";
import { IS_WINDOWS } from "./name.ts";

type Environment = Readonly<Record<string, string | undefined>>;

const PRIVATE_FILE = 0o600;

/** This asks Windows, because anybody can have set USERPROFILE to a shared folder. */
const profile = (): string => userInfo().homedir;
const localAppData = (): string => join(profile(), "AppData", "Local");

/** Resolves links, and short names such as RUNNER~1. The end of the path needn't exist. */
function realPath(path: string): string {
  if (existsSync(path)) return realpathSync.native(path);
  return path === dirname(path) ? path : join(realPath(dirname(path)), basename(path));
}

/** Reports whether a path leads into a folder, also after following its links. */
export function isInside(folder: string, path: string): boolean {
  const way = relative(realPath(folder), realPath(resolve(path)));
  return way.split(sep)[0] !== ".." && !isAbsolute(way);
}

/** The user's folder for the data of programs. */
export function dataFolder(env: Environment): string {
  if (env.XDG_DATA_HOME) return env.XDG_DATA_HOME;
  return IS_WINDOWS ? localAppData() : join(env.HOME || homeFolder(), ".local", "share");
}

/** A folder for temporary files, in which `mkdtemp` makes a private one. */
export const temporaryFiles = (): string => (IS_WINDOWS && !isInside(profile(), tmpdir()) ? join(localAppData(), "Temp") : tmpdir());

/** Throws if Weft can't keep other users out of a file or folder at this path. `setting`: how the user chooses another. */
export function requirePrivate(path: string, setting: string): void {
  if (!IS_WINDOWS || isInside(profile(), path)) return;
  throw invalidArgument(
    `${resolve(path)} is outside your profile, so other users of this computer may be able to read its keys: ` +
      `give ${setting} a path below ${profile()}`,
  );
}

/** Removes other users' access to a file, if it exists. */
export function restrictToOwner(file: string): void {
  if (!IS_WINDOWS && existsSync(file) && (statSync(file).mode & 0o777) !== PRIVATE_FILE) chmodSync(file, PRIVATE_FILE);
}

/** The owner of this process's files, as `stat` reports it. On Windows, that is 0 for all files. */
export const ownUid = (): number => process.getuid?.() ?? 0;
