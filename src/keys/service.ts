// The key service: one secret for each peer. One queue processes datapath events, clock ticks and an administrator's calls in order, so a
// change of a peer is complete, and stored if its kind of keys needs that, before anything else happens.
//
//   setPeer   stores the secret and the first state, then declares it. On failure the secret is removed again
//   lost      the worker has ended with all keys: every pair starts a new session
//   tick      once a second: retries what failed, sends probes, renews keys. If a clock has jumped (time-jumps.ts), every pair with a seed
//             starts a new session
//
// It fails closed: a peer whose first state can't be stored has no association, and so no traffic. Nor has a peer while this host may be a
// clone.

import { backOff } from "../base/backoff.ts";
import { alreadyExists, invalidArgument } from "../base/errors.ts";
import type { Machine } from "../base/machine.ts";
import { SerialQueue } from "../base/serial-queue.ts";
import { compareText } from "../base/text.ts";
import { TrackedMap } from "../base/tracked.ts";
import type { AssociationEntry, DatapathLog, DatapathService, DeclaredMtus, EspEvent } from "../datapath/datapath-api.ts";
import { type Diagnostic, diagnostic } from "../diagnostics/diagnostic.ts";
import { CLUSTER_PEER_PREFIX, clusterPeerKey, espAddressKey, espOldFileKey, PEER_SECRET_PREFIX, peerSecretKey } from "../store/keys.ts";
import type { Entry, Put, Store } from "../store/store.ts";
import { CopiedPeers } from "./copied-peers.ts";
import { freshRandom, type RandomSources } from "./fresh-random.ts";
import { type HandshakeHost, HandshakePeer } from "./handshake/handshake-peer.ts";
import { MessageClock } from "./handshake/message-clock.ts";
import { PeerSessions } from "./handshake/spis.ts";
import {
  type AssociationView,
  type KeyedPeer,
  type KeyService,
  type PeerAbility,
  type PeerSecret,
  type RelayedPair,
  SEED_BYTES_MIN,
} from "./key-service.ts";
import { FailureLog, KeyClaims } from "./limits.ts";
import { ManualPeer } from "./manual-peer.ts";
import { OldKeyFiles } from "./old-key-files.ts";
import { READING_INTERVAL_MS, TrafficLog } from "./paths/liveness.ts";
import { encodeNote } from "./paths/notes.ts";
import { RelayDirectory, type RelaySettings } from "./paths/relay-directory.ts";
import { Relaying, type RelayingHost } from "./paths/relaying.ts";
import { type KeyLimits, ownerOf, type Peer, type PeerEvent, type PeerHost } from "./peer.ts";
import { readSecret, secretJson } from "./stored.ts";
import { type ReadRtc, TimeJumps } from "./time-jumps.ts";

/** Between two readings, for each association. */
const READING_MS = 10;
const RETRY_FIRST_MS = 1000;
const RETRY_LAST_MS = 60_000;
/** Datagrams with unknown keys that may wait in the queue, in addition to one for each peer. */
const UNKNOWN_WAITING_MAX = 16;
/** Messages of handshakes that may wait for each peer. A real one comes on a dozen paths at most. */
const HANDSHAKES_WAITING_MAX = 16;

export interface KeysOptions extends RandomSources {
  readonly store: Store;
  readonly datapath: PeerHost["datapath"] & Pick<DatapathService, "withdraw" | "dumpRelays" | "onEspEvent">;
  readonly readRtc?: ReadRtc;
  readonly underlayAddresses: readonly string[];
  readonly limits: KeyLimits;
  readonly relay: RelaySettings;
  /** Gets or keeps a TCP stream to the host with this number. Absent: there are none. */
  readonly needStream?: (member: number) => void;
  /** Returns what limits the packets to a peer. Absent: no path's MTU is tested. */
  readonly declaredMtus?: (peer: string) => DeclaredMtus;
  /** Reports whether the data path encrypts with the CPU's instructions for AES. Absent: it does. */
  readonly hasFastAes?: () => boolean;
  /** Reports whether the row of the cluster's host with this id says 0.7.0. Absent: none does. */
  readonly awaitsUpgrade?: (id: string) => boolean;
  readonly log: DatapathLog;
  /** Absent: clones aren't detected. */
  readonly machine?: Machine;
  /** Reports whether this host may be a clone of another host of its cluster. Call `resume` when that ends. */
  readonly mayBeClone?: () => boolean;
}

interface HeldPeer {
  readonly peer: Peer;
  retry: { readonly atMs: number; readonly waitMs: number } | null;
  /** The latest move of each association. Earlier moves that still wait in the queue don't matter. */
  readonly moves: Map<string, Moved>;
  /** Those that wait in the queue. A flood of replays displaces the oldest. */
  readonly handshakes: PeerEvent[];
}

type Moved = EspEvent & { readonly kind: "moved" };

export class Keys implements KeyService {
  readonly #options: KeysOptions;
  readonly #held = new TrackedMap<string, HeldPeer>();
  readonly #host: HandshakeHost;
  readonly #queue = new SerialQueue();
  /** Datagrams with unknown keys in the queue. */
  #unknownWaiting = 0;
  #isStopped = false;
  readonly #claims = new KeyClaims();
  readonly #copied: CopiedPeers;
  readonly #oldFiles: OldKeyFiles;
  readonly #failures: FailureLog;
  readonly #traffic = new TrafficLog();
  readonly #relaying: Relaying;
  readonly #directory: RelayDirectory;
  #nextReadingMs = 0;
  #serial = 0;
  readonly #jumps: TimeJumps;

  constructor(options: KeysOptions) {
    this.#options = options;
    const { store, datapath, clock, log, underlayAddresses, limits } = options;
    this.#copied = new CopiedPeers(options.machine, underlayAddresses);
    this.#oldFiles = new OldKeyFiles(store, clock);
    this.#jumps = new TimeJumps(clock, options.readRtc);
    this.#failures = new FailureLog(log);
    const tell: RelayingHost["tell"] = async (address, note, place) => void (await datapath.tell(address, encodeNote(note), place));
    this.#relaying = new Relaying({
      ...{ datapath, log, tell },
      list: (prefix) => store.list(prefix),
      commit: (puts, deletes) => this.#commit(puts, deletes),
      isKnown: (address) => this.#held.has(address),
      isBehindRelay: (address) => this.#held.get(address)?.peer.view.path.kind === "relayed",
      addressOf: (host) => {
        const found = [...this.#held.values()].find(({ peer }) => peer.seeker?.id === host);
        return found === undefined || found.peer.directPlace === null ? null : found.peer.address;
      },
    });
    this.#directory = new RelayDirectory({
      ...{ settings: options.relay, traffic: this.#traffic, relaying: this.#relaying, tell },
      peer: (address) => this.#held.get(address)?.peer,
      peers: () => [...this.#held.values()].map(({ peer }) => peer),
      monotonicMs: () => clock.monotonicMs(),
      needStream: (member) => options.needStream?.(member),
      declaredMtus: options.declaredMtus ?? (() => ({ networkBytes: 0, linkBytes: 0 })),
    });
    this.#host = {
      datapath,
      clock,
      log,
      underlayAddresses,
      limits,
      random: () => freshRandom(options, this.#jumps.lastRtcMs),
      get: async (key) => (await store.get(key))?.value ?? null,
      list: async (prefix) => (await store.list(prefix)).map(({ value }) => value),
      put: (puts) => this.#commit(puts),
      hasFastAes: options.hasFastAes ?? (() => true),
      awaitsUpgrade: options.awaitsUpgrade ?? (() => false),
      nextSerial: () => ++this.#serial,
      messageClock: new MessageClock(store, clock),
      peerSessions: new PeerSessions(),
      directory: this.#directory,
    };
  }

  async #commit(puts: readonly Put[], deletes: readonly string[] = []): Promise<void> {
    await this.#options.store.commit({ puts, deletes });
  }

  async start(): Promise<void> {
    const { entries, damaged } = await this.#options.store.survey(PEER_SECRET_PREFIX);
    const hosts = await this.#options.store.survey(CLUSTER_PEER_PREFIX);
    const hostKeys = new Set([...hosts.entries, ...hosts.damaged].map(({ key }) => key));
    for (const entry of entries) this.#read(entry, hostKeys);
    for (const { key } of damaged) this.#read({ key, value: null, revision: 0 }, hostKeys);
    await this.#host.messageClock.start();
    await this.#oldFiles.start();
    this.#options.datapath.onEspEvent((event) => this.#event(event));
    await this.#queue.run(async () => {
      const exposed = [...this.#held.values()].flatMap(({ peer }) => (isFooledByClone(peer) ? peer.address : []));
      const puts = await this.#copied.read(this.#options.store, exposed);
      // On a full disk, the next start compares with the same machine again.
      if (puts.length > 0) await this.#commit(puts).catch(() => {});
      await this.#renewStale();
      await this.#relaying.start(this.#options.clock.monotonicMs()).catch((error: Error) => {
        this.#options.log("error", `cannot continue to relay traffic between other hosts: ${error.message}`);
      });
    });
  }

  /** Starts to use the keys that were held back while this host might have been a clone. */
  async resume(): Promise<void> {
    await this.#queue.run(async () => {
      if (!this.#isStopped) await this.#renewStale();
    });
  }

  #isHeldBack(peer: Peer): boolean {
    return peer.seeker === null ? this.#copied.has(peer.address) : this.#options.mayBeClone?.() === true;
  }

  /**
   * Treats a secret as missing if it can't be read or if another peer has it. The peer can still be removed, but takes no part in encrypted
   * networks. `hostKeys`: the store's keys for the hosts of the cluster.
   */
  #read(entry: Entry, hostKeys: ReadonlySet<string>): void {
    try {
      const { address, vxlanPort, secret } = readSecret(entry);
      const peer = this.#create(address, vxlanPort, secret, hostKeys.has(clusterPeerKey(address)));
      this.#claims.check(peer);
      this.#hold(peer);
    } catch (error) {
      this.#options.log("error", (error as Error).message);
    }
  }

  #hold(peer: Peer): void {
    this.#claims.take(peer);
    this.#held.set(peer.address, { peer, retry: null, moves: new Map(), handshakes: [] });
  }

  #create(address: string, vxlanPort: number, secret: PeerSecret, isOfCluster: boolean): Peer {
    if (secret.kind === "hand") return new ManualPeer(this.#host, address, vxlanPort, secret);
    return new HandshakePeer(this.#host, address, vxlanPort, secret, isOfCluster);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#queue.run(async () => {
      for (const { peer } of this.#held.values()) await this.#failures.run(peer, () => peer.stop());
    });
  }

  async #renewStale(): Promise<void> {
    const now = this.#options.clock.monotonicMs();
    for (const held of this.#held.values()) {
      const { peer, retry } = held;
      if (!peer.isStale) {
        held.retry = null;
        continue;
      }
      if (this.#isHeldBack(peer) || (retry !== null && now < retry.atMs)) continue;
      const waitMs = retry === null ? RETRY_FIRST_MS : backOff(retry.waitMs, RETRY_LAST_MS);
      held.retry = { atMs: now + waitMs, waitMs };
      await this.#failures.repeat(peer, "renew");
    }
  }

  // ── peers ──

  async setPeer(address: string, vxlanPort: number, secret: PeerSecret): Promise<void> {
    await this.#queue.run(async () => {
      if (this.#held.has(address)) throw alreadyExists(`peer ${address} already has keys: remove the peer and add it again`);
      if (secret.kind === "seed" && secret.seed.lengthBytes < SEED_BYTES_MIN)
        throw invalidArgument(`the seed has ${secret.seed.lengthBytes} bytes: use at least ${SEED_BYTES_MIN} random bytes`);
      const isOfCluster = (await this.#host.get(clusterPeerKey(address))) !== null;
      const peer = this.#create(address, vxlanPort, secret, isOfCluster);
      this.#claims.check(peer);
      const hasOldFile = secret.kind === "seed" && secret.isFromOldFile === true;
      const puts: Put[] = [{ key: peerSecretKey(address), value: secretJson(vxlanPort, secret) }];
      if (isFooledByClone(peer)) puts.push(...this.#copied.puts);
      if (hasOldFile) puts.push({ key: espOldFileKey(address), value: true });
      await this.#commit(puts);
      try {
        if (!this.#isHeldBack(peer)) await peer.renew();
      } catch (error) {
        await this.#deleteSecret(address);
        await this.#withdraw(address).catch(() => {});
        peer.destroy();
        throw error;
      }
      this.#hold(peer);
      if (hasOldFile) this.#oldFiles.add(address);
    });
  }

  async removePeer(address: string): Promise<void> {
    await this.#queue.run(async () => {
      const held = this.#held.get(address);
      if (held !== undefined) await this.#failures.run(held.peer, () => held.peer.stop());
      // Even if no peer is held: `start` leaves out secrets that it can't use.
      await this.#deleteSecret(address);
      if (held === undefined) return;
      this.#held.delete(address);
      this.#copied.forget(address);
      this.#claims.release(held.peer);
      this.#traffic.forget(address);
      this.#directory.forget(address);
      await this.#relaying.forget(address);
      await this.#withdraw(address);
      held.peer.destroy();
    });
  }

  async #deleteSecret(address: string): Promise<void> {
    await this.#commit([], [peerSecretKey(address), espOldFileKey(address)]);
    this.#oldFiles.forget(address);
  }

  async #withdraw(address: string): Promise<void> {
    await this.#options.datapath.withdraw(ownerOf(address));
    await this.#options.datapath.expectHandshakes(address, null);
  }

  async forgetPeer(address: string): Promise<void> {
    await this.#queue.run(async () => {
      if (!this.#held.has(address)) await this.#commit([], [espAddressKey(address)]);
    });
  }

  async greet(addresses: readonly string[]): Promise<readonly string[]> {
    return await this.#queue.run(async () => {
      const silent = addresses.flatMap((address) => this.#held.get(address)?.peer ?? []).filter(({ view }) => !view.heard);
      for (const peer of silent) if (!peer.isStale) await this.#failures.run(peer, async () => await peer.seeker?.greet());
      return silent.map(({ address }) => address);
    });
  }

  hasPeer(address: string): boolean {
    return this.#held.has(address);
  }

  async setAbilities(abilities: ReadonlyMap<string, PeerAbility>): Promise<void> {
    this.#directory.setAbilities(abilities);
  }

  onPath(listener: () => void): void {
    this.#directory.onChange = listener;
  }

  relayed(): Promise<readonly RelayedPair[]> {
    return this.#relaying.list();
  }

  peers(): readonly KeyedPeer[] {
    return [...this.#held.values()].map(({ peer }) => this.#keyedPeer(peer)).sort((a, b) => compareText(a.address, b.address));
  }

  #keyedPeer(peer: Peer): KeyedPeer {
    const keyed = { ...peer.view, ...this.#traffic.of(peer.address) };
    // A stale peer isn't asked for a handshake, and has a warning of its own.
    return !peer.isStale && this.#oldFiles.isOverdue(peer.address) ? { ...keyed, obstacle: "old-key-file" } : keyed;
  }

  get warnings(): readonly Diagnostic[] {
    const missing = [...this.#held.values()].flatMap(({ peer }) => {
      const reason = this.#failures.renewalFailure(peer);
      if (reason === undefined || peer.view.obstacle !== undefined) return [];
      return diagnostic("keys-missing")`peer ${peer.address} has no valid keys: ${reason}`;
    });
    return [...missing, ...this.#copied.warnings];
  }

  async rotate(): Promise<void> {
    await this.#queue.run(async () => {
      for (const { peer } of this.#held.values()) if (!peer.isStale) await peer.rotate();
    });
  }

  async list(): Promise<readonly AssociationView[]> {
    const now = this.#options.clock.monotonicMs();
    const entries = await this.#readTraffic();
    return entries.flatMap((entry) => {
      const sinceMs = this.#held.get(entry.peer)?.peer.sinceMs(entry.id) ?? null;
      if (sinceMs === null) return [];
      return [viewOf(entry, Math.floor((now - sinceMs) / 1000))];
    });
  }

  async #readTraffic(): Promise<readonly AssociationEntry[]> {
    const { datapath, clock } = this.#options;
    const entries = await datapath.dumpAssociations();
    // Paths and handshakes depend on a peer's silence, so traffic is read often for them. That takes a few microseconds per association.
    const isNeeded = this.#directory.isUsed || [...this.#held.values()].some(({ peer }) => peer instanceof HandshakePeer);
    const everyMs = isNeeded ? Math.min(READING_INTERVAL_MS, Math.max(1, entries.length) * READING_MS) : READING_INTERVAL_MS;
    this.#nextReadingMs = clock.monotonicMs() + everyMs;
    this.#traffic.read(entries, clock.nowIso());
    return entries;
  }

  // ── time and events ──

  /** Call this once a second. */
  async tick(): Promise<void> {
    const hasRtcJumped = this.#held.size > 0 && (await this.#jumps.inRtc());
    await this.#queue.run(async () => {
      if (this.#isStopped) return;
      if (this.#jumps.inWallClock() || hasRtcJumped) await this.#beginSessions();
      await this.#renewStale();
      const now = this.#options.clock.monotonicMs();
      // Without a worker there are no counters. The next reading includes what this one would have returned.
      if (this.#held.size > 0 && now >= this.#nextReadingMs) await this.#readTraffic().catch(() => {});
      for (const { peer } of this.#held.values()) if (!peer.isStale) await this.#failures.repeat(peer, "tick");
      await this.#relaying.tick(now, this.#options.relay.mbit > 0).catch(() => {});
      await this.#host.messageClock.store().catch(() => {});
      await this.#oldFiles.store();
    });
  }

  /** Keys that were configured by hand stay the same in any case. */
  async #beginSessions(): Promise<void> {
    const renewed = [...this.#held.values()].map(({ peer }) => peer).filter(({ view, isStale }) => view.kind === "seed" && !isStale);
    if (renewed.length > 0) this.#options.log("info", "the host's clock was changed: starting new keys", { peers: renewed.length });
    for (const peer of renewed) await this.#failures.repeat(peer, "renew");
  }

  #event(event: EspEvent): void {
    if (event.kind === "lost") {
      for (const held of this.#held.values()) {
        held.peer.lose();
        held.retry = null;
      }
      void this.#queue.run(() => this.#renewStale());
      return;
    }
    if (this.#isStopped) return;
    if (event.kind === "unknown-spi") {
      this.#unknown(event);
      return;
    }
    const held = this.#held.get(event.kind === "handshake" ? event.peer : event.association.slice(0, event.association.indexOf("/")));
    if (held === undefined) return;
    if (event.kind === "path-mtu") this.#narrowed(held.peer, event);
    else if (event.kind === "moved") this.#moved(held, event);
    else if (event.kind === "handshake") this.#handshake(held, event);
    else void this.#queue.run(() => this.#deliver(held, event));
  }

  #handshake(held: HeldPeer, event: PeerEvent): void {
    const { handshakes } = held;
    handshakes.push(event);
    if (handshakes.length > HANDSHAKES_WAITING_MAX) handshakes.shift();
    else void this.#queue.run(() => this.#deliver(held, handshakes.shift()!));
  }

  #narrowed({ address }: Peer, { router, bytes }: EspEvent & { kind: "path-mtu" }): void {
    this.#options.log("warn", `the path to ${address} carries packets of at most ${bytes} bytes, as ${router} reports`, {
      peer: address,
      bytes,
    });
  }

  #moved(held: HeldPeer, event: Moved): void {
    const { moves } = held;
    const isWaiting = moves.has(event.association);
    moves.set(event.association, event);
    if (isWaiting) return;
    void this.#queue.run(async () => {
      const latest = moves.get(event.association)!;
      moves.delete(event.association);
      await this.#deliver(held, latest);
    });
  }

  async #deliver({ peer }: HeldPeer, event: PeerEvent): Promise<void> {
    if (peer.isStale || this.#held.get(peer.address)?.peer !== peer) return;
    await this.#failures.run(peer, () => peer.event(event));
    if (this.#oldFiles.has(peer.address) && peer.view.heard) await this.#oldFiles.answered(peer.address);
  }

  /** Passes a datagram with an unknown key to the peers at its source. Strangers can send many of these, so only some of them can wait. */
  #unknown(event: EspEvent & { kind: "unknown-spi" }): void {
    if (this.#unknownWaiting > this.#held.size + UNKNOWN_WAITING_MAX) return;
    const isAtSource = ({ peer }: HeldPeer): boolean => (peer.view.remote?.address ?? peer.address) === event.sender;
    const candidates = [...this.#held.values()].filter(isAtSource);
    if (candidates.length === 0) return;
    this.#unknownWaiting++;
    void this.#queue.run(async () => {
      this.#unknownWaiting--;
      for (const held of candidates) await this.#deliver(held, event);
    });
  }
}

/** Reports whether this is a static peer whose keys don't depend on this host's address. */
const isFooledByClone = (peer: Peer): boolean => peer.seeker === null && (peer.view.kind === "hand" || peer.roams);

function viewOf(entry: AssociationEntry, ageS: number): AssociationView {
  const { spi, peer, direction, algorithm, icvBytes, esn, udpPort, current, sequence, packets, bytes } = entry;
  const { replayed, late, forged, malformed, pathMtuBytes } = entry;
  const transport = udpPort === null ? "raw" : "udp";
  const shown = { spi, peer, direction, algorithm, icvBytes, esn, transport, current, ageS, sequence, packets, bytes } as const;
  return { ...shown, replayed, late, forged, malformed, pathMtuBytes };
}
