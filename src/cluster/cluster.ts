// The cluster of this host, from `weft cluster init` or `join` to `leave`. The controller sees it as ClusterView, administrators as
// ClusterAdmin.
//
//   open      reads what is stored, before the controller applies networks: without a manager, a host keeps everything it had
//   start     opens the cluster's port and follows a manager, once the host forwards packets

import { pause } from "../base/clock.ts";
import { alreadyExists, forbidden, unavailable, WeftError } from "../base/errors.ts";
import { nextGeneration } from "../base/generation.ts";
import { type Job, job } from "../base/jobs.ts";
import { type Phrase, say } from "../diagnostics/diagnostic.ts";
import type { NetworkPools } from "../ipam/ipam.ts";
import type { Id, NetworkRecord } from "../records/records.ts";
import { partOf } from "../store/part.ts";
import type { Store } from "../store/store.ts";
import { pairSeed } from "../trust/secrets.ts";
import {
  type ClusterAdmin,
  type ClusterAuthority,
  type ClusterStatus,
  type ClusterStoreStatus,
  type JoinRemarks,
  notInCluster,
  type Restored,
  type SharedStoreAccess,
} from "./admin.ts";
import { authorityOf, authorityWarnings, replaceAuthority } from "./authority.ts";
import { bringBack, makeBackup, readBackup } from "./backup.ts";
import { ClusterDoorRows, type ClusterDoorRowsOptions } from "./door-rows.ts";
import { ClusterFormerNames } from "./former-names.ts";
import { HostChanges } from "./host-changes.ts";
import { Joining, type JoiningOptions, type JoinOrder } from "./joining.ts";
import { checkLeaving, disconnectionWarnings, type Handover, handOverAll, sayFarewell, signOff } from "./leaving.ts";
import { type ReconcilerView, reconcilerView } from "./managed-etcd/view.ts";
import { Agent, type AgentEvents } from "./member/agent.ts";
import { deleteRows } from "./member/copy.ts";
import { deleteMembership, type Membership, readMembership, writeMembership } from "./member/identity.ts";
import { OwnNetworkClaims } from "./member/network-claims.ts";
import { ROWS } from "./member/options.ts";
import type { FoundAddresses } from "./member/own-place.ts";
import { ClusterPools } from "./member/pools.ts";
import { Operators, roleWarnings, whyNoManager } from "./operators.ts";
import { OtherHosts } from "./other-hosts.ts";
import { ClusterProjectRows } from "./project-rows.ts";
import { ConnectionLost, type ManagerLink } from "./protocol.ts";
import type { NodeDrain, NodeId, NodeRow, ServiceRow } from "./rows.ts";
import { statusOf } from "./status.ts";
import { StoreMove } from "./store-move.ts";
import { storeStatusOf } from "./store-status.ts";
import { Succession } from "./succession.ts";
import type { Streams } from "./tcp-fallback/streams.ts";
import type { ClusterHost, ClusterView, Self } from "./view.ts";
import type { UseLink } from "./wire.ts";

export type ClusterOptions = JoiningOptions;

const DAY_S = 86_400;
/** How often a serving manager asks the others whether one of them has taken over. */
const SUCCESSION_CHECK_MS = 5000;
/** How long requests wait while the cluster state moves. The move takes less than a second. */
const MOVE_MS = 15_000;
const RETRY_MS = 50;
const SEED_PURPOSE = "encrypted networks";
const MAY_BE_MISSING =
  "changes to the cluster since this host was copied are missing: check `weft network ls`, `weft node ls`, and the owners in `weft project ls`";

export class Cluster implements ClusterView, ClusterAdmin {
  readonly #options: ClusterOptions;
  readonly #pools: ClusterPools;
  #agent: Agent | null = null;
  #host: ClusterHost | null = null;
  /** Whether this host is about to leave, and so no longer has networks of the cluster. */
  #isLeaving = false;
  /** Why the stored membership can't be used; null: it can, or there is none. */
  #damage: Phrase | null = null;
  /**
   * Whether that is because the cluster state is that of a later release. Then this host still has everything, and mustn't start another
   * cluster.
   */
  #isTooOld = false;
  /** Whether `init`, `join` or `leave` is in progress. */
  #isChanging = false;
  /** A host that stops takes over from no manager. Once it has stopped, nothing may start its member again. */
  #phase: "running" | "stopping" | "stopped" = "running";
  /** Of ended memberships. */
  #formerGeneration = 0;
  readonly #others = new OtherHosts({ agent: () => this.#agent, isLeaving: () => this.#isLeaving });
  readonly #joining: Joining;
  readonly #succession: Succession;
  readonly #operators: Operators;
  readonly #changes: HostChanges;
  readonly doorRows: ClusterDoorRows;
  readonly projectRows: ClusterProjectRows;
  readonly formerNames: ClusterFormerNames;
  readonly networkClaims = new OwnNetworkClaims({
    agent: () => this.#require(),
    call: (request) => this.#call(request, true),
    follow: async () => await this.#host?.follow(),
  });
  readonly #storeMove: StoreMove;
  /** Requests wait while the member restarts. */
  #reopening: Promise<unknown> = Promise.resolve();
  /** Leaving waits for a change of this host's addresses, because the user hasn't asked for that and can't see it. */
  #readdressing: Promise<void> = Promise.resolve();
  #successionChecks: Job | null = null;
  /** Called when `mayBeClone` has become false. */
  onCleared = (): void => {};
  /** Called when `isAlone` may have changed. */
  onMembership = (): void => {};
  /** Called when `whyRemoved` has got a reason, unless this host is leaving. */
  onRemoved = (): void => {};
  readonly #events: AgentEvents = {
    removed: () => {
      if (!this.#isLeaving) this.onRemoved();
    },
    cleared: () => {
      this.onCleared();
      void this.#host?.follow();
    },
    held: (takesPart) => {
      if (this.#phase !== "running") return;
      // After another change, the next refusal leads here again.
      if (!takesPart || this.#isChanging) return void this.#host?.follow();
      this.#change(() => this.#restartMember(), true).catch((error: Error) =>
        this.#options.log.error({ err: error }, "this clone can't stop taking part in the cluster"),
      );
    },
    changed: (changes) => {
      this.#host?.changed(changes);
      const hasReports = [...changes.nodes.values()].some(({ before, after }) => before?.doorReport !== after?.doorReport);
      if (changes.doorRows.size > 0 || hasReports) this.doorRows.changed();
    },
    takeOver: async (from, last) => {
      if (this.#isChanging) throw forbidden("this host can't take over, because it is joining or leaving a cluster");
      if (this.#phase !== "running") throw forbidden("this host can't take over, because it is stopping");
      await this.#succession.awaitLast(from, last);
      // The answer is sent first, because this host's port closes for a moment.
      this.#change(() => this.#succession.serve([last.store]), true).catch((error: Error) =>
        this.#options.log.error({ err: error }, "this host can't take over from another manager"),
      );
    },
    inherits: (store) => {
      if (this.#isChanging) return;
      this.#change(() => this.#succession.serve([store]), true).catch((error: Error) =>
        this.#options.log.error({ err: error }, "this host can't finish the move of the cluster state"),
      );
    },
  };

  constructor(options: ClusterOptions) {
    this.#options = options;
    this.#joining = new Joining(options, (host, membership) => this.#begin(host, membership));
    this.#succession = new Succession({ ...options, agent: () => this.#require(), reopen: (change) => this.#reopen(change) });
    this.#storeMove = new StoreMove({
      ...options,
      agent: () => this.#require(),
      otherManagers: () => this.#succession.otherManagers(),
      reopen: (change) => this.#reopen(change),
    });
    this.#operators = new Operators({
      agent: () => this.#require(),
      call: (request) => this.#call(request),
      handOver: async () => {
        this.#refuseClone();
        await this.#change(() => this.#succession.handOver(), true);
      },
      nowIso: options.clock.nowIso,
    });
    this.#pools = new ClusterPools({
      replica: () => this.#agent?.replica ?? null,
      endpointsOf: (networkId) => this.endpointsOf(networkId),
      stored: () => this.#host?.ownAddresses() ?? [],
      disputed: async (addresses) => (await this.#host?.forgetKept?.(addresses)) ?? false,
      // When a host leaves, its rows are removed with it.
      isConnected: () => !this.#isLeaving && this.isConnected,
      call: (request) => this.#call(request, true),
      published: async (networkId) => await this.#agent?.publishSoon(networkId),
      failed: (error) => {
        options.log.info({ err: error }, "cannot release an address in the cluster yet");
        this.#agent?.publishLater();
      },
    });
    this.#changes = new HostChanges({
      agent: () => this.#require(),
      call: (request, isRepeatable) => this.#call(request, isRepeatable),
      pools: this.#pools,
    });
    const ofRows: ClusterDoorRowsOptions = {
      agent: () => (this.#isLeaving || this.#agent?.isRemoved ? null : this.#agent),
      call: (request, isRepeatable) => this.#call(request, isRepeatable),
    };
    this.doorRows = new ClusterDoorRows(ofRows);
    this.projectRows = new ClusterProjectRows(ofRows);
    this.formerNames = new ClusterFormerNames(ofRows);
  }

  /** Never fails: a host that can't read its membership keeps its networks as they are. */
  async open(): Promise<void> {
    try {
      const membership = await readMembership(this.#options.store);
      if (membership !== null) await this.#openAgent(membership);
    } catch (error) {
      this.#damage = say`${error as Error}`;
      this.#isTooOld = error instanceof WeftError && error.code === "FORBIDDEN";
    }
  }

  async start(host: ClusterHost): Promise<void> {
    this.#host = host;
    this.#options.etcd?.start();
    const agent = this.#agent;
    if (agent !== null) {
      // Another manager may have taken over since this host was last running. Then it mustn't answer requests from its own rows.
      if (await this.#succession.isReplaced()) await this.#succession.retire().catch(this.#cantRetire);
      if (this.#agent === agent) await agent.resume(host, this.#pools);
      await host.follow();
    }
    this.#successionChecks = job(
      "succession",
      async () => {
        if (this.#agent?.manager?.isBehind) await this.#agent.cloneCheck.holdIfReplaced();
        if (this.#agent === null || !(await this.#succession.isReplaced()) || this.#isChanging) return;
        await this.#change(() => this.#succession.retire(), true);
      },
      { everyMs: SUCCESSION_CHECK_MS, failed: this.#cantRetire, timers: this.#options.timers },
    );
  }

  readonly #cantRetire = (error: Error): void =>
    this.#options.log.error({ err: error }, "this host can't follow the manager that took over from it");

  async stop(): Promise<void> {
    this.#phase = "stopping";
    await this.#host?.end();
    await this.#successionChecks?.end();
    await this.#reopening;
    if (this.#agent?.isShortLived) await this.#sayFarewell();
    this.#phase = "stopped";
    await this.#reopening;
    await this.#agent?.stop();
    await this.#options.etcd?.stop();
  }

  async #sayFarewell(): Promise<void> {
    const { timers, log } = this.#options;
    const handOver = (agreed: () => void): Promise<void> => this.#change(() => this.#succession.handOver(agreed), true);
    await sayFarewell(() => this.#require(), handOver, timers).catch((error: Error) =>
      log.info({ err: error }, "cannot leave the cluster: its managers will remove this host"),
    );
  }

  /** The host's addresses have changed. Its member restarts, and announces them as after a restart of the daemon. */
  async readdress({ addresses, home }: FoundAddresses): Promise<void> {
    const { store } = this.#options;
    const change = async (): Promise<void> => {
      const membership = (await readMembership(store)) ?? this.#require().membership;
      await writeMembership(store, { ...membership, self: { ...membership.self, addresses: [...addresses], home: [...home] } });
    };
    const changed = this.#change(() => this.#reopen(change), true);
    this.#readdressing = Promise.allSettled([this.#readdressing, changed]).then(() => {});
    await changed;
  }

  /** What the reconciler of a managed etcd needs to know. Undefined: currently unknown. */
  etcdView(): ReconcilerView | null | undefined {
    // A clone's etcd would vote as the original's.
    if (this.#agent?.cloneCheck.isApart) return undefined;
    return this.#agent === null && (this.#damage !== null || this.#isChanging) ? undefined : reconcilerView(this.#agent);
  }

  async #openAgent(membership: Membership): Promise<Agent> {
    const agent = await Agent.open(this.#options, membership, this.#events);
    // A member that restarts, for example at a new address, still knows when it last heard from a manager.
    if (agent.session !== null) agent.session.currentAt = this.#agent?.session?.currentAt ?? "";
    this.#formerGeneration = nextGeneration(this.generation);
    this.#agent = agent;
    this.onMembership();
    return agent;
  }

  /** Stops the member, lets `change` change its rows, and starts it again. The host keeps its networks in the meantime. */
  async #reopen(change: (rows: Store) => Promise<void>): Promise<void> {
    if (this.#phase === "stopped") throw unavailable("this host has stopped: start it again");
    const { store } = this.#options;
    const work = (async () => {
      const before = this.#require();
      await before.stop();
      try {
        if (!before.isStored) throw unavailable(`cannot write the cluster state to ${store.description}: see \`weft status\``);
        await change(partOf(store, ROWS));
      } finally {
        const agent = await this.#openAgent((await readMembership(store)) ?? before.membership);
        if (this.#host !== null) await agent.resume(this.#host, this.#pools);
      }
    })();
    this.#reopening = work.catch(() => {});
    await work;
    await this.#host?.follow();
  }

  /**
   * Makes a request to a manager. While the rows move to another manager, requests wait. `isRepeatable`: repeating the request does no harm
   * if only its answer was lost.
   */
  async #call<T>(request: (link: ManagerLink) => Promise<T>, isRepeatable = false): Promise<T> {
    const { clock, timers } = this.#options;
    const startedMs = clock.monotonicMs();
    for (;;) {
      await this.#reopening;
      try {
        return await this.#require().call(request);
      } catch (error) {
        const isLost = error instanceof ConnectionLost && (isRepeatable || !error.isSent);
        if (!isLost && !(error instanceof WeftError && error.code === "ABORTED")) throw await this.#explained(error);
        if (clock.monotonicMs() - startedMs > MOVE_MS) throw unavailable(error.message);
        await pause(timers, RETRY_MS);
      }
    }
  }

  /** If etcd lacks managers that it needs, the administrator should know which. */
  async #explained(error: unknown): Promise<unknown> {
    const isAway = error instanceof WeftError && error.code === "UNAVAILABLE";
    const loss = isAway ? await this.#options.etcd?.findLoss() : null;
    return loss ? unavailable(loss) : error;
  }

  // ── for the controller ──

  get self(): Self | null {
    if (this.#agent === null) return null;
    const { membership, isManager, cloneCheck } = this.#agent;
    return { id: membership.self.id, isManager, ...(cloneCheck.isUnaccepted && { isClone: true }) };
  }

  /** Reports whether this host is known to be in no cluster. */
  get isAlone(): boolean {
    return this.#agent === null && this.#damage === null;
  }

  /** What a manager has said when it no longer accepted this host. Null: it wasn't removed. */
  get whyRemoved(): WeftError | null {
    return this.#agent?.isRemoved ? this.#agent.session!.lastError : null;
  }

  /** How much traffic this host relays for others, in Mbit/s. Managers relay by default, so it changes with the role. */
  get relayMbit(): number {
    return this.#agent?.relayMbit ?? 0;
  }

  /** Reports whether this host may have another host's identity. It mustn't use the keys of encrypted networks then. */
  get mayBeClone(): boolean {
    return this.#agent?.cloneCheck.isSure === false;
  }

  get generation(): number {
    return this.#formerGeneration + (this.#agent?.replica.generation ?? 0) + (this.#agent?.liveness?.generation ?? 0);
  }

  get isConnected(): boolean {
    return this.#agent?.isConnected === true;
  }

  get pools(): NetworkPools {
    return this.#pools;
  }

  networks(): readonly NetworkRecord[] | null {
    if (this.#isLeaving || this.#agent?.isRemoved) return [];
    if (this.#agent === null) return this.#damage === null ? [] : null;
    // The copy on disk may be older than what this host has stored since. Only a manager knows what was removed.
    const { replica, session } = this.#agent;
    return session?.isConfirmed === false ? null : [...replica.networks.values()];
  }

  isGone(id: Id): boolean {
    return this.#isLeaving || this.#agent === null || this.#agent.isRemoved || this.#agent.replica.gone.has(id);
  }

  services(): readonly ServiceRow[] | null {
    if (this.#isLeaving || this.#agent?.isRemoved) return [];
    return this.networks() === null ? null : [...(this.#agent?.replica.services.values() ?? [])];
  }

  membersOf: ClusterView["membersOf"] = (...request) => this.#others.membersOf(...request);
  withheld: ClusterView["withheld"] = () => [...(this.#agent?.replica.withheld.values() ?? [])];
  otherNodes: ClusterView["otherNodes"] = (...request) => this.#others.otherNodes(...request);
  otherNode: ClusterView["otherNode"] = (...request) => this.#others.otherNode(...request);
  node: ClusterView["node"] = (...request) => this.#others.node(...request);
  nodesOn: ClusterView["nodesOn"] = (...request) => this.#others.nodesOn(...request);
  endpointsOf: ClusterView["endpointsOf"] = (...request) => this.#others.endpointsOf(...request);
  hasLeftAddresses = (networkId: Id): boolean => this.#others.hasLeftAddresses(networkId);
  publishedOn: ClusterView["publishedOn"] = (...request) => this.#others.publishedOn(...request);
  withEndpointsOf: ClusterView["withEndpointsOf"] = (...request) => this.#others.withEndpointsOf(...request);
  awaitEndpointsOf: ClusterView["awaitEndpointsOf"] = (...request) => this.#others.awaitEndpointsOf(...request);
  inUseBy: ClusterView["inUseBy"] = (...request) => this.#others.inUseBy(...request);
  rangesOf: ClusterView["rangesOf"] = (...request) => this.#others.rangesOf(...request);

  async askUses(place: string): Promise<UseLink> {
    const { askUses } = this.#options.wire;
    if (askUses === undefined) throw unavailable("this host can't ask others");
    return await askUses(place, this.#require().identity);
  }

  distances(isEncrypted = false): ReadonlyMap<NodeId, number> {
    return this.#agent?.liveness?.distances(isEncrypted) ?? new Map();
  }

  /** Null: this host isn't in a cluster. */
  get espStreams(): Streams | null {
    return this.#agent?.port.espStreams ?? null;
  }

  pathMtus = (): ReadonlyMap<NodeId, number> => this.#agent?.port.pathMtus?.limits ?? new Map();

  whyNoManager(): string | null {
    return this.#agent === null ? null : whyNoManager(this.#agent);
  }

  createNetwork: ClusterView["createNetwork"] = (network) => this.#changes.createNetwork(network);
  changeNetwork: ClusterView["changeNetwork"] = (change) => this.#changes.changeNetwork(change);
  announceKept: NonNullable<ClusterView["announceKept"]> = (addresses) => this.#pools.announceKept(addresses);
  removeNetwork: ClusterView["removeNetwork"] = (network) => this.#changes.removeNetwork(network);
  changeService: ClusterView["changeService"] = (change) => this.#changes.changeService(change);
  claimRanges: ClusterView["claimRanges"] = (networkId, known) => this.#changes.claimRanges(networkId, known);
  releaseRanges: ClusterView["releaseRanges"] = (networkId, ranges) => this.#changes.releaseRanges(networkId, ranges);

  async reportDrain(drain: NodeDrain): Promise<void> {
    await this.#call((link) => link.reportDrain(drain));
  }

  membersChanged(): void {
    this.#agent?.membersChanged();
  }

  hostChanged(): void {
    this.#agent?.hostChanged();
  }

  pathsChanged(): void {
    this.#agent?.liveness?.pathsChanged();
  }

  pairSeed(node: NodeRow): Uint8Array {
    const { self, secrets } = this.#require().membership;
    return pairSeed(secrets.exchangeKey, node.exchangeKey, self.clusterId, SEED_PURPOSE);
  }

  // ── for administrators ──

  async init({ store, ...advertising }: Parameters<ClusterAdmin["init"]>[0]): Promise<string> {
    return await this.#change(async (host) => {
      await this.#joining.found(host, advertising, store);
      await this.readFirewall();
      return (await this.createToken({ role: "worker", ttlS: DAY_S, uses: null })).token;
    });
  }

  otherAddresses(): readonly string[] {
    const { otherAddresses, underlayAddresses } = this.#options;
    return otherAddresses?.(underlayAddresses) ?? [];
  }

  async join(request: JoinOrder): Promise<JoinRemarks> {
    return await this.#change((host) => this.#joining.join(host, request));
  }

  get hasOriginal(): boolean {
    return this.#agent !== null && (this.#agent.cloneCheck.isApart || this.#agent.cloneCheck.isUnaccepted);
  }

  async recover(force: boolean): Promise<readonly string[]> {
    const { replica, cloneCheck } = this.#require();
    const before = replica.cluster;
    const replaces = this.hasOriginal;
    if (replaces && !force) throw forbidden(cloneCheck.refusal);
    const warnings = await this.#change(() => (replaces ? this.#replaceOriginal() : this.#succession.recover(force)), true);
    return [...warnings, ...authorityWarnings(before, this.#require().replica.cluster)];
  }

  /** Only the clone of the serving manager brings its own rows, which hosts then follow even if theirs are newer. */
  async #replaceOriginal(): Promise<readonly string[]> {
    const { cloneCheck, manager } = this.#require();
    await cloneCheck.replaceOriginal();
    if (manager === null) await this.#restartMember();
    else await this.#succession.recover(true);
    this.onCleared();
    return manager === null ? [] : [MAY_BE_MISSING];
  }

  #restartMember(): Promise<void> {
    return this.#reopen(async () => {});
  }

  async storeStatus(): Promise<ClusterStoreStatus> {
    return await storeStatusOf(this.#require(), this.#options.askSharedStore);
  }

  async backup(): Promise<{ readonly document: Buffer; readonly warnings: readonly string[] }> {
    const agent = this.#require();
    const { store, clock } = this.#options;
    const document = await makeBackup(agent, partOf(store, ROWS), clock.nowIso());
    const { session } = agent;
    const isCurrent = session === null || session.state === "following";
    const warning = `this host can't reach a manager that serves the cluster, so changes since ${session?.currentAt || "its last start"} are missing`;
    return { document, warnings: isCurrent ? [] : [warning] };
  }

  async restore({ document, force, ...advertising }: Parameters<ClusterAdmin["restore"]>[0]): Promise<Restored> {
    const backup = readBackup(document);
    if (this.#agent === null) {
      const warnings = await this.#change((host) => this.#joining.restore(host, advertising, backup, force));
      const { networks, services } = this.#require().replica;
      const names = [...networks.values()].map(({ name }) => name);
      return { networks: names, services: [...services.values()].map(({ service }) => service.name), warnings };
    }
    const reason = this.whyNoManager();
    const ifLost = this.isConnected ? "" : ". If all managers are lost, run `weft cluster leave --force` here, and then restore again";
    if (reason !== null) throw forbidden(`networks and services of the cluster can only be restored on managers, and ${reason}${ifLost}`);
    const restored = await bringBack(this.#agent.replica, (request) => this.#call(request), backup);
    await this.#host?.follow();
    return restored;
  }

  async moveStore(place: SharedStoreAccess | null): Promise<readonly string[]> {
    this.#refuseClone();
    await this.#change(() => (place === null ? this.#storeMove.toFile() : this.#storeMove.toEtcd(place)), true);
    const { replica } = this.#require();
    const others = this.otherNodes().filter(({ role }) => role === "manager");
    return place === null ? [] : others.flatMap((node) => roleWarnings(node, replica));
  }

  async leave(force: boolean): Promise<readonly string[]> {
    await this.#readdressing;
    if (this.#agent === null) throw notInCluster();
    return await this.#change(async (host) => {
      // What a clone hands over or signs off would be the original's.
      const { isApart, refusal } = this.#require().cloneCheck;
      if (isApart && !force) throw forbidden(refusal);
      const isLastManager = checkLeaving(host, this.#require(), this.otherNodes(), force);
      const serves = this.#require().manager !== null;
      const handOver: Handover = [
        () => this.#succession.handOver(),
        (reason) => `no manager has taken over from this host (${reason}): run \`weft cluster recover\` on another manager`,
      ];
      const retire: Handover = [
        async () => await this.#options.etcd?.retire(),
        (reason) => `no manager has taken over this host's part of etcd: ${reason}`,
      ];
      const warnings = await handOverAll(isLastManager || isApart ? [] : [...(serves ? [handOver] : []), retire], force);
      const agent = this.#require();
      warnings.push(...disconnectionWarnings(host, agent));
      this.#isLeaving = true;
      try {
        await host.follow();
        if (!isApart) warnings.push(...(await signOff(agent, isLastManager, force)));
        await agent.stop();
        await deleteMembership(this.#options.store);
        await deleteRows(partOf(this.#options.store, ROWS));
        this.#formerGeneration = nextGeneration(this.generation);
        this.#agent = null;
        this.onMembership();
        await this.#options.etcd?.remove();
      } finally {
        this.#isLeaving = false;
        // Even after a failure, which leaves this host in the cluster with its networks.
        await host.follow();
      }
      return warnings;
    }, true);
  }

  async testPorts(): Promise<void> {
    await Promise.all([this.#agent?.locating?.locator.check(), this.#agent?.port.overlays?.all()]);
  }

  async testLengths(name: string, isEncrypted: boolean, lengths: readonly number[]): Promise<readonly number[]> {
    return (await this.#require().port.pathMtus?.lengths(name, isEncrypted, lengths)) ?? [];
  }

  readFirewall = async (): Promise<void> => await this.#agent?.port.overlays?.readFirewall();

  authority(): ClusterAuthority {
    return authorityOf(this.#require(), this.nodes());
  }

  async replaceAuthority(): Promise<readonly string[]> {
    this.#refuseClone();
    return await this.#change(() => replaceAuthority(this.#require()), true);
  }

  status(): ClusterStatus {
    return statusOf(this.#agent, this.#damage, this.#options);
  }

  createToken: ClusterAdmin["createToken"] = (request) => this.#operators.createToken(request);
  tokens: ClusterAdmin["tokens"] = () => this.#operators.tokens();
  removeToken: ClusterAdmin["removeToken"] = (reference) => this.#operators.removeToken(reference);
  nodes: ClusterAdmin["nodes"] = () => this.#operators.nodes();
  countedNodes: ClusterAdmin["countedNodes"] = () => this.#operators.countedNodes();
  calledHosts: ClusterAdmin["calledHosts"] = () =>
    this.#operators.calledHosts().map((host) => ({ ...host, place: host.place && (this.#options.wire.route?.(host.place) ?? host.place) }));
  updateNode: ClusterAdmin["updateNode"] = (id, update) => this.#operators.updateNode(id, update);
  removeNode: ClusterAdmin["removeNode"] = (id, force) => this.#operators.removeNode(id, force);

  // ── steps ──

  /** `member`: whether the change needs a membership, or must not have one. */
  async #change<T>(work: (host: ClusterHost) => Promise<T>, isForMembers = false): Promise<T> {
    if (this.#host === null) throw unavailable("the daemon is still starting: try again");
    if (this.#isChanging) throw unavailable("this host is joining or leaving a cluster: wait until that is finished");
    if (!isForMembers && this.#options.whyUnavailable !== undefined) throw forbidden(this.#options.whyUnavailable);
    if (!isForMembers && this.#isTooOld) throw forbidden(this.#damage!);
    if (!isForMembers && this.#agent !== null) {
      throw alreadyExists(
        "this host is already in a cluster: add --if-missing (ifMissing in the API) to accept that if it is the right one, or leave it with `weft cluster leave`",
      );
    }
    this.#isChanging = true;
    try {
      return await work(this.#host);
    } finally {
      this.#isChanging = false;
    }
  }

  async #begin(host: ClusterHost, membership: Membership): Promise<Agent> {
    await writeMembership(this.#options.store, membership);
    try {
      const agent = await this.#openAgent(membership);
      await agent.start(host, this.#pools);
      await host.follow();
      return agent;
    } catch (error) {
      await this.#agent?.stop();
      this.#agent = null;
      this.onMembership();
      await deleteMembership(this.#options.store);
      await deleteRows(partOf(this.#options.store, ROWS));
      throw error;
    }
  }

  #refuseClone(): void {
    const { isApart, refusal } = this.#require().cloneCheck;
    if (isApart) throw forbidden(refusal);
  }

  #require(): Agent {
    if (this.#agent === null) throw notInCluster();
    return this.#agent;
  }
}
