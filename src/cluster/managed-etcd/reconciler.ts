// Maintains this host's part of the etcd that the managers run themselves. It compares the cluster's rows, etcd's own member list and the
// data on disk, and takes the next step to make them agree. Nothing has to be remembered across a crash.
//
//   found      a new cluster, or one whose rows move into etcd, starts with one member on this host
//   retire     this host is about to leave, so another manager takes its place first

import { isDeepStrictEqual } from "node:util";
import { type Clock, pause, type Timers } from "../../base/clock.ts";
import { unavailable } from "../../base/errors.ts";
import { type Job, job } from "../../base/jobs.ts";
import type { Logger } from "../../base/log.ts";
import { documentPath } from "../../base/paths.ts";
import type { Said } from "../../base/phrase.ts";
import { SerialQueue } from "../../base/serial-queue.ts";
import { command, type Diagnostic, diagnostic, type Phrase, remedy, say } from "../../diagnostics/diagnostic.ts";
import { type EtcdMember, type EtcdMembers, MembersClient } from "../../store/etcd-server/members.ts";
import { checkProgram, findEtcd } from "../../store/etcd-server/process.ts";
import { type EtcdPorts, type EtcdServer, type PemIdentity, urlsOf } from "../../store/etcd-server/server.ts";
import { unreachedMembers } from "../../store/etcd-server/shut-ports.ts";
import { type Authority, createAuthority, createNodeKey, issueCertificate } from "../../trust/authority.ts";
import { open, seal, storageKeyOf } from "../../trust/secrets.ts";
import { newHexId, type RandomBytes } from "../random-id.ts";
import type { NodeId, SharedStore } from "../rows.ts";
import { isAtOwnAddresses } from "../sites.ts";
import { advertisedAddresses, memberAddresses, whyNoMember } from "./addresses.ts";
import { initialClusterOf, nextStep, type Situation, shallJoin } from "./plan.ts";
import { Absences, Arrivals, findAbsent, findLoss, findVoteless, type Managed, managersOf, type ReconcilerView } from "./view.ts";

export interface ReconcilerOptions {
  readonly server: EtcdServer;
  readonly ports: EtcdPorts;
  /** Null: this host isn't in a cluster. Undefined: what it knows can't be read at the moment. */
  readonly view: () => ReconcilerView | null | undefined;
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly timers: Timers;
  readonly randomBytes: RandomBytes;
  readonly log: Logger;
}

export interface Founder {
  readonly self: NodeId;
  readonly addresses: readonly string[];
  /** PEM: the key of the cluster's authority. All managers have it. */
  readonly authorityKey: string;
}

/** What administrators write instead of an etcd's addresses. */
const MANAGED = "managed-etcd";
/** Reports whether the administrator wants the managers to run etcd themselves. */
export const isManaged = ({ endpoints }: Pick<SharedStore, "endpoints">): boolean => endpoints.length === 1 && endpoints[0] === MANAGED;

const CHECK_MS = 1000;
/** How often members are checked when nothing has to change. */
const REST_MS = 5000;
const START_MS = 30_000;
const READY_MS = 3000;
const POLL_MS = 50;
/** For this long, others may come before a manager that needs a vote. */
const DELAY_MS = 30_000;
/** A learner that doesn't have all data after this time makes room for others. */
const LEARNING_MS = 60_000;
/** A learner that takes longer than this may be behind a firewall. */
const SLOW_MS = 5000;
const RETIRE_MS = 60_000;
/** Keys of managers that can run a member, below the store's prefix. */
const CANDIDATES = "candidates/";
const SECRET_PLACE = "etcd authority";

export class EtcdReconciler {
  /** Why this host can't do its part; null: it can. */
  lastError: Diagnostic | null = null;
  readonly #options: ReconcilerOptions;
  readonly #client: MembersClient;
  readonly #work = new SerialQueue();
  #checks: Job | null = null;
  /** The store that this host is creating, which no row mentions yet. */
  #founding: string | null = null;
  #isRetiring = false;
  /** Whether etcd answered last time. */
  #isAnswered = false;
  /** Whether the answer came from this host's member. */
  #isOwnReady = false;
  #known: EtcdMembers | null = null;
  #nextMs = 0;
  /** The managers when the members were last checked. */
  #managers = "";
  /** Why this host waits for a vote. */
  #delay: Phrase | null = null;
  #waitingSinceMs: number | null = null;
  readonly #absences = new Absences();
  readonly #arrivals = new Arrivals();
  /** Since when this host has seen the current learner. */
  #learner = { id: "", sinceMs: 0 };

  constructor(options: ReconcilerOptions) {
    this.#options = options;
    this.#client = new MembersClient(options.server.tls);
  }

  start(): void {
    this.#checks = job("managed-etcd", () => this.#work.run(() => this.#check()), {
      everyMs: CHECK_MS,
      failed: (error) => this.#explain(error.message),
      timers: this.#options.timers,
    });
  }

  async stop(): Promise<void> {
    await this.#checks?.end();
    await this.#work.run(() => this.#options.server.stop());
  }

  /** Resolves when the store answers. Rejects if it doesn't answer within the time that a member needs to start. */
  async ready({ prefix }: SharedStore): Promise<void> {
    const { clock, timers, view } = this.#options;
    if (this.#founding !== null) return;
    for (const startedMs = clock.monotonicMs(); ; await pause(timers, POLL_MS)) {
      await this.#look();
      if (view()?.store?.prefix !== prefix) throw unavailable("the cluster state is no longer in this etcd");
      if (this.#isAnswered) return;
      if (clock.monotonicMs() - startedMs > READY_MS)
        throw unavailable(say`${this.lastError?.phrase ?? "the cluster's etcd doesn't answer"}`);
    }
  }

  /** Reports whether a majority of the members answers. */
  async answers(): Promise<boolean> {
    await this.#look().catch(() => {});
    return this.#isAnswered;
  }

  /** Why no change can be made: the managers that are missing. Null: that isn't the reason. */
  async findLoss(): Promise<Phrase | null> {
    await this.#look().catch(() => {});
    return this.loss;
  }

  async #look(): Promise<void> {
    this.#nextMs = 0;
    await this.#work.run(() => this.#check());
  }

  get #voters(): readonly EtcdMember[] {
    return this.#known?.members.filter(({ isLearner }) => !isLearner) ?? [];
  }

  /** Which managers are missing, if that is why etcd doesn't answer. */
  get loss(): Phrase | null {
    const seen = this.#options.view();
    return seen?.store === undefined || this.#isAnswered ? null : findLoss(seen, this.#voters);
  }

  /** Where the voting members are. */
  memberUrls({ endpoints }: SharedStore): readonly string[] {
    const known = this.#voters.flatMap((member) => this.#clientUrls(member).slice(0, 1));
    return known.length > 0 ? known : endpoints;
  }

  /** Where this host reaches the member. A public address may not be reachable from behind it. */
  #clientUrls({ name, clientUrls }: EtcdMember): readonly string[] {
    const { view, server } = this.#options;
    const seen = view();
    const host = seen?.nodes.find(({ id }) => id === name);
    if (seen?.store === undefined || host?.public === undefined) return clientUrls;
    if (name === seen.self) return server.loopback === null ? [] : [server.loopback];
    return urlsOf(memberAddresses(host, seen.located), seen.store.managed.ports.client);
  }

  /** The addresses at which the other members call this host's. A manager that is demoted needs them until it has given up its member. */
  #advertised({ self, located, nodes }: ReconcilerView): readonly string[] {
    const members = new Set(this.#known?.members.map(({ name }) => name));
    return advertisedAddresses(
      located,
      nodes.filter(({ id, role }) => id !== self && (role === "manager" || members.has(id))),
    );
  }

  /** Where this host reaches the store, with its own member first. */
  endpoints(store: SharedStore): readonly string[] {
    const { server, view } = this.#options;
    const { client: port } = store.managed!.ports;
    const own = server.member?.prefix === store.prefix ? [server.loopback!] : [];
    const voters = this.#voters.filter(({ id }) => id !== server.member?.id).flatMap((member) => this.#clientUrls(member));
    const seen = view();
    const managers = (seen?.nodes ?? []).filter((node) => node.role === "manager" && node.id !== seen?.self);
    const others = managers.flatMap((node) => urlsOf(memberAddresses(node, seen!.located), port));
    // A learner doesn't answer requests.
    return [...new Set([...(this.#isOwnReady ? own : []), ...voters, ...own, ...others, ...(own.length > 0 ? [] : store.endpoints)])];
  }

  /**
   * Starts an etcd with this host as its first member. Returns its place, which belongs in the row `meta/cluster` of the store created
   * there. Until that row exists, `abandon` undoes everything, and so does the next start of the daemon.
   */
  async found({ self, addresses, authorityKey }: Founder): Promise<SharedStore> {
    const { server, ports, randomBytes } = this.#options;
    await checkProgram();
    return await this.#work.run(async () => {
      const prefix = `/weft/${newHexId(randomBytes)}/`;
      const authority = createAuthority("weft-etcd");
      this.#founding = prefix;
      try {
        await server.remove();
        server.identify(addresses, (all) => certified(authority, self, all));
        const initialCluster = urlsOf(addresses, ports.peer)
          .map((url) => `${self}=${url}`)
          .join();
        server.remember({ prefix, id: "", name: self, state: "new", initialCluster, ports });
        await this.#serves(addresses);
      } catch (error) {
        this.#founding = null;
        await server.remove();
        throw error;
      }
      const sealedKey = seal(storageKeyOf(authorityKey), Buffer.from(authority.key), SECRET_PLACE);
      return {
        endpoints: urlsOf(addresses, ports.client),
        prefix,
        ...{ authorityFile: "", certificateFile: "", keyFile: "" },
        managed: { ports, authority: authority.certificate, sealedKey },
      };
    });
  }

  /** Undoes `found`. */
  async abandon(): Promise<void> {
    this.#founding = null;
    await this.remove();
  }

  /** Deletes all of this host's etcd data. */
  async remove(): Promise<void> {
    await this.#work.run(() => this.#options.server.remove());
  }

  /** Resolves when the first member answers. */
  async #serves(addresses: readonly string[]): Promise<void> {
    const { server, clock, timers } = this.#options;
    const startedMs = clock.monotonicMs();
    for (;;) {
      await server.run(addresses);
      const first = await this.#client.survey(server.loopback!, server.member!.prefix).catch(() => null);
      if (first !== null) return this.#answered({ id: first.leader, version: first.version });
      if (server.lastError !== null) throw unavailable(server.lastError.phrase);
      if (clock.monotonicMs() - startedMs > START_MS) throw unavailable(`etcd on this host didn't answer within ${START_MS / 1000} s`);
      await pause(timers, POLL_MS);
    }
  }

  #answered({ id, version }: { readonly id: string; readonly version: string }): void {
    this.#isOwnReady = true;
    this.#options.server.succeeded(id, version);
  }

  /**
   * Lets another manager take this host's place. Resolves when this host no longer has a member. If that isn't possible, rejects, and this
   * host continues as before.
   */
  async retire(): Promise<void> {
    const { server, clock, timers, view } = this.#options;
    const { store, nodes = [], self } = view() ?? {};
    if (store === undefined || server.member === null) return;
    const others = managersOf(nodes).filter(({ id }) => id !== self);
    if (!others.some(({ id }) => this.#known?.keys.includes(id))) {
      const names = others.map(({ name }) => name).join(" and ");
      throw unavailable(
        `no other manager can take over the cluster's etcd from this host: install etcd on ${names}, as in ${documentPath("high-availability.md")}`,
      );
    }
    this.#isRetiring = true;
    try {
      for (const startedMs = clock.monotonicMs(); server.member !== null; await pause(timers, POLL_MS)) {
        this.#nextMs = 0;
        if (clock.monotonicMs() - startedMs < RETIRE_MS) continue;
        throw unavailable(
          say`no other manager has taken over the cluster's etcd from this host (${this.lastError?.phrase ?? this.loss ?? "they are slow"}): try again`,
        );
      }
    } finally {
      this.#isRetiring = false;
    }
  }

  #explain(failure: Said | null): void {
    this.lastError = failure === null ? null : diagnostic("etcd-degraded")`${failure}`;
  }

  async #check(): Promise<void> {
    const { server, view, clock } = this.#options;
    const seen = view();
    if (seen === undefined) return;
    if (seen?.store === undefined) {
      if (this.#founding === null && server.exists) await server.remove();
      this.#known = null;
      this.#isAnswered = false;
      return this.#explain(null);
    }
    const { store, addresses } = seen;
    if (this.#founding === store.prefix) this.#founding = null;
    if (this.#founding !== null) return;
    server.requireKnown();
    // The managers have abandoned the store that these data belong to.
    if (server.member !== null && server.member.prefix !== store.prefix) await server.remove();
    const advertised = this.#advertised(seen);
    this.#identify({ ...seen, store }, advertised);
    if (server.member === null && seen.authorityKey === null) {
      if (server.exists) await server.remove();
      return this.#explain(null);
    }
    // A member that has stopped may have been removed, which the others know.
    const { hasEnded } = server;
    if (!hasEnded && server.member !== null) await server.run(addresses, advertised);
    const managers = [...managersOf(seen.nodes).map(({ id }) => id), ...advertised].join();
    if (!hasEnded && managers === this.#managers && clock.monotonicMs() < this.#nextMs) return;
    this.#managers = managers;
    const at = await this.#survey(store);
    const isSettled = at !== null && (await this.#step({ ...seen, store }, at, advertised));
    this.#nextMs = clock.monotonicMs() + (isSettled ? REST_MS : 0);
    if (hasEnded && server.member !== null) await server.run(addresses, advertised);
    const { peer, client } = store.managed.ports;
    const isApart = managersOf(seen.nodes).some((node) => node.id !== seen.self && !isAtOwnAddresses(node, seen.located));
    const opening = isApart
      ? say`: ${remedy`allow inbound TCP ports ${peer} and ${client} on all managers, in their security groups or routers too`}`
      : "";
    const silence =
      at === null ? (this.loss ?? say`the cluster's etcd doesn't answer at ${this.endpoints(store).join(", ")}${opening}`) : null;
    const damage = at === null && server.damage !== null ? incurable(server.damage) : null;
    if (damage === null && server.lastError !== null) this.lastError = server.lastError;
    else
      this.#explain(
        damage ?? silence ?? this.#inability(seen) ?? this.#delay ?? findAbsent(seen, this.#voters) ?? findVoteless(seen, this.#voters),
      );
  }

  /** Issues a certificate with the key that the managers share, if this host has none or its addresses have changed. */
  #identify({ self, authorityKey, store }: Managed, addresses: readonly string[]): void {
    const { server } = this.#options;
    const { authority, sealedKey } = store.managed;
    if (authorityKey === null || server.isKnownAs(authority, addresses)) return;
    const key = Buffer.from(open(storageKeyOf(authorityKey), sealedKey, SECRET_PLACE)).toString();
    server.identify(addresses, (all) => certified({ certificate: authority, key }, self, all));
  }

  /** Finds out what the members know. Returns the address of the member that answered; null: none did. */
  async #survey(store: SharedStore): Promise<string | null> {
    const { server } = this.#options;
    for (const url of new Set([...(server.member === null ? [] : [server.loopback!]), ...this.endpoints(store)])) {
      try {
        this.#known = await this.#client.survey(url, store.prefix + CANDIDATES);
        this.#isAnswered = true;
        this.#isOwnReady = url === server.loopback;
        if (url === server.loopback) this.#answered(await this.#client.identityOf(url));
        return url;
      } catch (error) {
        this.#options.log.debug({ err: error }, "a member of etcd doesn't answer");
      }
    }
    this.#isAnswered = false;
    this.#isOwnReady = false;
    // Even by itself, this host's member knows which others there are.
    if (server.member !== null && this.#known === null) {
      const members = await this.#client.list(server.loopback!).catch(() => null);
      if (members !== null) this.#known = { members, leader: "", version: "", isFull: false, keys: [] };
    }
    return null;
  }

  /** Why this manager can't have a member; null: it can. */
  #inability({ authorityKey, located, nodes }: ReconcilerView): Said | null {
    if (authorityKey === null) return null;
    const members = new Set([...(this.#known?.members ?? []), this.#options.server.member].flatMap((member) => member?.name ?? []));
    const shared = whyNoMember(located, managersOf(nodes), members);
    if (shared !== null) return `this manager gets no vote in the cluster's etcd, because ${shared}`;
    try {
      findEtcd();
      return null;
    } catch (error) {
      return error as Error;
    }
  }

  /** Takes the next step. Reports whether nothing is left to do for now. `at`: the member that answered. */
  async #step(seen: Managed, at: string, advertised: readonly string[]): Promise<boolean> {
    const { server, log } = this.#options;
    const { members, leader, keys, isFull } = this.#known!;
    if (isFull && leader === server.member?.id) {
      await this.#client.makeRoom(server.loopback!, leader);
      log.warn("the cluster's etcd was full: compacted its history to free space");
    }
    const { self, store, nodes } = seen;
    const isCandidate = seen.authorityKey !== null && !this.#isRetiring && this.#inability(seen) === null;
    const ownKey = store.prefix + CANDIDATES + self;
    if (isCandidate && !keys.includes(self)) {
      await checkProgram(this.#known!.version);
      await this.#client.put(at, ownKey);
    }
    if (!isCandidate && keys.includes(self)) await this.#client.delete(at, ownKey);
    const able = new Set(isCandidate ? [...keys, self] : keys.filter((id) => id !== self));
    const situation: Situation = {
      members,
      candidates: managersOf(nodes).flatMap(({ id }) => (able.has(id) ? [id] : [])),
      newcomers: this.#arrivals.follow(seen, able, this.#options.clock.monotonicMs()),
      isAway: (id) => !nodes.some((node) => node.id === id) || seen.awaySince(id) !== null,
      isLongAway: this.#absences.follow(seen, this.#options.clock.monotonicMs()),
    };
    const urls = urlsOf(advertised, store.managed.ports.peer);
    const own = server.member === null ? undefined : members.find(({ id }) => id === server.member!.id);
    if (server.member !== null && own === undefined) {
      log.info("this host no longer has a member in the cluster's etcd");
      await server.forget();
      return false;
    }
    if (own === undefined) return !isCandidate || !(await this.#join(seen, at, situation, advertised));
    this.#delay = null;
    if (server.damage !== null) {
      // Only a majority without this member can have answered. A new member gets the same data from it.
      log.warn({ reason: server.damage }, "etcd on this host can't use its data: copying it again from the other managers");
      await this.#client.remove(at, own.id);
      await server.forget();
      return false;
    }
    if (own.isLearner) {
      if (own.name !== "") await this.#client.promote(at, own.id).catch(() => {}); // it lacks data yet
      // etcd refuses its first start unless it is given exactly the current members, which may have changed since it was added.
      const initialCluster = initialClusterOf(members, own.id, self);
      if (initialCluster !== server.member!.initialCluster) server.remember({ ...server.member!, initialCluster });
      return false;
    }
    if (!isDeepStrictEqual([...own.peerUrls].sort(), [...urls].sort())) await this.#client.move(at, own.id, urls);
    if (!isCandidate && !this.#isRetiring && situation.candidates.length === 0) {
      const names = managersOf(nodes).map(({ name }) => name);
      this.#delay = say`this host keeps the cluster's etcd until another manager can take it over: ${remedy`install etcd on ${names.join(" or ")}, as in ${documentPath("high-availability.md")}`}`;
    }
    if (leader !== own.id) return true;
    const gone = keys.find((id) => !nodes.some((node) => node.id === id));
    if (gone !== undefined) await this.#client.delete(at, store.prefix + CANDIDATES + gone);
    return await this.#lead(situation, own);
  }

  /** Reports whether this host has become a learner, or has to try again. */
  async #join({ self, store, addresses }: Managed, at: string, situation: Situation, advertised: readonly string[]): Promise<boolean> {
    const urls = urlsOf(advertised, store.managed.ports.peer);
    const { server, clock, log } = this.#options;
    const { members } = situation;
    // What this host has started, or had before it lost its data. A member that returns without its data would break its promises to the
    // others.
    const lost = members.find(({ name, peerUrls }) => name === self || (name === "" && urls.includes(peerUrls[0]!)));
    if (lost !== undefined) {
      await this.#client.remove(at, lost.id);
      return true;
    }
    if (!shallJoin(situation, self)) return false;
    await checkProgram(this.#known!.version);
    const unreached = await unreachedMembers(members);
    if (unreached.length === members.length) {
      this.#delay = say`this manager can't join the cluster's etcd, because it can't reach the other members: ${howToOpen(unreached)}`;
      return true;
    }
    let joined: Awaited<ReturnType<MembersClient["addLearner"]>>;
    try {
      joined = await this.#atAnyVoter(at, situation, (url) => this.#client.addLearner(url, urls));
    } catch (error) {
      // etcd requires that all members have been connected for some seconds.
      this.#waitingSinceMs ??= clock.monotonicMs();
      if (clock.monotonicMs() - this.#waitingSinceMs > DELAY_MS) {
        this.#delay = say`this manager has no vote in the cluster's etcd yet (${error as Error}): ${remedy`start the managers that are down, or remove them with ${command("weft node rm --force")}`}`;
      }
      return true;
    }
    this.#waitingSinceMs = null;
    const { added, all } = joined;
    await server.forget(); // a crash may have left data without their description
    const initialCluster = initialClusterOf(all, added.id, self);
    server.remember({ prefix: store.prefix, id: added.id, name: self, state: "existing", initialCluster, ports: store.managed.ports });
    log.info("joining the cluster's etcd");
    await server.run(addresses, advertised);
    return true;
  }

  /**
   * Asks `first` for a change of the members, and then the other voters except `skippedId`. A member refuses if it counts another as
   * disconnected, which can be wrong and stay so: a late timeout at a peer's private address overrides a connection at its public one.
   */
  async #atAnyVoter<T>(first: string, { isAway }: Situation, change: (url: string) => Promise<T>, skippedId = ""): Promise<T> {
    const others = this.#voters.filter(({ id, name }) => id !== skippedId && !isAway(name));
    let refusal: unknown;
    for (const url of new Set([first, ...others.flatMap((member) => this.#clientUrls(member).slice(0, 1))])) {
      try {
        return await change(url);
      } catch (error) {
        refusal ??= error;
      }
    }
    throw refusal;
  }

  /** Tasks of the leader's host only. Reports whether nothing is left to do. */
  async #lead(situation: Situation, own: EtcdMember): Promise<boolean> {
    const { server, clock, log } = this.#options;
    const at = server.loopback!;
    const nowMs = clock.monotonicMs();
    const learner = situation.members.find(({ isLearner }) => isLearner);
    if (learner !== undefined && learner.id !== this.#learner.id) this.#learner = { id: learner.id, sinceMs: nowMs };
    if (learner !== undefined && nowMs - this.#learner.sinceMs > SLOW_MS) {
      const unreached = await unreachedMembers([learner]);
      if (unreached.length > 0)
        this.#delay = say`a manager can't get a vote in the cluster's etcd, because this host can't reach it: ${howToOpen(unreached)}`;
    }
    const step = nextStep(situation, own.id, () => nowMs - this.#learner.sinceMs > LEARNING_MS);
    if (step === null) return learner === undefined;
    const { id, name } = step.member;
    try {
      if (step.do === "promote") await this.#client.promote(at, id);
      else if (step.do === "remove") await this.#atAnyVoter(at, situation, (url) => this.#client.remove(url, id), id);
      else await this.#client.moveLeader(at, id);
      log.info({ node: name }, `changed the members of the cluster's etcd: ${step.do}`);
    } catch (error) {
      log.debug({ err: error, node: name }, "cannot change the members of etcd yet");
    }
    return false;
  }
}

/** As far as this host sees, no other member has the data. */
const incurable = (damage: string): Phrase =>
  say`etcd on this host can't use its data (${damage}), and the other voting managers, if any, have no quorum: ${remedy`start them. If they are lost, run ${command("weft cluster recover")}`}`;

const howToOpen = (members: readonly EtcdMember[]): Phrase =>
  remedy`allow TCP to ${members.map(({ peerUrls }) => peerUrls.map((url) => new URL(url).host).join(" or ")).join(" and to ")}`;

function certified(authority: Authority, node: NodeId, addresses: readonly string[]): PemIdentity {
  const { privateKey, publicKey } = createNodeKey();
  return {
    authority: authority.certificate,
    certificate: issueCertificate(authority, { publicKey, node, isManager: true, addresses }),
    key: privateKey,
  };
}
