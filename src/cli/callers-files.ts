// Finds the user's files and environment when Weft runs as a container. The command `weft` on the host (bin/host-command) runs the CLI
// inside that container. But a path that the user types refers to the host, and a file in the container would be lost at the next upgrade.
import { chownSync, readFileSync, readlinkSync, statSync } from "node:fs";
import { posix } from "node:path";
import { orNull } from "../base/errors.ts";
import { HOST_ROOT, SERVES_HOST } from "../base/platform.ts";

/** The most symbolic links that Linux follows in one path. */
const LINKS_MAX = 40;

/** The host's command sets this to PID:UID:GID:FOLDER. */
const [, pid, uid, gid, folder] = (SERVES_HOST && /^(\d+):(\d+):(\d+):(\/.*)$/s.exec(process.env.WEFT_CALLER ?? "")) || [];
/** Whether the host's command has started this process. */
export const HAS_CALLER = pid !== undefined;
/** `docker exec` connects these to the user's own streams, so they need no translation. */
const STREAMS = /^\/dev\/(stdin|stdout|stderr|null|tty|fd\/[012])$/;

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
  if (!HAS_CALLER || STREAMS.test(path)) return path;
  // A shell's <(...)
  if (path.startsWith("/dev/fd/")) return `/proc/${pid}/fd/${posix.basename(path)}`;
  return resolveBelow(HOST_ROOT, path.startsWith("/") ? path : `${folder}/${path}`);
}

/** Call this before writing a file at a `callersPath`, and the result afterwards. The file keeps its owner; a new one is the user's. */
export function ownerSetter(path: string): (written: string) => void {
  if (!path.startsWith(HOST_ROOT) || !HAS_CALLER) return () => {};
  const owner = orNull(() => statSync(path)) ?? { uid: Number(uid), gid: Number(gid) };
  // Some file systems have no owners.
  return (written) => void orNull(() => chownSync(written, owner.uid, owner.gid));
}

type Variables = Readonly<Record<string, string | undefined>>;

/** Returns the user's environment. `own`: that of this process. */
export function callersVariables(own: Variables): Variables {
  if (!HAS_CALLER) return own;
  const lines = readFileSync(`/proc/${pid}/environ`, "utf8").split("\0");
  return Object.fromEntries(lines.filter((line) => line.includes("=")).map((line) => line.split(/=(.*)/s, 2)));
}
