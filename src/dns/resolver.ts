// The resolver of one sandbox: turns the bytes of a query into the bytes of the answer. It has no sockets.
//
//   malformed queries, other operations, other
//   classes, zone transfers                       ─> FORMERR, NOTIMP or REFUSED
//   a name on the sandbox's networks, any type    ─> answered here, possibly with "no data"; it never leaks to an upstream server
//   a whole name with dots there (an alias such
//   as example.com), asked for anything else than
//   its addresses and how to connect there        ─> upstream servers: the alias only replaces the public name's addresses
//   an address on its networks, reversed          ─> the name
//   a container in its allowlist that is gone     ─> no such name
//   anything else                                 ─> cache, then upstream servers; SERVFAIL if none answers
import type { SandboxRecord } from "../records/records.ts";
import { addressesIn, blockedAnswer, targetsIn } from "./allowlists.ts";
import { encodeAnswer, truncatedAnswer } from "./answer.ts";
import type { AnswerCache } from "./cache.ts";
import { cacheKey, relayed } from "./forwarded.ts";
import type { LookedUpNames } from "./looked-up.ts";
import {
  CLASS,
  isBad,
  MESSAGE_BYTES_MAX,
  parseQuery,
  type Query,
  RCODE,
  type Resource,
  rcodeOf,
  TYPE,
  UDP_BYTES_MAX,
  UDP_BYTES_MIN,
  u16,
} from "./message.ts";
import type { LookupLimits } from "./names.ts";
import { type Admission, admitted, QueryLimit } from "./query-limits.ts";
import { servicePort } from "./services.ts";
import type { Server } from "./upstream.ts";
import { IO_TIMEOUT_MS, serversKey, type UpstreamQueries } from "./upstream-queries.ts";
import { addressesOf, encodedFullName, findAddress, findHosts, type Host, type NetworkNames } from "./zone.ts";

/**
 * Docker's answers live for 600 seconds, so clients keep connecting to removed containers. Local answers take microseconds; 5 seconds are
 * enough to save programs a query for each connection.
 */
export const LOCAL_TTL_S = 5;
/** The same limit as Docker's. */
const UPSTREAM_MAX = 1024;

/** The records that the answer to one query is computed from. */
export interface View {
  readonly sandbox: Pick<SandboxRecord, "dns">;
  /** The sandbox's networks, in the order in which names are looked up on them. */
  readonly networks: readonly NetworkNames[];
  /** Whether the sandbox is cut off from the outside, where no server would answer. */
  readonly isClosed?: boolean;
  /** Reports whether a name that the networks lack exists nowhere else either. */
  readonly isReserved?: (name: string) => boolean;
  /** Gets each name that the networks have answered. */
  readonly onFound?: (name: string) => void;
}

export interface ResolverOptions {
  view(): View;
  /** A name may have servers of its own. Absent: those for most names. */
  servers(name?: string): readonly Server[];
  /** How long programs wait for an answer. */
  patienceMs(): number;
  readonly upstream: UpstreamQueries;
  readonly cache: AnswerCache;
  /** Gets the answers from other servers. */
  readonly lookedUp: Pick<LookedUpNames, "note">;
  /** What the sandbox can look up. Null or absent: everything. */
  limits?(): LookupLimits | null;
  /** This sandbox's share of the limit for all sandboxes. */
  readonly shared: Admission;
  /** A random whole number below `bound` that others can't predict. */
  random(bound: number): number;
}

/** Reports whether something on a network has the whole name, including its dots. It may also exist outside, unless Weft created it. */
const isWholeName = (networks: readonly NetworkNames[], name: string): boolean =>
  name.includes(".") && !name.startsWith("tasks.") && networks.some(({ hosts }) => hosts.get(name) !== undefined);

/** Types that lead to addresses. HTTPS and SVCB also contain some, or keys of the server there (RFC 9460). */
const OF_ADDRESSES: readonly number[] = [TYPE.A, TYPE.AAAA, TYPE.ANY, TYPE.SVCB, TYPE.HTTPS];

export const hasNdots = ({ dns }: View["sandbox"]): boolean => dns.options.some((option) => option.startsWith("ndots:"));

const OF_KEYS: readonly number[] = [TYPE.DS, TYPE.DNSKEY];

const SERVICE = /^_([^.]+)\._(tcp|udp|sctp)\.(.+)$/;

const sizeLimit = ({ edns }: Pick<Query, "edns">, overTcp: boolean): number =>
  overTcp ? MESSAGE_BYTES_MAX : Math.min(edns?.size ?? UDP_BYTES_MIN, UDP_BYTES_MAX);

export class Resolver {
  readonly #options: ResolverOptions;
  readonly #limit = new QueryLimit(UPSTREAM_MAX, IO_TIMEOUT_MS);

  constructor(options: ResolverOptions) {
    this.#options = options;
  }

  /** Returns null if the message gets no answer. Local names are answered immediately, others with a promise. */
  answer(bytes: Uint8Array, overTcp: boolean): Uint8Array | null | Promise<Uint8Array> {
    const query = parseQuery(bytes);
    if (query === null) return null;
    const limit = sizeLimit(query, overTcp);
    if (isBad(query)) return encodeAnswer(query, query.rcode, 0, [], [], limit);
    // A zone transfer consists of many messages, which a forwarder can't return as one answer.
    const refused = (query.class !== CLASS.IN && query.class !== CLASS.ANY) || query.type === TYPE.AXFR || query.type === TYPE.IXFR;
    if (refused) return encodeAnswer(query, RCODE.REFUSED, 0, [], [], limit);
    const limits = this.#options.limits?.() ?? null;
    const local = this.#local(query, limit);
    if (local !== null) return limits === null ? local : this.#opened(limits, query, local, true);
    const meaning = limits?.meaningOf?.(query.name) ?? "outside";
    if (meaning === "container") return blockedAnswer(query);
    if (meaning === "unknown") return encodeAnswer(query, RCODE.SERVFAIL, 0, [], [], limit);
    if (limits !== null && !limits.mayAsk(query.name, OF_KEYS.includes(query.type))) return blockedAnswer(query);
    const answer = this.#outside(query, overTcp, limit);
    if (limits === null) return answer;
    const isForgeable = this.#isForgeable;
    return answer.then((bytes) => {
      // A container may have got the name in the meantime. The program asks again.
      if (limits.meaningOf?.(query.name) === "container") return encodeAnswer(query, RCODE.SERVFAIL, 0, [], [], limit);
      if (u16(bytes, 6) > 0) limits.answered?.(query.name, OF_KEYS.includes(query.type));
      return isForgeable ? bytes : this.#opened(limits, query, bytes, false);
    });
  }

  /** Null: the query is for other servers. It opens nothing. */
  answerLocally(query: Query, overTcp: boolean): Uint8Array | null {
    return this.#local(query, sizeLimit(query, overTcp));
  }

  get #isForgeable(): boolean {
    return this.#options.servers().some((server) => server.isForgeable);
  }

  /**
   * Holds the answer back until the sandbox can reach its addresses. Programs would mistake a refused connection for a failure of the
   * server.
   */
  #opened(limits: LookupLimits, query: Query, answer: Uint8Array, isLocal: boolean): Uint8Array | Promise<Uint8Array> {
    const [addresses, targets] = [addressesIn(answer), isLocal ? [] : targetsIn(answer)];
    if (addresses.length + targets.length === 0) return answer;
    const failed = (): Uint8Array => encodeAnswer(query, RCODE.SERVFAIL, 0, [], [], MESSAGE_BYTES_MAX);
    return limits.open(query.name, addresses, isLocal, targets).then(() => answer, failed);
  }

  async #outside(query: Query, overTcp: boolean, limit: number): Promise<Uint8Array> {
    const answer = await this.#upstream(query, overTcp, limit);
    if (rcodeOf(answer) !== RCODE.NXDOMAIN || !isWholeName(this.#options.view().networks, query.name)) return answer;
    // "No such name" would also deny the addresses that the name has here.
    return encodeAnswer(query, RCODE.NOERROR, LOCAL_TTL_S, [], [], limit);
  }

  #local(query: Query, limit: number): Uint8Array | null {
    const { networks, sandbox, isClosed = false, isReserved, onFound } = this.#options.view();
    const { name, type } = query;
    const say = (answers: readonly Resource[], additional: readonly Resource[] = []): Uint8Array =>
      encodeAnswer(query, RCODE.NOERROR, LOCAL_TTL_S, answers, additional, limit);

    const found = findHosts(networks, name);
    if (found !== null) {
      onFound?.(name);
      if (!OF_ADDRESSES.includes(type) && !isClosed && isWholeName(networks, name)) return null;
      const wanted = (one: number): boolean => type === one || type === TYPE.ANY;
      return say([
        ...(wanted(TYPE.A) ? this.#shuffled(addressesOf(found, "ipv4")).map((data) => ({ type: TYPE.A, data })) : []),
        ...(wanted(TYPE.AAAA) ? this.#shuffled(addressesOf(found, "ipv6")).map((data) => ({ type: TYPE.AAAA, data })) : []),
      ]);
    }

    if (isReserved?.(name)) return encodeAnswer(query, RCODE.NXDOMAIN, 0, [], [], limit);

    if (name.endsWith(".arpa")) {
      const host = findAddress(networks, name);
      if (host === null) return null;
      const data = type === TYPE.PTR || type === TYPE.ANY ? encodedFullName(host) : null;
      return say(data === null ? [] : [{ type: TYPE.PTR, data }]);
    }

    const [, service, protocol, base] = SERVICE.exec(name) ?? [];
    if (service !== undefined && protocol !== undefined && base !== undefined) {
      const hosts = findHosts(networks, base)?.[0];
      if (hosts === undefined) return null;
      const [answers, additional] = type === TYPE.SRV || type === TYPE.ANY ? this.#services(service, protocol, hosts) : [[], []];
      return answers.length === 0 && !isClosed && isWholeName(networks, base) ? null : say(answers, additional);
    }

    // A sandbox with ndots completes single labels from its search list, and doesn't want them looked up as they are.
    const single = (type === TYPE.A || type === TYPE.AAAA) && !name.includes(".");
    if (single && hasNdots(sandbox)) return say([]);
    return null;
  }

  /**
   * SRV records (RFC 2782). A port given by number (`_8080._tcp.web`) is returned for all hosts with that name. For a service name
   * (`_http._tcp.web`), only hosts that publish or expose its port count.
   */
  #services(service: string, protocol: string, all: readonly Host[]): [Resource[], Resource[]] {
    const byNumber = /^[1-9]\d{0,4}$/.test(service);
    const port = byNumber ? Number(service) : (servicePort(service, protocol) ?? 0);
    if (port < 1 || port > 65535) return [[], []];
    const hosts = byNumber
      ? all
      : all.filter(({ serves }) => serves.some((one) => one.protocol === protocol && one.first <= port && port <= one.last));
    const answers: Resource[] = [];
    const additional: Resource[] = [];
    for (const host of this.#shuffled(hosts)) {
      const owner = encodedFullName(host);
      if (owner === null) continue;
      // Priority and weight are 0, so all hosts are equal.
      answers.push({ type: TYPE.SRV, data: Buffer.concat([Buffer.of(0, 0, 0, 0, port >>> 8, port & 0xff), owner]) });
      if (host.ipv4 !== null) additional.push({ owner, type: TYPE.A, data: host.ipv4 });
      if (host.ipv6 !== null) additional.push({ owner, type: TYPE.AAAA, data: host.ipv6 });
    }
    return [answers, additional];
  }

  async #upstream(query: Query, overTcp: boolean, limit: number): Promise<Uint8Array> {
    const servers = this.#options.servers(query.name);
    const fitted = (answer: Uint8Array): Uint8Array => (answer.length > limit ? truncatedAnswer(query) : answer);
    const failed = (rcode: number): Uint8Array => encodeAnswer(query, rcode, 0, [], [], limit);
    if (servers.length === 0) return failed(RCODE.SERVFAIL);
    const { upstream, cache, lookedUp } = this.#options;
    const key = `${serversKey(servers)} ${cacheKey(query)}`;
    const cached = cache.get(key, query);
    if (cached !== undefined) return fitted(cached);
    const ask = async (): Promise<{ readonly answer: Uint8Array | null }> => {
      const answer = await upstream.ask({ servers, query, overTcp, patienceMs: this.#options.patienceMs() });
      if (answer !== null) {
        cache.put(key, answer);
        if (!this.#isForgeable) lookedUp.note(query.name, answer);
      }
      return { answer };
    };
    // The protocol is part of the key, because answers over UDP may be truncated.
    const shared = () => upstream.shared(`${key} ${overTcp}`, () => admitted([this.#options.shared], ask));
    const outcome = await admitted([this.#limit], shared);
    if (outcome === null) return failed(RCODE.REFUSED);
    return outcome.answer === null ? failed(RCODE.SERVFAIL) : fitted(relayed(outcome.answer, query));
  }

  /** Spreads clients over several sandboxes with the same name. */
  #shuffled<T>(items: readonly T[]): readonly T[] {
    if (items.length < 2) return items;
    const shuffled = [...items];
    for (let last = shuffled.length - 1; last > 0; last--) {
      const other = this.#options.random(last + 1);
      [shuffled[last], shuffled[other]] = [shuffled[other]!, shuffled[last]!];
    }
    return shuffled;
  }
}
