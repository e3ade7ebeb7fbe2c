// Opens TLS connections on a host that has an HTTP proxy (http-proxy.ts). Each one tries the direct path, and the proxy only joins in if
// that fails or is slow. Where the proxy was needed last time, both start together. So nobody waits for a dead path twice, and a laptop
// that leaves the office connects directly at once.
//
// Many proxies only allow port 443, so a host may have joined through a port that is forwarded to the manager's, and that no row names. The
// dialer learns from the certificate which host is behind that port, and uses it for all connections to this host. Members store these
// routes (src/cluster/member/proxy-routes.ts).
import { type ConnectionOptions, connect, type TLSSocket } from "node:tls";
import { isDeepStrictEqual } from "node:util";
import { backOff } from "../base/backoff.ts";
import { linkedController, onAbort } from "../base/waiting.ts";
import { bracketed } from "../net/text.ts";
import { type HttpProxy, ProxyRefusal, type TcpPlace, tunnel } from "./http-proxy.ts";

/** Long enough to retransmit a lost first packet. */
const HEAD_START_MS = 1500;
/** Once the proxy has failed, a direct connection is given up if its first three packets had no answer. */
const UNANSWERED_MS = 3500;
/** For the direct path, with DNS and TLS. Less than a call may take, so that its error names the proxy. */
const DIRECT_MS = 9000;
/** How long the proxy isn't asked again for a host that it has refused. Each refusal is a line in its log. */
const REFUSED_FIRST_MS = 10_000;
const REFUSED_LONGEST_MS = 600_000;

/** How the last connection to a place has gone through the proxy. */
export interface ProxyRoute {
  /** "192.0.2.1:7946" */
  readonly place: string;
  /** What the proxy has connected to. */
  readonly target: TcpPlace;
  /** The name in the certificate there. Empty: it wasn't verified. */
  readonly node: string;
}

interface Refused {
  readonly error: ProxyRefusal;
  readonly atMs: number;
  readonly pauseMs: number;
}

export interface DialRequest extends TcpPlace {
  readonly proxy: HttpProxy;
  readonly tls: ConnectionOptions;
  /** The id of the host that `tls` demands. Absent: it demands none in particular. */
  readonly node?: string | undefined;
  /** Only ends the attempt. */
  readonly signal?: AbortSignal | undefined;
}

/** Why the direct path has failed. */
interface DirectFailure {
  readonly error: NodeJS.ErrnoException;
  /** Whether only TLS has failed. */
  readonly isConnected: boolean;
}

/** Neither path works. */
export class DialError extends Error {
  readonly direct: DirectFailure;
  /** What follows the sentence about the direct path. Empty: NO_PROXY excludes the host. */
  readonly ofProxy: string;

  constructor(direct: DirectFailure, proxy: Error | null) {
    const ofProxy = proxy === null ? "" : `. ${proxy.message}`;
    // If a name has several addresses, Node's error has no message.
    super(`${direct.error.message || direct.error.code}${ofProxy}`);
    this.direct = direct;
    this.ofProxy = ofProxy;
  }
}

const keyOf = ({ host, port }: TcpPlace): string => `${bracketed(host)}:${port}`;

const refusalKey = (node: string, target: TcpPlace): string => `${node} ${keyOf(target)}`;

/** One direct connection, until its TLS handshake has ended. */
class DirectAttempt {
  readonly socket: TLSSocket;
  /** Null: it has succeeded. */
  readonly failure: Promise<DirectFailure | null>;
  readonly #timeout: Error;
  readonly #limit: NodeJS.Timeout;
  #unanswered: NodeJS.Timeout | undefined;
  /** When its first packet was sent. Null: DNS hasn't answered yet. */
  #sentMs: number | null = null;
  #isConnected = false;

  constructor({ host, port, tls }: DialRequest) {
    this.#timeout = Object.assign(new Error(`no answer from ${keyOf({ host, port })}`), { code: "ETIMEDOUT" });
    this.socket = connect({ ...tls, host, port });
    this.#limit = setTimeout(() => this.socket.destroy(this.#timeout), DIRECT_MS);
    this.socket.once("connectionAttempt", () => {
      this.#sentMs = performance.now();
    });
    this.socket.once("connect", () => {
      this.#isConnected = true;
      clearTimeout(this.#unanswered);
    });
    this.failure = new Promise((resolve) => {
      this.socket.once("secureConnect", () => resolve(null));
      this.socket.on("error", (error) => resolve({ error, isConnected: this.#isConnected }));
    });
  }

  /** Call this when no other path is left. */
  hurry(): void {
    if (this.#isConnected || this.#sentMs === null || this.socket.destroyed) return;
    const leftMs = Math.max(0, this.#sentMs + UNANSWERED_MS - performance.now());
    this.#unanswered = setTimeout(() => this.socket.destroy(this.#timeout), leftMs);
  }

  /** Closes the socket, unless it is the one that is used. */
  end(used: TLSSocket | undefined): void {
    clearTimeout(this.#limit);
    clearTimeout(this.#unanswered);
    if (used !== this.socket) this.socket.destroy();
  }
}

/** A connection that is ready. */
interface Dialed {
  readonly socket: TLSSocket;
  /** What the proxy has connected to. Null: the connection is direct. */
  readonly target: TcpPlace | null;
}

export class Dialer {
  /** By place. The one that has changed last is at the end. */
  readonly #routes = new Map<string, ProxyRoute>();
  /** By `refusalKey`. */
  readonly #refused = new Map<string, Refused>();
  readonly #watchers = new Set<(routes: readonly ProxyRoute[]) => void>();

  /** Adds the routes from before a restart, and reports all routes now and after each change. Returns the function that ends this. */
  watch(stored: readonly ProxyRoute[], changed: (routes: readonly ProxyRoute[]) => void): () => void {
    for (const route of stored) this.#routes.getOrInsert(route.place, route);
    this.#watchers.add(changed);
    changed([...this.#routes.values()]);
    return () => void this.#watchers.delete(changed);
  }

  /** Reports whether the last connection to the place needed the proxy. */
  isProxied(place: TcpPlace): boolean {
    return this.#routes.has(keyOf(place));
  }

  /** Resolves after the TLS handshake. Rejects with a DialError, or with the signal's reason. */
  async dial(request: DialRequest): Promise<TLSSocket> {
    request.signal?.throwIfAborted();
    const { socket, target } = await this.#race(request);
    const place = keyOf(request);
    const node = socket.authorized ? String(socket.getPeerCertificate().subject?.CN) : "";
    if (target !== null) this.#refused.delete(refusalKey(node, target));
    this.#learn(place, target === null ? undefined : { place, target, node });
    return socket.setNoDelay(true);
  }

  #learn(place: string, route: ProxyRoute | undefined): void {
    if (isDeepStrictEqual(route, this.#routes.get(place))) return;
    this.#routes.delete(place);
    if (route !== undefined) this.#routes.set(place, route);
    for (const changed of this.#watchers) changed([...this.#routes.values()]);
  }

  async #race(request: DialRequest): Promise<Dialed> {
    const direct = new DirectAttempt(request);
    const over = linkedController(request.signal);
    const first = Promise.withResolvers<Dialed>();
    void onAbort(over.signal, () => first.reject(over.signal.reason));
    const proxysTurn = Promise.withResolvers<void>();
    const timer = setTimeout(proxysTurn.resolve, this.isProxied(request) ? 0 : HEAD_START_MS);
    void direct.failure.then((failure) =>
      failure === null ? first.resolve({ socket: direct.socket, target: null }) : proxysTurn.resolve(),
    );
    let dialed: Dialed | undefined;
    let tunneled: TLSSocket | undefined;
    void proxysTurn.promise.then(async () => {
      const outcome = await this.#throughProxy(request, over.signal);
      if (outcome !== null && !(outcome instanceof Error)) {
        tunneled = outcome.socket;
        if (over.signal.aborted) tunneled.destroy();
        return first.resolve(outcome);
      }
      if (over.signal.aborted) return;
      if (outcome !== null) direct.hurry();
      const failure = await direct.failure;
      if (failure !== null) first.reject(new DialError(failure, outcome));
    });
    try {
      dialed = await first.promise;
      return dialed;
    } finally {
      clearTimeout(timer);
      over.abort();
      direct.end(dialed?.socket);
      if (tunneled !== dialed?.socket) tunneled?.destroy();
    }
  }

  /** Returns the error of the most promising target if all fail. Null: NO_PROXY excludes them. */
  async #throughProxy({ proxy, host, port, tls, node }: DialRequest, signal: AbortSignal): Promise<Dialed | Error | null> {
    const place: TcpPlace = { host, port };
    // Only a certificate shows that another target still leads to the same host.
    const entrance = [...this.#routes.values()].findLast((route) => route.node === node);
    const learned = tls.rejectUnauthorized === false ? [] : [this.#routes.get(keyOf(place))?.target, entrance?.target];
    const targets = new Map([...learned.filter((one) => one !== undefined), place].map((one) => [keyOf(one), one]));
    let failure: Error | null = null;
    for (const target of targets.values()) {
      try {
        const open = (): Promise<TLSSocket | null> => tunnel(proxy, target, tls, signal);
        // A join and the search for a manager name no host, and mustn't wait once the proxy's rules are corrected.
        const socket = await (node === undefined ? open() : this.#unlessRefused(refusalKey(node, target), open));
        if (socket !== null) return { socket, target };
      } catch (error) {
        failure ??= error as Error;
      }
    }
    return failure;
  }

  /** Repeats the proxy's last refusal until its pause is over. */
  async #unlessRefused(key: string, open: () => Promise<TLSSocket | null>): Promise<TLSSocket | null> {
    const last = this.#refused.get(key);
    if (last !== undefined && performance.now() - last.atMs < last.pauseMs) throw last.error;
    try {
      return await open();
    } catch (error) {
      const pauseMs = last === undefined ? REFUSED_FIRST_MS : backOff(last.pauseMs, REFUSED_LONGEST_MS);
      if (error instanceof ProxyRefusal) this.#refused.set(key, { error, atMs: performance.now(), pauseMs });
      throw error;
    }
  }
}

/** For the connections between the hosts of a cluster. The proxy belongs to the process, and so does what is known about it. */
export const hostDialer = new Dialer();
