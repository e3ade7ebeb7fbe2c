// Where the daemon's socket is. This is apart from defaults.ts, which reads files of the installation: programs may bundle the client
// library.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { unavailable, type WeftError } from "../base/errors.ts";
import { dataFolder } from "../system/folders.ts";
import { IS_LINUX } from "../system/name.ts";

export const DEFAULT_SOCKET = "/run/weft/weft.sock";
export const SOCKET_VARIABLE = "WEFT_SOCKET";

type Environment = Readonly<Record<string, string | undefined>>;

/** The daemon's socket: the given one, $WEFT_SOCKET, or the default. "unix:///a" and "unix:/a" mean "/a". */
export function socketPath(given: string | undefined, env: Environment): string {
  return (given || env[SOCKET_VARIABLE] || DEFAULT_SOCKET).replace(/^unix:(\/\/)?/, "");
}

/** The default state directory of this user's portable daemon. */
export const portableFolder = (env: Environment): string => join(dataFolder(env), "weft-portable");

/** The default socket of that daemon. */
export const portableSocket = (env: Environment): string => join(portableFolder(env), "weft.sock");

/** For macOS and Windows, if the user has no portable daemon. */
export const noHostError = (): WeftError =>
  unavailable(
    "this computer has no weft daemon: name a Linux host with -H or WEFT_HOST, or start `weft daemon --portable` of the package weft",
  );

/**
 * The same as `socketPath` for clients. If the user names no socket, and the host has no daemon, it is that of the user's portable daemon.
 * Without that either, it throws on systems that can't have the host's.
 */
export function localSocketPath(given: string | undefined, env: Environment): string {
  const path = socketPath(given, env);
  // bin/rootless sets the socket's variable, and this one if that is only a guess.
  const isNamed = Boolean(given || (env[SOCKET_VARIABLE] && !env.WEFT_OR_PORTABLE));
  if (!isNamed && !existsSync(path) && existsSync(portableFolder(env))) return portableSocket(env);
  if (path === DEFAULT_SOCKET && !IS_LINUX) throw noHostError();
  return path;
}
