// The types of a program, as the package declares them. src/portable/programs has the code.
import type { Agent as HttpAgent } from "node:http";
import type { Agent as HttpsAgent } from "node:https";
import type { Server as NetServer } from "node:net";
import type { TLSSocket, ConnectionOptions as TlsOptions } from "node:tls";
import type { CreateSandboxRequest } from "../../api/generated/library.ts";
import type { TcpDialOptions, TcpListenOptions, TcpServer, TcpSocket, TcpStreamOptions } from "../../tcp/types.ts";

/** The other fields are those of `sandbox.create`. */
export interface ProgramOptions
  extends Pick<CreateSandboxRequest, "name" | "attachments" | "labels" | "egress" | "ingress" | "service" | "serviceWeight" | "publish"> {
  /** The network to join. `attachments` can name several, with aliases and addresses. */
  readonly network?: string | undefined;
}

/** As for Node's `net.Socket`. */
export interface SocketOptions extends TcpStreamOptions, Omit<TcpDialOptions, "host" | "port"> {}

export interface DialOptions extends SocketOptions {
  /** A name or an IP address. The default is localhost. */
  readonly host?: string | undefined;
  readonly port: number;
}

export interface RelayOptions {
  /** Closes the port, and resets its connections. */
  readonly signal?: AbortSignal | undefined;
  /** Gets the reason if a client is refused, or its target can't be reached. By default, each error code causes one process warning. */
  readonly onError?: ((error: NodeJS.ErrnoException) => void) | undefined;
}

export interface ForwardOptions extends RelayOptions {
  /** The local port. The default is a free one. */
  readonly port?: number | undefined;
  /** Admits every user of the machine. By default, Linux only admits this process's user. Other systems always admit all. */
  readonly allowOtherUsers?: boolean | undefined;
}

/** A sandbox whose sockets are in this process. */
export interface Program extends AsyncDisposable {
  /** Its name when it was created. */
  readonly name: string;
  /** Its addresses on its networks, without prefix lengths. */
  readonly addresses: readonly string[];
  /** Opens a connection, as `net.connect` does. */
  connect(port: number, host?: string, connected?: () => void): TcpSocket;
  connect(options: DialOptions, connected?: () => void): TcpSocket;
  /** Opens a connection with TLS, as `tls.connect` does. */
  connectTls(options: TlsOptions & DialOptions, secured?: () => void): TLSSocket;
  connectTls(port: number, host: string, options?: TlsOptions & SocketOptions, secured?: () => void): TLSSocket;
  /** Returns a socket that isn't connected yet, as `new net.Socket()` does. */
  socket(options?: SocketOptions): TcpSocket;
  /** Passes the connections to a port to a function, or to a server of node:http, node:https, node:tls or node:net. */
  listen(port: number | TcpListenOptions, handler?: NetServer | ((socket: TcpSocket) => void)): TcpServer;
  /** Opens a port of localhost that leads to a target such as "db:5432", and returns its number. */
  forward(target: string, options?: ForwardOptions): Promise<number>;
  /** Passes the connections to a port on to a server at localhost, given as 3000 or as "127.0.0.1:3000". Returns the program's port. */
  serve(port: number, server: number | string, options?: RelayOptions): Promise<number>;
  /** Works as the global `fetch`, but only with this program's connections. */
  readonly fetch: typeof fetch;
  /** For the option `agent` of node:http. Reading it throws on a runtime that ignores agents. */
  readonly httpAgent: HttpAgent;
  /** For the option `agent` of node:https. `fetch` uses its TLS options, too. */
  readonly httpsAgent: HttpsAgent;
  /** Waits up to two seconds for written data to be acknowledged. Then it removes the sandbox, and destroys all sockets. */
  close(): Promise<void>;
}
