// Keeps this host's part of the front door in line with the domains of services. Each round looks at things as they are, and not at what
// caused it, so rounds can be repeated at any time.
//
//   services with domains ─> the service `door`   by one manager
//                         ─> this host's door     by each host that may run one (door.ts)
//                         ─> certificates         by the issuer (issuer.ts), in rounds of its own, because an authority takes its time
//
// All of that exists twice: for the cluster's networks, and for this host's own (kinds.ts).
import { isDeepStrictEqual } from "node:util";
import { systemClock, systemTimers } from "../base/clock.ts";
import { orNull } from "../base/errors.ts";
import { announceChange, onAnyChange } from "../base/generation.ts";
import { type Job, job } from "../base/jobs.ts";
import type { Logger } from "../base/log.ts";
import { render } from "../base/phrase.ts";
import { SerialQueue } from "../base/serial-queue.ts";
import { onAbort } from "../base/waiting.ts";
import type { Cluster } from "../cluster/cluster.ts";
import type { DoorRows } from "../cluster/door-rows.ts";
import type { Config } from "../config/load.ts";
import type { CnmController } from "../controller/controller.ts";
import type { ControllerEvent, Dialled } from "../controller/types.ts";
import { type Diagnostic, diagnostic } from "../diagnostics/diagnostic.ts";
import { isWildcard } from "../net/domain.ts";
import type { Connector } from "../netns/health-probe.ts";
import type { ProgramHost } from "../netns/programs.ts";
import { hasDomains, isOfNamesakes } from "../records/domains.ts";
import { isDoor, mayBeDoor } from "../records/doors.ts";
import type { ServiceRecord } from "../records/records.ts";
import { type FileSources, keepCertificateFiles } from "./certificates/certificate-files.ts";
import { ChallengeFiles } from "./certificates/challenge-files.ts";
import { Issuer } from "./certificates/issuer.ts";
import { KeyCopies } from "./certificates/key-copies.ts";
import { Certificates, type Pair } from "./certificates/rows.ts";
import { replaceStolenCopies, stolenUse } from "./certificates/stolen.ts";
import { type Answers, accountFor, answersOf, guestAccounts, isClustersTurn, namesServedBy } from "./cluster/accounts.ts";
import { Brought } from "./cluster/brought.ts";
import { HostReports } from "./cluster/host-reports.ts";
import { clusterHosts, type DoorHostView, issuerOf, lackOfCaddy, loneHost, serviceManagerOf } from "./cluster/hosts.ts";
import { DomainKinds } from "./cluster/kinds.ts";
import { shareCertificates } from "./cluster/sharing.ts";
import { leadElsewhere } from "./cluster/unvisited.ts";
import { Door, type DoorOptions, type WantedDoor } from "./door.ts";
import type { HostRows } from "./host-rows.ts";
import { authorityFor } from "./orders.ts";
import { type Caddy, isUsable, type User, userWith } from "./process/caddy.ts";
import { CaddyFinder } from "./process/find-caddy.ts";
import { Guesses } from "./routes/guesses.ts";
import { HiddenClients } from "./routes/hidden-clients.ts";
import { hasLoopback } from "./routes/visitors.ts";
import { Visits } from "./routes/visits.ts";
import { type Asked, MemberProtocols } from "./status/member-protocols.ts";
import { Reports } from "./status/reports.ts";
import { Targets } from "./status/targets.ts";
import { hostAddresses, wantedDoor } from "./wanted.ts";

/** For what has no event: a new Caddy, the end of a certificate, something to try again. */
const ROUND_MS = 5000;
const RETRY_MS = 1000;
/** While nothing changes, a round with more domains than this only does what is due. Whole rounds then get rarer as they get longer. */
const DOMAINS_PER_ROUND = 4;

export interface ReconcilerOptions {
  readonly config: Pick<Config, "stateDir" | "socket" | "nodeName" | "door" | "acme">;
  readonly controller: Pick<CnmController, "doors" | "sandboxes" | "services" | "events" | "warnings" | "clusterHost">;
  readonly cluster: Pick<
    Cluster,
    | "self"
    | "nodes"
    | "doorRows"
    | "hostChanged"
    | "membersChanged"
    | "endpointsOf"
    | "hasLeftAddresses"
    | "distances"
    | "services"
    | "isConnected"
  >;
  readonly programs: Pick<ProgramHost, "kill">;
  readonly native: Connector & DoorOptions["native"];
  readonly own: HostRows;
  readonly nameServers: () => readonly string[];
  /** Without root: the addresses with which the host's programs arrive in the daemon's namespace. */
  readonly outerAddresses?: () => readonly string[];
  readonly log: Logger;
  /** Replaces PACKAGED_CADDY_PATH. */
  readonly packagedCaddy?: string;
}

type Part = "caddy" | "sharing" | "service" | "door" | "addresses" | "challenges" | "keys" | "issuer" | "report";

/** What the cluster's domains have, and this host's own. */
interface Side {
  readonly isShared: boolean;
  readonly door: Door;
  readonly issuer: Issuer;
  readonly challenges: ChallengeFiles;
}

interface Settled {
  /** What changes without an event: the host's addresses, and its Caddy. */
  readonly around: unknown;
  readonly wanted: Map<Side, WantedDoor | null>;
  pairs: ReadonlyMap<string, Pair>;
  rounds: number;
}

/** Each side has its own errors. */
const keyOf = (part: Part, isShared = false): string => (isShared ? `shared ${part}` : part);

const ERRORS: Readonly<Record<Part, string>> = {
  caddy: "this host can't run a front door",
  sharing: "this host's certificates can't be given to the cluster",
  service: "the front door can't be set up",
  door: "this host's front door has a problem",
  addresses: "the front door's addresses can't be reserved",
  challenges: "this host's front door can't answer ACME challenges",
  keys: "this host's front door lacks certificates",
  issuer: "certificates can't be stored",
  report: "other hosts can't be told whether this host's members answer the front door",
};

export class Reconciler {
  /** Null: this host has none. */
  caddy: Caddy | null = null;
  /** The names that lead containers to this host (controller/plan/own-sites.ts). */
  localNames: ReadonlySet<string> = new Set();
  /** Why folders in certificates/ don't get their files. */
  fileProblems: readonly Diagnostic[] = [];
  /** Why this host's own door isn't open yet: its names lead to other hosts, or it is getting certificates. Null: nothing delays it. */
  ownDoorAwaits: "dns" | "certificates" | null = null;
  readonly user: User;
  readonly brought: Brought;
  readonly memberProtocols: MemberProtocols;
  readonly reports: Reports;
  readonly hostReports: HostReports;
  readonly targets: Targets;
  readonly #guesses: Guesses;
  readonly #options: ReconcilerOptions;
  readonly #finder: CaddyFinder;
  /** The cluster's first: when a host's last domain becomes the cluster's, the new door opens before the old one closes. */
  readonly #sides: readonly Side[];
  readonly #copies: KeyCopies;
  readonly #sharing = new SerialQueue();
  readonly #visits = new Visits();
  readonly #hiddenClients = new HiddenClients();
  readonly #ending = new AbortController();
  readonly #errors = new Map<string, Diagnostic>();
  readonly #rounds = job("doors", () => this.#round());
  readonly #issuerRounds = job("certificates", () => this.#issuerRound());
  readonly #reportRounds = job("door-reports", () => this.#attempt("report", async () => this.#report()));
  #cancelReport = (): void => {};
  #ticks: Job | null = null;
  #watchdog: Job | null = null;
  #cancelIssuer = (): void => {};
  #isInUse = true;
  /** What the last whole round has found, and for how many more rounds it counts. Null: something has changed since it began. */
  #settled: Settled | null = null;

  constructor(options: ReconcilerOptions) {
    const { config, own, cluster, nameServers, log } = options;
    const { stateDir, socket, acme } = config;
    this.#options = options;
    this.user = userWith(config.door.uid);
    this.#finder = new CaddyFinder(config.door.caddy, own, options.packagedCaddy);
    this.memberProtocols = new MemberProtocols(options.native);
    this.targets = new Targets(options.native);
    this.#guesses = new Guesses(log);
    this.reports = new Reports(options.controller);
    this.hostReports = new HostReports(options.controller.doors, cluster);
    this.brought = new Brought(own, options.controller);
    this.#copies = new KeyCopies(own, cluster.doorRows);
    const issuerFor = (isShared: boolean): Issuer =>
      new Issuer({
        ...{ log, directory: acme.directory, endings: acme.endings, nowMs: Date.now, certificates: () => this.certificates(isShared) },
        ended: () => void this.#issuerRounds.next(),
        ...authorityFor({
          ...{ config, nameServers, rows: isShared ? cluster.doorRows : own, caddyUser: this.user, signal: this.#ending.signal },
          ...{ zoneRows: () => this.zoneRows(isShared), hosts: () => this.hosts(isShared), caddy: () => this.caddy! },
          ...{ firewall: (port) => options.controller.doors.firewall(undefined, port), follow: () => this.follow() },
          otherHosts: () => this.hosts(true).filter(({ isSelf }) => !isSelf),
          isHostOnly: (name) => !isShared && !this.kinds().certified(true).has(name),
          isOfNamesake: (name) => !isShared && isOfNamesakes(options.controller.doors.servicesWithDomains(), name),
        }),
      });
    this.#sides = [true, false].map((isShared) => ({
      ...{ isShared, issuer: issuerFor(isShared), challenges: new ChallengeFiles(this.user) },
      door: new Door({
        ...options,
        isShared,
        stateDir,
        socket,
        user: this.user,
        listed: config.door.private,
        standIns: () => (isShared ? this.hostReports.standIns : []),
        hostAddresses: () => hostAddresses(options, isShared),
        hasProxies: config.door.trust.length > 0,
        changed: () => void this.follow(),
      }),
    }));
  }

  start(): void {
    const { cluster, own } = this.#options;
    this.#ticks = job("door-ticks", this.#rounds.next, { everyMs: ROUND_MS });
    const unsettle = (): void => {
      this.#settled = null;
    };
    void onAbort(this.#ending.signal, onAnyChange(unsettle));
    // Not in the rounds, which may be waiting for that Caddy.
    this.#watchdog = job("door-watchdog", () => Promise.all(this.#sides.map(({ door }) => door.killIfHung())), { everyMs: 2 * ROUND_MS });
    cluster.doorRows.follow(() => {
      // A container on another host may be waiting for this, and a round for Caddy. That round reports a failure.
      this.#readReports();
      orNull(() => this.followAllowlists());
      void this.follow();
    });
    own.onChange = () => void this.follow();
    void this.#followEvents();
  }

  /** The doors go on. */
  async end(): Promise<void> {
    this.#ending.abort();
    this.#guesses.end();
    void this.#watchdog?.end();
    await Promise.all([this.#rounds.end(), this.#issuerRounds.end(), this.#reportRounds.end(), this.#ticks?.end()]);
  }

  /** Resolves after a round that began after this call. Failures become `errors`. */
  follow(): Promise<void> {
    this.#settled = null;
    return this.#rounds.next();
  }

  /** Runs `work` between two rounds. */
  between<T>(work: () => Promise<T>): Promise<T> {
    return this.#rounds.between(work);
  }

  /** On a manager, gives each kind of domain the certificates that the other has for it. Any host first replaces stolen ones. */
  share(kinds: DomainKinds): Promise<void> {
    const { own, cluster } = this.#options;
    return this.#sharing.run(async () => {
      await replaceStolenCopies(own, cluster.doorRows, () => kinds.certified(false));
      if (!cluster.doorRows.mayChange || !cluster.isConnected) return;
      await shareCertificates(own, cluster.doorRows, kinds);
    });
  }

  /** Runs `work`, which removes certificates, while nothing copies them back. */
  withoutSharing(work: () => Promise<void>): Promise<void> {
    return this.#sharing.run(work);
  }

  /** Makes the issuer look at all names at once, if it is on this host. */
  hurry(): void {
    for (const { issuer } of this.#sides) issuer.lookAgain();
  }

  /** Without the one that `lackOfCaddy` gives as the reason why domains are closed. */
  get errors(): readonly Diagnostic[] {
    const used = this.#errors.has("caddy") ? [true, false].filter((isShared) => this.kinds().has(isShared)) : [];
    const lacks = used.map((isShared) => lackOfCaddy(this.hosts(isShared)));
    return [...this.#errors.values()].filter((error) => !lacks.includes(error));
  }

  /** Why this host doesn't use weft-caddy, although it has it. */
  get caddyWarning(): Diagnostic | null {
    return this.#finder.warning;
  }

  /** About the proxies whose visitors this host's doors have refused. */
  proxyWarnings(): Diagnostic[] {
    const folders = this.#sides.flatMap(({ door }) => door.folders);
    const { door } = this.#options.config;
    return this.#hiddenClients.warnings(folders, hasLoopback(door.trust), door.private, Date.now());
  }

  /** Why this host's doors write no access log. Both may have the same reason. */
  logWarnings(): Diagnostic[] {
    const all = this.#sides.flatMap(({ door }) => door.accessLog.warning ?? []);
    return all.filter((one, at) => at === 0 || !isDeepStrictEqual(one, all[0]));
  }

  /** The domains as they are now. */
  kinds(): DomainKinds {
    const { cluster, controller } = this.#options;
    if (cluster.self === null) return new DomainKinds(controller.doors, false);
    const self = cluster.nodes().find(({ isSelf }) => isSelf)?.node;
    const brought = this.brought.names(self, () => this.certificates(true), systemClock.monotonicMs());
    return new DomainKinds(controller.doors, self !== undefined && mayBeDoor(self), brought);
  }

  /** Why this host's door isn't on any network of the service. Null: it is, or no reason is known. */
  whyNotJoined({ id }: ServiceRecord, isShared: boolean): string | null {
    const { door } = this.#sides.find((side) => side.isShared === isShared)!;
    const error = this.#errors.get(keyOf("door", isShared));
    if (error === undefined || door.sandboxes.length === 0) return null;
    const { joined } = door;
    return this.#options.controller.doors.addressesOfService(id).some(({ network }) => joined.has(network.id))
      ? null
      : render(error.phrase);
  }

  dialled(address: string): readonly Dialled[] {
    return this.#sides.flatMap(({ door }) => door.upstreams.dialled(address) ?? []);
  }

  hosts(isShared: boolean): DoorHostView[] {
    const { cluster, config } = this.#options;
    if (isShared && cluster.self === null) return [];
    const hosts = isShared ? clusterHosts(cluster.nodes(), this.caddy?.version) : [loneHost(config.nodeName, this.caddy?.version)];
    // A copy would read a lone host's addresses.
    return hosts.map((host) => (host.isSelf ? Object.assign(host, { caddyError: this.#errors.get("caddy") }) : host));
  }

  certificates(isShared: boolean): Certificates {
    return new Certificates(isShared ? this.#options.cluster.doorRows : this.#options.own);
  }

  /** The rows whose DNS providers count for this kind of domain. Workers can't read the cluster's credentials. */
  zoneRows(isShared: boolean): DoorRows[] {
    const { cluster, own } = this.#options;
    return [...(isShared || cluster.self?.isManager ? [cluster.doorRows] : []), ...(isShared ? [] : [own])];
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
          for (const { action, attributes } of batch.events.filter(({ type }) => type === "member")) {
            if (action === "asleep") this.#noteSleep(doors.serviceNamed(attributes.service ?? ""), true);
            for (const { door } of this.#sides) orNull(() => door.doubt(attributes.service ?? ""));
          }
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

  async #attempt(part: Part, work: () => Promise<void>, isShared = false): Promise<void> {
    const key = keyOf(part, isShared);
    try {
      await work();
      this.#errors.delete(key);
    } catch (error) {
      if (this.#ending.signal.aborted) return;
      const failure = diagnostic(part === "caddy" ? "caddy-missing" : "door-failed")`${ERRORS[part]}: ${error as Error}`;
      if (isDeepStrictEqual(this.#errors.get(key), failure)) return;
      this.#errors.set(key, failure);
      systemTimers.after(RETRY_MS, () => void this.follow());
    }
  }

  async #round(): Promise<void> {
    await this.lookForCaddy();
    const { doors } = this.#options.controller;
    const around = this.#isInUse && [this.caddy, doors.attached(false), doors.attached(true)];
    const last = this.#settled;
    if (last !== null && --last.rounds > 0 && this.#errors.size === 0 && isDeepStrictEqual(last.around, around))
      return this.#shortRound(last);
    this.#settled = { around, wanted: new Map(), pairs: new Map(), rounds: 0 };
    await this.#wholeRound(this.#settled);
    this.#reportStolen();
  }

  #reportStolen(): void {
    const use = stolenUse(this.#options.own, this.#options.cluster.doorRows, () => {
      const shown = this.#sides.map(({ door }) => door.shownSerials());
      return shown.every((one) => one !== null) ? shown.flat() : null;
    });
    // A host without domains hasn't read its row in this round.
    if (use !== undefined) this.#readReports();
    this.hostReports.followStolen(use);
  }

  async #shortRound({ wanted, pairs }: Settled): Promise<void> {
    this.#askMembers();
    for (const service of this.#readVisits()) this.#noteSleep(service, false);
    for (const [{ door, isShared }, one] of wanted) if (door.isDue) await this.#attempt("door", () => door.keep(one), isShared);
    this.#keepFiles(pairs);
    this.#watchDoors();
    void this.#reportRounds.next();
  }

  async #wholeRound(settled: Settled): Promise<void> {
    await this.#attempt("sharing", () => this.share(this.kinds()));
    const wasInUse = this.#isInUse;
    this.#isInUse = this.#options.controller.doors.isInUse();
    // One more round removes what remains of the last door.
    if (!wasInUse && !this.#isInUse && this.#errors.size === 0) return this.#keepFiles(new Map());
    this.#readReports();
    this.hostReports.followLists();
    this.ownDoorAwaits = await this.#whyOwnDoorWaits();
    for (const side of this.#sides) await this.#attempt("service", () => this.#keepService(side), side.isShared);
    this.#reportOwnDoor();
    void this.#issuerRounds.next();
    this.#askMembers();
    for (const service of this.#readVisits()) this.#noteSleep(service, false);
    const pairs = await this.#clustersPairs();
    const keep = async (side: Side): Promise<void> => {
      const wanted = await this.#wantedDoor(side, pairs);
      settled.wanted.set(side, wanted);
      await side.door.keep(wanted);
    };
    // The last daemon may not have reserved the address of a door that this round replaces. And a new door may join networks.
    await this.#keepAddresses();
    for (const side of this.#sides) await this.#attempt("door", () => keep(side), side.isShared);
    await this.#keepAddresses();
    settled.pairs = pairs;
    // An order that has failed is due again after a time.
    if (this.#sides.every(({ isShared }) => this.certificates(isShared).orderedNames.length === 0))
      settled.rounds = Math.floor(this.names().size / DOMAINS_PER_ROUND);
    for (const side of this.#sides) await this.#attempt("challenges", async () => this.#keepChallenges(side), side.isShared);
    this.#keepFiles(pairs);
    this.#noteLocalNames();
    this.#watchDoors();
    void this.#reportRounds.next();
    // The network can only be removed when the doors have left it.
    for (const side of this.#sides)
      if (!this.kinds().has(side.isShared)) await this.#attempt("service", () => this.#keepService(side), side.isShared);
  }

  /** Tells this host's doors which containers have an allowlist or published ports. Throws if that fails. */
  followAllowlists(): void {
    const { hostReports } = this;
    if (this.#options.controller.doors.service(true) !== null) {
      if (!hostReports.isRead) this.#readReports();
      hostReports.followLists();
    }
    // The daemon may not have its copy of the rows yet. The cluster's door then goes on with the stand-ins that it knows.
    for (const { door, isShared } of this.#sides) if (!isShared || hostReports.isRead) door.followAllowlists();
  }

  #keepAddresses(): Promise<void> {
    return this.#attempt("addresses", async () => this.hostReports.followAddresses(await this.#options.controller.doors.keepAddresses()));
  }

  #readReports(): void {
    const { cluster } = this.#options;
    this.hostReports.read(cluster.self === null ? [] : cluster.nodes());
  }

  #answersOf({ isShared }: Side): Answers {
    return answersOf({
      kinds: this.kinds(),
      ofCluster: this.certificates(true),
      ofHost: isShared ? null : this.certificates(false),
      guests: guestAccounts(this.#options.controller, this.hostReports.others),
    });
  }

  #keepChallenges(side: Side): void {
    const { folders } = side.door;
    side.challenges.keep(folders, folders.length === 0 ? new Map() : this.#answersOf(side).files);
  }

  /** The cluster's names with containers here, for which this host needs certificates of its own. */
  namesWithoutKeys(): Set<string> {
    const kinds = this.kinds();
    return kinds.hasKeys || !kinds.has(false) ? new Set() : namesServedBy(this.#options.controller, ({ isHere }) => isHere);
  }

  #reportOwnDoor(): void {
    const hasOwnDoor = this.#options.controller.doors.service(false) !== null && this.kinds().has(true);
    this.hostReports.followOwnDoor(hasOwnDoor, accountFor(this.certificates(false), this.namesWithoutKeys()));
  }

  /** A worker's own door takes the ports from the cluster's, whose keys it lacks. So it waits until that costs as little as possible. */
  async #whyOwnDoorWaits(): Promise<Reconciler["ownDoorAwaits"]> {
    const { controller, nameServers } = this.#options;
    const kinds = this.kinds();
    if (kinds.hasKeys || kinds.keepsBrought || !kinds.has(true) || !kinds.has(false) || controller.doors.service(false) !== null)
      return null;
    const rows = this.certificates(false);
    const names = [...new Set(kinds.own.flatMap(({ domains = [] }) => domains.map(({ name }) => name)))];
    const lookUp = async (name: string): Promise<string[]> => (await import("./certificates/reach.ts")).addressesOf(name, nameServers());
    if (names.every((name) => rows.forName(name) === undefined) && (await leadElsewhere(names, this.hosts(true), lookUp))) return "dns";
    const isComing = (name: string): boolean =>
      !isWildcard(name) && rows.forName(name) === undefined && rows.orderOf(name).problem === null;
    return !this.#errors.has("issuer") && [...this.namesWithoutKeys()].some(isComing) ? "certificates" : null;
  }

  /** `pairs`: the keys that this host has of the cluster's certificates. */
  #keepFiles(pairs: ReadonlyMap<string, Pair>): void {
    const { config, controller } = this.#options;
    this.fileProblems = keepCertificateFiles(config.stateDir, (): FileSources => {
      const kinds = this.kinds();
      const self = this.#options.cluster.self !== null ? this.hosts(true).find(({ isSelf }) => isSelf) : undefined;
      const certificateOf: FileSources["certificateOf"] = (name) => {
        const isShared = !kinds.certified(false).has(name);
        // After a reboot, the host may know its domains before its role.
        if (isShared && !kinds.hasKeys) return self === undefined ? null : "elsewhere";
        const rows = this.certificates(isShared);
        const held = rows.forName(name);
        const pair = held && (isShared ? pairs.get(held.id) : rows.pairOf(held));
        return held && pair ? { ...pair, names: held.names } : null;
      };
      return {
        certificateOf,
        services: controller.doors.servicesWithDomains(),
        sharedKeys: config.door.sharedKeys,
        hostName: self?.name ?? config.nodeName,
      };
    });
  }

  /** Until a name has a certificate, its site may still be on another server. One of the user's own may only be good for a CDN in front. */
  #noteLocalNames(): void {
    const { trust } = this.#options.config.door;
    const names = (this.kinds().isBeside ? [false] : [true, false]).flatMap((isShared) => {
      const rows = this.certificates(isShared);
      const sources = Array.from(this.kinds().certified(isShared), (name) => [name, rows.forName(name)?.source] as const);
      return sources.flatMap(([name, source]) => (source === undefined || (source === "own" && trust.length > 0) ? [] : name));
    });
    if (!isDeepStrictEqual(new Set(names), this.localNames)) announceChange();
    this.localNames = new Set(names);
  }

  #watchDoors(): void {
    if (this.#ending.signal.aborted) return;
    const { doors } = this.#options.controller;
    const services = doors.servicesWithDomains();
    this.#guesses.follow(services.some(({ passwords }) => passwords) ? this.#sides.flatMap(({ door }) => door.folders) : []);
    const outward = services.flatMap(({ domains = [] }) => domains.filter(({ to }) => to !== undefined));
    this.targets.follow(
      this.#sides.find(({ isShared }) => !isShared)!.door.sandboxes.at(-1)?.namespacePath,
      outward.map((domain) => ({ ...domain, address: doors.targetAddress(domain) ?? "", gateway: doors.gateways()[0]?.name ?? "" })),
    );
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
      sleepy.length === 0 ? [] : this.#sides.flatMap(({ door }) => door.folders),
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
    this.memberProtocols.follow(doors.servicesWithDomains().map((service) => [service, membersOf(service)]));
  }

  async #keepService({ isShared }: Side): Promise<void> {
    const { controller, cluster, config } = this.#options;
    if (isShared && !(cluster.self !== null && cluster.isConnected && serviceManagerOf(this.hosts(true))?.isSelf)) return;
    // A host that comes back takes the cluster's services one by one, and may have the door before any domain.
    const isWanted = isShared ? (cluster.services()?.some(({ service }) => hasDomains(service)) ?? true) : this.kinds().has(false);
    if (!isShared && this.ownDoorAwaits !== null) return;
    if (isWanted) await controller.doors.openService(isShared, config.door);
    else if (!this.kinds().has(isShared)) await controller.doors.closeService(isShared);
  }

  /** The keys of the cluster's certificates that this host's doors show, by their ids. */
  async #clustersPairs(): Promise<Map<string, Pair>> {
    const { cluster, controller } = this.#options;
    const kinds = this.kinds();
    const rows = this.certificates(true);
    const wanted = kinds.hasKeys ? [...new Set([...kinds.certified(true)].flatMap((name) => rows.forName(name) ?? []))] : [];
    // A worker that has just been promoted can't open secrets yet, and a new authority's key reaches a manager a moment late.
    const unread = wanted.filter((one) => !cluster.self?.isManager || rows.pairOf(one) === null);
    // After a reboot, the host may know its domains before its role.
    const isKnown = !kinds.has(true) || (controller.doors.service(true) !== null && this.hosts(true).some(({ isSelf }) => isSelf));
    if (isKnown) await this.#attempt("keys", () => this.#copies.follow(unread));
    const pairs = wanted.map((one) => [one.id, rows.pairOf(one) ?? this.#copies.pairOf(one)] as const);
    return new Map(pairs.flatMap(([id, pair]) => (pair === null ? [] : [[id, pair] as const])));
  }

  async #wantedDoor(side: Side, pairs: ReadonlyMap<string, Pair>): Promise<WantedDoor | null> {
    const { isShared, door } = side;
    const kinds = this.kinds();
    if (!kinds.has(isShared) || (isShared && !kinds.hasKeys)) return null;
    // A new door would take visitors from others that have certificates for them.
    if (isShared && pairs.size === 0 && this.#errors.has("keys") && door.sandboxes.length === 0) return null;
    return await wantedDoor(this.#options, {
      ...{ isShared, kinds, pairs, joined: door.joined, self: this.hosts(isShared).find(({ isSelf }) => isSelf)! },
      caddy: isUsable(this.caddy?.version) ? this.caddy : null,
      challenges: this.#answersOf(side).challenges,
    });
  }

  /** The names that this host's own issuer may work on now. */
  #ownOrders(kinds: DomainKinds): Set<string> {
    const shared = kinds.certified(true);
    const rows = this.certificates(true);
    const hasIssuer = shared.size > 0 && this.#options.cluster.isConnected && issuerOf(this.hosts(true)) !== undefined;
    return new Set([...kinds.certified(false)].filter((name) => !shared.has(name) || !isClustersTurn(rows, name, hasIssuer, Date.now())));
  }

  /** One after the other, because their orders use the same folder. */
  async #issuerRound(): Promise<void> {
    const { cluster } = this.#options;
    let nextMs = ROUND_MS;
    for (const { isShared, issuer } of this.#sides) {
      const work = async (): Promise<void> => {
        const kinds = this.kinds();
        if (!kinds.has(isShared) || !isUsable(this.caddy?.version) || !issuerOf(this.hosts(isShared))?.isSelf) return;
        if (isShared && !(cluster.isConnected && cluster.doorRows.mayChange)) return;
        // A domain may have changed its kind since the last round, which reports failures.
        await this.share(kinds).catch(() => {});
        nextMs = Math.min(nextMs, await issuer.work(isShared ? kinds.certified(true) : this.#ownOrders(kinds)));
      };
      await this.#attempt("issuer", work, isShared);
    }
    this.#cancelIssuer();
    if (nextMs < ROUND_MS) this.#cancelIssuer = systemTimers.after(nextMs, () => void this.#issuerRounds.next());
  }
}
