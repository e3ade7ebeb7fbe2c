// A peer with a seed. It stores and declares the states of its key ring (key-ring.ts), and advances them on events and over time. It sends
// dummies to the peer:
//
//   when the daemon starts                           to agree on keys while its networks are still being restored
//   while the peer is silent, or is behind a NAT     at the times of ProbeSchedule
//   after a rotation                                 to make the peer follow
//   when the peer is behind                          a few per second at most; if it stays behind, from another session (StuckPeerDetector)
//
// ESP for the peer is sent to where the peer's own ESP comes from. If neither host can reach the other directly, path-search.ts finds the
// path.
//
// Whatever the datapath refuses remains pending, and the next ticks retry it. A state that can't be stored is used all the same, so traffic
// needs no disk. That never repeats a nonce: each key depends on the epoch, which is stored before its first use. But if the daemon ends
// before the disk works again, the next one starts at an index that was in use, as after a restored backup (docs/security-model.md).
import type { AssociationDeclaration } from "../../datapath/declarations.ts";
import type { SocketAddress } from "../../net/socket-address.ts";
import { isStreamAddress } from "../../net/stream-address.ts";
import type { SeedSecret } from "../key-service.ts";
import { followed, isNowhere, isSameRemote, ProbeSchedule, sourceOf } from "../paths/liveness.ts";
import { decodeNote } from "../paths/notes.ts";
import type { PathSeeker } from "../paths/path-host.ts";
import type { Outgoing } from "../paths/paths.ts";
import { Route } from "../paths/route.ts";
import { BuiltAssociations, ownerOf, type Peer, type PeerEvent, type PeerHost } from "../peer.ts";
import { RateLimit } from "../rate-limit.ts";
import { seedClaims } from "../seeds.ts";
import { sessionSpi, TAG_BITS } from "./derived-keys.ts";
import * as ring from "./key-ring.ts";
import { associationId, associationOf, withKeySource } from "./seeded-associations.ts";
import { readRing, storeRing } from "./stored-ring.ts";
import { StuckPeerDetector } from "./stuck-peers.ts";
import type { TestBudget } from "./test-budget.ts";

/** Time between two rotations caused by a copy of the peer. */
const CONTEND_MS = 10_000;
/** How long datagrams through a slow relay may take. */
const IN_FLIGHT_MS = 1000;
/** Datagrams with unknown keys that are tested per second, and answered if the peer is behind. */
const TESTS_PER_SECOND = 10;
/** How long an SPI isn't tested again after it turned out to belong to a key of the peer that can't be accepted. */
const OUTDATED_MS = 250;

export interface SeededHost extends PeerHost {
  /** The epoch of sessions that start now. */
  epoch(): Promise<number>;
  /** For all peers together. */
  readonly tests: TestBudget;
}

/** What events have asked for and isn't stored yet. */
interface Pending {
  rotation: boolean;
  /** Highest index received from the peer. */
  heard: number;
  remote: SocketAddress | null;
}

export class SeededPeer implements Peer {
  readonly address: string;
  readonly claims: readonly string[];
  isStale = true;
  isUnstored = false;
  readonly #vxlanPort: number;
  readonly #secret: SeedSecret;
  readonly #host: SeededHost;
  readonly #built: BuiltAssociations;
  /** Null if nothing is declared. */
  #state: ring.RingState | null = null;
  readonly #route: Route;
  #storedRemote: SocketAddress;
  #isHeard = false;
  #since: string | null = null;
  #sinceMs = 0;
  #pending: Pending = { rotation: false, heard: 0, remote: null };
  readonly #probes = new ProbeSchedule();
  #contendedMs = Number.NEGATIVE_INFINITY;
  readonly #tests = new RateLimit(TESTS_PER_SECOND);
  /** When each such SPI was last tested. */
  readonly #outdated = new Map<number, number>();
  /** The tags already used in this epoch. */
  readonly #tags = new Set<number>();
  readonly #stuck: StuckPeerDetector;

  constructor(host: SeededHost, address: string, vxlanPort: number, secret: SeedSecret) {
    this.address = address;
    this.#host = host;
    this.#vxlanPort = vxlanPort;
    this.#secret = secret;
    this.claims = seedClaims(secret, address, host.underlayAddresses);
    this.#built = new BuiltAssociations(host.clock);
    this.#route = new Route(host, address, secret);
    this.#storedRemote = this.#route.home;
    this.#stuck = new StuckPeerDetector(
      () => this.#now(),
      () => this.#received(),
    );
  }

  get view(): Peer["view"] {
    const { kind, transport } = this.#secret;
    const index = this.#state?.index ?? null;
    const shown = { address: this.address, kind, transport, vxlanPort: this.#vxlanPort, index, since: this.#since, heard: this.#isHeard };
    return { ...shown, hasForwardSecrecy: false, ...this.#route.view };
  }

  get roams(): boolean {
    return this.#route.roams;
  }

  get directPlace(): SocketAddress | null {
    return this.#isHeard ? this.#route.directPlace : null;
  }

  get seeker(): PathSeeker | null {
    const search = this.#route.search;
    if (search === null) return null;
    return {
      id: search.peer.id,
      spi: this.#state === null ? null : sessionSpi(this.#state.own),
      registered: async (relay, refusal) => {
        const state = this.#state;
        if (this.isStale) return;
        // Another session has other SPIs, which the relay may not have.
        if (refusal === "taken" && state !== null) await this.#enter(ring.retagged(state, this.#freshTag()));
        await this.#go(search.registered(relay, refusal, this.#now()));
      },
      greet: async () => {
        await this.#followPublic();
        if (isNowhere(this.#route.remote)) await this.#seek();
        else await this.#sendDummy();
      },
      comesBy: async (relay) => {
        search.comesBy(relay);
        if (!this.isStale) await this.#seek();
      },
    };
  }

  sinceMs(association: string): number | null {
    return this.#built.sinceMs(association);
  }

  async renew(): Promise<void> {
    this.#withSource((source) => source); // throws if this host has no address for the pair
    const stored = await readRing(this.#host, this.address, this.#secret.seed);
    const epoch = await this.#host.epoch();
    const own = { epoch, tag: this.#freshTag() };
    const peer = this.isUnstored ? this.#state!.peer : stored.peer;
    const state = ring.begun({ index: Math.max(stored.index, this.#state?.index ?? 0), peer }, own);
    this.#isHeard = false;
    this.#pending = { rotation: false, heard: 0, remote: null };
    this.#probes.restart(this.#now());
    if (!this.isUnstored) this.#storedRemote = stored.remote ?? this.#route.home;
    await this.#enter(state, this.#storedRemote);
  }

  async announce(): Promise<void> {
    await this.#sendDummy();
  }

  #freshTag(): number {
    let tag = this.#host.random().readUInt32BE() >>> (32 - TAG_BITS);
    while (this.#tags.has(tag)) tag = (tag + 1) % 2 ** TAG_BITS;
    this.#tags.add(tag);
    return tag;
  }

  /** Authentic, new datagrams of the peer, as counted by the current associations. */
  async #received(): Promise<bigint> {
    const entries = await this.#host.datapath.dumpAssociations();
    return entries.reduce((sum, { peer, direction, packets }) => sum + (peer === this.address && direction === "in" ? packets : 0n), 0n);
  }

  #withSource<T>(use: (source: ring.KeySource) => T): T {
    return withKeySource(this.#secret, this.address, this.#host.underlayAddresses, use);
  }

  /** Stores the state, then declares its associations. If the declaration fails, the peer is stale, because it is unknown what was sent. */
  async #enter(next: ring.RingState, remote: SocketAddress = this.#route.remote): Promise<void> {
    const { losses } = this.#built;
    const before = this.#state;
    await this.#store(next, remote);
    this.#state = next;
    // A peer that has moved to another key is awake, and only contends once in CONTEND_MS. Another tag now would cut the pair off so long.
    if (next.peerIndex > (before?.peerIndex ?? 0)) this.#probes.settle();
    this.#route.moveTo(remote);
    if (losses !== this.#built.losses) return; // the worker died in the meantime: `renew` follows
    if (before?.index !== next.index || before.own !== next.own) {
      this.#since = this.#host.clock.nowIso();
      this.#sinceMs = this.#now();
    }
    const associations = this.#associations(next);
    this.isStale = true;
    if (isNowhere(this.#route.remote)) await this.#host.datapath.awaitPeer(this.address);
    await this.#host.datapath.declare(ownerOf(this.address), { associations });
    if (losses !== this.#built.losses) return;
    this.isStale = false;
    this.#built.keepOnly(associations);
  }

  /** Not before an authentic datagram arrives, because the place may come from a replay. And no stream, which older versions can't use. */
  #placeToStore(remote: SocketAddress): SocketAddress {
    return this.#isHeard && !isStreamAddress(remote.address) ? remote : this.#storedRemote;
  }

  /** Writes only what has changed. */
  async #store(next: ring.RingState, remote: SocketAddress): Promise<void> {
    const before = this.#state;
    const isStored = before !== null && before.index === next.index && before.peer === next.peer && before.own === next.own;
    const place = this.#placeToStore(remote);
    if (!isStored || this.isUnstored || !isSameRemote(place, this.#storedRemote)) {
      try {
        await storeRing(this.#host, this.address, this.#secret.seed, { index: next.index, peer: next.peer, remote: place });
        this.isUnstored = false;
      } catch (error) {
        if (before === null) throw error;
        this.isUnstored = true;
      }
    }
    this.#storedRemote = place;
  }

  #associations(state: ring.RingState): AssociationDeclaration[] {
    const { address, port } = this.#route.remote;
    const associations = this.#withSource((source) => {
      const terms = {
        peer: this.address,
        vxlanPort: this.#vxlanPort,
        udpPort: this.#route.isUdp ? this.#route.home.port : null,
        ...this.#host.limits,
      };
      return ring
        .keysInUse(state)
        .filter(({ direction }) => direction === "in" || !isNowhere(this.#route.remote))
        .map((key) => this.#built.ensure(associationId(this.address, key), () => associationOf(source, key, terms)));
    });
    // The destination isn't protected by the association, and may change while it is in use.
    return associations.map((one) => (one.direction === "out" && this.#route.isUdp ? { ...one, udpPort: port, remote: address } : one));
  }

  async event(event: PeerEvent): Promise<boolean> {
    if (this.#state === null || event.kind === "handshake") return false;
    if (event.kind === "unknown-spi") return await this.#testUnknown(event.spi, event.datagram, sourceOf(event));
    const key = ring.keysInUse(this.#state).find((one) => associationId(this.address, one) === event.association);
    if (key === undefined) return true;
    if (event.kind === "told") {
      const note = decodeNote(event.text);
      if (note === null || this.#route.search === null) return true;
      await this.#go(await this.#route.search.told(note, sourceOf(event), this.#now(), this.#isSettled));
      return true;
    }
    if (event.kind === "first-use") {
      this.#isHeard = true;
      this.#stuck.reset();
      this.#pending.heard = Math.max(this.#pending.heard, key.index);
    } else if (event.kind === "nearly-exhausted") {
      this.#pending.rotation = key.direction === "out";
    } else if (this.#route.isUdp && key.index >= Math.max(this.#state.peerIndex, this.#pending.heard)) {
      const source = sourceOf(event);
      if (this.#route.search?.takesOver(source) !== true) this.#pending.remote = source;
    }
    await this.#catchUp();
    return true;
  }

  /** Returns false if the datagram isn't the peer's, or wasn't tested. */
  async #testUnknown(spi: number, datagram: Uint8Array, source: SocketAddress): Promise<boolean> {
    const state = this.#state!;
    // The datagram waited in the queue while its key was added. A stream brings dozens of these, which would use up the tests before the
    // peer's next new key.
    if (ring.keysInUse(state).some((key) => key.direction === "in" && key.spi === spi)) return true;
    const now = this.#now();
    // The same goes for a stream under an old key, and for what has piled up while this daemon was hung.
    for (const [one, atMs] of this.#outdated) if (now - atMs >= OUTDATED_MS) this.#outdated.delete(one);
    if (this.#outdated.has(spi)) return true;
    if (!this.#tests.take(now)) return false;
    const whose = `${this.address} ${source.address} ${spi}`;
    const mayTry = (nth: number): boolean => this.#host.tests.allows(nth, whose, now);
    const from = this.#withSource((keySource) => ring.recognize(state, keySource, spi, datagram, mayTry));
    if (from === null) return false;
    const verdict = ring.judge(state, from);
    if (verdict.kind !== "accept") this.#outdated.set(spi, now);
    const remote = this.#route.after(source);
    if (verdict.kind === "accept") {
      this.#isHeard = true;
      this.#stuck.reset();
      await this.#enter(verdict.state, remote);
    } else if (verdict.kind === "contend") {
      if (this.#now() - this.#contendedMs >= CONTEND_MS) {
        this.#contendedMs = this.#now();
        await this.#enter(ring.rotated(state));
      } else if (isSameRemote(source, this.#route.remote)) return true;
    } else {
      const isStuck = !verdict.isLate && (await this.#stuck.isStuck());
      // After our start, the peer still sends with keys of our previous session until we receive something new from it. Its source address
      // is the best guess.
      const place = this.#isHeard ? this.#route.remote : remote;
      if (isStuck || !isSameRemote(place, this.#route.remote))
        await this.#enter(isStuck ? ring.retagged(state, this.#freshTag()) : state, place);
    }
    await this.#sendDummy();
    if (verdict.kind !== "accept" && !isSameRemote(source, this.#route.remote)) await this.#go(this.#route.search?.challenge(source) ?? []);
    return true;
  }

  /** Does what is pending. */
  async #catchUp(): Promise<void> {
    const { heard, rotation } = this.#pending;
    const { index, peerIndex } = this.#state!;
    const remote = this.#pending.remote === null ? this.#route.remote : followed(this.#route.remote, this.#pending.remote, this.roams);
    const next = heard > peerIndex ? ring.heard(this.#state!, heard) : this.#state!;
    if (next !== this.#state || !isSameRemote(remote, this.#route.remote) || !isSameRemote(this.#placeToStore(remote), this.#storedRemote))
      await this.#enter(next, remote);
    this.#pending.remote = null;
    if (this.#state!.index > index) await this.#sendDummy(); // shows the peer that we have followed
    if (rotation) await this.rotate();
  }

  async tick(): Promise<void> {
    if (this.#state === null) return;
    const now = this.#now();
    if (this.isUnstored) await this.#store(this.#state, this.#route.remote);
    await this.#catchUp();
    await this.#followPublic();
    await this.#seek();
    // While the peer hasn't answered with the current key, a rotation would only make it harder for the two hosts to find each other.
    const isDue = now - this.#sinceMs >= this.#host.limits.rekeyS * 1000;
    if (isDue && ring.hasFollowed(this.#state)) await this.rotate();
    if (!this.#isHeard && this.#probes.takeDummy(now)) await this.#sendDummy();
    await this.#route.keepNatOpen(now);
  }

  async #followPublic(): Promise<void> {
    const place = this.#route.takePublicPlace(this.#isHeard);
    if (place === null || this.#state === null) return;
    await this.#enter(this.#state, place);
    await this.#sendDummy();
  }

  /** Looks for a path if one has to be found. */
  async #seek(): Promise<void> {
    const session = { isHeard: this.#isHeard, ageMs: this.#now() - this.#sinceMs, remote: this.#route.remote };
    await this.#go(this.#route.search?.tick(this.#now(), session) ?? []);
    if (this.#route.search?.path?.kind !== "none") this.#probes.settle();
    else if (this.#isHeard && !this.isStale && this.#probes.takeTag(this.#now())) {
      // A peer that has restarted several times mistakes our SPIs for ones of newer keys, and drops the datagrams. It only searches for the
      // key if it doesn't know the SPI.
      await this.#enter(ring.retagged(this.#state!, this.#freshTag()));
    }
  }

  /**
   * Reports whether the pair can get another key without loss. Both hosts often find a better path at the same time, and with the second
   * new key they forget the key before the first, which datagrams in flight may still use.
   */
  get #isSettled(): boolean {
    return this.#state !== null && ring.hasFollowed(this.#state) && this.#now() - this.#sinceMs >= IN_FLIGHT_MS;
  }

  /**
   * Switches to the path that the search has chosen, then sends what it wants to tell. Each change of path gets a new key with an empty
   * replay window.
   */
  async #go(outgoing: readonly Outgoing[]): Promise<void> {
    const place = this.#route.search?.place ?? null;
    const state = this.#state;
    if (state === null) return;
    if (place !== null && !isSameRemote(place, this.#route.remote)) {
      const isNewKey = this.#isHeard && ring.hasFollowed(state);
      await this.#enter(isNewKey ? ring.rotated(state) : state, place);
      if (isNewKey) await this.#sendDummy();
    }
    for (const one of outgoing) {
      if (this.isStale) return;
      await this.#route.tell(one, sessionSpi(this.#state!.own));
    }
  }

  /** Rotates on request, by age or by use. If the peer hasn't followed the last rotation, it gets a dummy instead of another one. */
  async rotate(): Promise<void> {
    const state = this.#state;
    if (state === null) return;
    const isInProgress = this.#isHeard ? !ring.hasFollowed(state) : !ring.isWithinReach(state);
    if (!this.#pending.rotation && isInProgress) return await this.#sendDummy();
    await this.#enter(ring.rotated(state));
    this.#pending.rotation = false;
    await this.#sendDummy();
  }

  async #sendDummy(): Promise<void> {
    await this.#host.datapath.probe(this.address, "dummy");
  }

  #now(): number {
    return this.#host.clock.monotonicMs();
  }

  lose(): void {
    this.isStale = true;
    this.#built.lose();
  }

  async stop(): Promise<void> {
    if (this.isUnstored) await this.#store(this.#state!, this.#route.remote);
  }

  destroy(): void {
    this.#built.keepOnly([]);
    this.#secret.seed.destroy();
  }
}
