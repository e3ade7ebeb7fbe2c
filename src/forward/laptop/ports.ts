// Ports on this computer: those that lead to the network, and those of the program for --serve.
import { once } from "node:events";
import { connect, createServer, type Server, type Socket } from "node:net";
import { addressInUse, forbidden } from "../../base/errors.ts";
import { LOOPBACK_ADDRESSES, listenOnLoopback } from "../../base/loopback.ts";
import { wouldSharePort } from "../../system/busy-ports.ts";
import { IS_MACOS } from "../../system/name.ts";
import { watchWaiting } from "../../system/waiting-clients.ts";
import { reset, splice } from "../splice.ts";
import type { Dialer } from "./dialer.ts";
import { AIRPLAY_PORTS, otherPort, type PortPair } from "./specs.ts";

export interface Listening {
  readonly port: number;
  /** Also ends the connections that are left. */
  close(): void;
}

/** Connects to a program at 127.0.0.1 or ::1. Null: none listens. */
export async function connectLocally(port: number): Promise<Socket | null> {
  for (const host of LOOPBACK_ADDRESSES) {
    const socket = connect({ host, port, allowHalfOpen: true, noDelay: true }).on("error", () => {});
    const isConnected = await once(socket, "connect").then(Boolean, () => false);
    // A port without a program can be the source port, too, and the socket is then connected to itself.
    if (isConnected && socket.localPort !== port) return socket;
    socket.destroy();
  }
  return null;
}

/** Listens on loopback. `advice` ends the errors. */
export async function listenLocally(wanted: number, create: () => Server, advice: string): Promise<Listening> {
  const user = IS_MACOS && AIRPLAY_PORTS.includes(wanted) ? ", probably by macOS's AirPlay Receiver" : "";
  const inUse = (port: number): Error => addressInUse(`port ${port} is in use on this computer${user}: ${advice}`);
  if (await wouldSharePort(LOOPBACK_ADDRESSES, wanted)) throw inUse(wanted);
  const sockets = new Set<Socket>();
  const note = (socket: Socket): void => void sockets.add(socket.on("error", () => {}).once("close", () => sockets.delete(socket)));
  const { servers, port } = await listenOnLoopback(
    wanted,
    () => create().on("connection", note),
    (code, bound) => {
      if (code === "EACCES") return forbidden(`port ${bound} is reserved on this computer: ${advice}`);
      return code === "EADDRINUSE" ? inUse(bound) : undefined;
    },
  );
  // For example, the process has no free descriptors. That client is lost, but not the others.
  for (const server of servers) server.on("error", () => {});
  const close = (): void => {
    for (const server of servers) server.close();
    for (const socket of sockets) reset(socket.unref());
  };
  return { port, close };
}

/** Opens the pair's local port, whose connections go to its target. */
export function forwardPort(dialer: Dialer, pair: PortPair): Promise<Listening> {
  const accept = async (socket: Socket): Promise<void> => {
    // The client is also read while the link is down, because it may give up meanwhile.
    const { sent, stopWatching } = watchWaiting(socket);
    const connection = await dialer.dial(pair);
    if (typeof connection === "string") return reset(socket);
    splice(socket, connection.channel, sent);
    await connection.failure;
    stopWatching();
  };
  const create = (): Server => createServer({ allowHalfOpen: true, noDelay: true, pauseOnConnect: true }, (socket) => void accept(socket));
  return listenLocally(pair.local, create, `choose another, as in ${otherPort(pair)}`);
}
