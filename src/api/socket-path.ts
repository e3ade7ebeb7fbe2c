// Checks the path of the API's socket. This is not in server.ts because the daemon checks the path before it changes anything on the host,
// and only loads the server once traffic flows.
import { existsSync, lstatSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { alreadyExists } from "../base/errors.ts";
import { channels } from "../system/local-channel.ts";

const REPLACE_IT = "replace that daemon with `weft daemon --replace` and its state directory, stop the program";

/** Throws if no socket can have the path, if a program is listening there, or if another kind of file exists there. */
export async function checkSocketPath(socketPath: string, toFreeIt = REPLACE_IT): Promise<void> {
  const path = resolve(socketPath);
  for (const one of [path, temporarySocketPath(path)]) channels.checkPath(one, "--socket");
  if (!existsSync(dirname(path)) || !statSync(dirname(path)).isDirectory()) return; // the server creates the folder, or reports why it can't
  if (lstatSync(path, { throwIfNoEntry: false }) === undefined) return;
  if (!channels.exists(path)) throw alreadyExists(`${path} exists and isn't a socket: move it away, or use another --socket`);
  if (!(await channels.isAbandoned(path)))
    throw alreadyExists(`another daemon serves on ${path}, or another program listens there: ${toFreeIt}, or use another --socket`);
}

/** The path where the server creates the socket before renaming it. */
export const temporarySocketPath = (path: string): string => join(dirname(path), `.${process.pid}.sock`);
