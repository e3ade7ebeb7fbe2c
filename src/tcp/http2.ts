// Lets a server of node:http2 without TLS see its clients' addresses. Node wraps a stream that isn't its own in a socket without any.
import type { Http2Server, ServerHttp2Session } from "node:http2";
import type { Server as NetServer } from "node:net";
import type { Duplex } from "node:stream";
import { standFor } from "./tls.ts";
import type { TcpSocket } from "./types.ts";

/** Node doesn't export the class. */
export const isHttp2Server = (server: NetServer): server is Http2Server => "updateSettings" in server;

/** Hands an accepted socket to the server, which emits its session at once. */
export function acceptHttp2(socket: TcpSocket, server: Http2Server): void {
  const passOn = (session: ServerHttp2Session): void => {
    // `session.socket` is a proxy that passes calls on to the wrapper, so this call returns the wrapper itself.
    const wrapper = session.socket.valueOf() as Duplex;
    if (wrapper !== socket) standFor(wrapper, socket);
  };
  server.prependOnceListener("session", passOn);
  try {
    server.emit("connection", socket);
  } finally {
    server.off("session", passOn);
  }
}
