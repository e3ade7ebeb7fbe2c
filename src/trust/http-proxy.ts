// TLS through the HTTP proxy that the environment names. Node's HTTPS agent reads NO_PROXY and sends CONNECT; this file adds a time limit,
// and errors with remedies. The proxy only passes on bytes, so the caller verifies the server as on a direct connection.
import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import type { ConnectionOptions, TLSSocket } from "node:tls";
import { onAbort } from "../base/waiting.ts";
import { addressRange, tryParseAddress } from "../net/address.ts";
import { bracketed } from "../net/text.ts";

/** For reaching the proxy, its connection to the server, and the TLS handshake. */
export const TUNNEL_MS = 5000;
const HTTPS_PORT = 443;
const SERVER_ERROR = 500;

/** Follows an error of a daemon without the variable. The CLI can't tell whether the user has it, because sudo removes it. */
export const PROXY_ADVICE =
  "If this host needs an HTTP proxy, set HTTPS_PROXY for Weft's daemon, which doesn't see your shell's variables (docs/http-proxy.md)";
export const INTERCEPTION_ADVICE = "have its administrator exempt this address from TLS inspection";

export interface TcpPlace {
  /** A name or an address */
  readonly host: string;
  readonly port: number;
}

export interface HttpProxy {
  readonly variable: "https_proxy" | "HTTPS_PROXY";
  /** For messages: the value without user and password. */
  readonly shown: string;
  /** Null: the value is malformed. */
  readonly host: string | null;
}

/** The proxy's rules forbid a connection, so asking again at once is in vain. */
export class ProxyRefusal extends Error {}

/** Null: the environment names none. As in Node and curl, lower case wins. */
export function httpProxy(): HttpProxy | null {
  const variable = process.env.https_proxy ? "https_proxy" : "HTTPS_PROXY";
  const value = process.env[variable];
  if (!value) return null;
  const shown = value.replace(/^(\w+:\/\/)?.*@/s, "$1");
  const url = /^https?:\/\//.test(value) ? URL.parse(value) : null;
  // After a slash in the password, the user's name would count as the proxy's.
  const isValid = url !== null && url.host === URL.parse(shown)?.host;
  return { variable, shown, host: isValid ? url.hostname.replace(/^\[|\]$/g, "") : null };
}

/** Reports whether the host is this machine. To a proxy, it would mean the proxy's own. */
export function isLoopback(host: string): boolean {
  const address = tryParseAddress(host);
  return address === null ? host === "localhost" : addressRange(address) === "loopback";
}

/** Returns the proxy that may lead to the host, unless NO_PROXY excludes it. */
export const proxyTowards = (host: string): HttpProxy | null => (isLoopback(host) ? null : httpProxy());

const malformed = ({ variable, shown }: HttpProxy): Error =>
  new Error(
    `The variable ${variable} (${shown}) isn't the URL of an HTTP proxy: write http://HOST:PORT or http://USER:PASSWORD@HOST:PORT, with special characters percent-encoded`,
  );

/** Follows "The proxy URL ". */
function refusal(status: number, { variable }: HttpProxy, { host, port }: TcpPlace): string {
  const target = `${bracketed(host)}:${port}`;
  if (status === 407)
    return `wants a valid user and password (status 407): set ${variable} to http://USER:PASSWORD@HOST:PORT. Only Basic authentication works`;
  if (status >= SERVER_ERROR)
    return `can't connect to ${target} (status ${status}): check the address, and that its port is open to the proxy`;
  const otherPort = port === HTTPS_PORT ? "" : `. If it only allows port ${HTTPS_PORT}, use that port (docs/http-proxy.md)`;
  return `refuses to connect to ${target} (status ${status}): have its administrator allow that${otherPort}`;
}

/**
 * Resolves after the TLS handshake with the server, or with null if NO_PROXY excludes it. Errors are whole sentences that name the proxy.
 * `signal` only ends the attempt.
 */
export async function tunnel(proxy: HttpProxy, place: TcpPlace, tls: ConnectionOptions, signal: AbortSignal): Promise<TLSSocket | null> {
  if (proxy.host === null) throw malformed(proxy);
  // Node's module for HTTPS would delay each start.
  const { Agent } = process.getBuiltinModule("node:https");
  signal.throwIfAborted();
  let agent: InstanceType<typeof Agent>;
  try {
    agent = new Agent({ proxyEnv: process.env });
  } catch {
    throw malformed(proxy);
  }
  const { promise, resolve, reject } = Promise.withResolvers<TLSSocket | null>();
  const fail = (what: string): void => reject(new Error(`The proxy ${proxy.shown} ${what}`));
  const target = `${bracketed(place.host)}:${place.port}`;
  const unreachable = (reason: string): void =>
    fail(`can't be reached (${reason}): check ${proxy.variable}, and that the proxy is running`);
  const finished = (error: (NodeJS.ErrnoException & { statusCode?: number }) | null, socket: Duplex): void => {
    if (error === null) resolve(socket as TLSSocket);
    else if (error.statusCode && error.statusCode < SERVER_ERROR)
      reject(new ProxyRefusal(`The proxy ${proxy.shown} ${refusal(error.statusCode, proxy, place)}`));
    else if (error.statusCode) fail(refusal(error.statusCode, proxy, place));
    else if (socket === toProxy) unreachable(error.code === "ERR_PROXY_TUNNEL" ? "no answer in HTTP" : (error.code ?? error.message));
    else
      fail(
        `connects to ${target}, but TLS fails (${error.message}): check the address. If the proxy intercepts TLS, ${INTERCEPTION_ADVICE}`,
      );
  };
  // For an excluded host, the agent starts TLS on the given socket instead of a tunnel. Node has no other way to ask about NO_PROXY.
  const bypassed = (): void => {
    if (process.env.no_proxy || process.env.NO_PROXY) resolve(null);
    else fail("can't be used, because this runtime ignores it, as Deno does: use Node");
  };
  const excluded = new Duplex({ read: () => {}, write: bypassed });
  const options = { ...tls, ...place, socket: excluded };
  const toProxy = agent.createConnection(options, finished) as Socket;
  toProxy.on("error", () => {}); // `finished` gets it
  const timer = setTimeout(() => {
    if (toProxy.connecting) unreachable("ETIMEDOUT");
    else fail(`hasn't connected to ${target} within ${TUNNEL_MS / 1000} s: check the address, and that its port is open to the proxy`);
  }, TUNNEL_MS);
  const detach = onAbort(signal, () => reject(signal.reason));
  let secure: TLSSocket | null = null;
  try {
    secure = await promise;
    return secure;
  } finally {
    clearTimeout(timer);
    detach();
    if (secure === null) toProxy.destroy();
  }
}
