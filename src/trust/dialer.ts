// Opens TLS connections on a host that has an HTTP proxy (http-proxy.ts). Each one tries the direct path, and the proxy only joins in if
// that fails or is slow. Where the proxy was needed last time, both start together. So nobody waits for a dead path twice, and a laptop
// that leaves the office connects directly at once.
//
// Many proxies only allow port 443, so a host may have joined through a port that is forwarded to the manager's, and that no row names. The
// dialer learns from the certificate which host is behind that port, and uses it for all connections to this host.
import { type ConnectionOptions, connect, type TLSSocket } from "node:tls";
import { linkedController, onAbort } from "../base/waiting.ts";
import { bracketed } from "../net/text.ts";
import { type HttpProxy, type TcpPlace, tunnel } from "./http-proxy.ts";

/** Long enough to retransmit a lost first packet. */
const HEAD_START_MS = 1500;
/** Once the proxy has failed, a direct connection is given up if its first three packets had no answer. */
const UNANSWERED_MS = 3500;
/** For the direct path, with DNS and TLS. Less than a call may take, so that its error names the proxy. */
const DIRECT_MS = 9000;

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
  /** For each place whose last connection needed the proxy, what the proxy has connected to. */
  readonly #targets = new Map<string, TcpPlace>();
  /** Where the proxy has last reached each host, by the name in its certificate. */
  readonly #entrances = new Map<string, TcpPlace>();

  /** Reports whether the last connection to the place needed the proxy. */
  isProxied(place: TcpPlace): boolean {
    return this.#targets.has(keyOf(place));
  }

  /** Resolves after the TLS handshake. Rejects with a DialError, or with the signal's reason. */
  async dial(request: DialRequest): Promise<TLSSocket> {
    request.signal?.throwIfAborted();
    const { socket, target } = await this.#race(request);
    if (target === null) this.#targets.delete(keyOf(request));
    else this.#targets.set(keyOf(request), target);
    if (target !== null && socket.authorized) this.#entrances.set(String(socket.getPeerCertificate().subject?.CN), target);
    return socket.setNoDelay(true);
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
    const learned = tls.rejectUnauthorized === false ? [] : [this.#targets.get(keyOf(place)), this.#entrances.get(node ?? "")];
    const targets = new Map([...learned.filter((one) => one !== undefined), place].map((one) => [keyOf(one), one]));
    let failure: Error | null = null;
    for (const target of targets.values()) {
      try {
        const socket = await tunnel(proxy, target, tls, signal);
        if (socket !== null) return { socket, target };
      } catch (error) {
        failure ??= error as Error;
      }
    }
    return failure;
  }
}

/** For the connections between the hosts of a cluster. The proxy belongs to the process, and so does what is known about it. */
export const hostDialer = new Dialer();
