// The agent: this host as a running member of its cluster. On a manager, the rows are those of the store itself; other hosts follow a
// manager.

import { isDeepStrictEqual } from "node:util";
import { within } from "../../base/clock.ts";
import { unavailable } from "../../base/errors.ts";
import { type Job, job } from "../../base/jobs.ts";
import { RELAY_MBIT_MANAGER } from "../../config/defaults.ts";
import type { Id } from "../../records/records.ts";
import { partOf } from "../../store/part.ts";
import { fingerprint } from "../../trust/authority.ts";
import type { Identity } from "../../trust/credentials.ts";
import { NO_HEARSAY } from "../manager/expiry.ts";
import { Manager } from "../manager/manager.ts";
import { managerAddresses, nearFamilyFirst, placesOf } from "../node-places.ts";
import type { HostFacts, ManagerLink, Standing } from "../protocol.ts";
import { known, Replica, type ReplicaChanges } from "../replica.ts";
import type { HostLocation, NodeRow, SharedStore } from "../rows.ts";
import { withSealedRing } from "../sealed-store.ts";
import { asksToBeShortLived } from "../short-lived.ts";
import { isStationary } from "../sites.ts";
import { isNewerStore } from "../store-id.ts";
import type { ClusterHost } from "../view.ts";
import type { CurrentHost, LastRevision } from "../wire.ts";
import { type Announcements, announce } from "./announcements.ts";
import { CloneCheck } from "./clone-check.ts";
import { ClusterPort } from "./cluster-port.ts";
import { hasOnlyLabels, StoredCopy } from "./copy.ts";
import { Description } from "./description.ts";
import { type Membership, nextLife } from "./identity.ts";
import { InUseReports } from "./in-use-reports.ts";
import type { Liveness } from "./liveness.ts";
import { Locating } from "./locating.ts";
import { ManagerSearch } from "./manager-search.ts";
import { refuseManager } from "./manager-version.ts";
import { type AgentOptions, featuresOf, managerOptions, nameOf, ROWS } from "./options.ts";
import { OwnKeys } from "./own-keys.ts";
import { connectOwn } from "./own-manager.ts";
import type { ClusterPools } from "./pools.ts";
import { keepProxyRoutes } from "./proxy-routes.ts";
import { Publisher } from "./publisher.ts";
import { Renewal } from "./renewal.ts";
import { SeenClones } from "./seen-clones.ts";
import { Session } from "./session.ts";
import { SharedManager } from "./shared-manager.ts";
import { finishMove, isStore } from "./store-role.ts";

export interface AgentEvents {
  /** The rows have changed. */
  readonly changed: (changes: ReplicaChanges) => void;
  /** Another manager stops serving, and asks this host to take over. `from`: the manager that asks. */
  readonly takeOver: (from: NodeRow | undefined, last: LastRevision) => Promise<void>;
  /** The rows of this shared store now exist only in this host's copy. */
  readonly inherits: (store: string) => void;
  /** This host has turned out not to be a clone. */
  readonly cleared: () => void;
  /** This host has turned out to be a clone. `takesPart`: in the cluster. */
  readonly held: (takesPart: boolean) => void;
  /** A manager has said that this host is no longer a member. */
  readonly removed: () => void;
}

/** How often this host and the rows are compared, in case a step failed. */
const COMPARE_MS = 60_000;
/** About this many hosts send the manager all their rows at each comparison. The others only repeat what has failed. */
const PUBLISHING_HOSTS = 10;
/** A manager that has just failed still seems to be connected. */
const ASK_MS = 2000;
const SESSION_BYTES = 16;
/** Each report of where a manager is interrupts the search, so some time must pass between two. */
const HEARD_MS = 2000;

export class Agent {
  readonly #options: AgentOptions;
  readonly #link: ManagerLink | null;
  readonly #copy: StoredCopy | null;
  #host: ClusterHost | null = null;
  #publisher: Publisher | null = null;
  #reports: InUseReports | null = null;
  readonly port: ClusterPort;
  readonly cloneCheck: CloneCheck;
  readonly clones: SeenClones;
  /** Null: hosts only have their own addresses. */
  readonly locating: Locating | null;
  #comparisons: Job | null = null;
  #announcements: Announcements | null = null;
  /** Where a manager is that has moved, while this host's own manager doesn't get the news. */
  #moved: readonly string[] = [];
  /** When a manager last reported its place, and this host accepted it. */
  #heardMs = Number.NEGATIVE_INFINITY;
  /** Whether this host follows that manager in the meantime. */
  #followsMovedManager = false;
  #unwatch = (): void => {};
  readonly #endProxyRoutes: () => void;
  readonly #keys: OwnKeys;
  readonly #renewal: Renewal;
  readonly #search: ManagerSearch;
  readonly #description: Description;
  readonly #events: AgentEvents;
  readonly replica: Replica;
  /** Serves the rows from this host's file. */
  readonly manager: Manager | null;
  /** Serves the rows from a store that all managers share. This host follows one of them. */
  shared: SharedManager | null = null;
  /** What `shared` serves. */
  #sharedStore: SharedStore | undefined;
  readonly session: Session | null;

  /** Reads what is stored. Nothing is sent before `start`. */
  static async open(options: AgentOptions, membership: Membership, events: AgentEvents): Promise<Agent> {
    const { store, log, timers } = options;
    const rows = partOf(store, ROWS);
    const failed = (error: Error): void => log.warn({ err: error }, "cannot write the copy of the cluster state");
    const { authorityKey } = membership.secrets;
    const keys = new OwnKeys(store, await nextLife(options, membership));
    await finishMove(rows);
    if (authorityKey !== null && (await isStore(rows, membership.self.managers.length === 0))) {
      const manager = await Manager.open(managerOptions(options, keys));
      return new Agent(options, keys, manager.replica, manager, null, events);
    }
    const replica = new Replica();
    return new Agent(options, keys, replica, null, await StoredCopy.open(rows, replica, timers, failed), events);
  }

  private constructor(
    options: AgentOptions,
    keys: OwnKeys,
    replica: Replica,
    manager: Manager | null,
    copy: StoredCopy | null,
    events: AgentEvents,
  ) {
    this.#options = options;
    this.#keys = keys;
    keys.cluster = () => replica.cluster;
    const { membership } = keys;
    this.#events = events;
    this.replica = replica;
    this.manager = manager;
    this.#copy = copy;
    this.#adjustCopy();
    this.#endProxyRoutes = keepProxyRoutes(options, keys, replica);
    const servesItself = (): boolean => manager !== null || (this.isManager && replica.cluster?.store !== undefined);
    this.cloneCheck = new CloneCheck({ ...options, keys, replica, servesItself, cleared: events.cleared, held: events.held });
    this.clones = new SeenClones(options.clock);
    const { standings } = options.wire;
    this.#search = new ManagerSearch({
      ...{ replica, self: membership.self.id, random: options.random },
      ask: standings === undefined ? undefined : (place, onlyManager) => standings.ask(place, this.identity, onlyManager),
      newest: () => this.liveness?.newest() ?? null,
      successorsFollower: () => this.liveness?.successorsFollower() ?? null,
    });
    if (manager !== null) this.#lendController(manager).self = membership.self.id;
    this.#link = manager?.linkFor(membership.self.id) ?? null;
    this.session = manager === null ? this.#newSession() : null;
    this.#description = new Description({
      facts: () => this.#facts,
      call: this.call,
      session: this.session,
      log: options.log,
    });
    this.locating = Locating.of(options, {
      ...{ replica, session: this.session, identity: this.identity },
      self: () => this.membership.self,
      located: () => this.located,
      isManager: () => this.isManager,
      distances: () => this.liveness?.distances(false) ?? new Map(),
      moved: (location) => this.#relocate(location),
      found: (place) => this.#seek([place]),
    });
    this.port = this.#newPort();
    this.#renewal = new Renewal({
      ...{ keys, replica, manager, log: options.log, call: this.call },
      writeRows: async () => await copy?.write(),
      roleChanged: () => {
        this.#adjustCopy();
        this.#followStore();
        this.hostChanged(); // managers relay by default
      },
      introduce: () => void this.#description.send(),
    });
    replica.onChange((changes) => {
      events.changed(changes);
      for (const { before, after } of changes.nodes.values()) {
        this.#host?.nodeEvent(before === null ? "create" : after === null ? "remove" : "update", (after ?? before)!);
      }
      this.#followStore();
      this.#adjustCopy();
      this.liveness?.follow(changes.nodes);
      if (changes.nodes.size > 0) this.port.followStreams();
      this.#renewal.changed(changes);
      const isNameFree = [...changes.nodes.values()].some(
        ({ before, after }) => before?.name === options.nodeName && after?.name !== before.name,
      );
      if (isNameFree && this.node !== undefined && nameOf(options) !== "" && this.node.name !== options.nodeName)
        void this.#description.send();
    });
  }

  /** The rows of a cluster in etcd are safe there. */
  #adjustCopy(): void {
    if (this.#copy !== null) this.#copy.isStandby = this.isManager && this.replica.cluster?.store === undefined;
  }

  /** Starts or stops serving the cluster. This host serves if it is a manager, and all managers share the store of the rows. */
  #followStore(): void {
    const { openSharedStore, clock, timers, randomBytes, log } = this.#options;
    const store = this.#host !== null && this.manager === null && this.isManager ? this.replica.cluster?.store : undefined;
    if (openSharedStore === undefined || isDeepStrictEqual(store, this.#sharedStore)) return;
    this.#sharedStore = store;
    void this.shared?.close();
    this.shared = null;
    if (store === undefined) return;
    this.shared = new SharedManager({
      self: this.membership.self.id,
      inherits: this.#events.inherits,
      open: async () => withSealedRing(await openSharedStore(store, this.membership.self.id), this.membership.secrets.authorityKey!),
      serve: async (opened) => {
        const manager = await Manager.open({ ...managerOptions(this.#options, this.#keys), store: opened, isStoreShared: true });
        manager.replica.onChange(() => this.#comeHome());
        return this.#lendController(manager);
      },
      serves: () => this.session?.seekManager(this.#ownPlaces),
      ...{ copy: this.replica, clock, timers, randomBytes, log },
    });
  }

  /** This host's copy follows a shared store a little later than its manager does. */
  #lendController(manager: Manager): Manager {
    manager.networkClaims.hostAt = async (revision) => {
      await this.known((replica) => replica.revision >= revision);
      return this.#started();
    };
    manager.hearsay = () => this.liveness?.hearsay() ?? NO_HEARSAY;
    manager.onClone = (node, address) => this.clones.note(node, address);
    return manager;
  }

  /** Uses this host's current addresses, which its row lacks until it follows a manager. */
  get #ownPlaces(): readonly string[] {
    return placesOf({ addresses: this.membership.self.addresses, clusterPort: this.#options.clusterPort });
  }

  /** Where this host is now, which its row lacks until it follows a manager. */
  get located(): CurrentHost {
    const { clusterPort, version } = this.#options;
    const { id, addresses, number, location } = this.membership.self;
    const isRoaming = this.node === undefined ? location?.isRemote : this.node.isRoaming;
    return {
      id,
      addresses,
      number,
      clusterPort,
      version,
      features: featuresOf(this.#options),
      ...location,
      ...(isRoaming ? { isRoaming } : {}),
    };
  }

  /** The places in this host's row that it has left. */
  get #formerPlaces(): readonly string[] {
    return this.node === undefined ? [] : placesOf(this.node, this.node).filter((place) => !this.#ownPlaces.includes(place));
  }

  /** Which rows this host has, for others that look for the serving manager. */
  get standing(): Standing {
    const { store, revision } = this.replica;
    return { store, revision, serves: this.serving !== null, managers: this.managerAddresses };
  }

  #newSession(): Session {
    const { wire, clock, timers, random, randomBytes, log, managers = [] } = this.#options;
    const { self } = this.membership;
    return new Session({
      replica: this.replica,
      managers: () => {
        const own = this.#ownPlaces;
        // Behind a proxy, the other managers may have no port that it allows.
        const proxied = managerAddresses(this.replica, this.located).filter((place) => wire.proxy?.proxyTo(place) !== undefined);
        // A manager may have got this host's old address while both were off.
        const known = new Set([...this.#search.found, ...proxied, ...this.managerAddresses, ...managers, ...this.#formerPlaces]);
        const others = [...known].filter((place) => !own.includes(place));
        return this.shared?.manager ? [...this.#moved, ...own, ...others] : others;
      },
      isGuess: (place) =>
        this.#formerPlaces.includes(place) &&
        !managers.includes(place) &&
        ![...this.replica.managers.values()].some((node) => node.id !== self.id && placesOf(node, this.located).includes(place)),
      connect: async (place) => {
        const session = Buffer.from(randomBytes(SESSION_BYTES)).toString("hex");
        const own = this.#ownPlaces.includes(place) ? this.shared?.manager : null;
        if (!own) return await wire.connect(place, this.identity, session);
        return connectOwn({ link: own.linkFor(self.id, session), shown: fingerprint(this.membership.self.certificate), timers });
      },
      describe: () => ({ life: self.life, starts: self.starts ?? [], ...this.cloneCheck.doubts, ...this.#description.take() }),
      check: (place, batch) => {
        // This host's own row may still have its version from before an upgrade.
        if (this.#ownPlaces.includes(place)) return;
        const isReached = (node: NodeRow): boolean => placesOf(node, this.located).includes(place);
        refuseManager({ replica: this.replica, batch, isReached, version: this.#options.version });
      },
      applied: (batch, changes) => {
        this.#copy!.add(batch, !this.isManager && hasOnlyLabels(batch, changes));
        this.#comeHome();
        this.liveness?.follow();
        void this.#search.findSuccessor().then((isFound) => {
          if (!isFound) return;
          void this.shared?.standAside();
          this.session?.leaveManager();
        });
      },
      connected: () => {
        this.cloneCheck.accepted();
        this.#search.forget();
        this.#followsMovedManager = this.#moved.length > 0;
        this.#moved = [];
        this.locating?.locator.doubt();
        // Others may know this host by an address that it no longer has.
        void this.#announcements?.now();
        void this.#publisher?.all();
        this.#reports?.connected();
        void this.#host?.follow();
        void this.#renewal.follow();
      },
      lost: () => {
        this.#copy!.writeNow();
        return this.#search.search();
      },
      isOutdated: async (manager) => {
        if (wire.standings === undefined) return false;
        const standing = await this.#search.ask(manager, true);
        const { store, revision } = this.replica;
        return standing === null || isNewerStore(store, standing.store) || (store === standing.store && revision > standing.revision);
      },
      removed: () => {
        this.#events.removed();
        void this.#host?.follow();
      },
      held: () => this.cloneCheck.hold(),
      isShortLived: this.isShortLived,
      ...{ nowIso: clock.nowIso, timers, random },
      log: (level, message, fields) => log[level](fields, message),
    });
  }

  /** The manager that other hosts reach here; null: none. */
  get serving(): Manager | null {
    return this.manager ?? this.shared?.manager ?? null;
  }

  get node(): NodeRow | undefined {
    return this.replica.nodes.get(this.membership.self.id);
  }

  get membership(): Membership {
    return this.#keys.membership;
  }

  get identity(): () => Identity {
    return this.#keys.identity;
  }

  /** PEM: the certificates of the authorities that this host trusts. The last one signs. */
  get authorities(): readonly string[] {
    return this.#keys.authorities;
  }

  /** Replaces the cluster's authority. Only the manager that serves from this host's file can do that. */
  async replaceAuthority(): Promise<void> {
    await this.#renewal.replaceAuthority(this.manager!);
  }

  /** "192.0.2.1:7946", from the rows and from what this host was told when it joined. */
  get managerAddresses(): readonly string[] {
    const { managers, addresses } = this.membership.self;
    return nearFamilyFirst([...new Set([...managerAddresses(this.replica, this.located), ...managers, ...this.#search.found])], addresses);
  }

  /** The HTTP proxy through which this host has last reached a manager. Undefined: it needed none. */
  get proxy(): string | undefined {
    const { proxy } = this.#options.wire;
    const follows = this.session?.follows;
    if (proxy === undefined) return undefined;
    const places = follows ? [follows] : managerAddresses(this.replica, this.located);
    return places.map(proxy.proxyTo).find((url) => url !== undefined);
  }

  /** Reports whether this host serves the cluster or stands by. */
  get isManager(): boolean {
    return this.manager !== null || this.membership.secrets.authorityKey !== null;
  }

  /** Reports whether this host can't come back once it has stopped. */
  get isShortLived(): boolean {
    return asksToBeShortLived(this.#options.traits);
  }

  /** How much traffic this host relays for others. 0: none. */
  get relayMbit(): number {
    return this.#options.relayMbit ?? (this.isManager ? RELAY_MBIT_MANAGER : 0);
  }

  readonly known = (test: (replica: Replica) => boolean): Promise<void> => known(this.replica, this.#options.timers, test);

  /** Reports whether an administrator has removed this host from the cluster. */
  get isRemoved(): boolean {
    return this.session?.state === "removed";
  }

  get isConnected(): boolean {
    return !this.cloneCheck.isApart && (this.session === null || this.session.state === "following");
  }

  /** Makes a request to a manager, which may be this host. */
  readonly call = <T>(request: (link: ManagerLink) => Promise<T>): Promise<T> => {
    if (this.cloneCheck.isClone) return Promise.reject(unavailable(this.cloneCheck.refusal));
    return this.#link === null ? this.session!.call(request) : request(this.#link);
  };

  /** The same for something that a user can do without. Null: no manager answers. */
  async askIfConnected<T>(request: (link: ManagerLink) => Promise<T>): Promise<T | null> {
    if (!this.isConnected) return null;
    return await within(this.#options.timers, ASK_MS, this.call(request)).catch(() => null);
  }

  /** Opens the cluster's port, follows a manager, and publishes what this host has. */
  async start(host: ClusterHost, pools: ClusterPools): Promise<void> {
    await this.port.open();
    this.#follow(host, pools);
  }

  /** The same when the daemon starts. A port that can't be opened yet causes a warning, and is tried again. */
  resume(host: ClusterHost, pools: ClusterPools): Promise<void> {
    return this.cloneCheck.start(() => {
      this.port.openSoon();
      this.#follow(host, pools);
    });
  }

  /** Null: the cluster's port isn't open. */
  get liveness(): Liveness | null {
    return this.port.liveness;
  }

  #follow(host: ClusterHost, pools: ClusterPools): void {
    const { store, log, timers } = this.#options;
    const { self } = this.membership;
    const failed = (error: Error): void => log.warn({ err: error }, "cannot publish this host's endpoints on the cluster's networks");
    const publisher = new Publisher({
      ...{ node: self.id, host, pools, call: this.call, failed },
      policiesOf: (network) => this.replica.networks.get(network)?.policies,
    });
    this.#host = host;
    this.#publisher = publisher;
    this.#unwatch = publisher.follow(store);
    this.#reports = new InUseReports({
      ...{ store, inUse: () => host.inUse(), call: this.call, timers },
      isHeard: () => this.isConnected && (this.node === undefined || isStationary(this.node)),
      failed: (error) => log.info({ err: error }, "cannot tell the manager yet which subnets and ports this host uses"),
    });
    this.#followStore();
    this.session?.start();
    if (this.manager !== null) {
      void this.#description.send();
      void this.#renewal.follow();
    }
    this.#announcements = this.#announce();
    this.locating?.start();
    this.#comparisons = job(
      "cluster-comparison",
      async () => {
        const { size } = this.replica.nodes;
        const isAllDue = size <= PUBLISHING_HOSTS || this.#options.random() < PUBLISHING_HOSTS / size;
        // Without a manager, the next session publishes everything.
        if (this.isConnected) await Promise.all([isAllDue ? publisher.all() : publisher.changed(), this.#renewal.follow()]);
        this.#description.retry();
        this.#description.changed();
        await host.follow();
      },
      { everyMs: COMPARE_MS, failed, timers },
    );
  }

  /**
   * Makes this host match the rows again after a failed request. A manager may have applied the request anyway: the next connection starts
   * with the current rows, and voids requests that arrive late. In this host's own store, a failed change hasn't happened.
   */
  startOver(): void {
    if (this.session !== null) this.session.leaveManager();
    else void this.#host?.follow();
  }

  #newPort(): ClusterPort {
    return new ClusterPort({
      ...this.#options,
      ...{ replica: this.replica, self: this.membership.self, identity: this.identity, clones: this.clones },
      manager: () => this.serving,
      whyIdle: () => this.shared?.lastError ?? null,
      takeOver: this.#events.takeOver,
      answers: {
        standing: () => this.standing,
        ...(this.locating && { locating: this.locating }),
        uses: async (endpoints) => await this.#started().uses(endpoints),
        refusedPorts: async (service, ports) => await this.#started().refusedPorts(service, ports),
        usedSubnets: async (subnets) => await this.#started().usedSubnets(subnets),
        wake: async (sandbox, call) => await this.#started().wake(sandbox, call),
      },
      announce: (from, places) => this.#hear(from, places),
      onLife: (life) => {
        void this.#keys
          .change(({ self, secrets }) => ({ self: { ...self, life }, secrets }))
          .catch((error: Error) => this.#options.log.warn({ err: error }, "cannot store this host's start counter"));
      },
      paths: () => this.#host?.paths() ?? new Map(),
      onPathMtus: () => this.#host?.pathMtusChanged?.(),
      proxy: () => this.proxy,
      proxyTo: (place) => this.#options.wire.proxy?.proxyTo(place),
      mayBeClone: () => !this.cloneCheck.isSure,
      isUntried: (node) => this.#host?.isUntried(node) === true,
      changed: (node, state) => this.#host?.nodeEvent(state, node),
    });
  }

  get #facts(): HostFacts {
    const { vxlanPort, clusterPort, version } = this.#options;
    const { addresses, location, replacedAt } = this.membership.self;
    const { signer } = this.#keys;
    const authority = signer === undefined ? "" : fingerprint(signer);
    return {
      addresses,
      vxlanPort,
      clusterPort,
      version,
      name: nameOf(this.#options),
      authority,
      features: featuresOf(this.#options),
      relays: this.relayMbit > 0,
      lacksDisk: Boolean(this.#options.store.warning),
      mayBeAbsent: this.membership.self.roams === true,
      caddy: this.#options.caddy?.() ?? "",
      doorReport: this.#options.doorReport?.() ?? "",
      ...(location && { location }),
      ...(replacedAt && { replacedAt }),
      ...this.#host?.link(),
      encryptionReports: this.#host?.encryptionReports?.() ?? {},
    };
  }

  /** This host has another public address or site. Hosts that have lost it learn that from its announcements. */
  async #relocate(location: HostLocation): Promise<void> {
    await this.#keys.change(({ self, secrets }) => ({ self: { ...self, location }, secrets }));
    await within(this.#options.timers, ASK_MS, this.#description.send());
    void this.#announcements?.now();
  }

  /** Tells the manager about this host, if anything has changed since the last time. */
  hostChanged(): void {
    this.#reports?.changed();
    this.#description.changed();
  }

  #announce(): Announcements | null {
    const { wire, random, timers } = this.#options;
    const { identity, replica } = this;
    if (wire.standings === undefined) return null;
    const { id, addresses } = this.membership.self;
    const hasMoved = this.node !== undefined && !isDeepStrictEqual(this.node.addresses, addresses);
    // If several managers serve, most hosts follow another one, and know where this one is unless it has moved.
    const manager = (): Manager | null => {
      const isAlone = [...replica.nodes.values()].every((node) => node.role !== "manager" || node.id === id);
      return this.manager ?? (hasMoved || isAlone ? (this.shared?.manager ?? null) : null);
    };
    return announce({ wire: wire.standings, manager, self: id, location: () => this.located, identity, random, timers });
  }

  /** A manager that this host follows may have moved before the connection to its old place breaks. */
  #hear(from: NodeRow | undefined, places: readonly string[]): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (this.session === null || from?.role === "worker" || nowMs - this.#heardMs < HEARD_MS) return;
    const { follows } = this.session;
    const known = from === undefined ? [] : placesOf(from, this.located);
    // This host's manager would know the new address if it received changes. Its etcd may have been at the old address.
    if (from !== undefined && this.#ownPlaces.includes(follows) && !places.some((place) => known.includes(place))) this.#moved = places;
    // An unknown manager may have been created from a backup.
    else if (follows !== "" && (from === undefined || places.includes(follows) || !known.includes(follows))) return;
    this.#heardMs = nowMs;
    this.#seek(places);
  }

  #seek(places: readonly string[]): void {
    this.#search.add(places);
    this.session?.seekManager(places);
  }

  /** Follows its own manager again as soon as that has received what the other manager was told. */
  #comeHome(): void {
    const own = this.shared?.manager?.replica;
    if (!this.#followsMovedManager || own?.store !== this.replica.store || own.revision < this.replica.revision) return;
    this.#followsMovedManager = false;
    this.session?.seekManager(this.#ownPlaces);
  }

  /** Publishes everything this host has on the cluster's networks. Resolves when that is done or impossible. */
  async publish(): Promise<void> {
    await this.#publisher?.all();
  }

  /** The same with the next change or comparison. */
  publishLater(): void {
    this.#publisher?.doubt();
  }

  /** Resolves when a manager has everything that has changed on this host's part of the cluster's networks, or can't have it. */
  async publishChanges(): Promise<void> {
    await this.#publisher?.changed();
  }

  /** The same for one network. It gives up waiting after a moment, because a user doesn't depend on it. */
  async publishSoon(networkId: Id): Promise<void> {
    await within(this.#options.timers, ASK_MS, Promise.resolve(this.#publisher?.changed([networkId]))).catch(() => {});
  }

  #started(): ClusterHost {
    if (this.#host === null) throw unavailable("the daemon is still starting: try again");
    return this.#host;
  }

  /** Publishes changes in the state of this host's service members. */
  membersChanged(): void {
    void this.publishChanges();
  }

  /** Why the managers refuse part of what this host has; null: they don't. */
  get refusal(): Error | null {
    return this.#publisher?.lastError ?? null;
  }

  /** Reports whether the disk has the current rows. */
  get isStored(): boolean {
    return this.#copy?.isWritten ?? true;
  }

  async stop(): Promise<void> {
    this.cloneCheck.end();
    this.#unwatch();
    this.#endProxyRoutes();
    this.locating?.end();
    await this.#announcements?.end();
    await this.#comparisons?.end();
    await this.session?.stop();
    await this.#publisher?.end();
    await this.#reports?.end();
    await this.port.close();
    await this.manager?.close();
    await this.shared?.close();
    await this.#copy?.end();
    await this.#keys.end();
  }
}
