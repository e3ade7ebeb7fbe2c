// Lets the clients of node:http and node:https use a stack.
import http from "node:http";
import https from "node:https";
import type tls from "node:tls";
import { connectArguments } from "./arguments.ts";
import { type Dial, type DialRequest, dialTls } from "./tls.ts";
import type { TcpSocket } from "./types.ts";

/** As Node's global agents. */
const AGENT_DEFAULTS = { keepAlive: true, timeout: 5000 };

/** Returns an agent for `http.request`. */
export function httpAgent(dial: Dial, options: http.AgentOptions = {}): http.Agent {
  const createConnection = (...args: unknown[]): TcpSocket => dial(connectArguments(args).options);
  return Object.assign(new http.Agent({ ...AGENT_DEFAULTS, ...options }), { createConnection });
}

/** Returns an agent for `https.request`. */
export function httpsAgent(dial: Dial, options: https.AgentOptions = {}): https.Agent {
  const createConnection = (request: DialRequest & tls.ConnectionOptions): tls.TLSSocket => dialTls(dial, request);
  return Object.assign(new https.Agent({ ...AGENT_DEFAULTS, ...options }), { createConnection });
}
