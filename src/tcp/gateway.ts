// The connections that guests open through a stack that is their router. A SYN isn't answered until the caller has decided, so a guest sees
// a refusal outside as a refusal. Until then, only the SYN is kept.
import { Connection } from "./connection.ts";
import { type Connections, PASSIVE_HANDSHAKE_MS } from "./connections.ts";
import type { Place } from "./errors.ts";
import { flowOf, keyOfPacket, type Packet } from "./packets.ts";
import { DEFAULT_BACKLOG } from "./server.ts";
import { Socket } from "./socket.ts";
import type { TcpSocket } from "./types.ts";
import { placeOf, type Unbound } from "./udp.ts";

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

export class Gateway {
  readonly #connections: Connections;
  readonly #stackClosed: AbortSignal;
  readonly #options: GatewayOptions;
  /** The functions that abort the open requests. */
  readonly #undecided = new Map<string, () => void>();
  /** Includes aborted requests whose callback hasn't returned, so that resets don't let a guest start more work. */
  #runningCount = 0;

  constructor(connections: Connections, stackClosed: AbortSignal, options: GatewayOptions) {
    this.#connections = connections;
    this.#stackClosed = stackClosed;
    this.#options = options;
  }

  requested(packet: Packet): void {
    const key = keyOfPacket(packet);
    // The guest repeats its SYN.
    if (this.#undecided.has(key) || this.#runningCount >= DEFAULT_BACKLOG) return;
    if (this.#connections.isFull) this.#connections.refuse(packet);
    else void this.#decide(key, packet);
  }

  withdrawn(reset: Packet): void {
    this.#undecided.get(keyOfPacket(reset))?.();
  }

  close(): void {
    for (const abort of this.#undecided.values()) abort();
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
    this.#runningCount++;
    const accept = await ask().catch(() => null);
    this.#runningCount--;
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
