// Lets Node's HTTP clients and servers use a stack: agents for node:http and node:https, and `fetch`.
//
// The global `fetch` takes a dispatcher, but Node doesn't export the classes for one. Its interface is a single documented method, which
// this file implements with the agents. `fetch` itself still handles redirects, compression and bodies.
import http from "node:http";
import https from "node:https";
import type { Server as NetServer } from "node:net";
import { Readable } from "node:stream";
import tls from "node:tls";
import { acceptTls, connectTls } from "./tls.ts";
import type { TcpServer, TcpSocket } from "./types.ts";

/** Opens a connection to a name or an address. */
export type Dial = (host: string, port: number) => TcpSocket;

/** As Node's global agents. */
const AGENT_DEFAULTS = { keepAlive: true, timeout: 5000 };
/** How long the dispatcher of Node's `fetch` waits for headers or data. */
const FETCH_IDLE_MS = 300_000;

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

interface DispatchOptions {
  readonly origin: string | URL;
  readonly path: string;
  readonly method: string;
  readonly headers: http.OutgoingHttpHeaders;
  readonly body: AsyncIterable<Uint8Array> | null;
}

interface DispatchHandler {
  onConnect(abort: (reason?: Error) => void): void;
  onResponseStarted?(): void;
  onHeaders(status: number, rawHeaders: Buffer[], resume: () => void, statusText: string): boolean;
  onData(chunk: Buffer): boolean;
  onComplete(trailers: Buffer[]): void;
  onError(error: Error): void;
}

function dispatch(agent: http.Agent, url: URL, { path, method, headers, body }: DispatchOptions, handler: DispatchHandler): void {
  const request = (url.protocol === "https:" ? https : http).request(url, { agent, path, method, headers, timeout: FETCH_IDLE_MS });
  let isOver = false;
  let hasResponse = false;
  const fail = (error: Error = new Error("the request was aborted")): void => {
    if (isOver) return;
    isOver = true;
    request.destroy();
    handler.onError(error);
  };
  request.on("error", fail);
  request.on("timeout", () => fail(Object.assign(new Error(`${url.host} was silent for five minutes`), { code: "ETIMEDOUT" })));
  request.on("close", () => {
    if (!hasResponse) fail(Object.assign(new Error(`${url.host} closed the connection without a response`), { code: "ECONNRESET" }));
  });
  request.on("response", (response) => {
    hasResponse = true;
    response.on("error", fail);
    response.on("data", (chunk: Buffer) => {
      if (!isOver && handler.onData(chunk) === false) response.pause();
    });
    response.on("end", () => {
      if (isOver) return;
      isOver = true;
      handler.onComplete([]);
    });
    handler.onResponseStarted?.();
    const rawHeaders = response.rawHeaders.map((text) => Buffer.from(text, "latin1"));
    const resume = (): void => void response.resume();
    if (handler.onHeaders(response.statusCode!, rawHeaders, resume, response.statusMessage ?? "") === false) response.pause();
  });
  handler.onConnect(fail);
  if (body === null || body === undefined) {
    request.end();
    return;
  }
  // Node sends a body of unknown length in chunks only for some methods.
  if (!request.hasHeader("content-length")) request.setHeader("transfer-encoding", "chunked");
  const source = Readable.from(body, { objectMode: false });
  request.on("close", () => source.destroy());
  source.on("error", fail).pipe(request);
}

/** Returns a `fetch` whose requests go through these agents. It speaks HTTP/1.1. */
export function fetchThrough(agents: { readonly http: http.Agent; readonly https: https.Agent }): typeof fetch {
  const dispatcher = {
    dispatch(options: DispatchOptions, handler: DispatchHandler): boolean {
      const url = new URL(options.origin);
      dispatch(url.protocol === "https:" ? agents.https : agents.http, url, options, handler);
      return true;
    },
  };
  // A copy of `init` would lose the fields that are getters, as those of a Request are.
  const withDispatcher: ProxyHandler<RequestInit> = {
    has: (init, name) => name === "dispatcher" || name in init,
    get: (init, name) => (name === "dispatcher" ? dispatcher : Reflect.get(init, name)),
  };
  return (input, init) => fetch(input, new Proxy(init ?? {}, withDispatcher));
}
