// DNS for the machines of a portable daemon: the resolvers of src/dns, with queries that arrive as frames on their service interfaces.
// Queries by UDP need no stack, so they also work in a build without the TCP module.

import type { Socket } from "node:net";
import { systemClock } from "../../base/clock.ts";
import { type Job, job } from "../../base/jobs.ts";
import type { Logger } from "../../base/log.ts";
import type { Config } from "../../config/load.ts";
import { namesResolvConf } from "../../config/portable.ts";
import { Conversation } from "../../dns/conversation.ts";
import type { LookupLimits, NameRecords, NameService, WhereTo } from "../../dns/names.ts";
import { HostConf } from "../../dns/resolv-conf.ts";
import type { Resolver } from "../../dns/resolver.ts";
import { Resolvers } from "../../dns/resolvers.ts";
import { SystemConf } from "../../dns/system-conf.ts";
import { hostExchange } from "../../dns/transport.ts";
import type { ChangingHost } from "../../host/host-watch.ts";
import { datagramFrame } from "../../machines/frames.ts";
import { SERVICE } from "../../machines/lease.ts";
import { addressAt, packetOf, readDatagram, replyHeader, UDP } from "../../net/packets.ts";
import { SERVICE_IPV4, SERVICE_MAC, SERVICE_RESOLVER_IPV6 } from "../../net/service-addresses.ts";
import type { Id, SandboxRecord } from "../../records/records.ts";
import { readSystemDns } from "../../system/resolvers.ts";
import type { Accept } from "../../tcp/gateway.ts";
import { nics } from "../underlay/nics.ts";
import type { MemoryInterface } from "./interface.ts";
import type { MemoryNamespaces } from "./namespaces.ts";
import { type Handler, hasTcp } from "./sockets.ts";

const DNS_PORT = 53;
/** For each NIC, as on Linux. */
const CONNECTIONS_MAX = 128;
/** No event tells when the system's servers change, and each reading starts a program on macOS. */
const READ_SYSTEM_MS = 5000;

/** Returns the host's DNS servers: those in the user's own file, or else the system's. */
export async function hostConfOf(config: Config): Promise<HostConf> {
  if (readSystemDns === null || namesResolvConf(config)) return new HostConf(config.resolvConf);
  const conf = new SystemConf(config.resolvConf, readSystemDns);
  // The job that follows changes tries again, and reports failures.
  await conf.refresh().catch(() => {});
  return conf;
}

/** Accepts DNS over TCP, and refuses other connections. */
function tcpHandler(service: MemoryInterface, resolver: Resolver): Handler {
  let count = 0;
  const accept: Accept = (socket) => {
    socket.once("close", () => count--);
    // It behaves as Node's socket does.
    new Conversation(
      socket as unknown as Socket,
      (question) => resolver.answer(question, true),
      () => {},
    );
  };
  return {
    wants: (frame) => !service.isForOthers(frame) && packetOf(frame)?.protocol !== UDP,
    async connection({ destination: { address, port } }) {
      if (port !== DNS_PORT || ![SERVICE_IPV4, SERVICE_RESOLVER_IPV6].includes(address)) return null;
      if (count === CONNECTIONS_MAX) {
        service.sockets.connections?.noteRefusal(
          "EMFILE",
          `too many connections for DNS: ${CONNECTIONS_MAX} may be open at a time`,
          "close some",
        );
        return null;
      }
      count++;
      return accept;
    },
    datagram() {},
  };
}

export class PortableNames implements NameService {
  readonly #namespaces: MemoryNamespaces;
  readonly #log: Logger;
  readonly #hostConf: HostConf;
  readonly #resolvers: Resolvers;
  /** What ends the service, by sandbox. */
  readonly #served = new Map<Id, () => void>();
  #records!: NameRecords;
  #checks: Job | undefined;
  #readings: Job | undefined;
  #limits: (id: Id) => LookupLimits | null = () => null;
  #onFlush = (): void => {};
  #onHostSearch = async (): Promise<void> => {};

  constructor(namespaces: MemoryNamespaces, hostConf: HostConf, log: Logger) {
    this.#namespaces = namespaces;
    this.#log = log;
    this.#hostConf = hostConf;
    this.#resolvers = new Resolvers({
      // Only a machine on internal networks asks from its own namespace, and no server is reached from there.
      exchange: (server, ...query) =>
        server.namespacePath === null ? hostExchange(server, ...query) : Promise.reject(new Error("the network is internal")),
      clock: systemClock,
      warn: (message, fields) => log.warn(fields, message),
      hostConf: this.#hostConf,
      hostAddresses: () => [],
      records: () => this.#records,
      limits: (id) => this.#limits(id),
      engineView: () => undefined,
    });
  }

  /** Call this before the first `open`. Another network may give other answers, even if its server has the same address. */
  follow(records: NameRecords, host: ChangingHost): void {
    this.#records = records;
    const read = (): string => this.#hostConf.text + JSON.stringify(nics());
    let before = read();
    const compare = async (): Promise<void> => {
      const now = read();
      if (now === before) return;
      before = now;
      this.flush();
      await this.#onHostSearch();
    };
    const conf = this.#hostConf;
    if (conf instanceof SystemConf) this.#readings = job("system-dns", () => conf.refresh().then(compare), { everyMs: READ_SYSTEM_MS });
    this.#checks = host.follow(["resolver", "addresses"], "resolv-conf", async () => {
      this.#readings?.cause();
      await compare();
    });
  }

  limitBy(limits: (id: Id) => LookupLimits | null): void {
    this.#limits = limits;
  }

  onFlush(flushed: () => void): void {
    this.#onFlush = flushed;
  }

  onHostSearch(changed: () => Promise<void>): void {
    this.#onHostSearch = changed;
  }

  /** Clears the cache of answers, and returns how many there were. */
  flush(): number {
    const count = this.#resolvers.flush();
    this.#onFlush();
    return count;
  }

  async open({ id, namespacePath }: SandboxRecord): Promise<void> {
    this.#served.get(id)?.();
    const resolver = this.#resolvers.of(id);
    const services = this.#namespaces.interfacesIn(namespacePath).filter(({ mac }) => mac === SERVICE_MAC);
    const ends = services.map((service) => {
      if (hasTcp()) service.sockets.handler ??= tcpHandler(service, resolver);
      const listener = (frame: Buffer): void => {
        if (service.isForOthers(frame)) return;
        this.#answer(id, resolver, service, frame).catch((error: Error) => this.#log.debug({ err: error }, "cannot answer a DNS query"));
      };
      service.listeners.add(listener);
      return () => service.listeners.delete(listener);
    });
    this.#served.set(id, () => {
      for (const end of ends) end();
    });
  }

  async #answer(id: Id, resolver: Resolver, service: MemoryInterface, frame: Buffer): Promise<void> {
    const packet = packetOf(frame);
    if (packet === undefined || ![SERVICE.ipv4, SERVICE.resolverIpv6].some((own) => own.equals(addressAt(packet, "destination")))) return;
    const query = readDatagram(packet, DNS_PORT);
    if (query === undefined || this.#records.sandbox(id) === undefined) return;
    const answer = await resolver.answer(query, false);
    const back = { ...replyHeader(packet, UDP), mac: frame.subarray(6, 12) };
    if (answer !== null) service.transmit(datagramFrame(back, DNS_PORT, packet.payload.readUInt16BE(0), answer));
  }

  refresh(sandbox: SandboxRecord): Promise<void> {
    return this.open(sandbox);
  }

  async close({ id }: SandboxRecord): Promise<void> {
    this.#served.get(id)?.();
    this.#served.delete(id);
  }

  /** A machine has no files here, so this reports whether it is served. */
  hasFiles(id: Id): boolean {
    return this.#served.has(id);
  }

  async prune(): Promise<void> {}

  /** For a program in this process, which needs no frames to ask. */
  resolverOf(id: Id): Resolver {
    return this.#resolvers.of(id);
  }

  isRestricted(id: Id): boolean {
    return this.#resolvers.isRestricted(id);
  }

  meansContainer(id: Id, name: string): boolean {
    return this.#resolvers.meansContainer(id, name);
  }

  addressesOf(id: Id, name: string): string[] {
    return this.#resolvers.addressesOf(id, name);
  }

  lookUp(id: Id, names: readonly string[]): Promise<void> {
    return this.#resolvers.lookUp(id, names);
  }

  whereTo(id: Id, question: WhereTo): ReturnType<Resolvers["whereTo"]> {
    return this.#resolvers.whereTo(id, question);
  }

  namesOf(address: string): readonly string[] {
    return this.#resolvers.lookedUp.of(address);
  }

  searchOf(id: Id): readonly string[] {
    return this.#resolvers.searchOf(id);
  }

  hostSearch(): readonly string[] {
    return this.#hostConf.current.search;
  }

  async stop(): Promise<void> {
    await this.#checks?.end();
    await this.#readings?.end();
  }
}
