// Keeps this host's part of the front door in line with the domains of services. Each round looks at things as they are, and not at what
// caused it, so rounds can be repeated at any time.
//
//   services with domains ─> the service `door`   by one manager
//                         ─> this host's door     by each host that may run one (door.ts)
//                         ─> certificates         by the issuer (issuer.ts), in rounds of its own, because an authority takes its time
//
// The front door belongs to the cluster. Only a host that had domains on its own networks before it entered the cluster keeps its own.
import { join } from "node:path";
import { systemTimers } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import { type Repeated, repeat } from "../base/repeat.ts";
import { Rounds } from "../base/rounds.ts";
import type { Cluster } from "../cluster/cluster.ts";
import { CERTIFICATE_PREFIX, SECRET_PREFIX } from "../cluster/rows.ts";
import type { Config } from "../config/load.ts";
import type { CnmController } from "../controller/controller.ts";
import type { ControllerEvent } from "../controller/types.ts";
import type { Connector } from "../netns/health-probe.ts";
import type { ProgramHost } from "../netns/programs.ts";
import { HTTP_PORT, HTTPS_PORT, hasDomains } from "../records/domains.ts";
import { isDoor, mayBeDoor } from "../records/doors.ts";
import type { ServiceRecord } from "../records/records.ts";
import { order } from "./acme.ts";
import { noteApart } from "./apart.ts";
import { type Caddy, isUsable, type User, userWith } from "./caddy.ts";
import { Certificates, type Held, type Pair } from "./certificates.ts";
import { doorConfig } from "./config.ts";
import { Door, type WantedDoor } from "./door.ts";
import { CaddyFinder } from "./find-caddy.ts";
import { placeholderOf } from "./handshakes.ts";
import type { HostRows } from "./host-rows.ts";
import { clusterHosts, type DoorHostView, issuerOf, lackOfCaddy, loneHost, serviceManagerOf } from "./hosts.ts";
import { Issuer, needsChallenge } from "./issuer.ts";
import { KeyCopies } from "./key-copies.ts";
import { Reports } from "./reports.ts";
import { type Sites, sitesOf } from "./sites.ts";
import { type Asked, TlsMembers } from "./tls-members.ts";
import { privateVisitors, trustsLoopback } from "./visitors.ts";
import { Visits } from "./visits.ts";

/** For what has no event: a new Caddy, the end of a certificate, something to try again. */
const ROUND_MS = 5000;
const RETRY_MS = 1000;

export interface ReconcilerOptions {
  readonly config: Pick<Config, "stateDir" | "socket" | "nodeName" | "door" | "acme">;
  readonly controller: Pick<CnmController, "doors" | "sandboxes" | "services" | "events" | "warnings" | "clusterHost">;
  readonly cluster: Pick<
    Cluster,
    "self" | "nodes" | "doorRows" | "hostChanged" | "membersChanged" | "endpointsOf" | "services" | "isConnected"
  >;
  readonly programs: Pick<ProgramHost, "kill">;
  readonly native: Connector;
  readonly own: HostRows;
  readonly nameServers: () => readonly string[];
  readonly log: Logger;
}

type Part = "caddy" | "sharing" | "service" | "door" | "keys" | "issuer" | "report";

const ERRORS: Readonly<Record<Part, string>> = {
  caddy: "this host can't run a front door",
  sharing: "this host's certificates can't be given to the cluster",
  service: "the front door can't be set up",
  door: "this host's front door has a problem",
  keys: "this host's front door lacks certificates",
  issuer: "certificates can't be stored",
  report: "other hosts can't be told whether this host's members answer the front door",
};

export class Reconciler {
  /** Null: this host has none. */
  caddy: Caddy | null = null;
  readonly user: User;
  readonly tlsMembers: TlsMembers;
  readonly reports: Reports;
  readonly #options: ReconcilerOptions;
  readonly #finder: CaddyFinder;
  readonly #door: Door;
  readonly #issuer: Issuer;
  readonly #copies: KeyCopies;
  readonly #visits = new Visits();
  readonly #ending = new AbortController();
  readonly #errors = new Map<Part, string>();
  readonly #rounds = new Rounds(() => this.#round());
  readonly #issuerRounds = new Rounds(() => this.#attempt("issuer", () => this.#issuerRound()));
  readonly #reportRounds = new Rounds(() => this.#attempt("report", async () => this.#report()));
  #cancelReport = (): void => {};
  #ticks: Repeated | null = null;
  #cancelIssuer = (): void => {};
  #isInUse = true;

  constructor(options: ReconcilerOptions) {
    const { config, own, cluster, nameServers, log } = options;
    const { stateDir, socket, acme } = config;
    this.#options = options;
    this.user = userWith(config.door.uid);
    this.#finder = new CaddyFinder(config.door.caddy);
    this.#door = new Door({ ...options, stateDir, socket, user: this.user, changed: () => void this.follow() });
    this.tlsMembers = new TlsMembers(options.native);
    this.reports = new Reports(options.controller);
    this.#copies = new KeyCopies(own, cluster.doorRows);
    const ordering = { ...acme, user: this.user, folder: join(stateDir, "clerk"), signal: this.#ending.signal };
    this.#issuer = new Issuer({
      ...{ log, directory: acme.directory, endings: acme.endings, nowMs: Date.now, certificates: () => this.certificates() },
      whyUnreachable: async (name, thumbprint) => {
        // Node's modules for DNS and HTTPS would delay each start.
        const { whyUnreachable } = await import("./reach.ts");
        const hosts = this.hosts().map((host) => (host.isSelf ? { ...host, firewall: options.controller.doors.firewall() } : host));
        return acme.check ? await whyUnreachable(name, thumbprint, { nameServers: nameServers(), hosts }) : null;
      },
      askWindow: async (certificate) => await (await import("./renewal-info.ts")).askWindow(certificate, ordering),
      order: (names, accountKey, take) => order(names, { ...ordering, caddy: this.caddy!, accountKey }, take),
    });
  }

  start(): void {
    const { cluster, own, log } = this.#options;
    const failed = (error: Error): void => log.error({ err: error }, "cannot update the domains of services");
    this.#ticks = repeat(() => this.follow(), ROUND_MS, failed);
    cluster.doorRows.follow(() => void this.follow());
    own.onChange = () => void this.follow();
    void this.#followEvents();
  }

  /** The doors go on. */
  async end(): Promise<void> {
    this.#ending.abort();
    await Promise.all([this.#rounds.end(), this.#issuerRounds.end(), this.#reportRounds.end(), this.#ticks?.end()]);
  }

  /** Resolves after a round that began after this call. Failures become `errors`. */
  follow(): Promise<void> {
    return this.#rounds.next();
  }

  /** Runs `work` between two rounds. */
  between<T>(work: () => Promise<T>): Promise<T> {
    return this.#rounds.between(work);
  }

  /** Makes the issuer look at all names at once, if it is on this host. */
  hurry(): void {
    this.#issuer.lookAgain();
  }

  /** Without the one that `lackOfCaddy` gives as the reason why domains are closed. */
  get errors(): readonly string[] {
    const lack = this.#errors.has("caddy") && this.names().size > 0 ? lackOfCaddy(this.hosts()) : null;
    return [...this.#errors.values()].filter((text) => text !== lack);
  }

  /** Whether the front door is the cluster's. */
  get isShared(): boolean {
    const { cluster, controller } = this.#options;
    return cluster.self !== null && controller.doors.servicesWithDomains().every((service) => service.cluster);
  }

  /** Whether this is a worker that only passes visitors on. The cluster's domains depend on managers, and on hosts with its doors. */
  get mayLeaveClustersDoor(): boolean {
    const { cluster } = this.#options;
    return cluster.self?.isManager === false && cluster.nodes().some(({ isSelf, node }) => isSelf && !mayBeDoor(node));
  }

  /** Why this host's door isn't on any network of the service. Null: it is, or no reason is known. */
  whyNotJoined({ id }: ServiceRecord): string | null {
    const { doors } = this.#options.controller;
    const error = this.#errors.get("door");
    if (error === undefined || doors.sandboxes().length === 0) return null;
    const { joined } = this.#door;
    return doors.addressesOfService(id).some(({ network }) => joined.has(network.id)) ? null : error;
  }

  hosts(isShared = this.isShared): DoorHostView[] {
    const { cluster, config } = this.#options;
    const hosts = isShared ? clusterHosts(cluster.nodes(), this.caddy?.version) : [loneHost(config.nodeName, this.caddy?.version)];
    // A copy would read a lone host's addresses.
    return hosts.map((host) => (host.isSelf ? Object.assign(host, { caddyError: this.#errors.get("caddy") }) : host));
  }

  certificates(): Certificates {
    return new Certificates(this.isShared ? this.#options.cluster.doorRows : this.#options.own);
  }

  names(): Set<string> {
    return new Set(this.#options.controller.doors.servicesWithDomains().flatMap(({ domains = [] }) => domains.map(({ name }) => name)));
  }

  async lookForCaddy(): Promise<void> {
    const before = this.caddy?.version;
    const search = this.#finder.find();
    await this.#attempt("caddy", async () => void (await search));
    this.caddy = await search.catch(() => null);
    if (this.caddy?.version !== before) this.#options.cluster.hostChanged();
  }

  async #followEvents(): Promise<void> {
    const { events, doors } = this.#options.controller;
    const { signal } = this.#ending;
    const matters = ({ type, attributes }: ControllerEvent): boolean => {
      if (type !== "member") return type === "service" || (type === "node" && doors.service() !== null);
      const service = doors.serviceNamed(attributes.service ?? "");
      return service !== null && (isDoor(service) || hasDomains(service));
    };
    while (!signal.aborted) {
      try {
        for await (const batch of events.follow(undefined, signal)) {
          if (!batch.events.some(matters)) continue;
          for (const { type, action, attributes } of batch.events)
            if (type === "member" && action === "asleep") this.#noteSleep(doors.serviceNamed(attributes.service ?? ""), true);
          // A round may be waiting for Caddy.
          void this.#reportRounds.next();
          void this.follow();
        }
      } catch {
        // So many events came at once that some are lost.
        void this.follow();
      }
    }
  }

  async #attempt(part: Part, work: () => Promise<void>): Promise<void> {
    try {
      await work();
      this.#errors.delete(part);
    } catch (error) {
      if (this.#ending.signal.aborted) return;
      const text = `${ERRORS[part]}: ${(error as Error).message}`;
      const isNew = this.#errors.get(part) !== text;
      this.#errors.set(part, text);
      if (!isNew) return;
      this.#options.log.warn(text);
      systemTimers.after(RETRY_MS, () => void this.follow());
    }
  }

  async #round(): Promise<void> {
    await this.lookForCaddy();
    await this.#attempt("sharing", () => this.#shareRows());
    const wasInUse = this.#isInUse;
    this.#isInUse = this.#options.controller.doors.isInUse();
    // One more round removes what remains of the last door.
    if (!wasInUse && !this.#isInUse && this.#errors.size === 0) return;
    await this.#attempt("service", () => this.#keepService());
    void this.#issuerRounds.next();
    this.#askMembers();
    for (const service of this.#readVisits()) this.#noteSleep(service, false);
    await this.#attempt("door", async () => await this.#door.keep(await this.#wantedDoor()));
    void this.#reportRounds.next();
    // The network can only be removed when the doors have left it.
    if (this.names().size === 0) await this.#attempt("service", () => this.#keepService());
  }

  /** The visitors of a service that sleeps, at this host's doors. `first`: since it last fell asleep. */
  visitors({ name, sleep }: ServiceRecord): ReturnType<Visits["of"]> & { readonly ownDoors: readonly string[] } {
    if (sleep !== undefined) this.#readVisits();
    const visits = this.#visits.of(name);
    return { ...visits, ownDoors: visits.first === "" ? [] : this.#options.controller.doors.sandboxes().map((door) => door.name) };
  }

  /** Returns the services that have domains and may sleep. */
  #readVisits(): ServiceRecord[] {
    const sleepy = this.#options.controller.doors.servicesWithDomains().filter(({ sleep }) => sleep !== undefined);
    this.#visits.read(
      sleepy.length === 0 ? [] : this.#door.folders,
      sleepy.map(({ name }) => name),
    );
    return sleepy;
  }

  #noteSleep(service: ServiceRecord | null, isNew: boolean): void {
    const members = service === null ? [] : this.#options.controller.services.members(service);
    if (members.some(({ state }) => state === "asleep") && !members.some(({ state }) => state === "serving"))
      this.#visits.asleep(service!.name, Date.now(), isNew);
  }

  #report(): void {
    const { cluster } = this.#options;
    if (cluster.self === null) return;
    const { hasChanged, againMs } = this.reports.look(performance.now());
    if (hasChanged) cluster.membersChanged();
    this.#cancelReport();
    if (againMs < ROUND_MS) this.#cancelReport = systemTimers.after(againMs, () => void this.#reportRounds.next());
  }

  #askMembers(): void {
    const { doors, services, sandboxes } = this.#options.controller;
    const membersOf = (service: ServiceRecord): Asked[] =>
      services
        .members(service)
        .filter(({ isHere, laptop }) => isHere && laptop === undefined)
        .map(({ sandbox: { id, name }, state, addresses: [first = ""] }) => ({
          ...{ id, name, namespacePath: sandboxes.inspect(id).sandbox.namespacePath, isServing: state === "serving" },
          address: state === "asleep" || state === "ended" ? "" : first,
        }));
    this.tlsMembers.follow(doors.servicesWithDomains().map((service) => [service, membersOf(service)]));
  }

  /**
   * A manager keeps its certificates, and the authority that browsers already trust, when its door becomes the cluster's or its own again.
   * Both happen during the redeployment of a project on a bridge.
   */
  async #shareRows(): Promise<void> {
    const { own, cluster, controller } = this.#options;
    const apart = controller.doors.servicesWithDomains().flatMap((service) => (service.cluster ? [] : service.name));
    if (cluster.self !== null && cluster.isConnected) await noteApart(cluster.doorRows, cluster.self.id, apart);
    const hasOwn = own.list(CERTIFICATE_PREFIX).size > 0;
    if (hasOwn !== this.isShared || !cluster.doorRows.mayChange) return;
    const [shared, local] = [new Certificates(cluster.doorRows), new Certificates(own)];
    if (!hasOwn) return await local.commit(local.adopt(shared));
    await shared.commit(shared.adopt(local));
    await own.replace(SECRET_PREFIX, new Map());
    await own.replace(CERTIFICATE_PREFIX, new Map());
  }

  async #keepService(): Promise<void> {
    const { controller, cluster, config } = this.#options;
    const { doors } = controller;
    const { isShared } = this;
    const isWanted = this.names().size > 0;
    if (isShared || !isWanted) {
      const hadOwn = doors.service()?.cluster === false;
      if (hadOwn) {
        await doors.closeService(false);
        await this.#door.keep(null);
      }
      await doors.closeService(false);
      // This host takes the cluster's door now, if there is one. That may wait for this round.
      if (hadOwn && cluster.self !== null) void controller.clusterHost.follow();
    }
    if (!isShared && this.mayLeaveClustersDoor) await doors.leaveClusters();
    if (isShared && !(cluster.isConnected && serviceManagerOf(this.hosts())?.isSelf)) return;
    // A host that comes back takes the cluster's services one by one, and may have the door before any domain.
    const isWantedElsewhere = isShared && (cluster.services()?.some(({ service }) => hasDomains(service)) ?? true);
    if (!isWanted && !isWantedElsewhere) await doors.closeService(isShared);
    else if (isWantedElsewhere || !isShared) await doors.openService(isShared, config.door);
  }

  async #wantedDoor(): Promise<WantedDoor | null> {
    const { controller, config } = this.#options;
    const service = controller.doors.service();
    const names = [...this.names()];
    const self = service === null || names.length === 0 ? undefined : this.hosts().find(({ isSelf }) => isSelf);
    if (service === null || !self?.mayBeDoor) {
      if (names.length === 0 || self !== undefined) await this.#copies.follow([]);
      this.#errors.delete("keys");
      return null;
    }
    const rows = this.certificates();
    const held = [...new Set(names.flatMap((name) => rows.forName(name) ?? []))];
    const pairs = await this.#pairsOf(held, rows, self);
    // A new door would take visitors from others that have certificates for them.
    if (pairs.size === 0 && this.#errors.has("keys") && controller.doors.sandboxes().length === 0) return null;
    const sites = sitesOf(controller.doors, this.#door.joined, config.door.private);
    const thumbprint = rows.publicPart("account");
    const shown = new Map<string, string[]>();
    for (const name of names) shown.set(rows.forName(name)?.id ?? "", [...(shown.get(rows.forName(name)?.id ?? "") ?? []), name]);
    const certificates = held.flatMap(({ id, names }) => (pairs.has(id) ? { ...pairs.get(id)!, id, names, shownFor: shown.get(id)! } : []));
    const atDoor = trustsLoopback(config.door.trust) ? controller.doors.attached().atDoor : null;
    // In a cluster, the host's programs get its own address, because the door may be on another host.
    const trust = [...config.door.trust, ...(atDoor === null ? [] : [...atDoor, ...(this.isShared ? self.addresses : [])])];
    const hostPort = (port: number): number => service.ports.find((one) => one.protocol === "tcp" && one.port === port)?.hostPort ?? port;
    const settings = {
      ...(trust.length > 0 && { placeholder: await placeholderOf(this.#options.own) }),
      ports: [hostPort(HTTP_PORT), hostPort(HTTPS_PORT)] as const,
      ...{ ...sites, certificates, trust, insiders: this.#insiders(service, sites) },
      hasHttp3: service.ports.some(({ protocol }) => protocol === "udp"),
      ready: new Set(names.filter((name) => pairs.has(rows.forName(name)?.id ?? ""))),
      challenge: thumbprint === null ? null : { thumbprint, names: names.filter((name) => needsChallenge(name, rows.forName(name))) },
    };
    return {
      ...sites,
      service,
      hostName: self.name,
      caddy: isUsable(this.caddy?.version) ? this.caddy : null,
      config: doorConfig(settings),
    };
  }

  /** Visitors may come through any host of the cluster, so the surroundings of all count. */
  #insiders(door: ServiceRecord, { networks }: Sites): string[] {
    const { controller, cluster, config } = this.#options;
    const here = controller.doors.attached();
    const nodes = this.isShared ? cluster.nodes().map(({ node }) => node) : [];
    const joined = [...networks, ...controller.doors.addressesOfService(door.id).map(({ network }) => network)];
    const subnets = joined.flatMap(({ ipam }) => ipam.map(({ subnet }) => subnet));
    return privateVisitors(config.door.private, {
      attached: [...here.subnets, ...nodes.flatMap(({ attached = [] }) => attached)],
      own: [...here.addresses, ...nodes.flatMap(({ addresses }) => addresses), ...subnets, ...config.door.trust],
    });
  }

  /** By the ids of the certificates. */
  async #pairsOf(wanted: readonly Held[], rows: Certificates, self: DoorHostView): Promise<Map<string, Pair>> {
    // A worker that has just been promoted can't open secrets yet, and a new authority's key reaches a manager a moment late.
    const unread = wanted.filter((one) => !self.isManager || rows.pairOf(one) === null);
    await this.#attempt("keys", () => this.#copies.follow(this.isShared ? unread : []));
    const pairs = wanted.map((one) => [one.id, rows.pairOf(one) ?? this.#copies.pairOf(one)] as const);
    return new Map(pairs.flatMap(([id, pair]) => (pair === null ? [] : [[id, pair] as const])));
  }

  async #issuerRound(): Promise<void> {
    const { cluster } = this.#options;
    if (this.names().size === 0 || !isUsable(this.caddy?.version) || !issuerOf(this.hosts())?.isSelf) return;
    if (this.isShared && !(cluster.isConnected && cluster.doorRows.mayChange)) return;
    const nextMs = await this.#issuer.work(this.names());
    this.#cancelIssuer();
    if (nextMs < ROUND_MS) this.#cancelIssuer = systemTimers.after(nextMs, () => void this.#issuerRounds.next());
  }
}
