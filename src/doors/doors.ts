// The front door, for the API and the controller: a domain leads to a service, with HTTPS, on every host.
//
//   visitor ─> any host, ports 80 and 443 ─> a door: Caddy in a sandbox ─> the service's VIP ─> a member
//
// Doors are the members of an ordinary service, `door`. So published ports, health checks, draining and the visitor's address need no code
// of their own. reconciler.ts starts and configures them.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { systemClock, systemTimers, waitUntil } from "../base/clock.ts";
import { forbidden, invalidArgument, unavailable, WeftError } from "../base/errors.ts";
import { SerialQueue } from "../base/serial-queue.ts";
import type { NodeRow } from "../cluster/rows.ts";
import type { DomainPorts, DoorHost } from "../controller/types.ts";
import { isPrivateName } from "../net/domain.ts";
import { DOOR, DOOR_LABEL, isDoor, mayBeDoor } from "../records/doors.ts";
import type { Id, NetworkRecord, ServiceRecord } from "../records/records.ts";
import { permits } from "../trust/site-authority.ts";
import { apartText, notForwardedText, servicesApart } from "./apart.ts";
import { INITIAL_CONFIG, isUsable, objection } from "./caddy.ts";
import type { Held, Pair } from "./certificates.ts";
import { clusterHosts, installCaddy, issuerOf, lackOfCaddy, serviceManagerOf } from "./hosts.ts";
import { siteAuthority } from "./issuer.ts";
import { checkOwnCertificate } from "./own-certificate.ts";
import { Reconciler, type ReconcilerOptions } from "./reconciler.ts";
import { removeOwn, renew, storeOwn } from "./requests.ts";
import { type DomainView, domainWarnings, viewDomains } from "./states.ts";
import { trustsLoopback } from "./visitors.ts";

/** How long the removal of a network waits for the doors of other hosts to leave it. */
const LEAVE_MS = 3000;
/** It exists while the service of Caddy's package is running. */
const PACKAGE_SERVICE = "/sys/fs/cgroup/system.slice/caddy.service";
const STOP_PACKAGE =
  "Caddy's package runs its own server, which Weft doesn't use: unless you serve other sites with it, run `systemctl disable --now caddy`";

const RELAYED =
  "the loopback address in the setting door.trust has no effect, because relayed clients reach the front door from the same address: set door.addresses to 127.0.0.1, or let the proxy connect to another address of this host and list that";

export interface DoorsOptions extends ReconcilerOptions {
  /** Why this host can't have domains. Null: it can. */
  readonly whyUnavailable: string | null;
}

export class Doors implements DoorHost {
  readonly reconciler: Reconciler;
  readonly #options: DoorsOptions;
  readonly #requests = new SerialQueue();

  constructor(options: DoorsOptions) {
    this.#options = options;
    this.reconciler = new Reconciler(options);
  }

  // ── for the controller ──

  async check(service: ServiceRecord): Promise<void> {
    const { controller, cluster, whyUnavailable } = this.#options;
    const { reconciler } = this;
    if (whyUnavailable !== null) throw forbidden(whyUnavailable);
    // A host runs its own door for its own networks, unless the cluster's door needs this host.
    const isNeeded = controller.doors.isClustersInUse() && !reconciler.mayLeaveClustersDoor;
    const isShared = reconciler.isShared && (service.cluster || isNeeded);
    if (isShared && !service.cluster) {
      throw forbidden(
        `service ${service.name} exists only on this host, but the front door belongs to the cluster: use networks of the cluster, as created by \`weft network create -d overlay\`, with --docker for containers`,
      );
    }
    if (service.cluster) cluster.doorRows.checkServing();
    await reconciler.lookForCaddy();
    const lack = lackOfCaddy(reconciler.hosts(isShared));
    if (lack !== null) throw forbidden(lack);
    await controller.doors.checkService(isShared, this.#options.config.door).catch((error: Error) => {
      const isOfPackage = error instanceof WeftError && error.code === "ADDRESS_IN_USE" && existsSync(PACKAGE_SERVICE);
      throw isOfPackage ? new WeftError(error.code, `${error.message}. ${STOP_PACKAGE}`) : error;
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
    const areGone = (): boolean => !cluster.endpointsOf(network.id).some(({ aliases }) => aliases.includes(DOOR));
    // The manager names those that stay.
    await waitUntil({ clock: systemClock, timers: systemTimers }, areGone, LEAVE_MS, () => new Error()).catch(() => {});
  }

  unchangedDuring<T>(work: () => Promise<T>): Promise<T> {
    return this.reconciler.between(work);
  }

  mismatch(service: ServiceRecord, member: Id, port: number): string | null {
    return this.reconciler.tlsMembers.mismatch(service, member, port);
  }

  domainPorts(member: Id): DomainPorts | undefined {
    return this.reconciler.reports.of(member);
  }

  // ── for the API ──

  list(): DomainView[] {
    const { controller, cluster } = this.#options;
    const { reconciler } = this;
    const services = controller.doors.servicesWithDomains();
    if (services.length === 0) return [];
    const summaries = controller.services.summarize().filter(({ states }) => states.includes("serving") || states.includes("asleep"));
    const hosts = reconciler.hosts();
    const isServed = summaries.some(({ service }) => isDoor(service));
    const lack = lackOfCaddy(hosts);
    const hasIssuer = issuerOf(hosts) !== undefined && (!reconciler.isShared || cluster.isConnected);
    const views = viewDomains({
      ...{
        services,
        whyUnanswered: (service, port) => reconciler.whyNotJoined(service) ?? controller.doors.whyUnanswered(service, port),
        whyUnchecked: (service, port) => reconciler.reports.whyUnchecked(service, port),
        certificates: reconciler.certificates(),
        nowMs: Date.now(),
      },
      whyNoDoor: isServed
        ? (controller.doors.firewall() ?? reconciler.reports.firewallElsewhere())
        : (lack ?? reconciler.errors[0] ?? this.#whyApart() ?? `no front door is serving yet: see \`weft service ps ${DOOR}\``),
      whyNoIssuer: hasIssuer ? null : (lack ?? "no manager with Caddy can change the cluster: see `weft cluster status`"),
    });
    const elsewhere = this.#servedElsewhere(views);
    const problem = notForwardedText([...new Set(elsewhere.map(({ domain }) => domain.name))]);
    return views.map((view) => (elsewhere.includes(view) ? { ...view, problem, needsAttention: false } : view));
  }

  /** Whether this is a worker that runs its own door instead of the cluster's. */
  get #isBeside(): boolean {
    return !this.reconciler.isShared && this.reconciler.mayLeaveClustersDoor;
  }

  /** The cluster's domains for which such a worker has no certificate, because DNS leads their visitors to other hosts. */
  #servedElsewhere(views: readonly DomainView[]): DomainView[] {
    const { doors } = this.#options.controller;
    return this.#isBeside ? views.filter(({ service, certificate }) => certificate === null && doors.serviceNamed(service)?.cluster) : [];
  }

  /** Why only one host of the cluster answers for domains. Null: that isn't so. */
  #whyApart(): string | null {
    const { controller, cluster } = this.#options;
    const { doors } = controller;
    if (cluster.self === null || cluster.nodes().length < 2) return null;
    const own = doors.servicesWithDomains().filter((service) => !service.cluster);
    if (own.length > 0) {
      const networks = doors.addressesOfService(own[0]!.id).flatMap(({ network }) => (network.cluster ? [] : network));
      return apartText(
        null,
        own.map(({ name }) => name),
        networks,
      );
    }
    const host = doors.service() === null ? serviceManagerOf(this.reconciler.hosts()) : undefined;
    const row = host?.isSelf === false ? cluster.nodes().find(({ node }) => node.name === host.name) : undefined;
    const services = row === undefined ? [] : servicesApart(cluster.doorRows, row.node.id);
    return services.length === 0 ? null : apartText(host!.name, services);
  }

  certificates(): readonly Held[] {
    return this.reconciler.certificates().held;
  }

  /** Stores a user's own certificate for all names that it has. */
  async store(given: Pair): Promise<{ readonly stored: Held; readonly warnings: readonly string[] }> {
    const { pair, warnings } = checkOwnCertificate(given, Date.now());
    return await this.#change(async () => {
      await this.#tryWithCaddy(pair);
      const rows = this.reconciler.certificates();
      const { stored, changes } = storeOwn(rows, pair, systemClock.nowIso());
      await rows.commit(changes);
      return { stored, warnings };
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
      const rows = this.reconciler.certificates();
      await rows.commit(removeOwn(rows, name));
    });
  }

  /** Makes the issuer get new certificates with new keys. `given`: null for all. Returns the names. */
  renew(given: readonly string[] | null): Promise<readonly string[]> {
    return this.#change(async () => {
      const rows = this.reconciler.certificates();
      const { names, changes } = renew(rows, given, this.reconciler.names());
      this.reconciler.hurry();
      await rows.commit(changes);
      return names;
    });
  }

  /** The root for private names, as PEM. */
  async authority(): Promise<string> {
    const known = (): string | null => this.reconciler.certificates().publicPart("authority");
    const names = [...this.reconciler.names()].filter(isPrivateName);
    if (known() !== null && permits(known()!, names)) return known()!;
    const create = async (): Promise<string> => (await siteAuthority(this.reconciler.certificates(), names, Date.now())).certificate;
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
  warnings(): string[] {
    const { controller, cluster } = this.#options;
    const { reconciler } = this;
    const domains = this.list();
    if (domains.length === 0) return [...reconciler.errors];
    const hosts = reconciler.hosts();
    const isAsked = cluster.self !== null && cluster.nodes().some(({ isSelf, node }) => isSelf && node.labels[DOOR_LABEL] === "on");
    const lack =
      lackOfCaddy(hosts) ?? (isAsked && !isUsable(reconciler.caddy?.version) ? installCaddy(hosts, ({ isSelf }) => isSelf) : null);
    const isBesidePackage = existsSync(PACKAGE_SERVICE) && controller.warnings().some((text) => text.includes(`of service ${DOOR} can't`));
    const apart = this.#isBeside ? this.#servedElsewhere(domains)[0]?.problem : this.#whyApart();
    return [
      ...[...reconciler.errors, ...(lack === null ? [] : [lack]), ...(isBesidePackage ? [STOP_PACKAGE] : [])],
      ...(apart ? [apart] : []),
      ...(trustsLoopback(this.#options.config.door.trust) && controller.doors.attached().atDoor === null ? [RELAYED] : []),
      ...domainWarnings(domains),
    ];
  }

  /** What an administrator should know after changing a host. `after`: null if it was removed. */
  warningsAboutHost(before: NodeRow, after: NodeRow | null): string[] {
    const hasKeys = (node: NodeRow | null): boolean => node !== null && (node.role === "manager" || mayBeDoor(node));
    if (hasKeys(before) && !hasKeys(after) && this.certificates().length > 0) {
      return [
        `host ${before.name} had the private keys of the domains' certificates: if you don't trust it, run \`weft domain renew --all\` and replace your own certificates`,
      ];
    }
    if (after?.labels[DOOR_LABEL] !== "on" || before.labels[DOOR_LABEL] === "on") return [];
    const hosts = clusterHosts(this.#options.cluster.nodes(), this.reconciler.caddy?.version);
    const host = hosts.find(({ name }) => name === after.name);
    if (host?.isAble === false)
      return [`host ${after.name} can't run a front door with its version of Weft: install this host's version there`];
    return isUsable(host?.caddy) ? [] : [installCaddy(hosts, (one) => one === host)];
  }
}

export type DoorAdmin = Pick<
  Doors,
  "list" | "certificates" | "store" | "remove" | "renew" | "authority" | "warnings" | "warningsAboutHost"
> & { readonly reconciler: Pick<Reconciler, "follow" | "visitors"> };
