// Where the files are that a user names. That only needs thought if the host's command (bin/host-command) runs the CLI in Weft's container:
// the user means the host's files, and a file in the container would be lost at the next upgrade.
import { chownSync, readlinkSync } from "node:fs";
import { posix } from "node:path";
import { orNull } from "../base/errors.ts";
import { HOST_ROOT, SERVES_HOST } from "../base/platform.ts";

/** Linux follows as many. */
const LINKS_MAX = 40;

/** The host's command sets this to UID:GID:FOLDER. */
const [, uid, gid, folder] = (SERVES_HOST && /^(\d+):(\d+):(\/.*)$/s.exec(process.env.WEFT_CALLER ?? "")) || [];

/** Resolves an absolute path as if `root` were /. The kernel would follow an absolute link out of it. */
export function resolveBelow(root: string, path: string): string {
  const rest = path.split("/");
  let resolved = "/";
  let links = 0;
  while (rest.length > 0) {
    const next = posix.join(resolved, rest.shift()!);
    const target = orNull(() => readlinkSync(root + next));
    if (target === null) {
      resolved = next;
      continue;
    }
    if (++links > LINKS_MAX) throw Object.assign(new Error("too many levels of symbolic links"), { code: "ELOOP" });
    if (target.startsWith("/")) resolved = "/";
    rest.unshift(...target.split("/"));
  }
  return root + resolved;
}

/** Returns the path by which this process opens a file that the user has named. */
export function callersPath(path: string): string {
  // These are this process's own streams.
  if (folder === undefined || /^\/(dev|proc)\//.test(path)) return path;
  return resolveBelow(HOST_ROOT, path.startsWith("/") ? path : `${folder}/${path}`);
}

/** Makes the user the owner of a file that this process has written. `path` is from `callersPath`. */
export function giveToCaller(path: string): void {
  // Some file systems have no owners.
  if (path.startsWith(HOST_ROOT) && uid !== undefined) orNull(() => chownSync(path, Number(uid), Number(gid)));
}
