// Signs: small files in a door's folder, which Caddy reads for each request. They carry what changes with the members of a service. In the
// configuration, each such change would need a reload, which takes a second and closes idle connections. Signs outlast the daemon.
import { closeSync, constants, fchmodSync, fstatSync, mkdirSync, openSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { unavailable } from "../../base/errors.ts";
import { remedy, say } from "../../base/phrase.ts";
import { FOLDER } from "../process/caddy.ts";
import type { Route } from "./pieces.ts";

const SIGNS = "signs";
const NEW = ".new";

/** The contents, by name. */
export type Signs = ReadonlyMap<string, string>;

/** A matcher for requests whose sign exists. The name may have placeholders. */
export const hasSign = (name: string): Route => ({ file: { root: `${FOLDER}/${SIGNS}`, try_files: [name] } });

/** The placeholder for a sign's content. Caddy logs an error if there is no such sign. */
export const signText = (name: string): string => `{file.${SIGNS}/${name}}`;

/** The same with the whole path, which is slower. Doors hash this text for affinity, so it must stay as in version 0.4.0. */
export const hashedSignText = (name: string): string => `{file.${FOLDER}/${SIGNS}/${name}}`;

/** Gives the door's folder exactly these signs. `written`: those of the last call, which needn't be written again. */
export function writeSigns(folder: string, signs: Signs, written: Signs = new Map()): void {
  mkdirSync(join(folder, SIGNS), { recursive: true });
  inSigns(folder, (at) => {
    const present = new Set(readdirSync(at("")));
    for (const name of present) if (!signs.has(name)) rmSync(at(name));
    for (const [name, text] of signs) if (!present.has(name) || written.get(name) !== text) replace(at(name), at(NEW), text);
  });
}

/** Writes one sign of a door that has some. */
export const replaceSign = (folder: string, name: string, text: string): void => inSigns(folder, (at) => replace(at(name), at(NEW), text));

function inSigns(folder: string, work: (at: (name: string) => string) => void): void {
  const path = join(folder, SIGNS);
  // The door's user owns the folder above, and could make the path lead elsewhere.
  const descriptor = openSync(path, constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW);
  try {
    if (fstatSync(descriptor).uid !== process.geteuid!()) throw unavailable(say`${path} belongs to another user: ${remedy`remove it`}`);
    fchmodSync(descriptor, 0o755);
    work((name) => `/proc/self/fd/${descriptor}/${name}`);
  } finally {
    closeSync(descriptor);
  }
}

/** Caddy never sees half a file, and can read it whatever the umask is. */
function replace(path: string, temporary: string, text: string): void {
  const descriptor = openSync(temporary, "wx");
  try {
    fchmodSync(descriptor, 0o644);
    writeFileSync(descriptor, text);
  } finally {
    closeSync(descriptor);
  }
  renameSync(temporary, path);
}
