// A listener with the behaviour of Node's net.Server. A connection is emitted as soon as its handshake is complete, so the backlog only
// counts incomplete ones.
import { EventEmitter } from "node:events";
import type { AddressInfo } from "node:net";
import { onAbort } from "../base/waiting.ts";
import { type Address, formatAddress, parseAddress, sameAddress, tryParseAddress, unmapped } from "../net/address.ts";
import type { Packet } from "../net/packets.ts";
import { checkListenOptions } from "./arguments.ts";
import { Connection } from "./connection.ts";
import { type Connections, type Refusal, STACK_CLOSED, type Transport } from "./connections.ts";
import { Context } from "./context.ts";
import { nodeError, socketError } from "./errors.ts";
import { choosePort } from "./ports.ts";
import { resolve } from "./resolve.ts";
import { type Flow, flowOf } from "./segments.ts";
import { endsOf, Socket } from "./socket.ts";
import type { TcpListenOptions, TcpServer, TcpSocketOptions } from "./types.ts";

export const DEFAULT_BACKLOG = 511;

export type AcceptSettings = Omit<TcpListenOptions, "port" | "host" | "ipv6Only" | "backlog" | "signal">;

/** Reports whether another connection may join `count` of them. */
export function hasRoom(count: number, maxConnections: number | undefined): boolean {
  return count < (maxConnections ?? Infinity);
}

export class Server extends EventEmitter implements TcpServer {
  listening = false;
  maxConnections: number | undefined;
  /** serve.ts replaces these three for one of Node's servers. */
  settings = (): AcceptSettings => this.#options;
  admits = (): boolean => true;
  stopped = (): void => {};
  /** Reports whether a SYN gets a reset although the server listens. Its owner may replace this. */
  refuses = (_flow: Flow): boolean => false;
  readonly #transport: Transport;
  readonly #stackClosed: AbortSignal;
  readonly #servers: Map<number, Server>;
  readonly #options: TcpListenOptions;
  readonly #handshakes = new Set<Connection>();
  readonly #detach: (() => void)[] = [];
  /** That of `listen`. */
  readonly #context = new Context();
  #port: number;
  /** Undefined: all addresses. */
  #host: Address | undefined;
  #isOpen = true;
  #isReferenced = true;
  #socketCount = 0;

  /** The server is in `servers` while it listens. As in Node, it emits "listening" or "error" afterwards. */
  constructor(
    transport: Transport,
    stackClosed: AbortSignal,
    servers: Map<number, Server>,
    options: TcpListenOptions,
    lookup?: TcpSocketOptions["lookup"],
  ) {
    super();
    this.#transport = transport;
    this.#stackClosed = stackClosed;
    this.#servers = servers;
    this.#options = options;
    this.#port = checkListenOptions(options);
    const { host, signal } = options;
    const address = host ? tryParseAddress(host) : undefined;
    if (address !== null) this.#bind(address && unmapped(address));
    else this.#bindToName(host!, lookup);
    if (!this.#isOpen) return;
    if (signal?.aborted) process.nextTick(() => this.close());
    else this.#detach.push(onAbort(signal ?? undefined, () => this.close()));
  }

  /** Whether it listens, or will when its host has been looked up. */
  get isOpen(): boolean {
    return this.#isOpen;
  }

  get connectionCount(): number {
    return this.#socketCount;
  }

  get #localAddress(): Address {
    return this.#host ?? parseAddress(this.#transport.hasIpv6 ? "::" : "0.0.0.0");
  }

  address(): AddressInfo | null {
    if (!this.listening) return null;
    return { address: formatAddress(this.#localAddress), family: `IPv${this.#localAddress.family}`, port: this.#port };
  }

  close(callback?: (error?: Error) => void): this {
    if (!this.#isOpen) {
      if (typeof callback === "function") process.nextTick(callback, nodeError("ERR_SERVER_NOT_RUNNING", "Server is not running."));
      return this;
    }
    if (typeof callback === "function") this.once("close", callback);
    if (this.listening) this.#servers.delete(this.#port);
    this.#stop();
    for (const connection of this.#handshakes) connection.release(true);
    this.#handshakes.clear();
    this.#closeIfDone();
    this.stopped();
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#isOpen) await new Promise((closed) => this.close(closed));
  }

  getConnections(callback: (error: Error | null, count: number) => void): this {
    process.nextTick(callback, null, this.#socketCount);
    return this;
  }

  ref(): this {
    this.#isReferenced = true;
    this.#hold();
    return this;
  }

  unref(): this {
    this.#isReferenced = false;
    this.#hold();
    return this;
  }

  /** Takes a SYN for this server's port, with the connections of the stack that has received it. */
  requested(syn: Packet, connections: Connections): void {
    const flow = flowOf(syn);
    if (!this.#listensFor(flow) || this.refuses(flow)) {
      connections.refuse(syn);
      return;
    }
    if (this.#handshakes.size >= (this.#options.backlog || DEFAULT_BACKLOG)) return;
    const connection = connections.accept(syn);
    if (!(connection instanceof Connection)) {
      this.#context.run(() => this.emit("drop", endsOf(flow)));
      return;
    }
    this.#handshakes.add(connection);
    connection.owner = {
      opened: () => this.#context.run(() => this.#opened(connection)),
      received: () => false,
      ended: () => {},
      progressed: () => {},
      failed: () => this.#handshakes.delete(connection),
    };
  }

  #hold(): void {
    this.#transport.holds.set(this, this.#isOpen && this.#isReferenced);
  }

  #stop(): void {
    this.#isOpen = false;
    this.listening = false;
    this.#hold();
    for (const detach of this.#detach) detach();
  }

  #bindToName(host: string, lookup: TcpSocketOptions["lookup"]): void {
    resolve({ host, port: this.#port }, lookup).then(
      ([address]) => this.#isOpen && this.#bind(address),
      (error: Error) => this.#isOpen && this.#fail(error),
    );
  }

  #bind(host: Address | undefined): void {
    this.#host = host;
    const port = this.#port || choosePort((one) => !this.#servers.has(one));
    const refusal = this.#refusal(port);
    if (refusal !== undefined) {
      this.#fail(socketError("listen", refusal.code, { address: formatAddress(this.#localAddress), port: this.#port }, refusal.reason));
      return;
    }
    this.#port = port!;
    this.#servers.set(this.#port, this);
    this.listening = true;
    this.#hold();
    process.nextTick(() => this.listening && this.emit("listening"));
    this.#detach.push(onAbort(this.#stackClosed, () => this.#context.run(() => this.close())));
  }

  #refusal(port: number | undefined): Refusal | undefined {
    if (this.#stackClosed.aborted) return STACK_CLOSED;
    if (this.#host !== undefined && this.#host.value !== 0n && !this.#transport.isOwn(this.#host)) {
      return { code: "EADDRNOTAVAIL", reason: "the program doesn't have this address: use one of its own, or leave the host out" };
    }
    return port === undefined || this.#servers.has(port) ? { code: "EADDRINUSE", reason: "address already in use" } : undefined;
  }

  #fail(error: Error): void {
    this.#stop();
    process.nextTick(() => this.emit("error", error));
  }

  #listensFor({ local, remote }: Flow): boolean {
    // A program has no loopback, so its localhost is an address that others reach too.
    if (/^localhost\.?$/i.test(this.#options.host ?? "") && !this.#transport.isOwn(remote)) return false;
    const host = this.#localAddress;
    if (host.value !== 0n) return sameAddress(host, local);
    if (host.family === 6) return local.family === 6 || !this.#options.ipv6Only;
    return local.family === 4 || this.#host === undefined;
  }

  #opened(connection: Connection): void {
    this.#handshakes.delete(connection);
    const { blockList, pauseOnConnect, allowHalfOpen, noDelay, keepAlive, keepAliveInitialDelay, highWaterMark = -1 } = this.settings();
    const { remote } = connection.flow;
    const isFull = !hasRoom(this.#socketCount, this.maxConnections) || !this.admits();
    if (isFull || blockList?.check(formatAddress(remote), `ipv${remote.family}`)) {
      connection.release(false);
      if (isFull) this.emit("drop", endsOf(connection.flow));
      return;
    }
    const socket = new Socket(this.#transport, this.#stackClosed, {
      allowHalfOpen,
      noDelay,
      keepAlive,
      keepAliveInitialDelay,
      highWaterMark: highWaterMark < 0 ? undefined : highWaterMark,
    });
    socket.server = this;
    if (pauseOnConnect) socket.pause();
    this.#socketCount++;
    socket.adopt(connection, () => {
      this.#socketCount--;
      this.#closeIfDone();
    });
    this.emit("connection", socket);
  }

  #closeIfDone(): void {
    if (!this.#isOpen && this.#socketCount === 0) process.nextTick(() => this.emit("close"));
  }
}
