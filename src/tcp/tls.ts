// Runs Node's TLS over the sockets of a stack, and makes the TLS socket behave as it does over one of Node's own.
import { isIP } from "node:net";
import { Duplex } from "node:stream";
import tls from "node:tls";
import { nodeError } from "./errors.ts";
import type { TcpDialOptions, TcpSocket, TcpStreamOptions } from "./types.ts";

export type DialRequest = TcpDialOptions & TcpStreamOptions;
/** Opens a connection, as `net.connect` does. */
export type Dial = (request: DialRequest) => TcpSocket;

const DIAL_EVENTS = ["lookup", "connectionAttempt", "connectionAttemptFailed", "connectionAttemptTimeout"] as const;
const ENDS = ["localAddress", "localPort", "localFamily", "remoteAddress", "remotePort", "remoteFamily"] as const;
const STATE = ["bytesRead", "bytesWritten", "bufferSize", "connecting", "pending", "readyState", "timeout", "server"] as const;
const SETTERS = ["ref", "unref", "setNoDelay", "setKeepAlive"] as const;

/** By the streams that servers got for them. */
const accepted = new WeakMap<Duplex, TcpSocket>();
/** By the TLS sockets that run over them. */
const carriers = new WeakMap<Duplex, TcpSocket>();

/** Returns the stack's socket below a TLS socket, if it has one. */
export const socketBelow = (secure: Duplex): TcpSocket | undefined => carriers.get(secure);

/**
 * Returns the stream to hand to TLS. Node destroys a TLS socket as soon as a stream below it closes, with all that the program hasn't read,
 * and a stream that ends its own side takes no more of TLS's data. So this stream leaves both to TLS, unless the connection fails.
 */
function wrapWithTls<T>(socket: TcpSocket, wrap: (stream: Duplex) => T): T {
  const stream = new Duplex({
    // TLS copies this.
    allowHalfOpen: socket.allowHalfOpen,
    autoDestroy: false,
    read: () => socket.resume(),
    // A failure is only passed on once, as the socket's error.
    write: (chunk, _, callback) => socket.write(chunk, (error) => error || callback()),
    final: (callback) => socket.end((error?: Error | null) => error || callback()),
    destroy: (error, callback) => {
      socket.destroy();
      callback(error);
    },
  });
  socket.on("data", (chunk) => stream.push(chunk) || socket.pause());
  socket.on("end", () => stream.push(null));
  socket.on("error", (error) => stream.destroy(error));
  socket.on("close", () => (socket.readableEnded && socket.writableFinished) || stream.destroy());
  const wrapped = wrap(stream);
  socket.allowHalfOpen = true;
  stream.allowHalfOpen = true;
  return wrapped;
}

/** Runs TLS as a client over a socket, and checks the certificate for `options.host`. */
export function connectTls(socket: TcpSocket, options: tls.ConnectionOptions & { readonly host: string }): tls.TLSSocket {
  const servername = options.servername ?? (isIP(options.host) === 0 ? options.host : "");
  const secure = wrapWithTls(socket, (stream) => tls.connect({ ...options, servername, socket: stream }));
  passOn(secure, socket);
  return secure;
}

/** Opens a connection with TLS, as `tls.connect` does. If it throws, nothing has been sent. */
export function dialTls(dial: Dial, options: DialRequest & tls.ConnectionOptions): tls.TLSSocket {
  // The caller has a connection already, such as a tunnel through a proxy.
  if (options.socket) return tls.connect(options);
  if (options.onread) throw nodeError("ERR_INVALID_ARG_VALUE", "onread doesn't work with a program's TLS: listen for \"data\"", TypeError);
  const socket = dial({ ...options, timeout: undefined });
  let secure: tls.TLSSocket;
  try {
    secure = connectTls(socket, { ...options, host: options.host || "localhost" });
  } catch (error) {
    socket.on("error", () => {}).destroy();
    throw error;
  }
  // Node takes any stream below TLS for connected. It holds reads and writes back while this field is set.
  Object.assign(secure, { connecting: socket.connecting });
  socket.once("connect", () => {
    Object.assign(secure, { connecting: false });
    secure.emit("connect");
    secure.emit("ready");
  });
  for (const event of DIAL_EVENTS) socket.on(event, (...args) => secure.emit(event, ...args));
  return options.timeout ? secure.setTimeout(options.timeout) : secure;
}

/** Lets a server run TLS over an accepted socket. */
export function acceptTls(socket: TcpSocket, server: tls.Server): void {
  if (!server.listeners("secureConnection").includes(passOnAccepted)) server.prependListener("secureConnection", passOnAccepted);
  if (!server.listeners("tlsClientError").includes(passOnFailed)) server.prependListener("tlsClientError", passOnFailed);
  wrapWithTls(socket, (stream) => {
    accepted.set(stream, socket);
    server.emit("connection", asSocket(stream, socket));
  });
}

/** A server's listeners for "connection" get this stream, and expect a socket. */
function asSocket(stream: Duplex, socket: TcpSocket): Duplex {
  showFields(stream, socket, [...ENDS, ...STATE]);
  passCalls(stream, socket, [...SETTERS, "setTimeout", "resetAndDestroy", "destroySoon"]);
  socket.on("timeout", () => stream.emit("timeout"));
  return stream;
}

const passOnFailed = (_: Error, secure: tls.TLSSocket): void => passOnAccepted(secure);

/** Node has no public way from a TLS socket to the stream below it. If these fields change, servers only lose their clients' addresses. */
function passOnAccepted(secure: tls.TLSSocket): void {
  const stream = (secure as { _handle?: { _parentWrap?: { stream?: Duplex } } })._handle?._parentWrap?.stream;
  const socket = stream && accepted.get(stream);
  if (socket !== undefined) passOn(secure, socket);
}

/** Node does this only for its own sockets. Without `unref`, an agent's idle connections would keep the process alive. */
function passOn(secure: tls.TLSSocket, socket: TcpSocket): void {
  carriers.set(secure, socket);
  standFor(secure, socket);
  // Through the stream, "close" would say that there was no error.
  socket.prependListener("error", (error) => secure.destroy(error));
  secure.connect = () => {
    // Node would connect it on the machine's network, and without TLS.
    throw nodeError("ERR_SOCKET_CLOSED", "a program's TLS socket can't connect again: call connectTls for a new one");
  };
}

/** Gives one of Node's sockets the addresses and the setters of the stack's socket below it. */
export function standFor(outer: Duplex, socket: TcpSocket): void {
  showFields(outer, socket, ENDS);
  passCalls(outer, socket, SETTERS);
}

function showFields(outer: Duplex, socket: TcpSocket, names: readonly (keyof TcpSocket)[]): void {
  for (const name of names) Object.defineProperty(outer, name, { get: () => socket[name], configurable: true });
  Object.assign(outer, { address: () => socket.address() });
}

function passCalls(outer: Duplex, socket: TcpSocket, names: readonly (keyof TcpSocket)[]): void {
  for (const name of names) {
    Reflect.set(outer, name, (...args: unknown[]): Duplex => {
      Reflect.apply(socket[name] as () => void, socket, args);
      return outer;
    });
  }
}
