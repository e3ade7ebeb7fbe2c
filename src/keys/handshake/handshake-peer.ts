// A peer whose keys come from handshakes. It decides when the session (session.ts) starts one, sends its messages, and declares its keys.
//
//   a handshake starts   without keys, each hour, near a key's limits, when the peer is silent, and before a change of path
//   its initiation goes  where ESP goes. While no keys work, also to the peer's own address, and with each ping of the search for a path
//   its kind is          hybrid in a cluster, unless the peer's row says 0.7.0, and classic with a static peer
//   new keys are         confirmed by a ping, which the peer answers under them
//
// If a declaration fails, it is unknown what the datapath has. The peer is then stale, and `renew` starts without keys.
import { hasCode } from "../../base/errors.ts";
import type { AssociationDeclaration } from "../../datapath/declarations.ts";
import { type HandshakeMessage, sealEnvelopes } from "../../datapath/handshakes/envelope.ts";
import type { SocketAddress } from "../../net/socket-address.ts";
import { HANDSHAKES_WITH_PREVIOUS_RELEASE } from "../../previous-release/handshakes.ts";
import type { SeedSecret } from "../key-service.ts";
import { isNowhere, isSameRemote, ProbeSchedule, sourceOf } from "../paths/liveness.ts";
import { decodeNote } from "../paths/notes.ts";
import type { PathSeeker } from "../paths/path-host.ts";
import type { Outgoing } from "../paths/paths.ts";
import { Route } from "../paths/route.ts";
import { BuiltAssociations, ownerOf, type Peer, type PeerEvent, type PeerHost } from "../peer.ts";
import { RateLimit } from "../rate-limit.ts";
import { fingerprint, hasEqualNames, seedClaims } from "../seeds.ts";
import type { MessageClock } from "./message-clock.ts";
import { PairSecrets } from "./pair-secrets.ts";
import { type HandshakeKinds, Session, type SessionKeys } from "./session.ts";
import { associationId, takeAssociation } from "./session-associations.ts";
import type { PeerSessions } from "./spis.ts";
import { StoredAddress } from "./stored-address.ts";

const REKEY_MAX_S = 3600;
/** The host that doesn't lead waits so much longer, so that handshakes rarely cross. */
const REKEY_LATER_MS = 5000;
/** Keys that the peer hasn't confirmed by then are replaced. */
const CONFIRM_MS = 3000;
/** An initiation is repeated at each tick for the first time, and then with the second as its pause. */
const EAGER_MS = 10_000;
const RETRY_MS = 5000;
/** How often the peer's traffic under lost keys, or a refused initiation, repeats it each second. */
const REPEATS_PER_SECOND = 5;
/** How many pings replays can cause each second. */
const TESTS_PER_SECOND = 1;
/** How long a change of path waits for its new keys. */
const MOVE_MS = 500;

export interface HandshakeHost extends PeerHost {
  /** Returns a number that no keys have had in this process. */
  nextSerial(): number;
  hasFastAes(): boolean;
  /** Reports whether the row of the cluster's host with this id says 0.7.0. */
  awaitsUpgrade(id: string): boolean;
  readonly messageClock: MessageClock;
  readonly peerSessions: PeerSessions;
}

export class HandshakePeer implements Peer {
  readonly address: string;
  readonly claims: readonly string[];
  isStale = true;
  readonly #host: HandshakeHost;
  readonly #vxlanPort: number;
  readonly #secret: SeedSecret;
  readonly #isOfCluster: boolean;
  readonly #hasEqualNames: boolean;
  readonly #built: BuiltAssociations;
  readonly #route: Route;
  readonly #storedAddress: StoredAddress;
  readonly #probes = new ProbeSchedule();
  readonly #repeats = new RateLimit(REPEATS_PER_SECOND);
  readonly #tests = new RateLimit(TESTS_PER_SECOND);
  /** The number of the last ping to each place that the current initiation has gone with. */
  readonly #pings = new Map<string, number>();
  /** Null before the first `renew`. */
  #session: Session | null = null;
  #isHeard = false;
  /** How many keys the peer has confirmed. */
  #confirmations = 0;
  #since: string | null = null;
  #begunMs = 0;
  #initiatedMs = 0;
  /** When ESP takes the search's new path even without new keys. */
  #moveMs: number | null = null;
  #declaredMtuBytes: number | null = null;

  constructor(host: HandshakeHost, address: string, vxlanPort: number, secret: SeedSecret, isOfCluster: boolean) {
    this.address = address;
    this.#host = host;
    this.#vxlanPort = vxlanPort;
    this.#secret = secret;
    this.#isOfCluster = isOfCluster;
    this.claims = seedClaims(secret, address, host.underlayAddresses);
    this.#hasEqualNames = hasEqualNames(secret, address, host.underlayAddresses);
    this.#built = new BuiltAssociations(host.clock);
    this.#route = new Route(host, address, secret);
    this.#storedAddress = new StoredAddress(host, this.#route.home, fingerprint(secret.seed));
  }

  get view(): Peer["view"] {
    const kind = this.#session?.current?.kind;
    return {
      address: this.address,
      kind: "seed",
      ...(kind !== undefined && { handshake: kind }),
      ...(this.#hasEqualNames && { obstacle: "equal-ids" }),
      transport: this.#secret.transport,
      vxlanPort: this.#vxlanPort,
      index: this.#confirmations,
      since: this.#since,
      heard: this.#isHeard,
      ...this.#route.view,
    };
  }

  get roams(): boolean {
    return this.#route.roams;
  }

  get directPlace(): SocketAddress | null {
    return this.#isHeard ? this.#route.directPlace : null;
  }

  get seeker(): PathSeeker | null {
    const { search } = this.#route;
    if (search === null) return null;
    return {
      id: search.peer.id,
      spi: this.#session?.spi ?? null,
      registered: async (relay, refusal) => {
        if (this.isStale) return;
        if (refusal === "taken") await this.#changeSpi();
        await this.#go(search.registered(relay, refusal, this.#nowMs()));
      },
      greet: async () => {
        await this.#followPublic();
        if (this.#session!.current === null) await this.#sendInitiation(this.#route.remote);
        else if (!isNowhere(this.#route.remote)) await this.#route.ping();
        await this.#seek();
      },
      comesBy: async (relay) => {
        search.comesBy(relay);
        if (!this.isStale) await this.#seek();
      },
      widen: () => this.#route.mtus.widen(this.#nowMs()),
    };
  }

  sinceMs(association: string): number | null {
    return this.#built.sinceMs(association);
  }

  /** Whether ESP arrives under the current keys. */
  get #isWorking(): boolean {
    return this.#session!.isConfirmed && !this.#route.isSilent;
  }

  /** Nothing but the peer's row allows a cluster's pair a classic handshake. If the row is unknown, it gets none. */
  get #kinds(): HandshakeKinds {
    if (!this.#isOfCluster) return ["classic"];
    const { peerId } = this.#secret;
    return peerId !== null && this.#host.awaitsUpgrade(peerId) ? HANDSHAKES_WITH_PREVIOUS_RELEASE : ["hybrid"];
  }

  // ── keys ──

  async renew(): Promise<void> {
    const { datapath, clock, underlayAddresses } = this.#host;
    const secrets = new PairSecrets(this.#secret, this.address, underlayAddresses);
    const isFirst = this.#session === null;
    this.#session?.destroy();
    this.#session = new Session(secrets, {
      kinds: () => this.#kinds,
      random: () => this.#host.random(),
      nextSerial: () => this.#host.nextSerial(),
      nextTimeMs: () => this.#host.messageClock.next(),
      hasFastAes: () => this.#host.hasFastAes(),
      isSpiFree: (spi) => this.#host.peerSessions.isFreeFor(this.address, spi),
    });
    this.#isHeard = false;
    this.#since = clock.nowIso();
    this.#begunMs = this.#nowMs();
    this.#pings.clear();
    this.#probes.settle();
    // Without keys, no traffic shows that a path is needed. So the search begins as after a start.
    this.#route.search?.restart();
    await this.#whileStale(async () => {
      await this.#apply([]);
      if (isFirst) this.#route.moveTo(await this.#storedAddress.read());
      await datapath.expectHandshakes(this.address, secrets.peerSender);
      await datapath.awaitPeer(this.address, this.#secret.transport);
    });
    await this.rotate();
    await this.#seek();
  }

  /** The peer stays stale if the work fails, or if the worker dies in the meantime. */
  async #whileStale(work: () => Promise<void>): Promise<void> {
    const { losses } = this.#built;
    this.isStale = true;
    await work();
    this.isStale = losses !== this.#built.losses;
  }

  async #apply(associations: readonly AssociationDeclaration[]): Promise<void> {
    await this.#host.datapath.declare(ownerOf(this.address), { associations });
    this.#keepOnly(associations);
  }

  #keepOnly(associations: readonly AssociationDeclaration[]): void {
    const inSpis = associations.flatMap(({ direction, spi }) => (direction === "in" ? spi : []));
    this.#host.peerSessions.hold(this.address, inSpis);
    this.#built.keepOnly(associations);
  }

  /** Declares the session's keys, and sends ESP to `remote` from now on. */
  async #declare(remote: SocketAddress = this.#route.remote): Promise<void> {
    if (this.isStale) return;
    const wasNowhere = isNowhere(this.#route.remote);
    this.#route.moveTo(remote);
    // Without a search, a peer has a path as soon as its place is known. That may be after it has confirmed the keys.
    if (wasNowhere !== isNowhere(remote)) this.#host.directory.changed();
    await this.#whileStale(() => this.#apply(this.#associations()));
  }

  #associations(): AssociationDeclaration[] {
    const { accepted, current } = this.#session!;
    const { isUdp, home, remote } = this.#route;
    const terms = { peer: this.address, vxlanPort: this.#vxlanPort, udpPort: isUdp ? home.port : null, ...this.#host.limits };
    const build = (keys: SessionKeys, direction: "in" | "out"): AssociationDeclaration =>
      this.#built.ensure(associationId(this.address, direction, keys), () => takeAssociation(keys, direction, terms));
    const inbound = accepted.map((keys) => build(keys, "in"));
    const { mtuBytes } = this.#route.mtus;
    this.#declaredMtuBytes = mtuBytes;
    if (current === null || isNowhere(remote)) return inbound;
    const outbound = { ...build(current, "out"), ...(mtuBytes !== null && { mtuBytes }) };
    // The destination isn't protected by the association, and may change while it is in use.
    return [...inbound, isUdp ? { ...outbound, udpPort: remote.port, remote: remote.address } : outbound];
  }

  /** Starts a handshake. The current keys stay in use until it is complete. */
  async rotate(): Promise<void> {
    if (this.isStale) return;
    this.#session!.initiate(this.#nowMs());
    await this.#sendInitiation(this.#route.remote);
  }

  async #changeSpi(): Promise<void> {
    this.#session!.changeSpi(this.#nowMs());
    this.#pings.clear();
    const { path } = this.#route.view;
    if (path.kind === "relayed") await this.#route.tell({ to: "relay", relay: path.by }, this.#session!.spi);
  }

  async #send(message: HandshakeMessage, place: SocketAddress): Promise<void> {
    if (this.isStale || isNowhere(place)) return;
    const { secrets, spi } = this.#session!;
    const to = this.#route.isUdp ? place : { address: this.address, port: 0 };
    await Promise.all(sealEnvelopes(secrets.ownSender, spi, message).map((datagram) => this.#host.datapath.sendHandshake(datagram, to)));
  }

  async #sendInitiation(place: SocketAddress): Promise<void> {
    const initiation = this.#session!.initiation();
    if (initiation === null) return;
    if (isSameRemote(place, this.#route.remote)) this.#initiatedMs = this.#nowMs();
    await this.#send(initiation, place);
  }

  // ── events ──

  async event(event: PeerEvent): Promise<void> {
    if (event.kind === "unknown-spi") await this.#remind(sourceOf(event));
    else if (event.kind === "handshake") await this.#receive(event.message, sourceOf(event));
    else if (event.kind === "nearly-exhausted") await this.#exhausted(event.association);
    else await this.#arrived(event);
  }

  /** A peer that still sends under the keys from before this host's start hasn't got the initiation. */
  async #remind(source: SocketAddress): Promise<void> {
    const isFromPeer = source.address === this.#route.remote.address;
    const isNew = this.#session!.current === null && this.#nowMs() - this.#begunMs < EAGER_MS;
    if (isFromPeer && isNew && this.#repeats.take(this.#nowMs())) await this.#sendInitiation(source);
  }

  async #exhausted(association: string): Promise<void> {
    const { current } = this.#session!;
    if (current !== null && association === associationId(this.address, "out", current)) await this.rotate();
  }

  async #receive(message: HandshakeMessage, source: SocketAddress): Promise<void> {
    const session = this.#session!;
    const wasWorking = this.#isWorking;
    const outcome = session.receive(message, this.#nowMs(), wasWorking && source.address !== this.#route.remote.address);
    if (outcome.kind === "ignored") return;
    if (outcome.kind === "doubted") return await this.#testPeer();
    if (outcome.kind === "refused") return await this.#initiateTowards(source);
    if (outcome.kind === "completed") return await this.#completed(source, wasWorking);
    if (outcome.kind === "answered") {
      if (!(await this.#declareNext())) return;
      await this.#route.registerWithRelayAt(source, session.spi);
    }
    await this.#send(outcome.reply, source);
  }

  /** A peer that doesn't answer soon counts as silent. Its initiations are then answered wherever they come from. */
  async #testPeer(): Promise<void> {
    if (this.#tests.take(this.#nowMs())) await this.#route.ping();
  }

  async #initiateTowards(source: SocketAddress): Promise<void> {
    if (!this.#repeats.take(this.#nowMs())) return;
    this.#session!.initiate(this.#nowMs());
    await this.#route.registerWithRelayAt(source, this.#session!.spi);
    await this.#sendInitiation(source);
  }

  /** Returns false if other keys, such as manual ones, have the SPI. The datapath is unchanged, and the peer will choose another. */
  async #declareNext(): Promise<boolean> {
    let isDeclared = true;
    await this.#whileStale(async () => {
      await this.#apply(this.#associations()).catch((error: unknown) => {
        if (!hasCode(error, "ADDRESS_IN_USE")) throw error;
        isDeclared = false;
      });
    });
    if (!isDeclared) this.#session!.dropNext();
    return isDeclared;
  }

  /** A response can't be a replay, so it shows that its path works. */
  async #completed(source: SocketAddress, wasWorking: boolean): Promise<void> {
    const route = this.#route;
    const number = this.#pings.get(placeKey(source));
    this.#pings.clear();
    const nowMs = this.#nowMs();
    const answer = number === undefined ? null : ({ kind: "answer", number, seen: source } as const);
    const race = answer === null ? route.search?.race(source, nowMs) : await route.search?.told(answer, source, nowMs, false);
    const followed = wasWorking ? route.remote : route.afterProof(source);
    await this.#declare(route.search?.place ?? followed);
    if (!this.isStale) await route.ping();
    if (race?.length) await this.#go(race);
  }

  async #arrived(event: PeerEvent & { readonly kind: "first-use" | "told" | "moved" }): Promise<void> {
    const session = this.#session!;
    const keys = session.accepted.find((one) => associationId(this.address, "in", one) === event.association);
    if (keys === undefined) return;
    const before = session.current;
    const wasConfirmed = session.isConfirmed;
    session.heard(keys, this.#nowMs());
    const isNew = keys === session.current && (keys !== before || !wasConfirmed);
    if (isNew) this.#confirmed();

    const remote = this.#remoteAfter(event, keys === session.current, isNew);
    const hasMoved = !isSameRemote(remote, this.#route.remote);
    if (session.current !== before || hasMoved) await this.#declare(remote);
    // Shows the initiator that its keys work, also if its ping was lost.
    if (session.current !== before && !this.isStale) await this.#host.datapath.probe(this.address, "dummy");
    if (event.kind === "told") await this.#told(event.text, sourceOf(event));
    if (hasMoved) await this.#storeAddress();
  }

  #confirmed(): void {
    const isFirst = !this.#isHeard;
    this.#isHeard = true;
    this.#confirmations++;
    this.#since = this.#host.clock.nowIso();
    this.#host.directory.heardFrom(this.address);
    if (isFirst) this.#host.directory.changed();
  }

  /** Only the newest datagram under the current keys moves a peer, unless this host doesn't know yet where to answer. */
  #remoteAfter(event: PeerEvent, isCurrent: boolean, isNew: boolean): SocketAddress {
    const route = this.#route;
    const isFollowed = event.kind === "moved" || (event.kind === "told" && isNowhere(route.remote));
    const followed = isCurrent && isFollowed ? route.afterProof(sourceOf(event)) : route.remote;
    return isNew ? (route.search?.place ?? followed) : followed;
  }

  async #told(text: Uint8Array, source: SocketAddress): Promise<void> {
    const note = decodeNote(text);
    if (note === null) return;
    const isSettled = this.#isWorking && this.#session!.attempt === null;
    await this.#go(await this.#route.told(note, source, this.#nowMs(), isSettled));
  }

  // ── time ──

  async tick(): Promise<void> {
    const session = this.#session!;
    const nowMs = this.#nowMs();
    if (session.expire(nowMs)) await this.#declare();
    if (this.#isWorking) this.#probes.settle();
    else if (this.#probes.takeNewSpi(nowMs)) await this.#changeSpi();
    if (this.#needsKeys(nowMs)) session.initiate(nowMs);
    await this.#followPublic();
    if (session.current !== null) await this.#go(this.#route.mtus.tick(nowMs));
    await this.#seek();
    await this.#repeatInitiation(nowMs);
    if (this.isStale) return;
    if (session.current !== null && (!session.isConfirmed || this.#route.needsPing)) await this.#route.ping();
    await this.#route.keepNatOpen(nowMs);
    await this.#storeAddress();
  }

  #needsKeys(nowMs: number): boolean {
    const { current, isConfirmed, isOfFormerKind, secrets } = this.#session!;
    if (current === null || isOfFormerKind) return true;
    const ageMs = nowMs - current.madeMs;
    if (!isConfirmed) return ageMs >= CONFIRM_MS;
    const rekeyMs = Math.min(this.#host.limits.rekeyS, REKEY_MAX_S) * 1000;
    return this.#route.isSilent || ageMs >= rekeyMs + (secrets.leads ? 0 : REKEY_LATER_MS);
  }

  async #repeatInitiation(nowMs: number): Promise<void> {
    const { attempt } = this.#session!;
    if (attempt === null || this.#initiatedMs >= nowMs) return;
    if (nowMs - attempt.begunMs >= EAGER_MS && nowMs - this.#initiatedMs < RETRY_MS) return;
    const { remote, home } = this.#route;
    await this.#sendInitiation(remote);
    if (!this.#isWorking && !isSameRemote(remote, home)) await this.#sendInitiation(home);
  }

  // ── paths ──

  async #followPublic(): Promise<void> {
    const place = this.#route.takePublicPlace(this.#isHeard);
    if (place === null) return;
    await this.#declare(place);
    await this.#sendInitiation(place);
    if (!this.isStale) await this.#host.datapath.probe(this.address, "dummy");
  }

  /** Looks for a path if one has to be found. */
  async #seek(): Promise<void> {
    const session = { isHeard: this.#isHeard, ageMs: this.#nowMs() - this.#begunMs, remote: this.#route.remote };
    await this.#go(this.#route.search?.tick(this.#nowMs(), session) ?? []);
  }

  /** Takes the path that the search has chosen, then sends what it wants to tell. */
  async #go(outgoing: readonly Outgoing[]): Promise<void> {
    await this.#followSearch();
    if (this.#route.mtus.mtuBytes !== this.#declaredMtuBytes) await this.#declare();
    for (const one of outgoing) {
      if (this.isStale) return;
      await this.#route.tell(one, this.#session!.spi);
      if (one.to !== "peer" || one.note.kind !== "ping" || this.#isWorking || this.#session!.attempt === null) continue;
      this.#pings.set(placeKey(one.place), one.note.number);
      await this.#sendInitiation(one.place);
    }
  }

  /** A new path gets new keys. Otherwise datagrams on a faster one would push those in flight out of the replay window. */
  async #followSearch(): Promise<void> {
    const place = this.#route.search?.place ?? null;
    const needsKeys = this.#isWorking && this.#route.search?.isFirstPath !== true;
    if (this.isStale || place === null || isSameRemote(place, this.#route.remote)) {
      this.#moveMs = null;
    } else if (needsKeys && this.#moveMs === null) {
      this.#moveMs = this.#nowMs() + MOVE_MS;
      this.#session!.initiate(this.#nowMs());
      await this.#sendInitiation(place);
    } else if (!needsKeys || this.#nowMs() >= this.#moveMs!) {
      this.#moveMs = null;
      await this.#declare(place);
    }
  }

  async #storeAddress(): Promise<void> {
    if (this.#isHeard) await this.#storedAddress.write(this.#route.remote);
  }

  #nowMs(): number {
    return this.#host.clock.monotonicMs();
  }

  lose(): void {
    this.isStale = true;
    this.#built.lose();
  }

  async stop(): Promise<void> {
    await this.#storeAddress();
  }

  destroy(): void {
    this.#session?.destroy();
    this.#keepOnly([]);
    this.#secret.seed.destroy();
  }
}

const placeKey = ({ address, port }: SocketAddress): string => `${address} ${port}`;
