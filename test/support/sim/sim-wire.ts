// The network between simulated hosts. It behaves as gRPC over TCP does: what is sent while a direction is cut arrives late, when the
// sender may have given up; a connection breaks if the cut lasts; and a call whose answer is lost was carried out nevertheless.
import { createHash, X509Certificate } from "node:crypto";
import { unavailable, WeftError } from "../../../src/base/errors.ts";
import type { Batch, ManagerLink } from "../../../src/cluster/protocol.ts";
import type { ClusterWire, Connection, ListenOptions, LocatingWire, ProbeWire, Reach, ReachRequest } from "../../../src/cluster/wire.ts";
import type { SocketAddress } from "../../../src/net/socket-address.ts";
import { fingerprint, PEER_NAMES } from "../../../src/trust/authority.ts";
import { holderIn, type Identity } from "../../../src/trust/credentials.ts";
import type { Random } from "../random.ts";
import type { SimClouds } from "./sim-clouds.ts";
import type { SimProcess } from "./sim-process.ts";
import type { SimTime } from "./sim-time.ts";

const ANSWER_MS = 10_000;
/** How long a host waits for a certificate at an address. */
const CERTIFICATE_MS = 2500;
const KEEPALIVE_MS = 5000;
/** How long a kernel tries to send data that a program left behind. */
const ORPHAN_MS = 60_000;

/** The prefix of the addresses of the hosts' second cards. */
export const SECOND_CARDS = "203.0.113.";

/** Where packets for an address arrive. */
export interface SimPath {
  readonly to: string;
  /** Their source address there. */
  readonly seen: string;
  /** Reports whether a NAT no longer passes them. */
  readonly isGone: () => boolean;
}

type Once = <T>(place: string, identity: (() => Identity) | null, ask: (server: Listening, seen: string) => Promise<T>) => Promise<T>;

interface Listening extends ListenOptions {
  readonly process: SimProcess;
}

const certificatesIn = (pem: string): X509Certificate[] =>
  (pem.match(/-+BEGIN CERTIFICATE-+[^-]+-+END CERTIFICATE-+/g) ?? []).map((one) => new X509Certificate(one));

const hostOf = (manager: string): string => manager.replace(/:\d+$/, "").replace(/^\[|\]$/g, "");

export class SimNetwork {
  readonly time: SimTime;
  readonly random: Random;
  readonly listening = new Map<string, Listening>();
  readonly #connections = new Set<SimConnection>();
  /** When blocked traffic can pass again, by "from to". */
  readonly #cuts = new Map<string, number>();
  readonly #fingerprints = new Map<string, string>();
  readonly #names = new Map<string, string>();
  readonly #trusted = new Map<string, boolean>();
  /** Additional delay of each message. */
  slowMs = 0;
  /** A connection breaks when it was cut for this long, or for up to twice as long. */
  keepaliveMs = KEEPALIVE_MS;
  /** Whether hosts probe each other. Without `clouds`, they use only datagrams. */
  hasProbes = false;
  /** Addresses that their hosts have lost. */
  readonly gone = new Set<string>();
  /** Whether other hosts accept connections on their second cards, and answer there. */
  hasOtherPath = false;
  /** Null: all hosts are on one link. */
  clouds: SimClouds | null = null;
  readonly #sockets = new Map<string, (datagram: Uint8Array, from: SocketAddress) => void>();

  constructor(time: SimTime, random: Random) {
    this.time = time;
    this.random = random;
  }

  cut(from: string, to: string, forMs: number): void {
    this.#cuts.set(`${from} ${to}`, this.time.nowMs + forMs);
  }

  mend(): void {
    this.#cuts.clear();
    this.slowMs = 0;
  }

  isCut(from: string, to: string): boolean {
    const isOtherPath = from.startsWith(SECOND_CARDS) || to.startsWith(SECOND_CARDS);
    if (this.gone.has(from) || this.gone.has(to) || (isOtherPath && !this.hasOtherPath)) return true;
    return (this.#cuts.get(`${from} ${to}`) ?? 0) > this.time.nowMs;
  }

  /** Resets a host's connections in both directions. Data that it has already sent still arrives. */
  reset(address: string): void {
    for (const connection of [...this.#connections]) if (connection.joins(address)) connection.break("connection reset");
  }

  /** Cached, because reading a certificate takes longer than everything else in a call here. */
  fingerprint(certificate: string): string {
    const known = this.#fingerprints.get(certificate) ?? fingerprint(certificate);
    this.#fingerprints.set(certificate, known);
    return known;
  }

  #namesIn(certificate: string): string {
    const known = this.#names.get(certificate) ?? new X509Certificate(certificate).subjectAltName ?? "";
    this.#names.set(certificate, known);
    return known;
  }

  /** Throws as TLS does if either side doesn't trust the other's certificate. */
  shake(client: Identity, server: Identity): void {
    if (!this.#trusts(client, server)) throw unavailable("the server's certificate is from another cluster");
    if (!this.#trusts(server, client)) throw new WeftError("PERMISSION_DENIED", "the client has no certificate of this cluster");
  }

  /** Follows the certificate chain sent by the other side: first its own certificate, then its issuers. */
  #trusts({ authority }: Identity, { certificate }: Identity): boolean {
    const question = authority + certificate;
    const known = this.#trusted.get(question);
    if (known !== undefined) return known;
    const trusted = certificatesIn(authority);
    const chain = certificatesIn(certificate);
    const end = chain.findIndex((one) => trusted.some(({ publicKey }) => one.verify(publicKey)));
    const isTrusted = end >= 0 && chain.slice(0, end).every((one, index) => one.verify(chain[index + 1]!.publicKey));
    this.#trusted.set(question, isTrusted);
    return isTrusted;
  }

  latencyMs(): number {
    return 0.1 + this.random.below(3) + this.random.below(this.slowMs + 1);
  }

  #path(from: string, to: string, isDatagram = false): SimPath {
    return this.clouds?.path(from, to, isDatagram) ?? { to, seen: from, isGone: () => false };
  }

  /** What hosts behind NATs need besides. The tests of ports at joining aren't simulated, only their result. */
  #locatingOf(
    clouds: SimClouds,
    address: string,
    once: Once,
  ): Required<Pick<ClusterWire, "locating" | "findReach">> & Pick<ProbeWire, "ping"> {
    const expect = (server: Listening, peer: string): void => {
      const name = peer === "manager" ? PEER_NAMES.manager : `${peer}.${PEER_NAMES.node}`;
      if (!this.#namesIn(server.identity().certificate).includes(name)) throw unavailable("another host answers there");
    };
    const locating: LocatingWire = {
      resolve: async (name) => [clouds.names.get(name) ?? []].flat(),
      answers: (place, identity, peer) =>
        Promise.race([
          once(place, identity, async (server) => expect(server, peer)).then(
            () => true,
            () => false,
          ),
          this.time.sleep(CERTIFICATE_MS).then(() => false),
        ]),
      locate: (place, identity, peer, request) =>
        once(place, identity, (server, seen) => {
          expect(server, peer);
          const { certificate } = identity();
          const caller = { fingerprint: this.fingerprint(certificate), node: holderIn(certificate).node, seen };
          return server.answers.locating!.locate(caller, request);
        }),
    };
    const findReach = ({ manager, port: clusterPort }: ReachRequest): Promise<Reach> =>
      once(manager, null, async ({ answers }, seen) => {
        const vm = clouds.vmOf(address);
        if (seen === vm.private) return { shut: [], isRoaming: false };
        const reached = clouds.names.get(hostOf(manager)) ?? hostOf(manager);
        await answers.locating!.reachedAt({ address: reached, clusterPort });
        const outside = vm.isOpen ? { public: { address: seen, clusterPort, espPort: 4500 } } : {};
        return { shut: [], isRoaming: true, location: { ...outside, isRemote: true }, place: `${reached}:${clusterPort}` };
      });
    const ping: ProbeWire["ping"] = (place, identity, node, asClone = false) =>
      once(place, identity, async (server, seen) => {
        expect(server, node);
        return asClone && server.answers.cloned?.(this.fingerprint(identity().certificate), seen) === true;
      });
    return { locating, findReach, ping };
  }

  /** Datagrams that can't pass are lost. */
  #probesOf(own: () => string, process: SimProcess): ProbeWire {
    const nobody = async (): Promise<never> => {
      throw unavailable("only datagrams pass here");
    };
    return {
      open: async (_, port, receive) => {
        const address = own();
        this.#sockets.set(address, (datagram, from) => process.isAlive && receive(datagram, from));
        return {
          send: (datagram, target) => {
            const { to, seen, isGone } = this.#path(address, target, true);
            if (isGone() || this.isCut(address, to)) return;
            this.time.after(this.latencyMs(), () => this.#sockets.get(to)?.(datagram, { address: seen, port }));
          },
          close: async () => void this.#sockets.delete(address),
        };
      },
      ping: nobody,
      sync: nobody,
    };
  }

  /** `own`: the host's current addresses. It connects to others from the first one. */
  wireOf(address: string, process: SimProcess, own = (): readonly string[] => [address]): ClusterWire {
    const keyOf = (one: string): string => (this.clouds === null ? one : address);
    const from = (): string => keyOf(own()[0]!);
    const connect = (manager: string, identity: (() => Identity) | null, session: string): SimConnection => {
      const connection = new SimConnection(this, process, from(), this.#path(from(), hostOf(manager)), identity, session);
      this.#connections.add(connection);
      connection.whenOver(() => this.#connections.delete(connection));
      return connection;
    };
    const once: Once = async (manager, identity, ask) => {
      const connection = connect(manager, null, "");
      try {
        return await connection.ask((server) => {
          if (identity !== null) this.shake(identity(), server.identity());
          return ask(server, connection.path.seen);
        });
      } finally {
        connection.close();
      }
    };
    const behindNat = this.clouds === null ? null : this.#locatingOf(this.clouds, address, once);
    return {
      ...(this.hasProbes ? { probes: { ...this.#probesOf(from, process), ...(behindNat && { ping: behindNat.ping }) } } : {}),
      ...(behindNat && { locating: behindNat.locating, findReach: behindNat.findReach }),
      listen: async (options) => {
        const missing = options.addresses.find((one) => !own().includes(one));
        if (missing !== undefined) throw unavailable(`${missing} is none of this host's addresses`);
        const listening = { ...options, process };
        const keys = options.addresses.map(keyOf);
        for (const one of keys) this.listening.set(one, listening);
        return {
          close: async () => {
            for (const one of keys) if (this.listening.get(one) === listening) this.listening.delete(one);
            if (process.isAlive) for (const one of keys) this.reset(one);
          },
        };
      },
      connect: async (manager, identity, session) => connect(manager, identity, session),
      standings: {
        ask: (place, identity) => once(place, identity, async ({ answers }) => answers.standing()),
        takeOver: async (place, identity, last) => {
          const print = this.fingerprint(identity().certificate);
          await once(place, identity, ({ answers }) => answers.takeOver(print, last));
        },
        announce: async (place, identity, places) => {
          const print = this.fingerprint(identity().certificate);
          await once(place, identity, async ({ answers }) => answers.announce(print, places));
        },
      },
      greet: ({ host }, hash) =>
        once(host, null, async ({ identity }) => {
          const { authority, certificate } = identity();
          const found = certificatesIn(authority).find(({ raw }) => createHash("sha256").update(raw).digest().equals(hash));
          if (found === undefined || !certificatesIn(certificate)[0]!.verify(found.publicKey))
            throw unavailable(`${host} is from another cluster`);
          return found.toString();
        }),
      enrol: (manager, _authority, request) =>
        once(manager, null, (server) => {
          const serving = server.manager();
          if (serving === null) throw unavailable("this host doesn't serve the cluster: ask another one");
          return serving.admit(request);
        }),
    };
  }
}

class SimConnection implements Connection {
  readonly path: SimPath;
  readonly #network: SimNetwork;
  readonly #client: SimProcess;
  readonly #from: string;
  readonly #to: string;
  readonly #identity: (() => Identity) | null;
  readonly #session: string;
  readonly #over = new AbortController();
  /** Called when the connection ends. */
  readonly #waiting = new Set<() => void>();
  /** When the last message in each direction arrives. Messages can't overtake each other. */
  readonly #lastMs = new Map<string, number>();

  constructor(network: SimNetwork, client: SimProcess, from: string, path: SimPath, identity: (() => Identity) | null, session: string) {
    this.#network = network;
    this.#client = client;
    this.#from = from;
    this.path = path;
    this.#to = path.to;
    this.#identity = identity;
    this.#session = session;
    this.#over.signal.addEventListener("abort", () => {
      for (const end of [...this.#waiting]) end();
    });
    this.#keepAlive(false);
  }

  joins(address: string): boolean {
    return this.#from === address || this.#to === address;
  }

  whenOver(run: () => void): void {
    this.#waiting.add(run);
  }

  break(reason: string): void {
    this.#over.abort(unavailable(`manager ${this.#to} can't be reached: ${reason}`));
  }

  close(): void {
    this.break("the connection was closed");
  }

  /** A stream has no deadline. */
  ask<T>(what: (server: Listening) => Promise<T>, isStream = false): Promise<T> {
    const { time } = this.#network;
    return new Promise<T>((done, fail) => {
      if (!this.#client.survives()) return;
      const { signal } = this.#over;
      const lost = (): void => reject(signal.reason);
      const resolve = (result: T): void => {
        this.#waiting.delete(lost);
        done(result);
      };
      const reject = (error: unknown): void => {
        this.#waiting.delete(lost);
        fail(error);
      };
      if (signal.aborted) return lost();
      this.#waiting.add(lost);
      if (!isStream) time.after(ANSWER_MS, () => reject(unavailable(`manager ${this.#to} hasn't answered for 10 s`)));
      this.#send(this.#from, this.#to, () => {
        const server = this.#network.listening.get(this.#to);
        const answer = (settle: () => void): void => {
          if (server === undefined || server.process.isAlive) this.#send(this.#to, this.#from, () => this.#client.isAlive && settle());
        };
        if (server === undefined) return answer(() => reject(unavailable(`${this.#to} refuses connections`)));
        if (!server.process.survives()) return;
        void (async () => await what(server))().then(
          (result) => answer(() => resolve(result)),
          (error) => answer(() => reject(error)),
        );
      });
    });
  }

  async *follow(request: Parameters<ManagerLink["follow"]>[0], signal: AbortSignal): AsyncGenerator<Batch, void, undefined> {
    const arrived: Batch[] = [];
    let wake = (): void => {};
    const ended = AbortSignal.any([signal, this.#over.signal]);
    let delivered = (): void => {};
    ended.addEventListener("abort", () => {
      delivered();
      wake();
    });
    let failure: Error | null = null;
    void this.ask(async (server) => {
      for await (const batch of this.#linkOf(server).follow(request, ended)) {
        await new Promise<void>((resolve) => {
          delivered = resolve;
          this.#send(this.#to, this.#from, () => {
            arrived.push(batch);
            wake();
            resolve();
          });
        });
      }
      throw unavailable(`${this.#to} closed the connection`);
    }, true).catch((error: Error) => {
      failure = error;
      wake();
    });
    for (;;) {
      while (arrived.length > 0) yield arrived.shift()!;
      if (signal.aborted) return;
      if (failure !== null) throw failure;
      if (this.#over.signal.aborted) throw this.#over.signal.reason;
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    }
  }

  describe: ManagerLink["describe"] = (host) => this.ask((server) => this.#linkOf(server).describe(host));
  claim: ManagerLink["claim"] = (claim) => this.ask((server) => this.#linkOf(server).claim(claim));
  release: ManagerLink["release"] = (addresses) => this.ask((server) => this.#linkOf(server).release(addresses));
  claimRanges: ManagerLink["claimRanges"] = (claim) => this.ask((server) => this.#linkOf(server).claimRanges(claim));
  releaseRanges: ManagerLink["releaseRanges"] = (ranges) => this.ask((server) => this.#linkOf(server).releaseRanges(ranges));
  publish: ManagerLink["publish"] = (publication) => this.ask((server) => this.#linkOf(server).publish(publication));
  reportDrain: ManagerLink["reportDrain"] = (drain) => this.ask((server) => this.#linkOf(server).reportDrain(drain));
  claimNetwork: ManagerLink["claimNetwork"] = (claim) => this.ask((server) => this.#linkOf(server).claimNetwork(claim));
  keepNetworks: ManagerLink["keepNetworks"] = (names) => this.ask((server) => this.#linkOf(server).keepNetworks(names));
  reportInUse: ManagerLink["reportInUse"] = (inUse) => this.ask((server) => this.#linkOf(server).reportInUse(inUse));
  endpoints: ManagerLink["endpoints"] = (networks) => this.ask((server) => this.#linkOf(server).endpoints(networks));
  countEndpoints: ManagerLink["countEndpoints"] = () => this.ask((server) => this.#linkOf(server).countEndpoints());
  leave: ManagerLink["leave"] = () => this.ask((server) => this.#linkOf(server).leave());
  changeNetwork: ManagerLink["changeNetwork"] = (change) => this.ask((server) => this.#linkOf(server).changeNetwork(change));
  createNetwork: ManagerLink["createNetwork"] = (network) => this.ask((server) => this.#linkOf(server).createNetwork(network));
  removeNetwork: ManagerLink["removeNetwork"] = (id) => this.ask((server) => this.#linkOf(server).removeNetwork(id));
  changeService: ManagerLink["changeService"] = (change) => this.ask((server) => this.#linkOf(server).changeService(change));
  changeProject: ManagerLink["changeProject"] = (change) => this.ask((server) => this.#linkOf(server).changeProject(change));
  changeRows: ManagerLink["changeRows"] = (changes) => this.ask((server) => this.#linkOf(server).changeRows(changes));
  doorKeys: ManagerLink["doorKeys"] = (keys) => this.ask((server) => this.#linkOf(server).doorKeys(keys));

  renew: ManagerLink["renew"] = (print) => this.ask((server) => this.#linkOf(server).renew(print));
  createToken: ManagerLink["createToken"] = (request) => this.ask((server) => this.#linkOf(server).createToken(request));
  removeToken: ManagerLink["removeToken"] = (reference) => this.ask((server) => this.#linkOf(server).removeToken(reference));
  updateNode: ManagerLink["updateNode"] = (id, update) => this.ask((server) => this.#linkOf(server).updateNode(id, update));
  removeNode: ManagerLink["removeNode"] = (id) => this.ask((server) => this.#linkOf(server).removeNode(id));

  #linkOf(server: Listening): ManagerLink {
    const manager = server.manager();
    if (manager === null) throw unavailable("this host doesn't serve the cluster: ask another one");
    this.#network.shake(this.#identity!(), server.identity());
    const { certificate } = this.#identity!();
    const print = this.#network.fingerprint(certificate);
    const node = manager.nodeOf(print, () => holderIn(certificate));
    if (node === null) throw manager.refusal(print);
    return manager.linkFor(node.id, this.#session, print);
  }

  /**
   * Retransmits what can't pass, like TCP: the interval doubles each time, and it continues even after the program has closed the
   * connection.
   */
  #send(from: string, to: string, arrive: () => void): void {
    const { time } = this.#network;
    const direction = `${from} ${to}`;
    const atMs = Math.max(this.#lastMs.get(direction) ?? 0, time.nowMs + this.#network.latencyMs());
    this.#lastMs.set(direction, atMs);
    const startedMs = time.nowMs;
    const attempt = (): void => {
      if (!this.path.isGone() && !this.#network.isCut(from, to)) arrive();
      else if (time.nowMs - startedMs < ORPHAN_MS) time.after(Math.max(200, time.nowMs - startedMs), attempt);
    };
    time.after(atMs - time.nowMs, attempt);
  }

  #keepAlive(wasSilent: boolean): void {
    this.#network.time.after(this.#network.keepaliveMs, () => {
      if (this.#over.signal.aborted) return;
      const isSilent = this.path.isGone() || this.#network.isCut(this.#from, this.#to) || this.#network.isCut(this.#to, this.#from);
      if (isSilent && wasSilent) this.break("it doesn't answer any longer");
      else this.#keepAlive(isSilent);
    });
  }
}
