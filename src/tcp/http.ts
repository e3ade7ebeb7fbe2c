// Lets the clients of node:http and node:https use a stack.
import http from "node:http";
import https from "node:https";
import type { Duplex } from "node:stream";
import type tls from "node:tls";
import { connectArguments } from "./arguments.ts";
import { Socket } from "./socket.ts";
import { type Dial, type DialRequest, dialTls, socketBelow } from "./tls.ts";
import type { TcpSocket } from "./types.ts";

/** As Node's global agents. */
const AGENT_DEFAULTS = { keepAlive: true, timeout: 5000 };

function takeContext(given: Duplex): void {
  const socket = socketBelow(given) ?? given;
  if (socket instanceof Socket) socket.takeContext();
}

/**
 * Node's agents move a socket that they reuse into the context of its new request, but only if it has a native handle. `reuseSocket` would
 * miss the requests that have waited for a socket.
 */
function addRequest(this: http.Agent, request: http.ClientRequest, ...more: unknown[]): void {
  request.prependOnceListener("socket", takeContext);
  Object.getPrototypeOf(this).addRequest.call(this, request, ...more);
}

/** Returns an agent for `http.request`. */
export function httpAgent(dial: Dial, options: http.AgentOptions = {}): http.Agent {
  const createConnection = (...args: unknown[]): TcpSocket => dial(connectArguments(args).options);
  return Object.assign(new http.Agent({ ...AGENT_DEFAULTS, ...options }), { createConnection, addRequest });
}

/** Returns an agent for `https.request`. */
export function httpsAgent(dial: Dial, options: https.AgentOptions = {}): https.Agent {
  const createConnection = (request: DialRequest & tls.ConnectionOptions): tls.TLSSocket => dialTls(dial, request);
  return Object.assign(new https.Agent({ ...AGENT_DEFAULTS, ...options }), { createConnection, addRequest });
}
