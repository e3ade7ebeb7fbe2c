// The front door, for the API and the controller: a domain leads to a service, with HTTPS, on every host.
//
//   visitor ─> any host, ports 80 and 443 ─> a door: Caddy in a sandbox ─> the service's VIP ─> a member
//
// Doors are the members of an ordinary service, `door`. So published ports, health checks, draining and the visitor's address need no code
// of their own. reconciler.ts starts and configures them. A domain on a host-only network is served by its own host alone (kinds.ts).

import { X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { systemClock, systemTimers } from "../base/clock.ts";
import { forbidden, invalidArgument, notFound, unavailable, WeftError } from "../base/errors.ts";
import { render } from "../base/phrase.ts";
import { SerialQueue } from "../base/serial-queue.ts";
import { someOf } from "../base/text.ts";
import { mayDeploy } from "../cluster/deploy.ts";
import { formerDoorWarning } from "../cluster/former-keys.ts";
import type { NodeRow } from "../cluster/rows.ts";
import type { Dialled, DomainPorts, DoorHost } from "../controller/types.ts";
import type { DoorAddresses } from "../controller/views/door-addresses.ts";
import { command, type Diagnostic, diagnostic, type Phrase, remedy, say } from "../diagnostics/diagnostic.ts";
import { checkDomainName, covers, isPrivateName, isWildcard } from "../net/domain.ts";
import { containsPrefix } from "../net/prefix.ts";
import { outdatedDoors } from "../previous-release/doors.ts";
import { isOfNamesakes } from "../records/domains.ts";
import { DOOR, DOOR_LABEL, mayBeDoor, USUAL_BINDING } from "../records/doors.ts";
import { prefixesIn } from "../records/private-visitors.ts";
import type { Id, NetworkRecord, ServiceRecord } from "../records/records.ts";
import { permits } from "../trust/site-authority.ts";
import { checkDnsRequest, checkZone, type DnsRequest } from "./certificates/dns-providers.ts";
import { type DnsZone, putZone, zoneOf, zonesIn } from "./certificates/dns-zones.ts";
import { siteAuthority } from "./certificates/issuer.ts";
import { whyNoHook, whyNoLego } from "./certificates/lego.ts";
import { checkOwnCertificate } from "./certificates/own-certificate.ts";
import { ownWith, removeOwn, renew, retryIn, storeOwn } from "./certificates/requests.ts";
import { type Held, namesIn, type Pair } from "./certificates/rows.ts";
import { clusterHosts, installCaddy, issuerOf, lackOfCaddy } from "./cluster/hosts.ts";
import { isBeingLeft, untilLeft } from "./cluster/leaving.ts";
import { unvisitedBy } from "./cluster/unvisited.ts";
import { INITIAL_CONFIG, isUsable, objection, userWith } from "./process/caddy.ts";
import { Reconciler, type ReconcilerOptions } from "./reconciler.ts";
import { hasLoopback } from "./routes/visitors.ts";
import { byZone, type DomainView, domainWarning, domainWarnings, viewDomains } from "./status/states.ts";

/** It exists while the service of Caddy's package is running. */
const PACKAGE_SERVICE = "/sys/fs/cgroup/system.slice/caddy.service";
const STOP_PACKAGE = say`Caddy's package runs its own server, which Weft doesn't use: ${remedy`unless you serve other sites with it, run ${command("systemctl disable --now caddy")}`}`;

const RELAYED = say`the loopback address in the setting door.trust has no effect, because relayed clients reach the front door from the same address: ${remedy`set door.addresses to 127.0.0.1, or let the proxy connect to another address of this host and list that`}`;

const textOf = (warning: Diagnostic | null | undefined): string | null => (warning ? render(warning.phrase) : null);

export interface DoorsOptions extends ReconcilerOptions {
  /** Why this host can't have domains. Null: it can. */
  readonly whyUnavailable: string | null;
  /** Replaces PACKAGE_SERVICE. */
  readonly packageService?: string;
}

export class Doors implements DoorHost {
  readonly reconciler: Reconciler;
  readonly #options: DoorsOptions;
  readonly #requests = new SerialQueue();
  readonly #isUnvisited = unvisitedBy(async (name) =>
    (await import("./certificates/reach.ts")).addressesOf(name, this.#options.nameServers()),
  );

  constructor(options: DoorsOptions) {
    this.#options = options;
    this.reconciler = new Reconciler(options);
  }

  // ── for the controller ──

  async check(service: ServiceRecord): Promise<void> {
    const { controller, whyUnavailable, packageService = PACKAGE_SERVICE } = this.#options;
    const { reconciler } = this;
    if (whyUnavailable !== null) throw forbidden(whyUnavailable);
    const isShared = service.cluster;
    await reconciler.lookForCaddy();
    const lack = lackOfCaddy(reconciler.hosts(isShared));
    if (lack !== null) throw forbidden(lack.phrase);
    await controller.doors.checkService(isShared, this.#options.config.door).catch((error: Error) => {
      const isOfPackage = error instanceof WeftError && error.code === "ADDRESS_IN_USE" && existsSync(packageService);
      throw isOfPackage ? new WeftError(error.code, say`${error}. ${STOP_PACKAGE}`) : error;
    });
  }

  checkPorts(networks: readonly NetworkRecord[]): Promise<void> {
    const { controller, config } = this.#options;
    return controller.doors.refuseLeftPorts(networks, config.door);
  }

  async release(network: NetworkRecord): Promise<void> {
    const { controller, cluster } = this.#options;
    const { doors } = controller;
    const leadsThere = ({ id }: ServiceRecord): boolean => doors.addressesOfService(id).some((vip) => vip.network.id === network.id);
    if (doors.servicesWithDomains().some(leadsThere)) return;
    await this.reconciler.follow();
    await untilLeft(cluster, network.id, { clock: systemClock, timers: systemTimers });
  }

  isBeingLeft(network: NetworkRecord): boolean {
    return network.cluster && isBeingLeft(this.#options.cluster, network.id);
  }

  unchangedDuring<T>(work: () => Promise<T>): Promise<T> {
    return this.reconciler.between(work);
  }

  follow(): Promise<void> {
    return this.reconciler.follow();
  }

  mismatch(service: ServiceRecord, member: Id, port: number, toOtherPort: () => Phrase): Diagnostic | null {
    return this.reconciler.memberProtocols.mismatch(service, member, port, toOtherPort);
  }

  domainPorts(member: Id): DomainPorts | undefined {
    return this.reconciler.reports.of(member);
  }

  dialled(address: string): readonly Dialled[] {
    return this.reconciler.dialled(address);
  }

  localNames(): ReadonlySet<string> {
    return this.reconciler.localNames;
  }

  isBehindProxy(): boolean {
    const { httpPort, httpsPort, trust } = this.#options.config.door;
    if (httpPort === USUAL_BINDING.httpPort || httpsPort === USUAL_BINDING.httpsPort) return false;
    // A proxy in a container is listed by its address on one of this host's networks.
    const networks = this.#options.controller.doors.allNetworks().filter(({ driver }) => driver === "bridge");
    const subnets = prefixesIn(networks.flatMap(({ ipam }) => ipam.map(({ subnet }) => subnet)));
    return hasLoopback(trust) || prefixesIn(trust).some((proxy) => subnets.some((subnet) => containsPrefix(subnet, proxy)));
  }

  followAllowlists(): void {
    this.reconciler.followAllowlists();
  }

  untilAllowlistsSpread(): Promise<void> {
    return this.reconciler.hostReports.untilStored();
  }

  // ── for the API ──

  list(): DomainView[] {
    const kinds = this.reconciler.kinds();
    // On a worker with its own door, the cluster's domains have that door's certificates.
    const { isBeside } = kinds;
    const views = [true, false].flatMap((isShared) => {
      const services = this.#options.controller.doors.servicesWithDomains().filter(({ cluster }) => (cluster && !isBeside) === isShared);
      return services.length === 0 ? [] : this.#view(this.#options.controller.doors.guardedServices(services), isShared);
    });
    return views.sort(byZone).map((view) => {
      const problem = kinds.whyNotHere(view);
      if (problem === null) return view;
      const warning = kinds.concernsStatus(view) ? domainWarning("domain-conflict", view.domain, problem) : null;
      return { ...view, isOpen: false, isUnchecked: false, problem: render(problem), warning };
    });
  }

  #view(services: readonly ServiceRecord[], isShared: boolean): DomainView[] {
    const { controller, cluster } = this.#options;
    const { reconciler } = this;
    const door = controller.doors.service(isShared);
    const isServed = door !== null && controller.services.members(door).some(({ state }) => state === "serving");
    const hosts = reconciler.hosts(isShared);
    const lack = lackOfCaddy(hosts);
    const hasIssuer = issuerOf(hosts) !== undefined && (!isShared || cluster.isConnected);
    const starting = `no front door is serving yet: see \`weft service ps ${door?.name ?? DOOR}\``;
    // The certificates' problems say where DNS leads.
    const whyClosed = !isShared && reconciler.ownDoorAwaits === "dns" ? null : starting;
    return viewDomains({
      ...{ services, certificates: reconciler.certificates(isShared), zones: this.#zones(isShared), nowMs: Date.now() },
      whyClosed: (service, domain) =>
        controller.doors.whyClosed(service, domain) ?? (domain.to === undefined ? null : reconciler.targets.whyUnanswered(domain)),
      whyUnanswered: (service, port) => reconciler.whyNotJoined(service, isShared) ?? controller.doors.whyUnanswered(service, port),
      whyNoLogin: (service, domain) => controller.doors.whyNoLogin(service, domain),
      whyUnchecked: (service, port) => reconciler.reports.whyUnchecked(service, port),
      whyNoDoor: isServed
        ? (controller.doors.firewall() ?? (isShared ? reconciler.reports.firewallElsewhere() : null))
        : (textOf(lack ?? reconciler.errors[0]) ?? whyClosed),
      whyNoIssuer: hasIssuer ? null : (textOf(lack) ?? "no manager with Caddy can change the cluster: see `weft cluster status`"),
    });
  }

  /** The cluster's, and this host's own. */
  certificates(): readonly Held[] {
    const all = [false, true].flatMap((isShared) => this.reconciler.certificates(isShared).held);
    return [...new Map(all.map((one) => [`${one.id} ${one.serial}`, one])).values()];
  }

  /** Returns the kinds of domain whose certificates this host can change, of those that `isMeant` selects, or else its usual kind. */
  #changeable(isMeant: (isShared: boolean) => boolean): boolean[] {
    const { cluster } = this.#options;
    const meant = [true, false].filter(isMeant);
    // A worker is told to use a manager, unless it has something to do itself.
    if (meant.length === 2) return cluster.doorRows.mayChange ? meant : [false];
    return meant.length === 1 ? meant : [cluster.self !== null && (cluster.doorRows.mayChange || !this.reconciler.kinds().has(false))];
  }

  /** Stores a user's own certificate for all names that it has. */
  async store(given: Pair): Promise<{ readonly stored: Held; readonly warnings: readonly string[] }> {
    const { pair, warnings } = checkOwnCertificate(given, Date.now());
    return await this.#change(async () => {
      await this.#tryWithCaddy(pair);
      const [kinds, names] = [this.reconciler.kinds(), namesIn(new X509Certificate(pair.certificate))];
      const isUsed = (isShared: boolean): boolean => [...kinds.certified(isShared)].some((name) => names.some((one) => covers(one, name)));
      const all: Held[] = [];
      for (const isShared of this.#changeable(isUsed)) {
        const rows = this.reconciler.certificates(isShared);
        const { stored, changes } = storeOwn(rows, pair, systemClock.nowIso());
        await rows.commit(changes);
        all.push(stored);
      }
      return { stored: all[0]!, warnings };
    });
  }

  /** Go reads certificates more strictly than OpenSSL, and one that it refuses would stop all changes of all doors. */
  async #tryWithCaddy(pair: Pair): Promise<void> {
    const { caddy, user } = this.reconciler;
    if (caddy === null || !isUsable(caddy.version)) return;
    const config = { ...INITIAL_CONFIG, apps: { tls: { certificates: { load_pem: [pair] }, disable_ocsp_stapling: true } } };
    const reason = await objection(caddy, user, join(this.#options.config.stateDir, "trial"), config);
    if (reason !== null) throw invalidArgument(`Caddy can't use the certificate (${reason}): get another one from its issuer`);
  }

  remove(name: string): Promise<void> {
    return this.#change(async () => {
      await this.reconciler.withoutSharing(async () => {
        for (const isShared of this.#changeable((one) => ownWith(this.reconciler.certificates(one), name).length > 0)) {
          const rows = this.reconciler.certificates(isShared);
          await rows.commit(removeOwn(rows, name));
        }
      });
    });
  }

  /** Makes the issuer get new certificates with new keys. `given`: null for all. Returns the names. */
  renew(given: readonly string[] | null): Promise<readonly string[]> {
    return this.#change(async () => {
      const kinds = this.reconciler.kinds();
      const asked = given?.map(checkDomainName) ?? null;
      const isOwn = (name: string): boolean => kinds.certified(false).has(name);
      const namesOf = (isShared: boolean): string[] | null => asked?.filter((name) => isOwn(name) !== isShared) ?? null;
      const isMeant = (isShared: boolean): boolean =>
        asked === null ? this.reconciler.certificates(isShared).held.length > 0 || kinds.has(isShared) : namesOf(isShared)!.length > 0;
      const sides = asked === null || asked.length === 0 ? this.#changeable(isMeant) : [true, false].filter(isMeant);
      // All names are checked before anything changes.
      const planned = sides.map((isShared) => {
        const rows = this.reconciler.certificates(isShared);
        return { rows, ...renew(rows, namesOf(isShared), kinds.certified(isShared), this.#zones(isShared)) };
      });
      this.reconciler.hurry();
      for (const { rows, changes } of planned) await rows.commit(changes);
      return planned.flatMap(({ names }) => names);
    });
  }

  #zones(isShared: boolean): DnsZone[] {
    return this.reconciler.zoneRows(isShared).flatMap(zonesIn);
  }

  /** The cluster's, and this host's own, each with the names that use it. */
  dnsZones(): (DnsZone & { readonly names: readonly string[] })[] {
    const { cluster, own } = this.#options;
    const [ofCluster, ofHost] = [zonesIn(cluster.doorRows), zonesIn(own)];
    const kinds = this.reconciler.kinds();
    const users = [true, false].flatMap((isShared) => {
      const zones = isShared ? ofCluster : [...(cluster.self?.isManager ? ofCluster : []), ...ofHost];
      const rows = this.reconciler.certificates(isShared);
      const names = [...kinds.certified(isShared)].filter((name) => rows.forName(name)?.source !== "own");
      return names.map((name) => ({ name, zone: zoneOf(zones, name) }));
    });
    return [...ofCluster, ...ofHost].map((one) => ({
      ...one,
      names: users.flatMap(({ name, zone }) => (zone === one ? name : [])).sort(),
    }));
  }

  /** Stores a zone's DNS provider: for the cluster on a manager, and otherwise for this host's own domains. Returns warnings. */
  async setDnsZone(request: DnsRequest): Promise<{ readonly zone: string; readonly warnings: readonly string[] }> {
    const { cluster, own, config } = this.#options;
    const access = checkDnsRequest(request, config.acme.endings);
    const { zone, hook } = access;
    const isShared = cluster.self?.isManager === true;
    if (cluster.self !== null && !isShared && !this.reconciler.kinds().has(false))
      throw forbidden("this host is a worker without domains of its own, so it orders no certificates: run the command on a manager");
    const isIssuer = issuerOf(this.reconciler.hosts(isShared))?.isSelf !== false;
    const lack = isIssuer ? whyNoLego(config, "this host") : null;
    if (lack !== null) throw forbidden(lack);
    const whyNot = isIssuer && hook !== "" ? await whyNoHook(hook, userWith(config.acme.uid)) : null;
    if (whyNot !== null) throw invalidArgument(whyNot);
    await this.#changeZone(zone, async () => {
      if (isShared) await cluster.doorRows.change(putZone(cluster.doorRows, zone, access));
      await own.change(putZone(own, zone, isShared ? null : access));
    });
    const isOfCluster = (name: string): boolean => zoneOf([access], name) !== undefined;
    const isMissed = !isShared && [...this.reconciler.kinds().certified(true)].some(isOfCluster);
    return {
      zone,
      warnings: isMissed ? ["this only applies to this host's own domains: for the cluster's, run the command on a manager"] : [],
    };
  }

  async removeDnsZone(given: string): Promise<void> {
    const { cluster, own } = this.#options;
    const zone = checkZone(given);
    await this.#changeZone(zone, async () => {
      const holders = [own, cluster.doorRows].filter((rows) => zonesIn(rows).some((one) => one.zone === zone));
      if (holders.length === 0) throw notFound(`zone ${given} has no DNS provider: \`weft domain dns ls\` lists all`);
      // A worker removes its own, or is told to use a manager.
      for (const rows of cluster.self?.isManager ? holders : holders.slice(0, 1)) await rows.change(putZone(rows, zone, null));
    });
  }

  #changeZone(zone: string, work: () => Promise<void>): Promise<void> {
    return this.#change(async () => {
      await this.reconciler.withoutSharing(work);
      this.reconciler.hurry();
      for (const isShared of this.#options.cluster.doorRows.mayChange ? [true, false] : [false]) {
        const rows = this.reconciler.certificates(isShared);
        // This fails if the issuer has just changed one of the orders, which then has its own time.
        await rows.commit(retryIn(rows, zone)).catch(() => {});
      }
    });
  }

  /** The addresses that apps can trust. `network` null: on all networks. */
  addresses(network: string | null): Promise<DoorAddresses[]> {
    // A round in which a door joins a network also reserves its addresses.
    return this.reconciler.between(() => this.#options.controller.doors.listAddresses(network));
  }

  /** The root for private names, as PEM. Two, if this host has private names of its own under another root than the cluster's. */
  async authority(): Promise<string> {
    const kinds = this.reconciler.kinds();
    const namesOf = (isShared: boolean): string[] => [...kinds.certified(isShared)].filter(isPrivateName);
    const hasRoot = this.reconciler.certificates(true).publicPart("authority") !== null;
    const isOfHost = this.#options.cluster.self === null || namesOf(false).length > 0;
    const sides = isOfHost ? [...(hasRoot && namesOf(true).length > 0 ? [true] : []), false] : [true];
    // A manager's two kinds of domain get the same root.
    await this.reconciler.share(kinds).catch(() => {});
    const roots = new Set<string>();
    for (const isShared of sides) roots.add(await this.#authorityOf(isShared, namesOf(isShared)));
    return [...roots].join("");
  }

  /** The roots for private names that exist, this host's and the cluster's. Unlike `authority`, it creates none. */
  knownRoots(): string[] {
    return [false, true].flatMap((isShared) => this.reconciler.certificates(isShared).publicPart("authority") ?? []);
  }

  async #authorityOf(isShared: boolean, names: readonly string[]): Promise<string> {
    const known = (): string | null => this.reconciler.certificates(isShared).publicPart("authority");
    if (known() !== null && permits(known()!, names)) return known()!;
    const create = async (): Promise<string> =>
      (await siteAuthority(this.reconciler.certificates(isShared), names, Date.now())).certificate;
    // The issuer may have created it at the same time.
    return await this.#change(create).catch((error: Error) => known() ?? Promise.reject(error));
  }

  /** Resolves when this host's door has the change. */
  async #change<T>(work: () => Promise<T>): Promise<T> {
    if (this.#options.whyUnavailable !== null) throw unavailable(this.#options.whyUnavailable);
    await this.reconciler.lookForCaddy();
    const result = await this.#requests.run(work);
    await this.reconciler.follow();
    return result;
  }

  /** For `weft status`. */
  warnings(): Diagnostic[] {
    const { controller, cluster, config, packageService = PACKAGE_SERVICE } = this.#options;
    const { reconciler } = this;
    const domains = this.list();
    if (domains.length === 0) return [...reconciler.errors, ...reconciler.fileProblems];
    const hosts = reconciler.hosts(reconciler.kinds().has(true));
    const isAsked = cluster.self !== null && cluster.nodes().some(({ isSelf, node }) => isSelf && node.labels[DOOR_LABEL] === "on");
    const lack =
      lackOfCaddy(hosts) ?? (isAsked && !isUsable(reconciler.caddy?.version) ? installCaddy(hosts, ({ isSelf }) => isSelf) : null);
    const lacksPorts = ({ code, subject }: Diagnostic): boolean => code === "service-port-taken" && subject.name === DOOR;
    const isBesidePackage = existsSync(packageService) && controller.warnings().some(lacksPorts);
    const isRelayed = hasLoopback(config.door.trust) && controller.doors.attached(!reconciler.kinds().has(false)).hidesVisitors;
    return [
      ...reconciler.errors,
      lack,
      reconciler.caddyWarning,
      isBesidePackage ? diagnostic("caddy-package-running")`${STOP_PACKAGE}` : null,
      isRelayed ? diagnostic("door-trust-ignored")`${RELAYED}` : null,
      ...reconciler.proxyWarnings(),
      ...reconciler.logWarnings(),
      ...outdatedDoors(this.#otherDoors(), controller.doors.servicesWithDomains()),
      this.#lackOfKeys(),
      ...domainWarnings(domains.filter((one) => !this.#isLaptopsCopy(one))),
      ...reconciler.fileProblems,
    ].filter((one) => one !== null);
  }

  /** A laptop's copy of a project has production's domain, whose DNS must not be pointed here. */
  #isLaptopsCopy({ domain }: DomainView): boolean {
    const { controller, cluster } = this.#options;
    const self = cluster.self === null ? undefined : cluster.nodes().find(({ isSelf }) => isSelf)?.node;
    if (self === undefined || mayDeploy(self)) return false;
    return isOfNamesakes(controller.doors.servicesWithDomains(), domain.name);
  }

  /** Names the sites with containers here that this host's own door can't serve as other hosts do. Their visitors may never come here. */
  #lackOfKeys(): Diagnostic | null {
    const { reconciler } = this;
    const kinds = reconciler.kinds();
    if (!kinds.isBeside) return null;
    const rows = reconciler.certificates(false);
    const isAffected = (name: string): boolean =>
      isPrivateName(name)
        ? !kinds.isBrought(name)
        : rows.forName(name) === undefined && (isWildcard(name) || rows.orderOf(name).problem !== null);
    const names = [...reconciler.namesWithoutKeys()].filter(isAffected);
    if (names.length === 0) return null;
    const host = reconciler.hosts(true).find(({ isSelf }) => isSelf)?.name ?? "HOST";
    const advice = remedy`if visitors come to this host, run ${command(`weft node update --door on ${host}`)} on a manager`;
    const note = diagnostic("door-lacks-keys");
    return note`this host's own front door has no certificate for ${someOf(names)}, or one from another CA than the cluster's: ${advice}`;
  }

  /** The other hosts that run the cluster's door. */
  #otherDoors(): NodeRow[] {
    const { cluster } = this.#options;
    const nodes = cluster.self === null ? [] : cluster.nodes();
    return nodes.flatMap(({ isSelf, node }) => (!isSelf && mayBeDoor(node) && isUsable(node.caddy) ? node : []));
  }

  /**
   * Replaces the errors about the door's ports in this host's firewall with a note, if no visitor needs these ports. Behind a
   * proxy on this host, they are meant to be closed.
   */
  async withoutFalseAlarms(all: readonly Diagnostic[]): Promise<readonly Diagnostic[]> {
    const { doors } = this.#options.controller;
    const blocked = doors.blockedPorts(true);
    if (this.isBehindProxy()) {
      const closed = [...blocked, ...doors.blockedPorts(false)];
      return all.filter((one) => !closed.includes(one));
    }
    if (blocked.length === 0) return all;
    const names = doors.servicesWithDomains().flatMap(({ domains = [] }) => domains.map(({ name }) => name));
    if (!(await this.#isUnvisited([...new Set(names)], this.reconciler.hosts(true)))) return all;
    const note = diagnostic("door-ports-unused")`a firewall closes the front door's ports on this host, but no domain leads here`;
    return [...all.filter((one) => !blocked.includes(one)), note];
  }

  /** Runs `join`, and returns its warnings with what it changes for this host's domains. */
  async aroundJoin(join: () => Promise<readonly string[]>): Promise<string[]> {
    const { cluster } = this.#options;
    const { brought } = this.reconciler;
    // A member's request is refused, and mustn't change what it has brought.
    if (cluster.self === null) await brought.note();
    const warnings = await join();
    const self = cluster.nodes().find(({ isSelf }) => isSelf)?.node;
    return [...warnings, ...(self === undefined ? [] : brought.afterJoin(self))];
  }

  /** What an administrator should know after changing a host. `after`: null if it was removed. */
  warningsAboutHost(before: NodeRow, after: NodeRow | null): string[] {
    const hasKeys = after !== null && (after.role === "manager" || mayBeDoor(after));
    // The warning about a former manager covers the keys of domains.
    const wasOnlyDoor = before.role !== "manager" && mayBeDoor(before);
    if (wasOnlyDoor && !hasKeys && this.reconciler.certificates(true).held.length > 0) return [formerDoorWarning(before)];
    if (after?.labels[DOOR_LABEL] !== "on" || before.labels[DOOR_LABEL] === "on") return [];
    const hosts = clusterHosts(this.#options.cluster.nodes(), this.reconciler.caddy?.version);
    const host = hosts.find(({ name }) => name === after.name);
    return isUsable(host?.caddy) ? [] : [render(installCaddy(hosts, (one) => one === host).phrase)];
  }
}

export type DoorAdmin = Pick<
  Doors,
  | "list"
  | "certificates"
  | "store"
  | "remove"
  | "renew"
  | "dnsZones"
  | "setDnsZone"
  | "removeDnsZone"
  | "authority"
  | "addresses"
  | "warnings"
  | "warningsAboutHost"
  | "aroundJoin"
> & { readonly reconciler: Pick<Reconciler, "follow" | "visitors"> };
