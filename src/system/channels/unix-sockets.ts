// Local channels on Linux and macOS: Unix sockets, whose mode keeps other users out.
import { once } from "node:events";
import { chmodSync, lstatSync } from "node:fs";
import { createServer } from "node:net";
import { invalidArgument } from "../../base/errors.ts";
import { IS_LINUX } from "../name.ts";
import type { Channels } from "./channel.ts";
import { connectError } from "./connect-error.ts";

/** The length of sun_path in struct sockaddr_un, without the final zero byte. */
export const SOCKET_PATH_MAX = IS_LINUX ? 107 : 103;

export const unixSockets: Channels = {
  areUnixSockets: true,

  checkPath(path, setting) {
    if (Buffer.byteLength(path) > SOCKET_PATH_MAX)
      throw invalidArgument(
        `socket path ${path} is too long: a Unix socket's path has at most ${SOCKET_PATH_MAX} bytes; use a shorter ${setting}`,
      );
  },

  async listen(path, accept) {
    const server = createServer(accept);
    await once(server.listen(path), "listening");
    server.on("error", () => {}); // a connection that couldn't be accepted
    try {
      chmodSync(path, 0o600);
    } catch (error) {
      server.close();
      throw error;
    }
    return { close: () => new Promise((done) => void server.close(() => done())) };
  },

  locate: (path) => ({ path }),

  exists: (path) => lstatSync(path, { throwIfNoEntry: false })?.isSocket() ?? false,

  isAbandoned: async (path) => ["ECONNREFUSED", "ENOENT"].includes((await connectError(path)) ?? ""),
};
