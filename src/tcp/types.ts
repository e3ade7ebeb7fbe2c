// The sockets and servers that programs see. The library's declarations are assembled from these, so this file imports only from Node.
import type { EventEmitter } from "node:events";
import type { AddressInfo } from "node:net";
import type { Duplex } from "node:stream";

export interface TcpSocketOptions {
  /** Keeps the socket writable after the peer has ended its side. The default is false, as in Node. */
  readonly allowHalfOpen?: boolean | undefined;
  /** Destroys the socket with an AbortError, also after it has connected. */
  readonly signal?: AbortSignal | undefined;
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

/** A connection that behaves as Node's `net.Socket`, with the events "lookup", "connect", "ready" and "timeout". */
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
  readonly timeout: number | undefined;
  address(): AddressInfo | Record<string, never>;
  /** Connects a socket that was created without a destination. A socket connects only once. */
  connect(port: number, host: string, listener?: () => void): this;
  connect(options: { readonly port: number; readonly host: string }, listener?: () => void): this;
  setTimeout(timeoutMs: number, listener?: () => void): this;
  /** Unlike in Node, Nagle's algorithm is off at first. Writes of one turn of the event loop share segments anyway. */
  setNoDelay(noDelay?: boolean): this;
  setKeepAlive(enable?: boolean, initialDelayMs?: number): this;
  ref(): this;
  unref(): this;
  resetAndDestroy(): this;
  destroySoon(): void;
}

export interface TcpListenOptions {
  /** 0 chooses a free port. */
  readonly port: number;
  /** How many handshakes may be incomplete at a time. Further peers have to repeat their SYN. The default is 511. */
  readonly backlog?: number | undefined;
  /** For the accepted sockets. Node's HTTP server expects true. */
  readonly allowHalfOpen?: boolean | undefined;
  /** Closes the server. */
  readonly signal?: AbortSignal | undefined;
}

/** A listener on all addresses that behaves as Node's `net.Server`. */
export interface TcpServer extends EventEmitter {
  readonly listening: boolean;
  address(): AddressInfo | null;
  /** Stops accepting. The event "close" follows when the server's connections have ended. */
  close(callback?: (error?: Error) => void): this;
  getConnections(callback: (error: Error | null, count: number) => void): this;
  ref(): this;
  unref(): this;
  on(event: "connection", listener: (socket: TcpSocket) => void): this;
  on(event: "error", listener: (error: Error) => void): this;
  /** "drop": a connection was refused, because there are too many. */
  on(event: "listening" | "close" | "drop", listener: () => void): this;
}
