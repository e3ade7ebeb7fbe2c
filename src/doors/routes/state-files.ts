// State files: small files in a door's folder, which Caddy reads for each request. They carry what changes with the members of a service.
// In the configuration, each such change would need a reload, which takes a second and closes idle connections. They outlast the daemon.
//
// weft-caddy caches some of them for 20 ms (packaging/caddy/06-cache-state-files.patch). The spelling of the path decides which:
//
//   stateText("kept-...")   cached        where requests go
//   hashedStateText(any)    cached        the same, with affinity
//   stateText(any other)    always read   who gets in
//   hasStateFile(any)       always read
//
// A file that decides who gets in must apply to the very next request. So never name one "kept-...", or read it with `hashedStateText`.
import { closeSync, constants, fchmodSync, fstatSync, mkdirSync, openSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { unavailable } from "../../base/errors.ts";
import { remedy, say } from "../../base/phrase.ts";
import { replaceFileSync } from "../../base/replace-file.ts";
import type { Route } from "../caddy-json.ts";
import { FOLDER } from "../process/caddy.ts";

/** Running doors read it by this name, and hash it for affinity. */
const STATE_FOLDER = "signs";
const NEW = ".new";

/** The contents, by name. */
export type StateFiles = ReadonlyMap<string, string>;

/** A matcher for requests whose state file exists. The name may have placeholders. */
export const hasStateFile = (name: string): Route => ({ file: { root: `${FOLDER}/${STATE_FOLDER}`, try_files: [name] } });

/** The placeholder for a state file's content. Caddy logs an error if there is no such state file. */
export const stateText = (name: string): string => `{file.${STATE_FOLDER}/${name}}`;

/** The same with the whole path, which is slower. All doors of a cluster hash this text for affinity, so it must never change. */
export const hashedStateText = (name: string): string => `{file.${FOLDER}/${STATE_FOLDER}/${name}}`;

/** Gives the door's folder exactly these state files. `written`: those of the last call, which needn't be written again. */
export function writeStateFiles(folder: string, files: StateFiles, written: StateFiles = new Map()): void {
  mkdirSync(join(folder, STATE_FOLDER), { recursive: true });
  inStateFolder(folder, (at) => {
    const present = new Set(readdirSync(at("")));
    for (const name of present) if (!files.has(name)) rmSync(at(name));
    for (const [name, text] of files) if (!present.has(name) || written.get(name) !== text) replace(at(name), at(NEW), text);
  });
}

/** Writes one state file of a door that has some. */
export const replaceStateFile = (folder: string, name: string, text: string): void =>
  inStateFolder(folder, (at) => replace(at(name), at(NEW), text));

function inStateFolder(folder: string, work: (at: (name: string) => string) => void): void {
  const path = join(folder, STATE_FOLDER);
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
function replace(path: string, draft: string, text: string): void {
  replaceFileSync(path, text, { draft, prepare: (fd) => fchmodSync(fd, 0o644) });
}
