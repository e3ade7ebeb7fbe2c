// The gRPC server on a local channel, for clients of this host. It also serves health checks and reflection, so supervisors and grpcurl
// work without the proto files.
//
// The socket is created under another name and then renamed, so it has its mode from the beginning and replaces the socket of a dead daemon
// in one step.
import { once } from "node:events";
import { chmodSync, existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { dirname, resolve } from "node:path";
import { Server, ServerCredentials } from "@grpc/grpc-js";
import { systemTimers, within } from "../base/clock.ts";
import { WeftError } from "../base/errors.ts";
import type { Logger } from "../base/log.ts";
import { endsWithin } from "../base/waiting.ts";
import { channels } from "../system/local-channel.ts";
import { type AnyHandler, type Calls, type Handlers, implementation } from "./calls.ts";
import { addLateServices } from "./late-services.ts";
import { SERVICES, type Services } from "./proto.ts";
import { checkSocketPath, temporarySocketPath } from "./socket-path.ts";

const SOCKET_MODE = 0o660;
/** When the server closes, running calls have this long to end, and then their responses have this long to be sent. */
const CLOSE_GRACE_MS = 2000;
const FLUSH_MS = 50;

export type AllHandlers = { readonly [S in keyof Services]: Handlers<Services[S]> };

export interface ApiOptions {
  readonly socketPath: string;
  /** Default: its owner and its group can use it. */
  readonly mode?: number | undefined;
  /** A socket at this path that systemd opened and keeps. */
  readonly inheritedFd?: number | null;
  readonly handlers: AllHandlers;
  readonly log: Logger;
}

export interface ApiServer {
  /** "unix:///run/weft/weft.sock" */
  readonly address: string;
  /** Ends streams, waits briefly for other calls, and removes the socket. */
  close(): Promise<void>;
}

function bind(server: Server, path: string): Promise<void> {
  return new Promise((done, fail) => {
    server.bindAsync(`unix:${path}`, ServerCredentials.createInsecure(), (error) => (error ? fail(error) : done()));
  });
}

/** Creates the socket. Returns a function that removes it. */
async function listen(server: Server, path: string, mode = SOCKET_MODE): Promise<() => void> {
  const temporaryPath = temporarySocketPath(path);
  try {
    mkdirSync(dirname(path), { recursive: true, mode: 0o755 });
    await bind(server, temporaryPath);
    chmodSync(temporaryPath, mode);
    renameSync(temporaryPath, path);
  } catch (error) {
    if (existsSync(temporaryPath)) rmSync(temporaryPath);
    throw error;
  }
  return () => rmSync(path, { force: true });
}

/** The same where gRPC can't listen by itself, because each client has to be authenticated first. */
async function listenOnChannel(server: Server, path: string): Promise<() => void> {
  const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
  // On Windows, mkdirSync fails for the root of a drive.
  if (!existsSync(dirname(path))) mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  rmSync(path, { force: true });
  const listener = await channels.listen(path, (connection) => injector.injectConnection(connection));
  return () => void listener.close();
}

/** Takes over a socket. Returns a function that stops accepting connections; systemd keeps new ones for the next daemon. */
async function inherit(server: Server, fd: number): Promise<() => void> {
  const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
  const listener = createServer((connection) => injector.injectConnection(connection));
  listener.listen({ fd });
  await once(listener, "listening");
  return () => void listener.close();
}

/** Cluster backups are large. */
const REQUEST_MAX_BYTES = 64 * 1024 * 1024;

export async function startApi(options: ApiOptions): Promise<ApiServer> {
  const { log, inheritedFd = null } = options;
  const path = resolve(options.socketPath);
  if (inheritedFd === null) await checkSocketPath(path);
  const closing = new AbortController();
  const calls: Calls = { closing: closing.signal, active: new Set(), log };
  const server = new Server({ "grpc.max_receive_message_length": REQUEST_MAX_BYTES });
  for (const [name, definition] of Object.entries(SERVICES)) {
    const handlers = options.handlers[name as keyof AllHandlers] as unknown as Record<string, AnyHandler>;
    server.addService(definition, implementation(definition, handlers, calls));
  }
  const endHealth = addLateServices(server, log);

  let stopListening: () => void;
  try {
    if (inheritedFd !== null) stopListening = await inherit(server, inheritedFd);
    else stopListening = await (channels.areUnixSockets ? listen(server, path, options.mode) : listenOnChannel(server, path));
  } catch (error) {
    server.forceShutdown();
    if (error instanceof WeftError) throw error;
    const reason = error instanceof Error ? error.message : String(error);
    throw new WeftError("UNAVAILABLE", `cannot listen on ${path}: ${reason}`, { cause: error });
  }

  return {
    address: `unix://${path}`,
    async close() {
      endHealth();
      closing.abort();
      stopListening();
      const drained = new Promise<void>((done) => server.tryShutdown(() => done()));
      await within(systemTimers, CLOSE_GRACE_MS, Promise.all(calls.active));
      await endsWithin(FLUSH_MS, () => drained);
      // Only clients that watch health or use reflection are left, and these would never end.
      server.forceShutdown();
      await drained;
    },
  };
}
