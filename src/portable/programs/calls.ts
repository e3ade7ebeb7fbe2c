// The calls with which a program connects and listens. They take the arguments of Node's own, and pass them to src/tcp.
import { Server as NetServer } from "node:net";
import type tls from "node:tls";
import { invalidArgument } from "../../base/errors.ts";
import { connectArguments, destinationOf } from "../../tcp/arguments.ts";
import { fetchThrough } from "../../tcp/fetch.ts";
import { httpAgent, httpsAgent } from "../../tcp/http.ts";
import type { Multihomed } from "../../tcp/multihomed.ts";
import { serve } from "../../tcp/serve.ts";
import { type DialRequest, dialTls } from "../../tcp/tls.ts";
import type { TcpServer, TcpSocket, TcpSocketOptions } from "../../tcp/types.ts";
import type { Program } from "../library/program.ts";
import { requireAgentSupport, requireFetchSupport, withRuntimeHeaders } from "./runtime.ts";

export type Calls = Pick<Program, "connect" | "connectTls" | "socket" | "listen" | "fetch" | "httpAgent" | "httpsAgent">;

const LISTEN_FORMS = "write listen(80, http.createServer(...)), or listen(7, (socket) => ...)";

export function callsOf(sockets: Multihomed, lookup: TcpSocketOptions["lookup"]): Calls {
  function socket(options?: DialRequest): TcpSocket {
    return sockets.socket({ ...options, lookup, timeoutMs: undefined, dialDefaults: options });
  }

  function dial(options: DialRequest, connected?: () => void): TcpSocket {
    // A socket that exists when the check throws would fail later, without a listener for that.
    const destination = destinationOf(options);
    return socket(options).connect(destination, connected);
  }

  function connect(...args: unknown[]): TcpSocket {
    const { options, listener } = connectArguments(args);
    return dial(options, listener);
  }

  function connectTls(...args: unknown[]): tls.TLSSocket {
    const { options, listener } = connectArguments(args);
    const secure = dialTls(dial, options as DialRequest & tls.ConnectionOptions);
    return listener === undefined ? secure : secure.once("secureConnect", listener);
  }

  function listen(...[port, handler]: Parameters<Program["listen"]>): TcpServer {
    // A function with more parameters is an application of Express or the like, which expects requests.
    const isHandler = handler === undefined || handler instanceof NetServer || (typeof handler === "function" && handler.length < 2);
    if (!isHandler) throw invalidArgument(`the second argument is neither a server nor a function of a socket: ${LISTEN_FORMS}`);
    const listener = sockets.listen(typeof port === "object" && port !== null ? port : { port }, lookup);
    if (typeof handler === "function") listener.on("connection", handler);
    else if (handler !== undefined) serve(listener, handler);
    return listener;
  }

  const agents = { http: httpAgent(dial), https: httpsAgent(dial) };
  const ownFetch = fetchThrough(dial, () => agents.https.options);
  return {
    connect,
    connectTls,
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
