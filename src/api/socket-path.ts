// Checks the path of the API's socket. This is not in server.ts because the daemon checks the path before it changes anything on the host,
// and only loads the server once traffic flows.
import { existsSync, lstatSync, statSync } from "node:fs";
import { connect } from "node:net";
import { dirname, join, resolve } from "node:path";
import { alreadyExists, invalidArgument } from "../base/errors.ts";

/** The length of sun_path in struct sockaddr_un, without the final zero byte. */
export const SOCKET_PATH_MAX = process.platform === "linux" ? 107 : 103;

const REPLACE_IT = "replace that daemon with `weft daemon --replace` and its state directory, stop the program";

/** Reports whether a program listens on the socket. */
export function isAlive(path: string): Promise<boolean> {
  return new Promise((done) => {
    const socket = connect(path);
    socket.once("connect", () => {
      socket.destroy();
      done(true);
    });
    socket.once("error", () => done(false));
  });
}

/** Throws if the path is too long for a socket, if a program is listening there, or if another kind of file exists there. */
export async function checkSocketPath(socketPath: string, toFreeIt = REPLACE_IT): Promise<void> {
  const path = resolve(socketPath);
  if (Math.max(Buffer.byteLength(path), Buffer.byteLength(temporarySocketPath(path))) > SOCKET_PATH_MAX) {
    throw invalidArgument(
      `socket path ${path} is too long: a Unix socket's path has at most ${SOCKET_PATH_MAX} bytes; use a shorter --socket`,
    );
  }
  if (!existsSync(dirname(path)) || !statSync(dirname(path)).isDirectory()) return; // the server creates the folder, or reports why it can't
  const existing = lstatSync(path, { throwIfNoEntry: false });
  if (existing === undefined) return;
  if (!existing.isSocket()) throw alreadyExists(`${path} exists and isn't a socket: move it away, or use another --socket`);
  if (await isAlive(path))
    throw alreadyExists(`another daemon serves on ${path}, or another program listens there: ${toFreeIt}, or use another --socket`);
}

/** The path where the server creates the socket before renaming it. */
export const temporarySocketPath = (path: string): string => join(dirname(path), `.${process.pid}.sock`);
