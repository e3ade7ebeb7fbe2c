// Lets the clients and servers of node:http and node:https use a stack.
import http from "node:http";
import https from "node:https";
import type { Server as NetServer } from "node:net";
import tls from "node:tls";
import { acceptTls, connectTls } from "./tls.ts";
import type { TcpServer, TcpSocket } from "./types.ts";

/** Opens a connection to a name or an address. */
export type Dial = (host: string, port: number) => TcpSocket;

/** As Node's global agents. */
const AGENT_DEFAULTS = { keepAlive: true, timeout: 5000 };

/** Returns an agent for `http.request`. */
export function httpAgent(dial: Dial, options: http.AgentOptions = {}): http.Agent {
  const createConnection = ({ host, port }: http.ClientRequestArgs): TcpSocket => dial(host ?? "localhost", Number(port));
  return Object.assign(new http.Agent({ ...AGENT_DEFAULTS, ...options }), { createConnection });
}

/** Returns an agent for `https.request`. */
export function httpsAgent(dial: Dial, options: https.AgentOptions = {}): https.Agent {
  const createConnection = (request: tls.ConnectionOptions): tls.TLSSocket => {
    const host = request.host ?? "localhost";
    return connectTls(dial(host, Number(request.port)), { ...request, host });
  };
  return Object.assign(new https.Agent({ ...AGENT_DEFAULTS, ...options }), { createConnection });
}

/** Lets a server of node:http, node:https, node:tls or node:net handle a listener's connections. Closing either closes both. */
export function serve(listener: TcpServer, server: NetServer): void {
  listener.on("connection", (socket) => {
    socket.allowHalfOpen = (server as { allowHalfOpen?: boolean }).allowHalfOpen ?? false;
    if (server instanceof tls.Server) acceptTls(socket, server);
    else server.emit("connection", socket);
  });
  // An HTTP server starts to enforce its time limits with this event, and `close` ends that and its idle connections.
  server.emit("listening");
  const closeListener = listener.close.bind(listener);
  const closeServer = server.close.bind(server);
  listener.close = (callback) => {
    if (listener.listening) closeServer();
    return closeListener(callback);
  };
  server.close = (callback) => {
    // It may also listen at a port of the machine.
    if (!listener.listening) return closeServer(callback);
    listener.close(callback);
    return server;
  };
}
