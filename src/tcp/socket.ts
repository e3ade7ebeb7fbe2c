// A stream with the behaviour of Node's net.Socket, over a connection of a stack. It looks up names, and tries their addresses in order.
//
// It is no subclass: a net.Socket reads and writes through a native handle, and TLS waits for ever for one that has none to connect.
import type { EventEmitter } from "node:events";
import type { AddressInfo } from "node:net";
import { Duplex } from "node:stream";
import { onAbort } from "../base/waiting.ts";
import { type Address, formatAddress, parseAddress, tryParseAddress, unmapped } from "../net/address.ts";
import { checkDuration, checkListener, checkStreamOptions, connectArguments, type Destination, destinationOf } from "./arguments.ts";
import { Connection } from "./connection.ts";
import { type Refusal, STACK_CLOSED, type Transport } from "./connections.ts";
import { Context } from "./context.ts";
import { abortError, nodeError, type Place, socketError } from "./errors.ts";
import { OwnBuffer } from "./own-buffer.ts";
import { resolve } from "./resolve.ts";
import type { Flow } from "./segments.ts";
import type { TcpDialOptions, TcpEnds, TcpSocket, TcpSocketOptions } from "./types.ts";

const CONNECT_MS = 120_000;
/** How long an address may stay silent if there is another to try. */
const ATTEMPT_MS = 3000;
/** Linux's default. */
const KEEP_ALIVE_MS = 7_200_000;
const LONGEST_TIMER_MS = 2 ** 31 - 1;

type Callback = (error?: Error | null) => void;

/** Returns both ends of a connection, with Node's names for them. */
export function endsOf({ local, localPort, remote, remotePort }: Flow): TcpEnds {
  return {
    localAddress: formatAddress(local),
    localPort,
    localFamily: `IPv${local.family}`,
    remoteAddress: formatAddress(remote),
    remotePort,
    remoteFamily: `IPv${remote.family}`,
  };
}

const NO_ENDS: Record<keyof TcpEnds, undefined> = {
  localAddress: undefined,
  localPort: undefined,
  localFamily: undefined,
  remoteAddress: undefined,
  remotePort: undefined,
  remoteFamily: undefined,
};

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
  autoSelectFamilyAttemptedAddresses: string[] | undefined;
  server: EventEmitter | null = null;
  readonly #transport: Transport;
  readonly #stackClosed: AbortSignal;
  readonly #options: TcpSocketOptions;
  readonly #ownBuffer: OwnBuffer | undefined;
  /** Its events run there, whoever causes them. As in Node, it is that of `connect`. */
  #context = new Context();
  /** That of the `connect` in progress. Lookups and attempts for any other have been given up. */
  #destination: Destination | undefined;
  #connection: Connection | undefined;
  #isOpen = false;
  #wasRead = false;
  #isReferenced = true;
  #shouldReset = false;
  #isAborting = false;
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
  /** That of a write that has to wait, for its callback. */
  #writeContext: Context | undefined;
  #stopConnectTimer: (() => void) | undefined;
  #stopIdleTimer: (() => void) | undefined;
  #detachSignal: (() => void) | undefined;
  #detachStack: (() => void) | undefined;
  #released: (() => void) | undefined;

  /** `stackClosed` ends the socket in any state. */
  constructor(transport: Transport, stackClosed: AbortSignal, options: TcpSocketOptions) {
    checkStreamOptions(options);
    const { highWaterMark, readableHighWaterMark, writableHighWaterMark } = options;
    super({ allowHalfOpen: Boolean(options.allowHalfOpen), emitClose: false, highWaterMark, readableHighWaterMark, writableHighWaterMark });
    this.#transport = transport;
    this.#stackClosed = stackClosed;
    this.#options = options;
    this.#ownBuffer = options.onread ? new OwnBuffer(options.onread) : undefined;
    this.#configure(options);
    this.#watchSignals();
  }

  get bufferSize(): number {
    return this.writableLength;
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

  connect(...args: unknown[]): this {
    const { options, listener } = connectArguments(args);
    const destination = destinationOf({ ...this.#options.dialDefaults, ...options });
    this.#configure(options);
    if (listener !== undefined) this.once("connect", listener);
    const wasClosed = this.destroyed;
    // A signal that was aborted from the start has its error on the way.
    if (wasClosed && this.#isAborting) return this;
    if (wasClosed) this.#reopen();
    if (this.#target !== undefined) return this.destroy(socketError("connect", this.connecting ? "EALREADY" : "EISCONN", this.#target));
    this.takeContext();
    this.connecting = true;
    this.#destination = destination;
    this.#target = { address: destination.host, port: destination.port };
    this.#hold();
    this.#noteActivity();
    const { timers } = this.#transport;
    this.#stopConnectTimer = timers.after(Math.min(this.#options.timeoutMs ?? CONNECT_MS, LONGEST_TIMER_MS), () =>
      this.fail({ code: "ETIMEDOUT" }),
    );
    // A client that connects again on "close" would otherwise block the event loop with failures that need no packet.
    if (wasClosed) timers.after(0, () => this.#dialAgain(destination));
    else process.nextTick(() => this.#dial(destination));
    return this;
  }

  /** Takes over a connection that a peer has opened. Its handshake may be incomplete. `released` is called when it is destroyed. */
  adopt(connection: Connection, released?: () => void): void {
    this.#released = released;
    const { remote, remotePort } = connection.flow;
    this.#target = { address: formatAddress(remote), port: remotePort };
    this.connecting = !connection.isOpen;
    this.#attach(connection, (refusal) => this.fail(refusal));
    Object.assign(this, endsOf(connection.flow));
    this.#hold();
    if (connection.isOpen) this.#start(connection);
  }

  /** Destroys the socket with the error for its state. */
  fail({ code, reason }: Refusal): void {
    const error = this.#isOpen ? socketError("read", code, undefined, reason) : socketError("connect", code, this.#target, reason);
    this.inContext(() => this.destroy(error));
  }

  /** From now on, its events run in the caller's asynchronous context. */
  takeContext(): void {
    this.#context = new Context();
  }

  /** Runs `work` in the asynchronous context of its events. */
  inContext<T>(work: () => T): T {
    return this.#context.run(work);
  }

  setTimeout(timeoutMs: number, listener?: () => void): this {
    if (this.destroyed) return this;
    checkDuration("timeout", timeoutMs, 0);
    if (listener !== undefined) checkListener(listener);
    this.timeout = timeoutMs;
    this.#stopIdleTimer?.();
    this.#stopIdleTimer = undefined;
    this.#noteActivity();
    if (listener && timeoutMs > 0) this.once("timeout", listener);
    else if (listener) this.off("timeout", listener);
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
    if (this.#target === undefined) return this.destroy(nodeError("ERR_SOCKET_CLOSED", "Socket is closed"));
    if (this.connecting) return this.once("connect", () => this.resetAndDestroy());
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
    const error = nodeError("EPIPE", "This socket has been ended by the other party");
    const done = typeof encoding === "function" ? encoding : callback;
    if (done !== undefined) process.nextTick(done, error);
    this.destroy(error);
    return false;
  }

  override resume(): this {
    if (this.#ownBuffer !== undefined) process.nextTick(() => this.#resumeOwnBuffer());
    return super.resume();
  }

  override _read(): void {
    this.#wasRead = true;
    this.#hold();
    this.#connection?.resume();
  }

  override _writev(chunks: { chunk: Buffer }[], callback: Callback): void {
    const buffers = chunks.map(({ chunk }) => chunk);
    this.#failPending = callback;
    this.#onceOpen(() => this.#send(buffers, callback));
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
    this.#destination = undefined;
    this.#whenOpen = undefined;
    this.#stopConnectTimer?.();
    this.#stopIdleTimer?.();
    this.#stopIdleTimer = undefined;
    this.#detach();
    this.#hold();
    this.#connection?.release(this.#shouldReset);
    this.#connection = undefined;
    const cancelled = (): Error =>
      this.#isOpen
        ? socketError("write", "ECANCELED")
        : nodeError("ERR_SOCKET_CLOSED_BEFORE_CONNECTION", "Socket closed before the connection was established");
    const failPending = this.#failPending;
    if (failPending !== undefined) (this.#writeContext ?? this.#context).run(() => process.nextTick(failPending, error ?? cancelled()));
    this.#failPending = undefined;
    this.#writeContext = undefined;
    callback(error);
    // After the error. Unlike other streams, a socket says whether it had one.
    const closed = (): void => {
      this.#isAborting = false;
      this.emit("close", error !== null);
    };
    this.inContext(() => process.nextTick(closed));
    this.#released?.();
    this.#released = undefined;
  }

  #configure({ timeout, noDelay, keepAlive, keepAliveInitialDelay }: TcpDialOptions): void {
    if (timeout) this.setTimeout(timeout);
    if (noDelay !== undefined) this.setNoDelay(noDelay);
    if (keepAlive !== undefined) this.setKeepAlive(keepAlive, keepAliveInitialDelay);
  }

  #watchSignals(): void {
    const signal = this.#options.signal ?? undefined;
    this.#detachSignal = onAbort(signal, () => this.destroy(abortError(signal)));
    this.#detachStack = onAbort(this.#stackClosed, () => {
      // An error would end programs that close their host without closing each socket first.
      if (this.#isOpen) this.inContext(() => this.destroy());
      else this.fail(STACK_CLOSED);
    });
    this.#isAborting = this.destroyed;
    if (this.destroyed) this.#detach();
  }

  /** Streams have no public way to start again. Node's own sockets use this method, which Bun and Deno have too. */
  #reopen(): void {
    (this as unknown as { _undestroy(): void })._undestroy();
    Object.assign(this, NO_ENDS);
    this.bytesRead = 0;
    this.#bytesCompleted = 0;
    this.#target = undefined;
    this.#isOpen = false;
    this.#hasPeerEnded = false;
    this.#shouldReset = false;
    this.#wasRead = false;
  }

  #detach(): void {
    this.#detachSignal?.();
    this.#detachStack?.();
  }

  /** As in Node, a socket keeps the process alive while something can still arrive, unless it has been paused from the start. */
  #hold(): void {
    // A caller's `lookup` keeps it alive itself, if it ever answers.
    const isDialing = this.connecting && (!this.#destination?.lookup || this.#connection !== undefined);
    const isWaiting = (isDialing || (this.#isOpen && this.#wasRead)) && !this.#hasPeerEnded && !this.destroyed;
    this.#transport.holds.set(this, this.#isReferenced && isWaiting);
    this.#connection?.setReferenced(this.#isReferenced);
  }

  #onceOpen(work: () => void): void {
    if (this.#isOpen) work();
    else this.#whenOpen = work;
  }

  #send(buffers: Buffer[], callback: Callback): void {
    const length = buffers.reduce((total, buffer) => total + buffer.length, 0);
    this.#connection!.write(buffers, (code) => {
      const context = this.#writeContext;
      this.#writeContext = undefined;
      this.#failPending = undefined;
      this.#bytesCompleted += length;
      const error = code === undefined ? null : socketError("write", code);
      if (context === undefined) callback(error);
      else context.run(() => callback(error));
    });
    // Most writes are complete by now, and need none.
    if (this.#failPending !== undefined) this.#writeContext ??= new Context();
  }

  #dialAgain(destination: Destination): void {
    if (this.#destination !== destination) return;
    this.#watchSignals();
    this.#dial(destination);
  }

  #dial(destination: Destination): void {
    const isCurrent = (): boolean => this.#destination === destination;
    if (!isCurrent()) return;
    const { host } = destination;
    const literal = tryParseAddress(host);
    if (literal !== null && literal.value !== 0n) {
      this.#attempt([literal], destination);
      return;
    }
    const found = (addresses: readonly Address[]): void => {
      for (const address of addresses) if (isCurrent()) this.emit("lookup", null, formatAddress(address), address.family, host);
      if (!isCurrent()) return;
      this.autoSelectFamilyAttemptedAddresses = addresses.length > 1 ? [] : undefined;
      this.#attempt(addresses, destination);
    };
    const failed = (error: Error): void => {
      if (isCurrent()) this.emit("lookup", error, undefined, undefined, host);
      if (isCurrent()) this.destroy(error);
    };
    // As in Linux, the unspecified address means the machine itself. A server's `address()` returns it.
    const wanted = literal === null ? destination : { host: "localhost", port: destination.port, family: literal.family };
    // An exception of a program's listener mustn't become a rejection.
    resolve(wanted, this.#options.lookup).then(
      (addresses) => process.nextTick(found, addresses),
      (error: Error) => process.nextTick(failed, error),
    );
  }

  /** `earlier`: the first failure that says more than a missing route. That one is reported. */
  #attempt([first, ...rest]: readonly Address[], destination: Destination, earlier?: Error): void {
    const { port, localAddress, localPort, blockList } = destination;
    const address = unmapped(first!);
    const target = { address: formatAddress(address), port };
    this.#target = target;
    const next = (error: NodeJS.ErrnoException): void => {
      if (this.#destination !== destination) return;
      if (rest.length === 0) this.destroy(earlier ?? error);
      else this.#attempt(rest, destination, earlier ?? (error.code === "ENETUNREACH" ? undefined : error));
    };
    if (blockList?.check(target.address, `ipv${address.family}`)) {
      next(nodeError("ERR_IP_BLOCKED", `IP(${target.address}) is blocked by net.BlockList`));
      return;
    }
    const refused = ({ code, reason }: Refusal): void => {
      const error = socketError("connect", code, target, reason);
      if (code === "ETIMEDOUT") this.emit("connectionAttemptTimeout", target.address, port, address.family);
      else this.emit("connectionAttemptFailed", target.address, port, address.family, error);
      next(error);
    };
    this.autoSelectFamilyAttemptedAddresses?.push(`${target.address}:${port}`);
    this.emit("connectionAttempt", target.address, port, address.family);
    if (this.#destination !== destination) return;
    const hasAlternative = rest.some((other) => this.#transport.hasRoute(unmapped(other)));
    const handshakeMs = hasAlternative ? (destination.autoSelectFamilyAttemptTimeout ?? ATTEMPT_MS) : Infinity;
    const given = localAddress ? unmapped(parseAddress(localAddress)) : undefined;
    const source = given?.value === 0n ? undefined : given;
    let opened: Connection | Refusal;
    if (port === 0) opened = { code: "ECONNREFUSED", reason: "nothing can listen at port 0" };
    else if (source !== undefined && (source.family !== address.family || !this.#transport.isOwn(source))) {
      opened = {
        code: "EADDRNOTAVAIL",
        reason: `invalid localAddress ${localAddress}: use an IPv${address.family} address of the program`,
      };
    } else opened = this.#transport.connect(address, port, handshakeMs, source, localPort || undefined);
    if (opened instanceof Connection) this.#attach(opened, refused);
    // node:http only listens for a socket's errors from the next tick on, so an earlier one would end the process.
    else process.nextTick(refused, opened);
  }

  /** Reports whether the socket takes more data. */
  #fillOwnBuffer(ownBuffer: OwnBuffer): boolean {
    while (!ownBuffer.isEmpty && !this.isPaused() && !this.destroyed) if (!ownBuffer.pass(this)) this.pause();
    return !this.isPaused();
  }

  #resumeOwnBuffer(): void {
    if (!this.#fillOwnBuffer(this.#ownBuffer!)) return;
    this._read();
    this.#passEnd();
  }

  #passEnd(): void {
    if (!this.#hasPeerEnded || this.#ownBuffer?.isEmpty === false) return;
    this.push(null);
    // Ends a stream that nobody reads.
    this.read(0);
  }

  #attach(connection: Connection, handshakeFailed: (refusal: Refusal) => void): void {
    connection.owner = {
      opened: () => this.inContext(() => this.#opened(connection)),
      received: (chunk) => this.inContext(() => this.#received(chunk)),
      ended: () => this.inContext(() => this.#ended()),
      progressed: () => this.inContext(() => this.#noteActivity()),
      failed: (code, reason) => {
        this.#connection = undefined;
        if (this.#isOpen) this.fail({ code, reason });
        else this.inContext(() => handshakeFailed({ code, reason }));
      },
    };
    connection.setReferenced(this.#isReferenced);
    connection.setNoDelay(this.#noDelay);
    connection.setKeepAlive(this.#keepAliveMs);
    this.#connection = connection;
    this.#hold();
  }

  #opened(connection: Connection): void {
    this.#start(connection);
    this.emit("connect");
    const waiting = this.#whenOpen;
    this.#whenOpen = undefined;
    waiting?.();
    this.emit("ready");
  }

  /** Reports whether the socket takes more data. */
  #received(chunk: Buffer): boolean {
    this.bytesRead += chunk.length;
    this.#noteActivity();
    if (this.#ownBuffer === undefined) return this.push(chunk);
    this.#ownBuffer.add(chunk);
    return this.#fillOwnBuffer(this.#ownBuffer);
  }

  #ended(): void {
    this.#hasPeerEnded = true;
    this.#hold();
    this.#passEnd();
  }

  #start(connection: Connection): void {
    this.connecting = false;
    this.#isOpen = true;
    this.#stopConnectTimer?.();
    Object.assign(this, endsOf(connection.flow));
    this.#noteActivity();
    if (this.#wasRead || !this.isPaused()) this._read();
    this.#hold();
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
