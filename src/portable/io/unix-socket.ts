// Listens on a Unix socket that only this user can connect to.
import { once } from "node:events";
import { chmodSync } from "node:fs";
import type { Server } from "node:net";
import { SOCKET_PATH_MAX } from "../../api/socket-path.ts";
import { invalidArgument } from "../../base/errors.ts";

/** `remedy`: how the user gets a shorter path. */
export async function listenPrivately(server: Server, path: string, remedy: string): Promise<void> {
  // Node 20 would shorten a longer path without a word.
  if (Buffer.byteLength(path) > SOCKET_PATH_MAX)
    throw invalidArgument(`socket path ${path} is too long: a Unix socket's path has at most ${SOCKET_PATH_MAX} bytes; ${remedy}`);
  server.listen(path);
  await once(server, "listening");
  chmodSync(path, 0o600);
}

/** Resolves when the socket is closed and its file is removed. */
export const closeServer = (server: Server): Promise<void> => new Promise((done) => void server.close(() => done()));
