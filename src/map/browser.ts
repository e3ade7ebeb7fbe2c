// Opens the map in the user's browser. All users of the computer can read the browser's command line, so it doesn't contain the secret. On
// Linux it has a link that works only once, and only for a program of that user. Other systems don't tell whose a connection is, so there
// it has the path of a private file that leads to the map.
import { spawn } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import type { Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";

type Environment = Readonly<Record<string, string | undefined>>;

interface Addresses {
  /** With the secret. */
  readonly url: string;
  linkFor(uid: number): string;
}

export interface Browser {
  /** Null: the system has no such numbers, or they don't matter. */
  readonly uid: number | null;
  /** Returns a function to call when the map closes. */
  open(map: Addresses): () => void;
}

function start(argv: readonly string[], env: Environment): void {
  const child = spawn(argv[0]!, argv.slice(1), { stdio: "ignore", detached: true, env });
  // The address was printed as well.
  child.on("error", () => {});
  child.unref();
}

const byFile = (opener: readonly string[], env: Environment): Browser => ({
  uid: null,
  open({ url }) {
    const folder = mkdtempSync(join(tmpdir(), "weft-map-"));
    const path = join(folder, "map.html");
    writeFileSync(path, `<!doctype html><meta http-equiv="refresh" content="0; url=${url}"><a href="${url}">Weft's map</a>\n`);
    start([...opener, path], env);
    return () => rmSync(folder, { recursive: true, force: true });
  },
});

/**
 * Returns the user's browser, or undefined if the user has no display. Browsers refuse to run as root, so after `sudo` the original user's
 * browser is opened.
 */
export function browserOf(env: Environment, uid = process.getuid?.(), platform = process.platform): Browser | undefined {
  if (platform === "darwin") return byFile(["open"], env);
  if (platform === "win32") return byFile([join(env.SystemRoot ?? "C:\\Windows", "explorer.exe")], env);
  if (!env.DISPLAY && !env.WAYLAND_DISPLAY) return undefined;
  if (platform !== "linux" || uid === undefined) return byFile(["xdg-open"], env);
  const { SUDO_USER: user, SUDO_UID: caller } = env;
  if (uid === 0 && (user === undefined || caller === undefined || user === "root")) return undefined;
  const argv = uid === 0 ? ["sudo", "-n", "-u", user!, "xdg-open"] : ["xdg-open"];
  const owner = uid === 0 ? Number(caller) : uid;
  return {
    uid: owner,
    open(map) {
      start([...argv, map.linkFor(owner)], env);
      return () => {};
    },
  };
}

/** Reports whether a loopback connection comes from a program of this user, using the kernel's list of sockets. */
export function isOfUser({ localPort = 0, remotePort = 0 }: Socket, uid: number): boolean {
  const hex = (port: number): string => port.toString(16).toUpperCase().padStart(4, "0");
  const sockets = ["/proc/net/tcp", "/proc/net/tcp6"].flatMap((path) => {
    try {
      return readFileSync(path, "utf8").split("\n").slice(1);
    } catch {
      return []; // a kernel without IPv6
    }
  });
  const owners = sockets.flatMap((line) => {
    const [, own = "", other = "", , , , , owner] = line.trim().split(/\s+/);
    return own.endsWith(`:${hex(remotePort)}`) && other.endsWith(`:${hex(localPort)}`) ? [Number(owner)] : [];
  });
  return owners.length > 0 && owners.every((owner) => owner === uid);
}
