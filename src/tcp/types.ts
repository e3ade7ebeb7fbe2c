// The sockets and servers that programs see. The library's declarations are assembled from these, so this file imports only from Node.
import type { EventEmitter } from "node:events";
import type { AddressInfo, LookupFunction, OnReadOpts } from "node:net";
import type { Duplex } from "node:stream";

/** As for Node's `new net.Socket()`. */
export interface TcpStreamOptions {
  /** Keeps the socket writable after the peer has ended its side. The default is false, as in Node. */
  readonly allowHalfOpen?: boolean | undefined;
  /** Destroys the socket with an AbortError, also after it has connected. */
  readonly signal?: AbortSignal | undefined;
  /** The socket emits "timeout" after this many milliseconds without activity. */
  readonly timeout?: number | undefined;
  /** Unlike in Node, the default is true. */
  readonly noDelay?: boolean | undefined;
  readonly keepAlive?: boolean | undefined;
  readonly keepAliveInitialDelay?: number | undefined;
  readonly highWaterMark?: number | undefined;
  readonly readableHighWaterMark?: number | undefined;
  readonly writableHighWaterMark?: number | undefined;
  readonly onread?: OnReadOpts | undefined;
}

/** Such as a `net.BlockList`. */
export interface TcpBlockList {
  check(address: string, family: "ipv4" | "ipv6"): boolean;
}

/** As for Node's `socket.connect()`. */
export interface TcpDialOptions extends Pick<TcpStreamOptions, "timeout" | "noDelay" | "keepAlive" | "keepAliveInitialDelay"> {
  /** A name or an IP address. The default is localhost. */
  readonly host?: string | undefined;
  readonly port?: number | undefined;
  /** Replaces the program's own lookup of names. */
  readonly lookup?: LookupFunction | undefined;
  readonly family?: number | "IPv4" | "IPv6" | undefined;
  readonly hints?: number | undefined;
  readonly localAddress?: string | undefined;
  readonly localPort?: number | undefined;
  /** False tries only the first address of a name. */
  readonly autoSelectFamily?: boolean | undefined;
  /** How long an address may stay silent if there is another to try. The default is 3 seconds. */
  readonly autoSelectFamilyAttemptTimeout?: number | undefined;
  readonly blockList?: TcpBlockList | undefined;
}

export interface TcpSocketOptions extends TcpStreamOptions {
  /** Applies to each `connect` that doesn't say otherwise. */
  readonly dialDefaults?: TcpDialOptions | undefined;
  /** Fails with ETIMEDOUT if looking up the name and connecting take longer. The default is two minutes. */
  readonly timeoutMs?: number | undefined;
  /** Returns the addresses of a name, which are tried in order. */
  readonly lookup?: ((name: string) => Promise<readonly string[]>) | undefined;
}

export interface TcpConnectOptions extends TcpSocketOptions {
  /** An IP address or a name. */
  readonly address: string;
  readonly port: number;
}

/** A connection that behaves as Node's `net.Socket`, with its events. */
export interface TcpSocket extends Duplex {
  readonly connecting: boolean;
  readonly pending: boolean;
  readonly readyState: "opening" | "open" | "readOnly" | "writeOnly" | "closed";
  readonly localAddress: string | undefined;
  readonly localPort: number | undefined;
  readonly localFamily: string | undefined;
  readonly remoteAddress: string | undefined;
  readonly remotePort: number | undefined;
  readonly remoteFamily: string | undefined;
  readonly bytesRead: number;
  readonly bytesWritten: number;
  readonly bufferSize: number;
  readonly timeout: number | undefined;
  readonly autoSelectFamilyAttemptedAddresses: readonly string[] | undefined;
  /** The server that has accepted it. */
  server: EventEmitter | null;
  address(): AddressInfo | Record<string, never>;
  /** Connects a socket that was created without a destination. A closed socket can connect again. */
  connect(port: number, host?: string, listener?: () => void): this;
  connect(port: number, listener: () => void): this;
  connect(options: TcpDialOptions & { readonly port: number }, listener?: () => void): this;
  setTimeout(timeoutMs: number, listener?: () => void): this;
  /** Unlike in Node, Nagle's algorithm is off at first. Writes of one turn of the event loop share segments anyway. */
  setNoDelay(noDelay?: boolean): this;
  setKeepAlive(enable?: boolean, initialDelayMs?: number): this;
  ref(): this;
  unref(): this;
  resetAndDestroy(): this;
  destroySoon(): void;
}

/** As for Node's `net.createServer()` and `server.listen()`. */
export interface TcpListenOptions extends Pick<TcpStreamOptions, "noDelay" | "keepAlive" | "keepAliveInitialDelay" | "highWaterMark"> {
  /** 0 chooses a free port. */
  readonly port: number;
  /** One of the program's addresses or names. The default is all addresses. */
  readonly host?: string | undefined;
  readonly ipv6Only?: boolean | undefined;
  readonly pauseOnConnect?: boolean | undefined;
  /** Closes the connections from these addresses. */
  readonly blockList?: TcpBlockList | undefined;
  /** How many handshakes may be incomplete at a time. Further peers have to repeat their SYN. The default is 511. */
  readonly backlog?: number | undefined;
  /** For the accepted sockets. Node's HTTP server expects true. */
  readonly allowHalfOpen?: boolean | undefined;
  /** Closes the server. */
  readonly signal?: AbortSignal | undefined;
}

export interface TcpEnds {
  readonly localAddress: string;
  readonly localPort: number;
  readonly localFamily: string;
  readonly remoteAddress: string;
  readonly remotePort: number;
  readonly remoteFamily: string;
}

/** A listener that behaves as Node's `net.Server`. */
export interface TcpServer extends EventEmitter, AsyncDisposable {
  readonly listening: boolean;
  maxConnections: number | undefined;
  address(): AddressInfo | null;
  /** Stops accepting. The event "close" follows when the server's connections have ended. */
  close(callback?: (error?: Error) => void): this;
  getConnections(callback: (error: Error | null, count: number) => void): this;
  ref(): this;
  unref(): this;
  on(event: "connection", listener: (socket: TcpSocket) => void): this;
  on(event: "error", listener: (error: Error) => void): this;
  /** A connection was refused, because there are too many. */
  on(event: "drop", listener: (ends: TcpEnds) => void): this;
  on(event: "listening" | "close", listener: () => void): this;
}
