// The calls with which a program connects and listens. They take the arguments of Node's own, and pass them to src/tcp.
import { Server as NetServer } from "node:net";
import type { TLSSocket } from "node:tls";
import { invalidArgument } from "../../base/errors.ts";
import { checkPort } from "../../tcp/errors.ts";
import { fetchThrough } from "../../tcp/fetch.ts";
import { httpAgent, httpsAgent, serve } from "../../tcp/http.ts";
import type { Multihomed } from "../../tcp/multihomed.ts";
import { connectTls } from "../../tcp/tls.ts";
import type { TcpServer, TcpSocket, TcpSocketOptions } from "../../tcp/types.ts";
import type { DialOptions, Program, SocketOptions } from "../library/program.ts";
import { requireAgentSupport, requireFetchSupport, withRuntimeHeaders } from "./runtime.ts";

export type Calls = Pick<Program, "connect" | "connectTls" | "socket" | "listen" | "fetch" | "httpAgent" | "httpsAgent">;

const CONNECT_FORMS = 'write connect(5432, "db"), or connect({ host: "db", port: 5432 })';
const LISTEN_FORMS = "write listen(80, http.createServer(...)), or listen(7, (socket) => ...)";

export function callsOf(sockets: Multihomed, lookup: TcpSocketOptions["lookup"]): Calls {
  function socket({ allowHalfOpen, signal, timeout, noDelay, keepAlive, keepAliveInitialDelay }: SocketOptions = {}): TcpSocket {
    const created = sockets.socket({ allowHalfOpen, signal, lookup });
    if (timeout !== undefined) created.setTimeout(timeout);
    return created.setNoDelay(noDelay).setKeepAlive(keepAlive, keepAliveInitialDelay);
  }

  function dial(options: DialOptions, connected?: () => void): TcpSocket {
    if (typeof options.host !== "string" || options.host === "")
      throw invalidArgument(`invalid host ${JSON.stringify(options.host)}: ${CONNECT_FORMS}`);
    const port = checkPort(options.port, 1);
    return socket(options).connect(port, options.host, connected);
  }

  function connect(first: number | DialOptions, second?: string | (() => void), third?: () => void): TcpSocket {
    if (typeof first === "object" && first !== null) return dial(first, second as (() => void) | undefined);
    return dial({ port: first, host: second as string }, third);
  }

  function listen(...[port, handler]: Parameters<Program["listen"]>): TcpServer {
    // A function with more parameters is an application of Express or the like, which expects requests.
    const isHandler = handler === undefined || handler instanceof NetServer || (typeof handler === "function" && handler.length < 2);
    if (!isHandler) throw invalidArgument(`the second argument is neither a server nor a function of a socket: ${LISTEN_FORMS}`);
    const listener = sockets.listen(typeof port === "object" && port !== null ? port : { port });
    if (typeof handler === "function") listener.on("connection", handler);
    else if (handler !== undefined && listener.listening) serve(listener, handler);
    return listener;
  }

  function dialTls(options: Parameters<Program["connectTls"]>[0]): TLSSocket {
    const secure = connectTls(dial({ ...options, timeout: undefined }), options);
    return options.timeout === undefined ? secure : secure.setTimeout(options.timeout);
  }

  const dialForAgent = (host: string, port: number): TcpSocket => dial({ host, port });
  const agents = { http: httpAgent(dialForAgent), https: httpsAgent(dialForAgent) };
  const ownFetch = fetchThrough(dialForAgent, () => agents.https.options);
  return {
    connect,
    connectTls: dialTls,
    socket,
    listen,
    async fetch(input, init) {
      requireFetchSupport();
      return withRuntimeHeaders(await ownFetch(input, init));
    },
    get httpAgent() {
      requireAgentSupport("httpAgent");
      return agents.http;
    },
    get httpsAgent() {
      requireAgentSupport("httpsAgent");
      return agents.https;
    },
  };
}
