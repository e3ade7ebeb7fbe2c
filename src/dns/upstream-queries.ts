// Queries to upstream servers: in which order servers are asked, when the next one is tried, and which ones have failed recently.
//
// A client gives up after the timeout in its resolv.conf, whatever happens here. So each server gets a share of that time. If it doesn't
// answer by then, the next one is asked as well, and the first good answer counts. A server that didn't answer is asked last for a while;
// then one query tries it again.
//
// Equal queries share one exchange. This saves servers work, and it breaks loops: otherwise, a forwarder in a sandbox that passes queries
// on to 127.0.0.11 would get each of them back from us, forever.
import type { Clock } from "../base/clock.ts";
import { answersTo, encodeForwarded } from "./forwarded.ts";
import { type Query, RCODE, rcodeOf } from "./message.ts";
import type { Exchange, Server } from "./upstream.ts";

export const IO_TIMEOUT_MS = 4000;
/** libc also reads only three servers from a resolv.conf. Servers that can't be reached at all don't count. */
const SERVERS_MAX = 3;
const AVOIDED_MS = 30_000;
const REMEMBERED_MAX = 1000;

export interface UpstreamQueriesOptions {
  readonly exchange: Exchange;
  readonly clock: Pick<Clock, "monotonicMs">;
  /** A random whole number below `bound` that others can't predict. */
  random(bound: number): number;
  readonly warn?: (message: string, fields: Readonly<Record<string, unknown>>) => void;
}

export interface Question {
  readonly servers: readonly Server[];
  readonly query: Query;
  readonly overTcp: boolean;
  /** How long the client waits. */
  readonly patienceMs: number;
}

const nameOf = ({ address, port, namespacePath }: Server): string =>
  `${address}${port === undefined ? "" : `#${port}`}@${namespacePath ?? ""}`;

/** Identifies a list of servers in the cache. */
export const serversKey = (servers: readonly Server[]): string => servers.map(nameOf).join(",");

export class UpstreamQueries {
  readonly #options: UpstreamQueriesOptions;
  readonly #inFlight = new Map<string, Promise<unknown>>();
  /** Until when a server that failed is asked last, on the monotonic clock. */
  readonly #avoided = new Map<string, number>();
  /** Addresses of servers whose failure was logged. */
  readonly #reported = new Set<string>();

  constructor(options: UpstreamQueriesOptions) {
    this.#options = options;
  }

  /** Forgets which servers failed. Call this when the host has other servers, or is on another network. */
  forget(): void {
    this.#avoided.clear();
    this.#reported.clear();
  }

  /** Runs `work`, unless work with the same key is in progress; then both callers get that result. */
  shared<T>(key: string, work: () => Promise<T>): Promise<T> {
    const start = (): Promise<T> =>
      Promise.resolve()
        .then(work)
        .finally(() => this.#inFlight.delete(key));
    return this.#inFlight.getOrInsertComputed(key, start) as Promise<T>;
  }

  /** Returns the first definite answer, which may be "no such name", or null if no server has one. */
  ask({ servers, query, overTcp, patienceMs }: Question): Promise<Uint8Array | null> {
    const waiting = this.#ordered(servers);
    const partMs = (patienceMs * 0.9) / Math.min(SERVERS_MAX, servers.length);
    return new Promise((resolve) => {
      const over = new AbortController();
      let [asked, open] = [0, 0];
      let timer: NodeJS.Timeout | undefined;
      const finish = (answer: Uint8Array | null): void => {
        clearTimeout(timer);
        over.abort();
        resolve(answer);
      };
      const next = (): void => {
        clearTimeout(timer);
        const server = asked < SERVERS_MAX ? waiting.shift() : undefined;
        if (server === undefined) {
          if (open === 0) finish(null);
          return;
        }
        asked++;
        open++;
        timer = setTimeout(() => {
          this.#report(server, new Error(`no answer within ${Math.round(partMs)} ms`));
          next();
        }, partMs);
        const current = timer;
        this.#exchange(server, query, overTcp, over.signal).then(finish, (error: NodeJS.ErrnoException) => {
          open--;
          if (over.signal.aborted) return;
          if (error.code !== undefined) asked--;
          this.#report(server, error);
          // Otherwise the timer has started the next server already.
          if (timer === current || open === 0) next();
        });
      };
      next();
    });
  }

  async #exchange(server: Server, query: Query, overTcp: boolean, over: AbortSignal): Promise<Uint8Array> {
    const asked = encodeForwarded(query, this.#options.random(0x10000));
    const accept = (bytes: Uint8Array): boolean => answersTo(bytes, asked, query);
    const answer = await this.#options.exchange(server, asked, overTcp, IO_TIMEOUT_MS, accept, over);
    this.#avoided.delete(nameOf(server));
    const rcode = rcodeOf(answer);
    if (rcode === RCODE.SERVFAIL || rcode === RCODE.REFUSED) throw new Refusal();
    return answer;
  }

  /** Puts servers that failed recently at the end. */
  #ordered(servers: readonly Server[]): Server[] {
    if (this.#avoided.size === 0) return [...servers];
    const nowMs = this.#options.clock.monotonicMs();
    const avoided = (server: Server): boolean => {
      const untilMs = this.#avoided.get(nameOf(server));
      if (untilMs === undefined) return false;
      if (nowMs < untilMs) return true;
      // This query tries the server again; for others, it is still the last to be asked.
      this.#avoid(server);
      return false;
    };
    const last = new Set(servers.filter(avoided));
    return [...servers.filter((server) => !last.has(server)), ...last];
  }

  #avoid(server: Server): void {
    if (this.#avoided.size >= REMEMBERED_MAX) this.#avoided.clear();
    this.#avoided.set(nameOf(server), this.#options.clock.monotonicMs() + AVOIDED_MS);
  }

  #report(server: Server, error: Error): void {
    if (error instanceof Refusal) return;
    this.#avoid(server);
    if (this.#reported.has(server.address)) return;
    if (this.#reported.size >= REMEMBERED_MAX) this.#reported.clear();
    this.#reported.add(server.address);
    this.#options.warn?.("a DNS server doesn't answer in time: asking the others first", {
      server: server.address,
      reason: error.message,
    });
  }
}

/** SERVFAIL or REFUSED: another server may know the answer. */
class Refusal extends Error {}
