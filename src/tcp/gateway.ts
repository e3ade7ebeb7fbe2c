// The connections that guests open through a stack that is their router. A SYN isn't answered until the caller has decided, so a guest sees
// a refusal outside as a refusal. Until then, only the SYN is kept. A router also connects to guests, in the name of any client.
import { parseAddress } from "../net/address.ts";
import type { Packet } from "../net/packets.ts";
import { Connection } from "./connection.ts";
import { type Connections, PASSIVE_HANDSHAKE_MS, type Transport } from "./connections.ts";
import type { Place } from "./errors.ts";
import { flowOf, keyOfPacket } from "./segments.ts";
import { DEFAULT_BACKLOG } from "./server.ts";
import { Socket } from "./socket.ts";
import type { TcpSocket, TcpSocketOptions } from "./types.ts";
import { placeOf, type Unbound } from "./udp.ts";

/** Each source may have a backlog of open requests, so that one guest can't hold up the others. This limits the sum. */
const MOST_RUNNING = 8 * DEFAULT_BACKLOG;

export interface ConnectionRequest {
  readonly source: Place;
  readonly destination: Place;
  /** Aborts if the guest resets, the decision takes 30 seconds, or the stack closes. It never aborts after the decision. */
  readonly signal: AbortSignal;
}

/**
 * Gets the guest's socket, which allows half-open connections. It is always called, and has to listen for "error": the handshake can
 * still fail, or the request may have been aborted.
 */
export type Accept = (socket: TcpSocket) => void;

export interface GatewayOptions {
  /** Decides about a connection to any host, also to a port of the stack where nothing listens. Null or a rejection sends a reset. */
  connection(request: ConnectionRequest): Promise<Accept | null>;
  readonly datagram: Unbound;
}

const sourceKey = ({ addresses }: Packet): string => addresses.toString("latin1", 0, addresses.length / 2);

export class Gateway {
  readonly #connections: Connections;
  readonly #stackClosed: AbortSignal;
  readonly #options: GatewayOptions;
  /** The functions that abort the open requests. */
  readonly #undecided = new Map<string, () => void>();
  /** Includes aborted requests whose callback hasn't returned, so that resets don't let a guest start more work. */
  #runningCount = 0;
  /** The same by source address. */
  readonly #runningFrom = new Map<string, number>();

  constructor(connections: Connections, stackClosed: AbortSignal, options: GatewayOptions) {
    this.#connections = connections;
    this.#stackClosed = stackClosed;
    this.#options = options;
  }

  requested(packet: Packet): void {
    const key = keyOfPacket(packet);
    // The guest repeats its SYN.
    if (this.#undecided.has(key)) return;
    if (this.#runningCount >= MOST_RUNNING || this.#runningFrom.get(sourceKey(packet)) === DEFAULT_BACKLOG) return;
    if (this.#connections.checkRoom() !== undefined) this.#connections.refuse(packet);
    else void this.#decide(key, packet);
  }

  withdrawn(reset: Packet): void {
    this.#undecided.get(keyOfPacket(reset))?.();
  }

  close(): void {
    for (const abort of this.#undecided.values()) abort();
  }

  /** Connects from any address to a guest on the link. */
  connect(source: string, destination: Place, options: TcpSocketOptions): TcpSocket {
    const connections = this.#connections;
    const local = parseAddress(source);
    const transport: Transport = {
      holds: connections.holds,
      clock: connections.clock,
      timers: connections.timers,
      hasIpv6: connections.hasIpv6,
      hasRoute: (remote) => connections.hasRoute(remote),
      isOwn: (address) => connections.isOwn(address),
      connect: (remote, port, handshakeMs) =>
        remote.family === local.family && connections.link.maySendFrom(local)
          ? connections.connect(remote, port, handshakeMs, local)
          : { code: "EADDRNOTAVAIL" },
    };
    return new Socket(transport, this.#stackClosed, options).connect(destination.port, destination.address);
  }

  #count(syn: Packet, change: 1 | -1): void {
    const count = (this.#runningFrom.get(sourceKey(syn)) ?? 0) + change;
    this.#runningCount += change;
    if (count === 0) this.#runningFrom.delete(sourceKey(syn));
    else this.#runningFrom.set(sourceKey(syn), count);
  }

  async #decide(key: string, syn: Packet): Promise<void> {
    const controller = new AbortController();
    const forget = (): void => {
      stopTimer();
      this.#undecided.delete(key);
    };
    const abort = (): void => {
      forget();
      controller.abort();
    };
    const stopTimer = this.#connections.timers.after(PASSIVE_HANDSHAKE_MS, () => {
      this.#connections.refuse(syn);
      abort();
    });
    this.#undecided.set(key, abort);
    const { local, localPort, remote, remotePort } = flowOf(syn);
    const { signal } = controller;
    const ask = async (): Promise<Accept | null> =>
      this.#options.connection({ source: placeOf(remote, remotePort), destination: placeOf(local, localPort), signal });
    this.#count(syn, 1);
    const accept = await ask().catch(() => null);
    this.#count(syn, -1);
    if (!signal.aborted) forget();
    if (accept === null) {
      if (!signal.aborted) this.#connections.refuse(syn);
      return;
    }
    // A socket's error is emitted in the next tick, so the listeners of `accept` get it.
    const socket = new Socket(this.#connections, this.#stackClosed, { allowHalfOpen: true });
    const opened = signal.aborted ? ({ code: "ECONNABORTED" } as const) : this.#connections.accept(syn);
    if (opened instanceof Connection) socket.adopt(opened);
    else socket.fail(opened);
    accept(socket);
  }
}
