// The first step of joining: asks a manager for the certificate of its cluster's authority, and compares it with the hash in the token.
// Nothing secret is sent. gRPC can't do this, because it needs the authority before it connects.
import { hash, type X509Certificate } from "node:crypto";
import { type ConnectionOptions, connect, type TLSSocket } from "node:tls";
import { invalidArgument, unavailable, type WeftError } from "../base/errors.ts";
import { onAbort } from "../base/waiting.ts";
import { bracketed } from "../net/text.ts";
import { LOCAL_NETWORK_ADVICE } from "../system/network.ts";
import { PEER_NAMES } from "./authority.ts";
import { DialError, hostDialer } from "./dialer.ts";
import { type HttpProxy, INTERCEPTION_ADVICE, isLoopback, PROXY_ADVICE, proxyTowards } from "./http-proxy.ts";

export interface Greeting {
  /** A name or an address */
  readonly host: string;
  readonly port: number;
  /** SHA-256 of the authority's certificate in DER, from the token */
  readonly authority: Uint8Array;
  /** Aborts the attempt, as AbortSignal.timeout() does. */
  readonly signal: AbortSignal;
}

/** Errors of connecting, by errno name. They follow "HOST:PORT ". */
const UNREACHABLE: Readonly<Record<string, string>> = {
  ECONNREFUSED:
    "refuses connections: check the port, and that weft is running there as a manager of a cluster. Use the address that `weft cluster token worker` prints there. If this host can't reach that address, set underlayAddresses on the manager to another of its addresses and restart its daemon. Don't use an address that moves between hosts, as with keepalived",
  ENOTFOUND: "can't be resolved: check the name, or use an address",
  EAI_AGAIN: "can't be resolved, because no DNS server answers: use an address",
  EHOSTUNREACH: `can't be reached: check the address, and the firewalls between the hosts${LOCAL_NETWORK_ADVICE}`,
  ENETUNREACH: "can't be reached, because this host has no route to it: check the address and this host's routes",
  ETIMEDOUT: "doesn't answer: check the address, and that firewalls allow this TCP port",
};

const TLS: ConnectionOptions = {
  servername: PEER_NAMES.manager,
  ALPNProtocols: ["h2"],
  minVersion: "TLSv1.3",
  rejectUnauthorized: false, // the hash is compared instead
};

/** Returns the authority's certificate in PEM. Errors name what is wrong: the connection, the program at the other end, or its cluster. */
export async function fetchAuthority(greeting: Greeting): Promise<string> {
  const { host, port, authority, signal } = greeting;
  const manager = `${bracketed(host)}:${port}`;
  if (signal.aborted) throw ended(signal, manager, false);
  const proxy = proxyTowards(host);
  const socket = proxy === null ? connect({ ...TLS, host, port }) : await dialed(greeting, proxy, manager);
  try {
    if (proxy === null) await secured(socket, signal, manager, isLoopback(host) ? "" : `. ${PROXY_ADVICE}`);
    const isProxied = proxy !== null && hostDialer.isProxied(greeting);
    const orProxy = isProxied ? `. If the address is right, the proxy ${proxy.shown} intercepts TLS: ${INTERCEPTION_ADVICE}` : "";
    return authorityOf(socket.getPeerX509Certificate()!, authority, manager, orProxy).toString();
  } finally {
    socket.destroy();
  }
}

async function dialed({ host, port, signal }: Greeting, proxy: HttpProxy, manager: string): Promise<TLSSocket> {
  try {
    return await hostDialer.dial({ host, port, proxy, tls: TLS, signal });
  } catch (error) {
    if (!(error instanceof DialError)) throw ended(signal, manager, false);
    const { direct, ofProxy } = error;
    const excluded = direct.isConnected ? "" : `. NO_PROXY keeps Weft from trying the proxy ${proxy.shown}`;
    throw unavailable(`${failure(direct.error, manager, direct.isConnected).message}${ofProxy || excluded}`);
  }
}

/** Resolves when the server has proved that it has its certificate's key. `advice`: for a connection that nothing accepts. */
function secured(socket: TLSSocket, signal: AbortSignal, manager: string, advice: string): Promise<void> {
  let isConnected = false;
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(ended(signal, manager, isConnected, advice));
    const detach = onAbort(signal, abort);
    socket.once("connect", () => {
      isConnected = true;
    });
    socket.once("secureConnect", resolve);
    socket.on("error", (error) => reject(failure(error, manager, isConnected, advice)));
    socket.once("close", detach);
  });
}

/** Returns the error for an aborted attempt: the caller's own, unless the time was up. */
function ended({ reason }: AbortSignal, manager: string, isConnected: boolean, advice = ""): unknown {
  if (reason?.name !== "TimeoutError") return reason;
  if (!isConnected) return unavailable(`${manager} ${UNREACHABLE.ETIMEDOUT}${advice}`);
  return silence(manager);
}

const silence = (manager: string): WeftError =>
  unavailable(
    `${manager} accepts connections, but doesn't answer: check that this is the port of weft's cluster, and that weft isn't stopped there. If it is running, large packets may be getting dropped: check that neither host has a larger MTU than the switches between them, for example because of jumbo frames`,
  );

function failure(error: NodeJS.ErrnoException, manager: string, isConnected: boolean, advice = ""): WeftError {
  if (isConnected && error.code === "ETIMEDOUT") return silence(manager);
  if (isConnected) {
    return unavailable(`${manager} doesn't support TLS 1.3 (${error.code}): check that this is the port of weft's cluster`);
  }
  return unavailable(`${manager} ${UNREACHABLE[error.code ?? ""] ?? `can't be reached: ${error.message}`}${advice}`);
}

/** The certificates that the server sent after its own. */
function issuersOf({ issuerCertificate: next }: X509Certificate): X509Certificate[] {
  return next === undefined ? [] : [next, ...issuersOf(next)];
}

/**
 * Finds the expected authority among the certificates that the server sent, and verifies that it signed the server's. `orProxy`: another
 * cause of a foreign certificate.
 */
function authorityOf(server: X509Certificate, expected: Uint8Array, manager: string, orProxy: string): X509Certificate {
  const found = issuersOf(server).find(({ raw }) => hash("sha256", raw, "buffer").equals(expected));
  if (found !== undefined && !server.verify(found.publicKey)) {
    // This may be a manager that was off when the authority was replaced, or an impostor. Other managers can be asked.
    throw unavailable(
      `${manager} belongs to a different cluster than the token, or doesn't have a certificate from the cluster's new authority yet: check the address, or use another manager`,
    );
  }
  if (found === undefined) {
    throw invalidArgument(
      `${manager} belongs to a different cluster than the token: check the address, or create a token with \`weft cluster token worker\` there${orProxy}`,
    );
  }
  if (server.checkHost(PEER_NAMES.manager) !== undefined) return found;
  throw invalidArgument(`${manager} is a worker of the cluster: use the address of a manager, as listed by \`weft node ls\``);
}
