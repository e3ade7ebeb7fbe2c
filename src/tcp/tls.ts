// Runs Node's TLS over the sockets of a stack, and makes the TLS socket behave as it does over one of Node's own.
import { isIP } from "node:net";
import { Duplex } from "node:stream";
import tls from "node:tls";
import type { TcpSocket } from "./types.ts";

const ENDS = ["localAddress", "localPort", "localFamily", "remoteAddress", "remotePort", "remoteFamily"] as const;

/** By the streams that servers got for them. */
const accepted = new WeakMap<Duplex, TcpSocket>();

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
    write: (chunk, _, callback) => socket.write(chunk, callback),
    final: (callback) => socket.end(callback),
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

/** Lets a server run TLS over an accepted socket. */
export function acceptTls(socket: TcpSocket, server: tls.Server): void {
  if (!server.listeners("secureConnection").includes(passOnAccepted)) server.prependListener("secureConnection", passOnAccepted);
  wrapWithTls(socket, (stream) => {
    accepted.set(stream, socket);
    server.emit("connection", stream);
  });
}

/** Node has no public way from a TLS socket to the stream below it. If these fields change, servers only lose their clients' addresses. */
function passOnAccepted(secure: tls.TLSSocket): void {
  const stream = (secure as { _handle?: { _parentWrap?: { stream?: Duplex } } })._handle?._parentWrap?.stream;
  const socket = stream && accepted.get(stream);
  if (socket !== undefined) passOn(secure, socket);
}

/** Node does this only for its own sockets. Without `unref`, an agent's idle connections would keep the process alive. */
function passOn(secure: tls.TLSSocket, socket: TcpSocket): void {
  for (const name of ENDS) Object.defineProperty(secure, name, { get: () => socket[name], configurable: true });
  const methods = ["ref", "unref", "setNoDelay", "setKeepAlive"] as const;
  for (const name of methods) {
    secure[name] = (enable?: boolean, delayMs?: number) => {
      socket[name](enable, delayMs);
      return secure;
    };
  }
  secure.address = () => socket.address();
}
