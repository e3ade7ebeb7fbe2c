// Where the daemon's socket is. This is apart from defaults.ts, which reads files of the installation: programs may bundle the client
// library.
import { unavailable, type WeftError } from "../base/errors.ts";

export const DEFAULT_SOCKET = "/run/weft/weft.sock";
export const SOCKET_VARIABLE = "WEFT_SOCKET";

type Environment = Readonly<Record<string, string | undefined>>;

/** The daemon's socket: the given one, $WEFT_SOCKET, or the default. "unix:///a" and "unix:/a" mean "/a". */
export function socketPath(given: string | undefined, env: Environment): string {
  return (given || env[SOCKET_VARIABLE] || DEFAULT_SOCKET).replace(/^unix:(\/\/)?/, "");
}

/** For macOS and Windows. */
export const noHostError = (): WeftError => unavailable("the daemon only runs on Linux: specify a host that runs it with -H or WEFT_HOST");

/**
 * The same as `socketPath` for clients. Throws on systems without a daemon, unless the user has named a socket, such as a forwarded one.
 */
export function localSocketPath(given: string | undefined, env: Environment): string {
  const path = socketPath(given, env);
  if (path === DEFAULT_SOCKET && process.platform !== "linux") throw noHostError();
  return path;
}
