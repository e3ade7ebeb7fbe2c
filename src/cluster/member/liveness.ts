// Which hosts of the cluster are alive, and how far away they are: the sockets, timers and rows around src/gossip.
//
// Nothing depends on this alone. A host that is down keeps its rows, and its names lead to it as long as no other host has them.
// Short-lived hosts may vanish at any time, so they cause no warnings.

import { isDeepStrictEqual } from "node:util";
import type { Clock, Timers } from "../../base/clock.ts";
import { nextGeneration } from "../../base/generation.ts";
import type { Logger } from "../../base/log.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { Gossip, type MemberView } from "../../gossip/gossip.ts";
import type { GossipMember } from "../../gossip/members.ts";
import type { Ring } from "../../gossip/seal.ts";
import { isRoamingAddress } from "../../net/roaming-address.ts";
import { encodeRecord, recordsIn } from "../../net/stream-records.ts";
import type { Identity } from "../../trust/credentials.ts";
import type { NodeState } from "../admin.ts";
import { type HostPath, type HostWithPath, LACKS_DISK, leads, pathWarnings, throughProxy } from "../host-path.ts";
import { type Hearsay, NO_HEARSAY } from "../manager/expiry.ts";
import { areApart, isLost, placesOf } from "../node-places.ts";
import { newsMs } from "../protocol.ts";
import type { Replica, ReplicaChanges } from "../replica.ts";
import type { NodeId, NodeRow, RingRow } from "../rows.ts";
import { callAddresses, isAtOwnAddresses, isStationary, locationOf } from "../sites.ts";
import { generationIn, generationOf, stampOf } from "../store-id.ts";
import type { TcpFallbackUse } from "../tcp-fallback/diagnostics.ts";
import type { Streams } from "../tcp-fallback/streams.ts";
import type { DatagramSocket, ProbeWire } from "../wire.ts";
import { absenceWarnings } from "./absence.ts";
import type { StoredSelf } from "./identity.ts";

export interface LivenessOptions {
  readonly wire: ProbeWire;
  /** For probes where UDP is blocked. */
  readonly streams: Pick<Streams, "isOpen" | "open" | "need" | "room" | "send">;
  /** Called when a host needs a stream for ESP from this one. */
  readonly askedForStream: (member: number) => void;
  readonly replica: Replica;
  readonly self: StoredSelf;
  readonly port: number;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: () => number;
  readonly log: Logger;
  readonly identity: () => Identity;
  /** The others know a higher life of this host, which must be stored. */
  readonly onLife: (life: number) => void;
  /** The paths of encrypted traffic, which reaches more hosts than probes do. */
  readonly paths: () => ReadonlyMap<NodeId, HostPath>;
  /** Reports whether encrypted traffic hasn't looked for a path to the host, because the two share no network. */
  readonly isUntried: (node: NodeId) => boolean;
  /** Returns the HTTP proxy that this host needs for its manager, if any. */
  readonly proxy: () => string | undefined;
  /** The same for a place. */
  readonly proxyTo: (place: string) => string | undefined;
  /** Called when a host's state has changed. */
  readonly changed: (node: NodeRow, state: NodeState) => void;
}

const STATES: Readonly<Record<MemberView["state"], NodeState>> = { alive: "ready", suspect: "suspect", dead: "down" };

/** A host that hasn't answered yet is sorted after those that have. */
const UNKNOWN_MS = 1000;
/** How long two hosts that have just met may look for a path before a warning appears. */
const SEARCH_MS = 20_000;
/** A host that runs pings the others more often than this, even if it considers them dead. */
const HEARD_MS = 45_000;

export interface Seen {
  readonly state: NodeState;
  /** ISO 8601 */
  readonly since: string;
  readonly roundTripMs: number | null;
  /** The path that traffic takes. Null: nothing is known, or the host is down. */
  readonly path: HostPath | null;
  /** What is wrong between this host and the other, with the remedy. */
  readonly warnings: readonly Diagnostic[];
}

export class Liveness {
  readonly #options: LivenessOptions;
  /** Null until the keys are known. */
  #gossip: Gossip | null = null;
  #socket: DatagramSocket | null = null;
  #cancelTick = (): void => {};
  #ring: RingRow | null = null;
  #byNumber = new Map<number, NodeRow>();
  /** The hosts that only encrypted traffic reaches, by number. */
  #reached: ReadonlySet<number> = new Set();
  /** Increases with each change of a state. */
  generation = 0;

  constructor(options: LivenessOptions) {
    this.#options = options;
  }

  #begin(ring: RingRow): Gossip {
    const { self, clock, random, onLife, timers, changed, log, wire, identity, replica, streams, askedForStream } = this.#options;
    return new Gossip({
      self: { number: self.number, life: self.life },
      ring: keysOf(ring),
      ...{ clock, random, onLife },
      firstProbeMs: newsMs(replica.nodes.size),
      send: (datagram, address, port) => {
        if (!isRoamingAddress(address)) this.#socket?.send(datagram, address, port);
      },
      streams: {
        isOpen: (member) => streams.isOpen(member),
        open: () => streams.open(),
        need: (member) => streams.need(member),
        send: (datagram, member) => {
          if (streams.room(member) > 0) streams.send(member, encodeRecord(datagram));
        },
      },
      onConnect: askedForStream,
      reach: (member) =>
        this.#ask(member, (place, node) => wire.ping(place, identity, node)).then(
          () => true,
          () => false,
        ),
      sync: (member, states) => this.#ask(member, (place, node) => wire.sync(place, identity, node, states)),
      onChange: ({ number, state, was }) => {
        this.generation = nextGeneration(this.generation);
        const node = this.#byNumber.get(number);
        if (node === undefined) return;
        if (state === "dead" || was === "dead")
          log[state === "dead" && !node.isShortLived ? "warn" : "info"]({ node: node.name }, `host is ${STATES[state]}`);
        changed(node, STATES[state]);
      },
      onRoute: (number) => {
        this.generation = nextGeneration(this.generation);
        const node = this.#byNumber.get(number);
        const member = this.#gossip?.members().find((one) => one.number === number);
        if (node === undefined || member === undefined) return;
        this.#report(node, this.#stateOf(member));
      },
      wakeAt: (monotonicMs) => {
        this.#cancelTick();
        // An answer may still arrive after `stop`.
        if (this.#socket === null) return;
        const ms = monotonicMs - clock.monotonicMs();
        this.#cancelTick = Number.isFinite(ms) ? timers.after(Math.max(0, ms), () => this.#gossip?.tick()) : () => {};
      },
    });
  }

  async start(): Promise<void> {
    const { wire, self, port } = this.#options;
    this.#socket = await wire.open(self.addresses, port, (datagram, from) => this.#gossip?.receive(datagram, from));
    this.follow();
  }

  async stop(): Promise<void> {
    const socket = this.#socket;
    this.#socket = null;
    this.#cancelTick();
    await socket?.close();
  }

  /** Takes the datagrams that have come through a stream. */
  receiveRecords(records: Uint8Array): void {
    for (const { datagrams } of recordsIn(records)) this.#gossip?.receive(datagrams, "stream");
  }

  streamOpened(member: number): void {
    this.#gossip?.streamOpened(member);
  }

  askForStream(member: number): void {
    this.#gossip?.askToConnect(member);
  }

  /** Applies what the rows say. `nodes`: the hosts that have changed. */
  follow(nodes: ReplicaChanges["nodes"] = new Map()): void {
    if (this.#socket === null) return;
    const { replica } = this.#options;
    const isFirst = this.#gossip === null;
    if (replica.ring === null) return;
    this.#gossip ??= this.#begin(replica.ring);
    this.#gossip.setRevision(stampOf(replica.store, replica.revision));
    if (replica.ring !== this.#ring && !isFirst) this.#gossip.setRing(keysOf(replica.ring));
    this.#ring = replica.ring;
    for (const { after } of nodes.values()) if (after !== null) this.#byNumber.set(after.number, after);
    const self = this.#self;
    const isSame = ({ before, after }: { readonly before: NodeRow | null; readonly after: NodeRow | null }): boolean =>
      before !== null &&
      after !== null &&
      isDeepStrictEqual(memberOf(before, self), memberOf(after, self)) &&
      // Where this host is decides where it reaches all others.
      (after !== self || isDeepStrictEqual(locationOf(before), locationOf(after)));
    if (!isFirst && [...nodes.values()].every(isSame)) return;
    this.#byNumber = new Map([...replica.nodes.values()].map((node) => [node.number, node]));
    this.#gossip.setMembers(Array.from(replica.nodes.values(), (node) => memberOf(node, self)));
  }

  get #self(): NodeRow | undefined {
    return this.#options.replica.nodes.get(this.#options.self.id);
  }

  #report(node: NodeRow, state: NodeState): void {
    const { log, changed } = this.#options;
    log[state === "unreachable" && !node.isShortLived ? "warn" : "info"]({ node: node.name }, `host is ${state}`);
    changed(node, state);
  }

  /** To be called when encrypted traffic has found or lost a path to a host. */
  pathsChanged(): void {
    const paths = this.#options.paths();
    const far = (this.#gossip?.members() ?? []).filter((member) => member.state === "alive" && this.#isFar(member));
    const before = this.#reached;
    this.#reached = new Set(far.flatMap((member) => (this.#stateOf(member, paths) === "ready" ? member.number : [])));
    const changed = far.filter(({ number }) => before.has(number) !== this.#reached.has(number));
    this.generation = nextGeneration(this.generation);
    for (const { number } of changed) this.#report(this.#byNumber.get(number)!, this.#reached.has(number) ? "ready" : "unreachable");
  }

  /** Answers the states that another host sent. */
  answer(from: NodeId, states: Uint8Array): Uint8Array {
    const node = this.#options.replica.nodes.get(from);
    return node === undefined || this.#gossip === null ? new Uint8Array() : this.#gossip.answerSync(node.number, states);
  }

  /** The host with newer rows than this one, and the newest of all; null: none is known. */
  newest(): NodeRow | null {
    const { store, revision } = this.#options.replica;
    const newest = this.#gossip?.newestRevision() ?? null;
    return newest === null || newest.revision <= stampOf(store, revision) ? null : (this.#byNumber.get(newest.member) ?? null);
  }

  /** A host that follows a manager that has taken over from this host's manager; null: none is known. */
  successorsFollower(): NodeRow | null {
    const newest = this.#gossip?.newestRevision() ?? null;
    if (newest === null || generationIn(newest.revision) <= generationOf(this.#options.replica.store)) return null;
    return this.#byNumber.get(newest.member) ?? null;
  }

  /** Which hosts are known to be alive. */
  hearsay(): Hearsay {
    if (this.#gossip === null) return NO_HEARSAY;
    const living = new Map<NodeId, number | null>();
    for (const { number, state, life, heardMs } of this.#gossip.members()) {
      const node = this.#byNumber.get(number);
      // A host that gets none of this one's datagrams counts as dead, although its own arrive.
      const isHeard = heardMs !== null && this.#options.clock.monotonicMs() - heardMs < HEARD_MS;
      if (node !== undefined && (isHeard || (state !== "dead" && life > 0))) living.set(node.id, heardMs);
    }
    return { living, isReliable: this.#gossip.health() === 0 };
  }

  /** What this host sees of the others, by number. */
  seen(): ReadonlyMap<number, Seen> {
    const { clock } = this.#options;
    const [nowMs, wallMs] = [clock.monotonicMs(), Date.parse(clock.nowIso())];
    const paths = this.#options.paths();
    const iso = (ms: number): string => new Date(wallMs - nowMs + ms).toISOString();
    return new Map((this.#gossip?.members() ?? []).map((member) => [member.number, this.#view(member, paths, iso)]));
  }

  /** Reports whether this host can only learn from others that the member is alive. */
  #isFar({ number, viaOthersOnly }: Pick<MemberView, "number" | "viaOthersOnly">): boolean {
    const [self, node] = [this.#self, this.#byNumber.get(number)];
    return viaOthersOnly || (self !== undefined && node !== undefined && areApart(self, node));
  }

  /** Nobody can probe a host behind NAT before it has called, so gossip never finds out that it is down. */
  #isUnheard({ number, state, life, sinceMs }: MemberView, paths: ReadonlyMap<NodeId, HostPath>): boolean {
    const node = this.#byNumber.get(number);
    if (node === undefined || state !== "alive" || life > 0 || !memberOf(node, this.#self).isRoaming) return false;
    return !leads(paths.get(node.id)) && this.#hasHadTime(node, sinceMs);
  }

  #hasHadTime({ joinedAt }: NodeRow, sinceMs: number): boolean {
    const { clock } = this.#options;
    return Math.min(clock.monotonicMs() - sinceMs, Math.abs(Date.parse(clock.nowIso()) - Date.parse(joinedAt))) >= SEARCH_MS;
  }

  #stateOf(member: MemberView, paths = this.#options.paths()): NodeState {
    if (this.#isUnheard(member, paths)) return "unknown";
    const isAway = member.state === "alive" && this.#isFar(member) && !leads(paths.get(this.#byNumber.get(member.number)?.id ?? ""));
    return isAway && !this.#isUntried(member) ? "unreachable" : STATES[member.state];
  }

  /** Reports whether this host accepts no inbound connections. Such a host often can't reach the workers either. */
  get #isRoaming(): boolean {
    return this.#self !== undefined && !isStationary(this.#self);
  }

  /** A roaming host will find the other through a relay when it needs to. */
  #isUntried({ number, viaOthersOnly }: MemberView): boolean {
    return (!viaOthersOnly || this.#isRoaming) && this.#options.isUntried(this.#byNumber.get(number)?.id ?? "");
  }

  /** The paths of encrypted traffic to live hosts, except those still being looked for. Empty: there are no encrypted networks. */
  encryptedPaths(): HostWithPath[] {
    const paths = this.#options.paths();
    return (this.#gossip?.members() ?? []).flatMap((member) => this.#knownPath(member, this.#encryptedPath(member, paths)));
  }

  #knownPath(member: MemberView, path: HostPath | undefined): HostWithPath[] {
    const node = this.#byNumber.get(member.number);
    if (path === undefined || node === undefined || node.isShortLived) return [];
    return path.kind === "none" && !this.#hasHadTime(node, member.sinceMs) ? [] : [{ name: node.name, path }];
  }

  #encryptedPath(member: MemberView, paths: ReadonlyMap<NodeId, HostPath>): HostPath | undefined {
    const node = this.#byNumber.get(member.number);
    if (paths.size === 0 || node === undefined || member.state === "dead" || this.#isUnheard(member, paths)) return undefined;
    const path = paths.get(node.id);
    return node.lacksDisk && path?.kind === "none" ? LACKS_DISK : path && this.#withProxy(node, path);
  }

  /** Adds the HTTP proxy that the path takes, or that it would need. */
  #withProxy(node: NodeRow, path: HostPath): HostPath {
    const proxy =
      path.kind === "none" ? this.#options.proxy() : path.overTcp && this.#proxyTo(path.kind === "relayed" ? path.by : node.name);
    return proxy === undefined ? path : throughProxy(path, proxy);
  }

  #proxyTo(name: string): string | undefined {
    const node = this.#byNumber.values().find((one) => one.name === name);
    return (
      node &&
      placesOf(node, this.#self)
        .map(this.#options.proxyTo)
        .find((url) => url !== undefined)
    );
  }

  /** Where encrypted traffic hasn't tried its path yet, probes decide, as without encrypted networks. */
  #pathOf(member: MemberView, encrypted: HostPath | undefined): HostPath | null {
    if (member.state === "dead") return null;
    if (encrypted !== undefined && (encrypted.kind !== "direct" || encrypted.roundTripMs !== null)) return encrypted;
    if (this.#isFar(member) && this.#isUntried(member)) return null;
    if (member.viaOthersOnly) return { kind: "none", reason: "it answers other hosts, but not this one" };
    if (this.#isFar(member))
      return { kind: "none", reason: "both hosts are behind a NAT or firewall, which only encrypted networks can cross" };
    return { kind: "direct", roundTripMs: member.roundTripMs };
  }

  #view(member: MemberView, paths: ReadonlyMap<NodeId, HostPath>, iso: (ms: number) => string): Seen {
    const { number, sinceMs, viaOthersOnly } = member;
    const node = this.#byNumber.get(number);
    const name = node?.name ?? String(number);
    const encrypted = this.#encryptedPath(member, paths);
    const state = this.#stateOf(member, paths);
    const path = state === "unknown" ? null : this.#pathOf(member, encrypted);
    const roundTripMs = member.roundTripMs ?? (path === null || path.kind === "none" ? null : path.roundTripMs);
    const [outside] = node === undefined || isAtOwnAddresses(node, this.#self) ? [] : callAddresses(node, this.#self);
    const allow =
      outside === undefined
        ? remedy`allow TCP and UDP port ${this.#options.port} between it and this host, in both directions`
        : remedy`allow inbound TCP and UDP port ${outside.clusterPort} at its public address ${outside.address}`;
    const unreachable = diagnostic("host-unreachable", name);
    const warnings =
      node !== undefined && isLost(node)
        ? [
            unreachable`another host now uses the address of host ${name}: ${remedy`start ${name}, which then announces its new address. If it is gone for good, run ${command(`weft node rm --force ${name}`)}`}`,
          ]
        : viaOthersOnly && !leads(encrypted) && !this.#isRoaming
          ? [unreachable`host ${name} answers other hosts, but not this one: ${allow}`]
          : [];
    const ofPath = pathWarnings(this.#knownPath(member, encrypted));
    const ofAbsence = node === undefined ? [] : absenceWarnings(node, state, this.#options.replica.managers.size);
    return { state, since: iso(sinceMs), roundTripMs, path, warnings: node?.isShortLived ? [] : [...warnings, ...ofAbsence, ...ofPath] };
  }

  /** What goes directly, but over TCP, to each live host. */
  tcpFallbackUses(): TcpFallbackUse[] {
    const paths = this.#options.paths();
    return (this.#gossip?.members() ?? []).flatMap(({ number, state, viaTcpOnly: hasGossip }) => {
      const host = this.#byNumber.get(number);
      if (host === undefined || state === "dead") return [];
      const path = paths.get(host.id);
      const tcpCause = path?.kind === "direct" ? path.tcpCause : undefined;
      return tcpCause === undefined && !hasGossip ? [] : { host, tcpCause, hasGossip, proxy: this.#proxyTo(host.name) };
    });
  }

  /** How far away the other hosts are, in milliseconds; infinite if they are down or can't be reached from here. */
  distances(isEncrypted: boolean): Map<NodeId, number> {
    const distances = new Map<NodeId, number>();
    const paths = isEncrypted ? this.#options.paths() : new Map<NodeId, HostPath>();
    for (const member of this.#gossip?.members() ?? []) {
      const node = this.#byNumber.get(member.number);
      if (node === undefined) continue;
      const path = paths.get(node.id);
      const isAway = member.state === "dead" || path?.kind === "none" || (this.#isFar(member) && !leads(path));
      const roundTripMs = leads(path) ? path.roundTripMs : member.roundTripMs;
      distances.set(node.id, isAway ? Number.POSITIVE_INFINITY : (roundTripMs ?? UNKNOWN_MS));
    }
    return distances;
  }

  async #ask<T>(number: number, ask: (place: string, node: NodeId) => Promise<T>): Promise<T> {
    const node = this.#byNumber.get(number);
    const [place] = node === undefined || this.#socket === null ? [] : placesOf(node, this.#self);
    if (node === undefined || place === undefined) throw new Error(`member ${number} is gone, or can't be reached`);
    return await ask(place, node.id);
  }
}

function memberOf(node: NodeRow, self: NodeRow | undefined): GossipMember {
  const { number, addresses, clusterPort: port } = node;
  const calls = node.id === self?.id ? [] : callAddresses(node, self);
  if (calls.length === 0) return { number, addresses, port, isRoaming: !isAtOwnAddresses(node, self) };
  const forwarded = calls.filter(({ clusterPort }) => clusterPort !== port);
  const ports = forwarded.length === 0 ? {} : { ports: Object.fromEntries(forwarded.map((one) => [one.address, one.clusterPort])) };
  const isHub = node.role === "manager";
  return { number, addresses: calls.map(({ address }) => address), port, isRoaming: false, isHub, ...ports };
}

function keysOf({ position, keys }: RingRow): Ring {
  const [previous, current, next] = keys.map((key) => new Uint8Array(Buffer.from(key, "base64")));
  return { position, keys: [previous!, current!, next!] };
}
