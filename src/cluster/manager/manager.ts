// A manager: serves the cluster's rows from a store, to its own host and to others. It decides nothing by what it remembers. Each change is
// committed only if the rows that it was computed from are unchanged, so several managers can serve one store without a leader.
import { backOff } from "../../base/backoff.ts";
import { type Clock, pause, type Timers } from "../../base/clock.ts";
import { forbidden, unavailable, WeftError } from "../../base/errors.ts";
import { type Job, job } from "../../base/jobs.ts";
import type { Logger } from "../../base/log.ts";
import { linkedController, race } from "../../base/waiting.ts";
import { command, remedy, say } from "../../diagnostics/diagnostic.ts";
import type { Store } from "../../store/store.ts";
import type { Successor } from "../../trust/authority.ts";
import type { Holder } from "../../trust/credentials.ts";
import { whyHeld } from "../held-clones.ts";
import { managerAddresses, placesOf } from "../node-places.ts";
import type {
  Admission,
  FollowRequest,
  HostFacts,
  JoinRequest,
  ManagerLink,
  ManagerSecrets,
  NewToken,
  NodeUpdate,
  Renewal,
  TokenRequest,
} from "../protocol.ts";
import { thisVersion, type Versioned, versionRefusal } from "../protocol-number.ts";
import type { RandomBytes } from "../random-id.ts";
import type { Replica } from "../replica.ts";
import type { NodeId, NodeRow, StoreMark, TokenRow } from "../rows.ts";
import { isNewerStore } from "../store-id.ts";
import { Addresses } from "./addresses.ts";
import { admit, type Issue, type Issued, isJoining, refuseToken } from "./admission.ts";
import { Authorities } from "./authorities.ts";
import { DeployReview } from "./deploy-review.ts";
import { changeRows, doorKeys } from "./door-rows.ts";
import { Expiry, type Hearsay, NO_HEARSAY } from "./expiry.ts";
import { Followers } from "./followers.ts";
import { type Founded, type Founder, found } from "./founding.ts";
import { ownAddresses, placeAt } from "./holders.ts";
import { Ledger } from "./ledger.ts";
import { explaining } from "./named-link.ts";
import { NetworkClaims } from "./network-claims.ts";
import { changeNetwork, createNetwork, removeNetwork } from "./networks.ts";
import { Nodes } from "./nodes.ts";
import { changeProject } from "./projects.ts";
import { publish } from "./publications.ts";
import { claimRanges, releaseRanges } from "./ranges.ts";
import { RingRotator } from "./ring.ts";
import { changeService } from "./services.ts";
import { copied, Sessions } from "./sessions.ts";
import { type HashSecret, Tokens, validTokens } from "./tokens.ts";
import { Upgrade } from "./upgrade.ts";

export type { Founded, Founder } from "./founding.ts";

export interface ManagerOptions {
  /** Contains only the cluster's rows. The manager doesn't close it. */
  readonly store: Store;
  /** Whether other managers serve the same store. Absent: the store is a file on this host, which may be restored from a backup. */
  readonly isStoreShared?: boolean;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly randomBytes: RandomBytes;
  readonly log: Logger;
  /** Makes a certificate for a host's key. */
  readonly issue: Issue;
  readonly managerSecrets: () => ManagerSecrets;
  /** See authorities.ts. */
  readonly ownAuthority?: () => string;
  readonly hashSecret: HashSecret;
  /** Reports whether the host answers at the place: "192.0.2.1:7946". Absent: this manager can't ask. */
  readonly answersAt?: (place: string, node: NodeId) => Promise<boolean>;
  /** Of this host's Weft. */
  readonly version: string;
}

/** What administrators see while `isBehind`. */
export const BEHIND = say`other hosts have newer cluster state than this manager, so they don't follow it. ${remedy`If you restored this host from a backup on purpose, run ${command("weft cluster recover --force")} on it. Otherwise restore a newer backup, or start the manager that took over`}`;

const CHECK_MS = 60_000;
/** A joining host waits for this. */
const AWAY_MS = 3000;
/** Hosts ask again every few seconds. */
const LOST_MS = 30_000;
const OPENING_BYTES = 8;
/** How often a host is asked whether it is at an address that another host had: immediately, then less and less often. */
const PROOF_MS = { first: 250, last: 30_000 } as const;

/** A host that follows the store, with the arguments of `linkFor`. */
interface Following {
  readonly id: NodeId;
  readonly session: string | null;
  readonly shown: string | null;
  /** Returns its row. Throws if it may no longer follow. */
  readonly member: () => NodeRow;
}

export class Manager {
  /** Follows the store. The manager's own host uses it directly. */
  readonly replica: Replica;
  readonly networkClaims: NetworkClaims;
  readonly #options: ManagerOptions;
  readonly #ledger: Ledger;
  readonly #addresses: Addresses;
  readonly #followers: Followers;
  readonly #nodes: Nodes;
  readonly #sessions: Sessions;
  readonly #tokens: Tokens;
  readonly #authorities: Authorities;
  readonly #deployReview: DeployReview;
  readonly #expiry: Expiry;
  readonly #upgrade: Upgrade;
  readonly #checks: Job;
  #closed = false;
  /**
   * The newest store that hosts have rows from. If it is newer than this one, another manager has taken over, or this store was restored
   * from a backup.
   */
  newestStore: string;
  /** When a host last named rows that this store has lost. */
  #lostMs = Number.NEGATIVE_INFINITY;
  /** The host that this manager runs on. It can't lose its role while the manager runs. */
  self: NodeId | null = null;
  /** Called whenever a clone of a host is refused, with the address that it reports. */
  onClone: (node: NodeId, address: string) => void = () => {};
  /** Returns what this manager's host knows from probes. */
  hearsay: () => Hearsay = () => NO_HEARSAY;

  /** Writes the first rows of a new cluster, with this host as its only one. */
  static async found(options: ManagerOptions, first: Founder): Promise<Founded & { readonly manager: Manager }> {
    const founded = await found(options.store, options, first);
    return { ...founded, manager: await Manager.open(options) };
  }

  static async open(options: ManagerOptions): Promise<Manager> {
    const opening = options.isStoreShared ? null : Buffer.from(options.randomBytes(OPENING_BYTES)).toString("hex");
    const ledger = await Ledger.open(options.store, options.version, opening);
    const manager = new Manager(options, ledger);
    await manager.#nodes.removeOrphans();
    await manager.#authorities.check();
    await manager.#deployReview.check();
    manager.#upgrade.check();
    return manager;
  }

  private constructor(options: ManagerOptions, ledger: Ledger) {
    this.#options = { ...options, issue: async (...subject) => this.#withFormer(await options.issue(...subject)) };
    this.#ledger = ledger;
    this.#sessions = new Sessions(options.clock.monotonicMs());
    this.replica = ledger.replica;
    this.newestStore = ledger.storeId;
    this.#addresses = new Addresses(ledger);
    this.networkClaims = new NetworkClaims(ledger, options.log);
    this.#followers = new Followers(ledger, options);
    this.#nodes = new Nodes(ledger);
    this.#tokens = new Tokens(ledger, options);
    const ring = new RingRotator(ledger, options.clock, options.randomBytes);
    this.#authorities = new Authorities(ledger, options);
    this.#deployReview = new DeployReview(ledger, options.timers);
    this.#expiry = this.#newExpiry();
    this.#upgrade = new Upgrade(ledger, { isBehind: () => this.isBehind, timers: options.timers, log: options.log });
    const check = async (): Promise<void> => {
      this.#sessions.keepOnly(this.replica.nodes);
      this.#upgrade.check();
      const ifCurrent = this.isBehind ? [] : [this.networkClaims.sweep(), this.#expiry.check()];
      await Promise.all([ring.check(), this.#authorities.check(), this.#deployReview.check(), ...ifCurrent]);
    };
    this.#checks = job("manager-checks", check, { everyMs: CHECK_MS, timers: options.timers });
  }

  #newExpiry(): Expiry {
    return new Expiry(this.#ledger, {
      clock: this.#options.clock,
      self: () => this.self,
      isFollowedBy: (id) => this.isFollowedBy(id),
      hearsay: () => this.hearsay(),
      remove: (id, isDue) => this.#forget(id, isDue, "short-lived host removed from the cluster, because it is gone"),
    });
  }

  /** Hosts that only know the old authority accept the certificate through the second one. */
  #withFormer(issued: Issued): Issued {
    return { ...issued, certificate: issued.certificate + (this.replica.cluster?.crossSigned ?? "") };
  }

  /** Where hosts reach the managers: "192.0.2.1:7946". */
  get managerAddresses(): readonly string[] {
    return managerAddresses(this.replica);
  }

  /**
   * The manager as this host sees it. Each call looks up whether the host is a member, and what it may do. `session`: the connection that
   * the call arrived on; null for the manager's own host. `shown`: the fingerprint of the certificate used there.
   */
  linkFor(id: NodeId, session: string | null = null, shown: string | null = null): ManagerLink {
    const [ledger, addresses, nodes, sessions] = [this.#ledger, this.#addresses, this.#nodes, this.#sessions];
    const member = (): NodeRow => {
      if (this.#closed) throw stopping();
      const node = nodes.member(id);
      if (session !== null) sessions.check(id, session);
      return node;
    };
    const onManagers =
      <Rest extends readonly unknown[], Result>(what: string, call: (...rest: Rest) => Promise<Result>) =>
      async (...rest: Rest): Promise<Result> => {
        const { role, name } = member();
        if (role !== "manager") throw forbidden(`host ${name} is a worker, and ${what} only on managers: ${this.#whereManagersAre()}`);
        return await call(...rest);
      };
    const refuseIfSetBack = (): void => {
      if (this.#isSetBack) throw unavailable(say`this manager can't assign addresses, because they may be in use: ${BEHIND}`);
    };
    const link: ManagerLink = {
      follow: (request, signal) => this.#follow({ id, session, shown, member }, request, signal),
      // No other host answers at the addresses of the manager's own host. Other hosts prove theirs when they follow.
      describe: async (host) => {
        const disputed = await nodes.describe(member().id, host, session === null ? ownAddresses(host.addresses) : []);
        if (disputed.length > 0)
          throw unavailable(`another host has ${disputed.join(" and ")}: this host has to connect again, to confirm its address`);
      },
      claim: async (claim) => {
        refuseIfSetBack();
        return await addresses.claim(member, claim);
      },
      release: async (released) => await addresses.release(member, released),
      claimRanges: async (claim) => {
        refuseIfSetBack();
        await claimRanges(ledger, member, claim);
      },
      releaseRanges: async (released) => await releaseRanges(ledger, member, released),
      publish: async (publication) => await publish(ledger, member, publication),
      reportDrain: async (drain) => await nodes.reportDrain(member().id, drain),
      reportInUse: async (inUse) => await nodes.reportInUse(member().id, inUse),
      claimNetwork: async (claim) => {
        refuseIfSetBack();
        return await this.networkClaims.claim(member, claim);
      },
      keepNetworks: async (names) => await this.networkClaims.keep(member, names),
      endpoints: async (networks) => {
        member();
        return [...new Set(networks)].flatMap((network) => [...ledger.replica.endpointsOf(network).values()]);
      },
      countEndpoints: async () => {
        member();
        return Object.fromEntries(ledger.replica.endpointCounts);
      },
      leave: () => this.#leave(member),
      renew: async (fingerprint, shown = fingerprint) => await this.#renew(member(), [fingerprint, shown]),
      createNetwork: onManagers("networks of the cluster are created", (network) => createNetwork(ledger, network)),
      changeNetwork: onManagers("networks of the cluster are changed", (change) => changeNetwork(ledger, change)),
      removeNetwork: onManagers("networks of the cluster are removed", (network) => removeNetwork(ledger, network)),
      changeService: onManagers("services of the cluster are changed", (change) => changeService(ledger, member, change)),
      changeRows: onManagers("certificates of the cluster are changed", (changes) => changeRows(ledger, member, changes)),
      changeProject: async (change) => await changeProject(ledger, member, change),
      doorKeys: async (keys) => doorKeys(ledger, member(), this.#options.managerSecrets().authorityKey, keys),
      createToken: onManagers("tokens are created", (request) => this.createToken(request)),
      removeToken: onManagers("tokens are removed", (reference) => this.removeToken(reference)),
      updateNode: onManagers("hosts are changed", (node, update) => this.updateNode(node, update)),
      removeNode: onManagers("hosts are removed", (node) => this.removeNode(node)),
    };
    return session === null ? link : explaining(link, (error) => this.#explained(error));
  }

  async *#follow(
    { id, session, shown, member }: Following,
    request: FollowRequest,
    signal: AbortSignal,
  ): ReturnType<ManagerLink["follow"]> {
    const warn = (error: Error): void => this.#options.log.warn({ err: error, node: id }, "cannot correct the host's row");
    const ended = linkedController(signal, session === null ? undefined : await this.#begin(id, session, request));
    const over = new AbortController();
    const beganMs = this.#options.clock.monotonicMs();
    try {
      member();
      this.#refuseOlder(request);
      // A manager that can't write for a while still answers reads.
      const disputed = await this.#nodes.describe(id, request, [], shown).catch((error: Error) => {
        warn(error);
        return [];
      });
      if (disputed.length > 0) void this.#prove(id, request, disputed, over.signal).catch(warn);
      yield* this.#followers.follow(request, this.#withVersionCheck(member, request), ended.signal);
    } finally {
      ended.abort();
      over.abort();
      if (session !== null) this.#sessions.end(id, session, this.#options.clock.monotonicMs());
      this.#expiry.disconnected(id, beganMs);
    }
  }

  /** The check is repeated when the cluster needs another protocol, because this host's row may not have its real one. */
  #withVersionCheck(member: () => NodeRow, facts: HostFacts): () => NodeRow {
    let checkedFor: number | null = null;
    return () => {
      const node = member();
      const { protocol } = this.replica;
      if (protocol === checkedFor) return node;
      const refusal = versionRefusal({ ...facts, who: `host ${node.name}` }, this.#versioned, protocol);
      if (refusal !== null) throw refusal;
      checkedFor = protocol;
      return node;
    };
  }

  get #versioned(): Versioned {
    const name = this.replica.nodes.get(this.self ?? "")?.name;
    return thisVersion(name === undefined ? "the manager" : `manager ${name}`, this.#options.version);
  }

  #explained(error: unknown): unknown {
    const name = this.replica.nodes.get(this.self ?? "")?.name;
    if (name === undefined || !(error instanceof WeftError) || !this.#ledger.hasFailedBy(error)) return error;
    return new WeftError(error.code, `manager ${name}: ${error.message}`, { cause: error });
  }

  /** Throws PERMISSION_DENIED if the secret doesn't let a host join. */
  checkToken(secret: Uint8Array): void {
    this.#tokens.valid(secret, (token) => isJoining(this.#ledger, token), refuseToken);
  }

  /** Throws if another host has the same identity. */
  async #begin(id: NodeId, session: string, request: FollowRequest): Promise<AbortSignal> {
    const { starts, addresses, mayBeClone } = request;
    const node = this.#nodes.member(id);
    const address = ownAddresses(addresses)[0] ?? "an unknown address";
    const held = whyHeld(this.replica, node, request);
    if (held !== null) {
      this.onClone(id, address);
      throw held;
    }
    const isKnownCopy = starts.some((start) => node.copies?.includes(start));
    try {
      if (isKnownCopy) throw copied(node.name);
      const nowMs = this.#options.clock.monotonicMs();
      if (mayBeClone) this.#sessions.giveWay(node, starts, nowMs);
      return this.#sessions.begin(node, session, starts, nowMs);
    } catch (error) {
      if (!(error instanceof WeftError) || error.code !== "PERMISSION_DENIED") throw error;
      this.onClone(id, address);
      if (!isKnownCopy) await this.#nodes.addCopy(id, starts.at(-1)!);
      throw error;
    }
  }

  /** Lets a host join. Refuses before anything is written. */
  async admit(request: JoinRequest): Promise<Admission> {
    if (this.#closed) throw stopping();
    const isAway = (host: NodeRow): Promise<boolean> => this.#isAway(host);
    const admission = await admit(this.#ledger, this.#tokens, { ...this.#options, isAway }, this.#versioned, request);
    const { id, name, role, addresses } = admission.node;
    this.#options.log.info({ node: id, name, role, addresses }, "host joined the cluster");
    return admission;
  }

  /** Returns the secret, which isn't stored, and what is stored. */
  createToken(request: TokenRequest): Promise<NewToken> {
    return this.#tokens.create(request);
  }

  tokens(): readonly TokenRow[] {
    return validTokens(this.replica, this.#options.clock.nowIso());
  }

  /** `reference`: the token's id, or the hash of its secret. */
  removeToken(reference: string): Promise<TokenRow> {
    return this.#tokens.remove(reference);
  }

  /** Moves all hosts to another authority. Rejects if a move is already in progress. */
  replaceAuthority(next: Successor): Promise<void> {
    return this.#authorities.replace(next);
  }

  /** To be called when this manager has received another authority's key. */
  checkAuthorities(): Promise<void> {
    return this.#authorities.check();
  }

  async updateNode(id: NodeId, update: NodeUpdate): Promise<NodeRow> {
    if (update.role === "worker") this.#refuseSelf(id, "weft node demote self");
    return await this.#nodes.update(id, update);
  }

  /** Removes the host with its addresses and endpoints. Its streams end, and its requests are refused. */
  async removeNode(id: NodeId): Promise<NodeRow> {
    this.#refuseSelf(id, "weft cluster leave");
    const { clock, randomBytes, log } = this.#options;
    const removed = await this.#nodes.remove(id, clock.nowIso(), randomBytes);
    log.info({ node: id, name: removed.name }, "host removed from the cluster");
    await this.networkClaims.sweep();
    return removed;
  }

  async #leave(member: () => NodeRow): Promise<void> {
    const { id, isShortLived } = member();
    if (!isShortLived) return void (await this.removeNode(id));
    this.#refuseSelf(id, "weft cluster leave");
    await this.#forget(id, () => true, "short-lived host left the cluster");
  }

  async #forget(id: NodeId, isDue: () => boolean, message: string): Promise<void> {
    const removed = await this.#nodes.forget(id, isDue);
    if (removed === null) return;
    this.#options.log.info({ node: id, name: removed.name }, message);
    await this.networkClaims.sweep();
  }

  /** Gives the host addresses that others have in the cluster, as soon as it answers there. */
  async #prove(id: NodeId, facts: HostFacts, disputed: readonly string[], over: AbortSignal): Promise<void> {
    const { answersAt, timers, log } = this.#options;
    const answers = async (address: string): Promise<boolean> => (await answersAt?.(placeAt(address, facts), id)) === true;
    for (let pauseMs: number = PROOF_MS.first; !over.aborted; pauseMs = backOff(pauseMs, PROOF_MS.last)) {
      if (!(await Promise.all(disputed.map(answers))).includes(false)) {
        log.info({ node: id, addresses: disputed }, "the host has addresses that other hosts had before");
        await this.#nodes.describe(id, facts, disputed);
        return;
      }
      if (pauseMs === PROOF_MS.first)
        log.warn({ node: id, addresses: disputed }, "the host claims addresses of other hosts, but doesn't answer there");
      await pause(timers, pauseMs, over);
    }
  }

  /** Reports whether the host neither follows this manager nor answers where the cluster knows it. */
  async #isAway(host: NodeRow): Promise<boolean> {
    const { answersAt, timers } = this.#options;
    const places = placesOf(host, this.replica.nodes.get(this.self ?? ""));
    if (answersAt === undefined || this.isFollowedBy(host.id)) return false;
    // A program that has crashed comes back under the same name. The new host only gets that name once the old one is removed.
    if (host.isRoaming && places.length === 0) return host.isShortLived === true;
    const answers = places.map((place) => answersAt(place, host.id));
    const late = pause(timers, AWAY_MS).then(() => [false]);
    return !(await race([Promise.all(answers), late])).includes(true);
  }

  /** Why a client with this certificate, which belongs to no member, is refused. */
  refusal(fingerprint: string): WeftError {
    return this.#nodes.refusal(fingerprint);
  }

  /** Reports whether the host follows this manager. */
  isFollowedBy(id: NodeId): boolean {
    return this.#sessions.isOpen(id);
  }

  /** The host whose certificate has this fingerprint. `holder`: the host that it was issued for, if the client has proven that. */
  nodeOf(fingerprint: string, holder: () => Holder | null = () => null): NodeRow | null {
    return this.#nodes.byFingerprint(fingerprint) ?? this.#nodes.byKey(holder());
  }

  /** What the store reports about itself. */
  get mark(): StoreMark {
    return this.#ledger.mark;
  }

  /** Refuses changes until `resume`. Resolves to the last revision, which the copies get as usual. */
  pause(): Promise<number> {
    return this.#ledger.seal();
  }

  resume(): void {
    this.#ledger.unseal();
  }

  /** Ends the streams. The store stays open. */
  async close(): Promise<void> {
    this.#closed = true;
    this.#followers.close();
    await this.#checks.end();
    await this.#authorities.end();
    await this.#deployReview.end();
    await this.#upgrade.end();
    this.#ledger.close();
  }

  /** The last manager isn't refused here, because the checks of the rows give the real reason. */
  #refuseSelf(id: NodeId, command: string): void {
    const hasOthers = [...this.replica.nodes.values()].some((node) => node.role === "manager" && node.id !== id);
    if (id !== this.self || !hasOthers) return;
    throw forbidden(`host ${this.replica.nodes.get(id)?.name} serves the cluster: run \`${command}\` there, which hands over first`);
  }

  /** Whether hosts have rows that this store has lost, for example after it was restored. */
  get #isSetBack(): boolean {
    return this.#options.clock.monotonicMs() - this.#lostMs < LOST_MS;
  }

  /** Reports whether other hosts have newer rows than this manager, and don't follow it. */
  get isBehind(): boolean {
    return this.#isSetBack || isNewerStore(this.newestStore, this.#ledger.storeId);
  }

  /** A host with a newer copy would lose what the cluster has changed since. */
  #refuseOlder({ store, revision, missing = [] }: FollowRequest): void {
    if (this.#ledger.isSetBack({ store, revision }) && missing.some((key) => this.#ledger.hasLost(key))) {
      this.#lostMs = this.#options.clock.monotonicMs();
      throw new WeftError("DATA_LOSS", BEHIND);
    }
    if (this.#options.isStoreShared && store === this.#ledger.storeId && revision > this.#ledger.revision) {
      throw unavailable(
        "this manager's cluster state is older than the host's copy: another manager is ahead, or the store was restored from a snapshot",
      );
    }
    if (isNewerStore(store, this.newestStore)) this.newestStore = store;
    if (!isNewerStore(store, this.#ledger.storeId)) return;
    throw unavailable(
      "this manager's cluster state is older than the host's copy, because another manager took over: this one will follow it. If you restored this manager from a backup on purpose, run `weft cluster recover --force` on it",
    );
  }

  async #renew({ id, role, publicKey }: NodeRow, present: readonly string[]): Promise<Renewal> {
    const issued = await this.#options.issue(publicKey, id, role);
    await this.#nodes.certify(id, present, issued.fingerprint);
    return { certificate: issued.certificate, managerSecrets: role === "manager" ? this.#options.managerSecrets() : null };
  }

  #whereManagersAre(): string {
    const names = [...this.replica.nodes.values()].filter(({ role }) => role === "manager").map(({ name }) => name);
    return `use ${names.sort().join(" or ")}`;
  }
}

const stopping = (): WeftError => unavailable("this manager is stopping: use another, or try again when it is back");
