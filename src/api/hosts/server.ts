// The cluster's port: what other hosts ask this one, over gRPC with mutual TLS. It opens when the host enters a cluster and closes when it
// leaves. Each request is passed on to the manager, if this host is one, with the caller's rights.
import { once } from "node:events";
import { createServer, type Server as Listener, type Socket } from "node:net";
import { Server } from "@grpc/grpc-js";
import { systemTimers, within } from "../../base/clock.ts";
import { addressInUse, unavailable } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import { bracketed, isIpv6 } from "../../net/text.ts";
import { wouldSharePort } from "../../system/busy-ports.ts";
import { type Identity, serverCredentials } from "../../trust/credentials.ts";
import { type AnyHandler, type Calls, type Handlers, implementation } from "../calls.ts";
import { enrolmentHandlers } from "./enrolment.ts";
import { guard } from "./guard.ts";
import { managerHandlers } from "./manager.ts";
import { type PeerOptions, peerHandlers } from "./peer.ts";
import { BETWEEN } from "./services.ts";
import { Strangers } from "./strangers.ts";
import { type AcceptStream, peekAtHello, StreamServer } from "./stream-tls.ts";

export interface ListenOptions extends PeerOptions {
  /** Read for each new connection. */
  readonly identity: () => Identity;
  /** Absent: this host has no TCP fallback. */
  readonly acceptStream?: AcceptStream;
  /** Sets the MSS of a listening socket. */
  readonly limitSegments?: ((fd: number, bytes: number) => void) | undefined;
}

export interface Listening {
  readonly port: number;
  /** Ends streams, and waits briefly for other calls. */
  close(): Promise<void>;
}

/** Limits a request. A host publishes a few hundred bytes for each endpoint. */
export const REQUEST_MAX_BYTES = 16 * 1024 * 1024;
/** After these two intervals, a host that is cut off is noticed. A host that is just busy must have time to answer. */
export const KEEPALIVE = { "grpc.keepalive_time_ms": 10_000, "grpc.keepalive_timeout_ms": 15_000 } as const;
const CLOSE_GRACE_MS = 1000;
/** With its headers, such a segment fits IPv6's minimum MTU. So connections also work over paths that silently drop longer packets. */
const SEGMENT_BYTES = 1220;

/** Node has no public way to a server's descriptor. */
const descriptorOf = (listener: Listener): number => (listener as unknown as { _handle: { fd: number } })._handle.fd;

/** Throws ADDRESS_IN_USE if another program uses the port, and UNAVAILABLE if the host doesn't have the address. */
async function listen(host: string, port: number): Promise<Listener> {
  const listener = createServer({ noDelay: true });
  try {
    if (await wouldSharePort([host], port)) throw Object.assign(new Error("the port is in use"), { code: "EADDRINUSE" });
    listener.listen({ host, port, ipv6Only: isIpv6(host) });
    await once(listener, "listening");
    return listener;
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    const at = `${bracketed(host)}:${port}`;
    if (code === "EADDRINUSE") {
      throw addressInUse(
        `the cluster's port ${at} is in use by another program: stop that program, or set another port with cluster.port. Beside Docker's swarm mode, set "cluster.port": 7956 and "vxlanPort": 4790 on all hosts`,
      );
    }
    if (code === "EADDRNOTAVAIL") {
      throw unavailable(
        `the other hosts of the cluster reach this one at ${host}, but it no longer has that address: restore the address, or leave the cluster and join again`,
      );
    }
    throw unavailable(`cannot listen for the cluster at ${at}: ${message}`);
  }
}

export async function listenBetween(options: ListenOptions, log: Logger): Promise<Listening> {
  const closing = new AbortController();
  const calls: Calls = { closing: closing.signal, active: new Set(), log };
  const strangers = new Strangers();
  const server = new Server({
    ...KEEPALIVE,
    "grpc.max_receive_message_length": REQUEST_MAX_BYTES,
    interceptors: [guard(options, strangers, log)],
  });
  const handlers = {
    enrolment: enrolmentHandlers(options),
    manager: managerHandlers(options.manager, log),
    peer: peerHandlers(options),
  } satisfies { readonly [S in keyof typeof BETWEEN]: Handlers<(typeof BETWEEN)[S]> };
  for (const name of Object.keys(BETWEEN) as (keyof typeof BETWEEN)[]) {
    server.addService(BETWEEN[name], implementation(BETWEEN[name], handlers[name] as unknown as Record<string, AnyHandler>, calls));
  }
  const injector = server.createConnectionInjector(serverCredentials(options.identity));
  const streams = new StreamServer(options.identity, (fingerprint, kind, socket) => {
    if (options.acceptStream === undefined || !options.isMember(fingerprint)) return void socket.destroy();
    strangers.recognise(`${socket.remoteAddress}:${socket.remotePort}`);
    options.acceptStream(fingerprint, kind, socket);
  });
  /** The connections that gRPC's server won't close. */
  const outsideGrpc = new Set<Socket>();
  const accept = (socket: Socket): void => {
    if (!strangers.accept(socket)) return;
    outsideGrpc.add(socket);
    socket.on("error", () => {}).once("close", () => outsideGrpc.delete(socket));
    peekAtHello(socket, (isStream) => {
      if (isStream) return streams.inject(socket);
      outsideGrpc.delete(socket);
      injector.injectConnection(socket);
    });
  };
  const listeners: Listener[] = [];
  const stopListening = (): void => {
    for (const listener of listeners) listener.close();
    for (const socket of outsideGrpc) socket.destroy();
  };
  let { port } = options;
  try {
    for (const address of options.addresses) {
      const listener = await listen(address, port);
      listeners.push(listener);
      options.limitSegments?.(descriptorOf(listener), SEGMENT_BYTES);
      listener.on("connection", accept);
      listener.on("error", (error) => log.warn({ err: error, address }, "cannot accept a connection to the cluster's port"));
      ({ port } = listener.address() as { readonly port: number });
    }
  } catch (error) {
    stopListening();
    server.forceShutdown();
    throw error;
  }
  return {
    port,
    async close() {
      closing.abort();
      stopListening();
      await within(systemTimers, CLOSE_GRACE_MS, Promise.all(calls.active));
      injector.destroy();
      server.forceShutdown();
    },
  };
}
