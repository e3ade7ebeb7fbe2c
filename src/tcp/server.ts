// A listener with the behaviour of Node's net.Server. A connection is emitted as soon as its handshake is complete, so the backlog only
// counts incomplete ones.
import { EventEmitter } from "node:events";
import type { AddressInfo } from "node:net";
import { onAbort } from "../base/waiting.ts";
import type { Packet } from "../net/packets.ts";
import { Connection } from "./connection.ts";
import { type Connections, STACK_CLOSED, type Transport } from "./connections.ts";
import { checkPort, socketError } from "./errors.ts";
import { choosePort } from "./ports.ts";
import { Socket } from "./socket.ts";
import type { TcpListenOptions, TcpServer } from "./types.ts";

export const DEFAULT_BACKLOG = 511;

export class Server extends EventEmitter implements TcpServer {
  listening = false;
  readonly #transport: Transport;
  readonly #stackClosed: AbortSignal;
  readonly #servers: Map<number, Server>;
  readonly #options: TcpListenOptions;
  readonly #port: number;
  readonly #handshakes = new Set<Connection>();
  readonly #detach: (() => void)[] = [];
  #socketCount = 0;

  /** The server is in `servers` while it listens. As in Node, it emits "listening" or "error" afterwards. */
  constructor(transport: Transport, stackClosed: AbortSignal, servers: Map<number, Server>, options: TcpListenOptions) {
    super();
    this.#transport = transport;
    this.#stackClosed = stackClosed;
    this.#servers = servers;
    this.#options = options;
    const wanted = checkPort(options.port, 0);
    this.#port = wanted === 0 ? (choosePort((port) => !servers.has(port)) ?? 0) : wanted;
    if (stackClosed.aborted || this.#port === 0 || servers.has(this.#port)) {
      const { code, reason } = stackClosed.aborted ? STACK_CLOSED : ({ code: "EADDRINUSE", reason: "address already in use" } as const);
      process.nextTick(() => this.emit("error", socketError("listen", code, { address: this.#anyAddress, port: wanted }, reason)));
      return;
    }
    servers.set(this.#port, this);
    this.listening = true;
    this.ref();
    process.nextTick(() => this.listening && this.emit("listening"));
    for (const signal of [stackClosed, options.signal]) this.#detach.push(onAbort(signal, () => this.close()));
  }

  get #anyAddress(): string {
    return this.#transport.hasIpv6 ? "::" : "0.0.0.0";
  }

  address(): AddressInfo | null {
    if (!this.listening) return null;
    return { address: this.#anyAddress, family: this.#anyAddress === "::" ? "IPv6" : "IPv4", port: this.#port };
  }

  close(callback?: (error?: Error) => void): this {
    if (!this.listening) {
      const error = Object.assign(new Error("Server is not running."), { code: "ERR_SERVER_NOT_RUNNING" });
      if (callback !== undefined) process.nextTick(callback, error);
      return this;
    }
    if (callback !== undefined) this.once("close", callback);
    this.listening = false;
    this.#servers.delete(this.#port);
    this.unref();
    for (const detach of this.#detach) detach();
    for (const connection of this.#handshakes) connection.release(true);
    this.#handshakes.clear();
    this.#closeIfDone();
    return this;
  }

  getConnections(callback: (error: Error | null, count: number) => void): this {
    process.nextTick(callback, null, this.#socketCount);
    return this;
  }

  ref(): this {
    this.#transport.holds.set(this, this.listening);
    return this;
  }

  unref(): this {
    this.#transport.holds.set(this, false);
    return this;
  }

  /** Takes a SYN for this server's port, with the connections of the stack that has received it. */
  requested(syn: Packet, connections: Connections): void {
    if (this.#handshakes.size >= (this.#options.backlog || DEFAULT_BACKLOG)) return;
    const connection = connections.accept(syn);
    if (!(connection instanceof Connection)) {
      this.emit("drop");
      return;
    }
    this.#handshakes.add(connection);
    connection.owner = {
      opened: () => this.#opened(connection),
      received: () => false,
      ended: () => {},
      progressed: () => {},
      failed: () => this.#handshakes.delete(connection),
    };
  }

  #opened(connection: Connection): void {
    this.#handshakes.delete(connection);
    const socket = new Socket(this.#transport, this.#stackClosed, { allowHalfOpen: this.#options.allowHalfOpen });
    socket.adopt(connection);
    this.#socketCount++;
    socket.once("close", () => {
      this.#socketCount--;
      this.#closeIfDone();
    });
    this.emit("connection", socket);
  }

  #closeIfDone(): void {
    if (!this.listening && this.#socketCount === 0) process.nextTick(() => this.emit("close"));
  }
}
