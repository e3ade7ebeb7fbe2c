// A stream with the behaviour of Node's net.Socket, over a connection of a stack. It looks up names, and tries their addresses in order.
import type { AddressInfo } from "node:net";
import { Duplex } from "node:stream";
import { onAbort } from "../base/waiting.ts";
import { type Address, formatAddress, tryParseAddress, unmapped } from "../net/address.ts";
import { Connection, type Owner } from "./connection.ts";
import { type Refusal, STACK_CLOSED, type Transport } from "./connections.ts";
import { abortError, checkPort, nameNotFound, type Place, socketError } from "./errors.ts";
import type { TcpSocket, TcpSocketOptions } from "./types.ts";

const CONNECT_MS = 120_000;
/** How long an address may stay silent if there is another to try. */
const ATTEMPT_MS = 3000;
/** Linux's default. */
const KEEP_ALIVE_MS = 7_200_000;
const LONGEST_TIMER_MS = 2 ** 31 - 1;

type Callback = (error?: Error | null) => void;

export class Socket extends Duplex implements TcpSocket {
  connecting = false;
  localAddress: string | undefined;
  localPort: number | undefined;
  localFamily: string | undefined;
  remoteAddress: string | undefined;
  remotePort: number | undefined;
  remoteFamily: string | undefined;
  bytesRead = 0;
  timeout: number | undefined;
  readonly #transport: Transport;
  readonly #options: TcpSocketOptions;
  #connection: Connection | undefined;
  #isOpen = false;
  #isReferenced = true;
  #shouldReset = false;
  #hasPeerEnded = false;
  #noDelay = true;
  #keepAliveMs = Infinity;
  #keepAliveDelayMs = KEEP_ALIVE_MS;
  #bytesCompleted = 0;
  #lastActiveMs = 0;
  /** The destination of the current attempt, for errors. */
  #target: Place | undefined;
  /** A write or an end that waits for the handshake. */
  #whenOpen: (() => void) | undefined;
  #failPending: Callback | undefined;
  #stopConnectTimer: (() => void) | undefined;
  #stopIdleTimer: (() => void) | undefined;
  readonly #detachSignal: (() => void) | undefined;
  readonly #detachStack: (() => void) | undefined;

  /** `stackClosed` ends the socket in any state. */
  constructor(transport: Transport, stackClosed: AbortSignal, options: TcpSocketOptions) {
    super({ allowHalfOpen: options.allowHalfOpen ?? false, emitClose: false });
    this.#transport = transport;
    this.#options = options;
    this.#detachSignal = onAbort(options.signal, () => this.destroy(abortError(options.signal)));
    this.#detachStack = onAbort(stackClosed, () => {
      // An error would end programs that close their host without closing each socket first.
      if (this.#isOpen) this.destroy();
      else this.fail(STACK_CLOSED);
    });
    if (this.destroyed) this.#detach();
  }

  get pending(): boolean {
    return !this.#isOpen || this.destroyed;
  }

  get readyState(): TcpSocket["readyState"] {
    if (this.connecting) return "opening";
    if (this.readable) return this.writable ? "open" : "readOnly";
    return this.writable ? "writeOnly" : "closed";
  }

  get bytesWritten(): number {
    return this.#bytesCompleted + this.writableLength;
  }

  address(): AddressInfo | Record<string, never> {
    if (this.localAddress === undefined) return {};
    return { address: this.localAddress, family: this.localFamily!, port: this.localPort! };
  }

  connect(port: number, host: string, listener?: () => void): this;
  connect(options: { readonly port: number; readonly host: string }, listener?: () => void): this;
  connect(first: number | { readonly port: number; readonly host: string }, second?: string | (() => void), third?: () => void): this {
    const port = checkPort(typeof first === "object" ? first.port : first, 1);
    const host = typeof first === "object" ? first.host : second;
    if (typeof host !== "string") throw new TypeError(`connecting to port ${port} needs a host: pass a name or an address`);
    const listener = typeof second === "function" ? second : third;
    if (listener !== undefined) this.once("connect", listener);
    if (this.destroyed) return this;
    if (this.#target !== undefined) return this.destroy(socketError("connect", this.connecting ? "EALREADY" : "EISCONN", this.#target));
    this.connecting = true;
    this.#target = { address: host, port };
    this.#hold();
    const timeoutMs = Math.min(this.#options.timeoutMs ?? CONNECT_MS, LONGEST_TIMER_MS);
    this.#stopConnectTimer = this.#transport.timers.after(timeoutMs, () => this.fail({ code: "ETIMEDOUT" }));
    const address = tryParseAddress(host);
    if (address === null) this.#lookUp(host, port);
    else this.#attempt([address], port);
    return this;
  }

  /** Takes over a connection that a peer has opened. Its handshake may be incomplete. */
  adopt(connection: Connection): void {
    const { remote, remotePort } = connection.flow;
    this.#target = { address: formatAddress(remote), port: remotePort };
    this.connecting = !connection.isOpen;
    this.#attach(connection, (refusal) => this.fail(refusal));
    this.#describe(connection);
    this.#hold();
    if (connection.isOpen) this.#start(connection);
  }

  /** Destroys the socket with the error for its state. */
  fail({ code, reason }: Refusal): void {
    this.destroy(this.#isOpen ? socketError("read", code, undefined, reason) : socketError("connect", code, this.#target, reason));
  }

  setTimeout(timeoutMs: number, listener?: () => void): this {
    if (!Number.isFinite(timeoutMs) || timeoutMs < 0) {
      throw Object.assign(new RangeError(`invalid timeout ${timeoutMs}: use a number of milliseconds, or 0`), { code: "ERR_OUT_OF_RANGE" });
    }
    if (this.destroyed) return this;
    this.timeout = timeoutMs;
    this.#stopIdleTimer?.();
    this.#stopIdleTimer = undefined;
    this.#noteActivity();
    if (listener !== undefined && timeoutMs > 0) this.once("timeout", listener);
    else if (listener !== undefined) this.off("timeout", listener);
    return this;
  }

  setNoDelay(noDelay = true): this {
    this.#noDelay = noDelay;
    this.#connection?.setNoDelay(noDelay);
    return this;
  }

  setKeepAlive(enable = false, initialDelayMs = 0): this {
    // Node passes whole seconds, and 0 keeps the earlier value.
    if (initialDelayMs >= 1000) this.#keepAliveDelayMs = initialDelayMs;
    this.#keepAliveMs = enable ? this.#keepAliveDelayMs : Infinity;
    this.#connection?.setKeepAlive(this.#keepAliveMs);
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

  resetAndDestroy(): this {
    this.#shouldReset = true;
    return this.destroy();
  }

  destroySoon(): void {
    if (this.writable) this.end();
    if (this.writableFinished) this.destroy();
    else this.once("finish", () => this.destroy());
  }

  override write(chunk: unknown, encoding?: BufferEncoding | Callback, callback?: Callback): boolean {
    if (!this.#hasPeerEnded || this.allowHalfOpen || !this.writableEnded) return super.write(chunk, encoding as BufferEncoding, callback);
    const error = Object.assign(new Error("This socket has been ended by the other party"), { code: "EPIPE" });
    const done = typeof encoding === "function" ? encoding : callback;
    if (done !== undefined) process.nextTick(done, error);
    this.destroy(error);
    return false;
  }

  override _read(): void {
    this.#connection?.resume();
  }

  override _writev(chunks: { chunk: Buffer }[], callback: Callback): void {
    const buffers = chunks.map(({ chunk }) => chunk);
    const length = buffers.reduce((total, buffer) => total + buffer.length, 0);
    this.#failPending = callback;
    this.#onceOpen(() =>
      this.#connection!.write(buffers, (code) => {
        this.#failPending = undefined;
        this.#bytesCompleted += length;
        callback(code === undefined ? null : socketError("write", code));
      }),
    );
  }

  override _final(callback: Callback): void {
    if (this.#target === undefined) {
      callback();
      return;
    }
    this.#onceOpen(() => {
      this.#connection!.finish();
      callback();
    });
  }

  override _destroy(error: Error | null, callback: Callback): void {
    this.connecting = false;
    this.#whenOpen = undefined;
    this.#stopConnectTimer?.();
    this.#stopIdleTimer?.();
    this.#detach();
    this.#hold();
    this.#connection?.release(this.#shouldReset);
    this.#connection = undefined;
    if (this.#failPending !== undefined) process.nextTick(this.#failPending, error ?? socketError("write", "ECANCELED"));
    callback(error);
    // After the error. Unlike other streams, a socket says whether it had one.
    process.nextTick(() => this.emit("close", error !== null));
  }

  #detach(): void {
    this.#detachSignal?.();
    this.#detachStack?.();
  }

  /** As in Node, a socket keeps the process alive while something can still arrive. */
  #hold(): void {
    const isWaiting = this.#target !== undefined && !this.#hasPeerEnded && !this.destroyed;
    this.#transport.holds.set(this, this.#isReferenced && isWaiting);
    this.#connection?.setReferenced(this.#isReferenced);
  }

  #onceOpen(work: () => void): void {
    if (this.#isOpen) work();
    else this.#whenOpen = work;
  }

  #lookUp(name: string, port: number): void {
    const { lookup = async (): Promise<string[]> => [] } = this.#options;
    const found = (texts: readonly string[]): void => {
      const addresses = texts.flatMap((text) => tryParseAddress(text) ?? []);
      if (addresses.length === 0) this.destroy(nameNotFound(name));
      for (const address of addresses) if (!this.destroyed) this.emit("lookup", null, formatAddress(address), address.family, name);
      if (!this.destroyed) this.#attempt(addresses, port);
    };
    Promise.resolve(name)
      .then(lookup)
      .then(found)
      .catch((error: Error) => this.destroy(error));
  }

  /** `earlier`: the first failure that says more than a missing route. As in Node, that one is reported. */
  #attempt([first, ...rest]: readonly Address[], port: number, earlier?: Error): void {
    const address = unmapped(first!);
    const target = { address: formatAddress(address), port };
    this.#target = target;
    const next = ({ code, reason }: Refusal): void => {
      const error = earlier ?? socketError("connect", code, target, reason);
      if (rest.length === 0 || this.destroyed) this.destroy(error);
      else this.#attempt(rest, port, code === "ENETUNREACH" ? earlier : error);
    };
    const hasAlternative = rest.some((other) => this.#transport.hasRoute(unmapped(other)));
    const opened = this.#transport.connect(address, port, hasAlternative ? ATTEMPT_MS : Infinity);
    if (opened instanceof Connection) this.#attach(opened, next);
    // node:http only listens for a socket's errors from the next tick on, so an earlier one would end the process.
    else process.nextTick(next, opened);
  }

  #attach(connection: Connection, handshakeFailed: (refusal: Refusal) => void): void {
    const owner: Owner = {
      opened: () => {
        this.#start(connection);
        this.emit("connect");
        this.emit("ready");
      },
      received: (chunk) => {
        this.bytesRead += chunk.length;
        this.#noteActivity();
        return this.push(chunk);
      },
      ended: () => {
        this.#hasPeerEnded = true;
        this.#hold();
        this.push(null);
        // Ends a stream that nobody reads.
        this.read(0);
      },
      progressed: () => this.#noteActivity(),
      failed: (code, reason) => {
        this.#connection = undefined;
        if (this.#isOpen) this.fail({ code, reason });
        else handshakeFailed({ code, reason });
      },
    };
    connection.owner = owner;
    connection.setReferenced(this.#isReferenced);
    connection.setNoDelay(this.#noDelay);
    connection.setKeepAlive(this.#keepAliveMs);
    this.#connection = connection;
  }

  #describe({ flow }: Connection): void {
    this.localAddress = formatAddress(flow.local);
    this.localPort = flow.localPort;
    this.localFamily = `IPv${flow.local.family}`;
    this.remoteAddress = formatAddress(flow.remote);
    this.remotePort = flow.remotePort;
    this.remoteFamily = this.localFamily;
  }

  #start(connection: Connection): void {
    this.connecting = false;
    this.#isOpen = true;
    this.#stopConnectTimer?.();
    this.#describe(connection);
    this.#noteActivity();
    connection.resume();
    const waiting = this.#whenOpen;
    this.#whenOpen = undefined;
    waiting?.();
  }

  /** The timer isn't moved for each chunk. When it fires, it waits for the rest of the time. */
  #noteActivity(): void {
    if (!this.timeout || this.destroyed) return;
    this.#lastActiveMs = this.#transport.clock.monotonicMs();
    if (this.#stopIdleTimer === undefined) this.#awaitIdle(this.timeout);
  }

  #awaitIdle(ms: number): void {
    this.#stopIdleTimer = this.#transport.timers.after(Math.min(Math.ceil(ms), LONGEST_TIMER_MS), () => {
      this.#stopIdleTimer = undefined;
      const restMs = this.#lastActiveMs + this.timeout! - this.#transport.clock.monotonicMs();
      if (restMs > 0) this.#awaitIdle(restMs);
      else this.emit("timeout");
    });
  }
}
