// Local channels on Windows, where Node has no Unix sockets, and can't set who may open a named pipe.
//
// The channel's path is a small file in the user's profile, with the random name of a pipe and a random key. Both ends prove that they have
// the key, with TLS 1.3. A challenge at the start wouldn't be enough: a user who can serve the pipe's name could pass it on to the real
// listener, and then take the connection over. So nothing here relies on who may open or create a pipe.
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { readFileSync, rmSync, statSync } from "node:fs";
import type { Socket } from "node:net";
import { type CommonConnectionOptions, connect, createServer, type SecureContextOptions } from "node:tls";
import { invalidArgument } from "../../base/errors.ts";
import { replaceFileSync } from "../../base/replace-file.ts";
import { isRunning } from "../processes.ts";
import type { ChannelListener, Channels } from "./channel.ts";
import { connectError } from "./connect-error.ts";

/** The client's error if the other end lacks the key. */
export const IMPOSTOR = "the listener doesn't have the channel's key";

/** Node only offers pre-shared keys with SHA-256. Its HTTP/2 server refuses a TLS socket that hasn't agreed on h2. */
const TLS: SecureContextOptions & CommonConnectionOptions = {
  minVersion: "TLSv1.3",
  ciphers: "TLS_AES_128_GCM_SHA256",
  ALPNProtocols: ["h2"],
};
const HANDSHAKE_MS = 10_000;
const FILE_FORMAT = /^weft-channel (weft-[0-9a-f]{32}) ([0-9a-f]{64}) (\d+)\n$/;
const FILE_MAX_BYTES = 256;

export interface PipeSystem {
  /** What comes before a pipe's name. */
  readonly pipeFolder: string;
  /** Throws if other users may be able to read or write a file at this path. */
  requirePrivate(path: string, setting: string): void;
}

interface ChannelFile {
  readonly pipe: string;
  readonly key: Buffer;
  /** The listener's. */
  readonly pid: number;
}

/** Returns null if there is no such file, or if it isn't a channel's. */
function readChannelFile(path: string): ChannelFile | null {
  try {
    const found = statSync(path);
    if (!found.isFile() || found.size > FILE_MAX_BYTES) return null;
    const [, pipe, key, pid] = FILE_FORMAT.exec(readFileSync(path, "latin1")) ?? [];
    return pipe === undefined ? null : { pipe, key: Buffer.from(key!, "hex"), pid: Number(pid) };
  } catch (error) {
    if (["ENOENT", "ENOTDIR"].includes((error as NodeJS.ErrnoException).code ?? "")) return null;
    throw error;
  }
}

/** No reader sees half of the file. */
function writeChannelFile(path: string, { pipe, key, pid }: ChannelFile): void {
  replaceFileSync(path, `weft-channel ${pipe} ${key.toString("hex")} ${pid}\n`, { mode: 0o600, draft: `${path}.${pipe.slice(-8)}` });
}

async function authenticate(socket: Socket, key: Buffer): Promise<Socket> {
  const secured = connect({
    ...TLS,
    socket,
    pskCallback: () => ({ identity: "weft", psk: key }),
    // A listener without the key can only offer a certificate, and none is trusted. Node only calls this for a certificate.
    ca: [],
    rejectUnauthorized: true,
    checkServerIdentity: () => new Error(IMPOSTOR),
  });
  try {
    await once(secured, "secureConnect");
    return secured;
  } catch (error) {
    secured.destroy();
    // A listener that is stopping only closes the connection.
    throw ["ECONNRESET", "EPIPE"].includes((error as NodeJS.ErrnoException).code ?? "") ? error : new Error(IMPOSTOR, { cause: error });
  }
}

async function listen(path: string, pipeFolder: string, accept: (socket: Socket) => void): Promise<ChannelListener> {
  const file: ChannelFile = { pipe: `weft-${randomBytes(16).toString("hex")}`, key: randomBytes(32), pid: process.pid };
  const open = new Set<Socket>();
  const accepted = new Set<Socket>();
  let isClosed = false;
  // Whoever hasn't finished the handshake mustn't delay the end. Node doesn't say which socket a TLS socket has come from.
  const endStrangers = (): void => {
    if (isClosed && accepted.size === 0) for (const socket of open) socket.destroy();
  };
  // It has no certificate, so a handshake only succeeds with the key.
  const server = createServer({ ...TLS, handshakeTimeout: HANDSHAKE_MS, pskCallback: () => file.key });
  server.on("connection", (socket: Socket) => open.add(socket.once("close", () => open.delete(socket))));
  server.on("tlsClientError", (_error, socket) => socket.destroy());
  server.on("secureConnection", (socket) => {
    if (isClosed) return void socket.destroy();
    accepted.add(socket);
    socket.once("close", () => {
      accepted.delete(socket);
      endStrangers();
    });
    accept(socket);
  });
  await once(server.listen(pipeFolder + file.pipe), "listening");
  server.on("error", () => {}); // a connection that couldn't be accepted
  try {
    writeChannelFile(path, file);
  } catch (error) {
    server.close();
    throw error;
  }
  return {
    close() {
      if (!isClosed) rmSync(path, { force: true });
      isClosed = true;
      endStrangers();
      return new Promise((done) => void server.close(() => done()));
    },
  };
}

export function keyedPipes({ pipeFolder, requirePrivate }: PipeSystem): Channels {
  const isPipe = (path: string): boolean => /^[\\/]{2}[.?][\\/]pipe[\\/]/i.test(path);
  return {
    areUnixSockets: false,

    checkPath(path, setting) {
      if (isPipe(path))
        throw invalidArgument(`${path} is a named pipe, which other users can open: give ${setting} a file in your profile`);
      requirePrivate(path, setting);
    },

    listen: (path, accept) => listen(path, pipeFolder, accept),

    locate(path) {
      // The user has named the pipe of `weft tunnel`.
      if (isPipe(path)) return { path };
      const file = readChannelFile(path);
      // Connecting fails, as it does for a Unix socket that doesn't exist.
      if (file === null) return { path };
      // Anywhere else, another user may have written the file.
      requirePrivate(path, "--socket");
      return { path: pipeFolder + file.pipe, authenticate: (socket) => authenticate(socket, file.key) };
    },

    exists: (path) => readChannelFile(path) !== null,

    async isAbandoned(path) {
      const file = readChannelFile(path);
      // Another user may have taken the name of a pipe whose listener has ended.
      if (file === null || !isRunning(file.pid)) return true;
      return (await connectError(pipeFolder + file.pipe)) === "ENOENT";
    },
  };
}
