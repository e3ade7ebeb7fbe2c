// Tests the MTU of the path to one peer while the pair is busy (mtu-search.ts), and decides what follows from the result. Packets shrink to
// fit. But a path is *too narrow* if it carries less than handshakes need, or less than the pair's IPv6 packets, which can't shrink below
// 1280 bytes. A cluster's pair then leaves it:
//
//   a direct path    for TCP, or for a relay if the pair can't have a stream. Probes go on there, and show when it is wide again
//   a relayed path   stays. Both hosts test their own paths to the relay, and the narrow one moves to TCP
//
// Probes tell the peer about that, because a relay only accepts datagrams from the place to which it sends.
import { MTU_MIN_IPV6, PADDED_NOTE_BYTES_MAX } from "../../../wasm/shared/limits.ts";
import type { SocketAddress } from "../../net/socket-address.ts";
import { isStreamAddress } from "../../net/stream-address.ts";
import { isIpv6 } from "../../net/text.ts";
import { innerLength, VXLAN_BYTES } from "../../net/tunnel-length.ts";
import { LENGTHS } from "../../net/udp-limit.ts";
import type { ProbedMtu } from "../key-service.ts";
import { isNowhere, isSameRemote } from "./liveness.ts";
import { MtuSearch, SIZE_MIN, type SizeRange, SMALL } from "./mtu-search.ts";
import type { Note, ProbeNote } from "./notes.ts";
import type { RouteHost } from "./path-host.ts";
import type { PathSearch } from "./path-search.ts";
import type { Outgoing } from "./paths.ts";

/** Handshakes are made for paths with this MTU. */
const HANDSHAKE_PATH_BYTES = 1280;
const UDP_HEADER_BYTES = 8;
/** Greetings cause further ticks, which are too early for a round. */
const ROUND_MIN_MS = 800;
/** Time between two rounds of an idle pair that has left a path. */
const IDLE_ROUND_MS = 20_000;
/** For how long an idle pair has rounds after news, so that the peer learns them. */
const NEWS_MS = 4000;
/** For how long the peer's verdict counts, unless it is repeated. */
const TOLD_MS = 90_000;
/** A move takes less time than this. */
const MOVE_MS = 10_000;

/** Where the peer's ESP goes. */
export interface ProbedRoute {
  readonly remote: SocketAddress;
  readonly isUdp: boolean;
  readonly search: PathSearch | null;
}

interface ProbedPath {
  place: SocketAddress;
  readonly search: MtuSearch;
}

export class MtuProbes {
  readonly #host: Pick<RouteHost, "directory" | "random">;
  readonly #address: string;
  readonly #route: ProbedRoute;
  /** The path that was in use at the last round, and the last one that was too narrow. Results of others would be out of date. */
  #used: ProbedPath | null = null;
  #left: ProbedPath | null = null;
  /** The direct path that is too narrow. */
  #avoided: ProbedPath | null = null;
  /** Null before the first probe. It starts at random, so that answers from before a restart don't count. */
  #number: number | null = null;
  #roundMs = Number.NEGATIVE_INFINITY;
  #newsMs = Number.NEGATIVE_INFINITY;
  /** Since when the relayed path in use is too narrow; null: it isn't. */
  #relayedNarrowMs: number | null = null;
  /** When the peer has last said that its paths are too narrow. */
  #told = { directNarrowMs: Number.NEGATIVE_INFINITY, relayedNarrowMs: Number.NEGATIVE_INFINITY };
  /** Whether one of the two hosts relays for the other, on a path that has been too narrow. */
  #isRelayLeg = false;
  #asksRelayMs = Number.NEGATIVE_INFINITY;
  /** Since when the path in use is too narrow for the pair's IPv6; null: it isn't. */
  #losesIpv6Ms: number | null = null;

  constructor(host: Pick<RouteHost, "directory" | "random">, address: string, route: ProbedRoute) {
    this.#host = host;
    this.#address = address;
    this.#route = route;
  }

  get #isByRelay(): boolean {
    return this.#route.search?.isOfRelay(this.#route.remote) === true;
  }

  get #isOnStream(): boolean {
    return isStreamAddress(this.#route.remote.address) && !this.#isByRelay;
  }

  get #paths(): ProbedPath[] {
    return [...new Set([this.#used, this.#left])].filter((path) => path !== null);
  }

  /** A NAT's new port is still the same path. */
  get #current(): ProbedPath | undefined {
    return this.#paths.find(({ place }) => place.address === this.#route.remote.address);
  }

  /** The MTU for the outbound association. Null: what the links allow. */
  get mtuBytes(): number | null {
    if (this.#isOnStream) return this.#streamMtuBytes;
    const search = this.#current?.search;
    return search?.isShrunk ? search.sizeBytes : null;
  }

  /** A stream carries any length. But the peer's sandboxes have the MTU of its link, or with IPv6 at least 1280. */
  get #streamMtuBytes(): number | null {
    const linkBytes = this.#inside(this.#host.directory.declaredMtus(this.#address).linkBytes, this.#route.remote);
    return linkBytes < Math.min(this.#ownIpv6Bytes, MTU_MIN_IPV6) ? MTU_MIN_IPV6 : null;
  }

  /** Null: nothing is known. */
  get result(): ProbedMtu | null {
    const search = this.#current?.search;
    if (search?.isIgnored) return { kind: "ignored" };
    if (!search?.hasResult) return null;
    const losesIpv6 = this.#losesIpv6Ms !== null && this.#roundMs - this.#losesIpv6Ms >= MOVE_MS;
    return { kind: "known", mtuBytes: search.sizeBytes, isShrunk: search.isShrunk, losesIpv6 };
  }

  /** The peer relays a path that is too narrow, so the path to the peer may be the cause. */
  widen(nowMs: number): void {
    this.#isRelayLeg = true;
    this.#newsMs = nowMs;
    this.#asksRelayMs = nowMs;
  }

  /** Call this once a second. */
  tick(nowMs: number): Outgoing[] {
    if (nowMs - this.#roundMs < ROUND_MIN_MS) return [];
    const { directory } = this.#host;
    this.#judge(nowMs);
    const isBusy = directory.talkWith(this.#address).isBusy || nowMs - this.#newsMs < NEWS_MS;
    const isLeftDue = this.#avoided !== null && (nowMs - this.#roundMs >= IDLE_ROUND_MS || this.#avoided.search.isSilent);
    if (!isBusy && !isLeftDue && !this.#current?.search.isUndecided && !this.#avoided?.search.isUndecided) return [];
    this.#roundMs = nowMs;
    const probed = new Set([this.#useCurrent(), this.#avoided].filter((path) => path !== null));
    // The peer has to learn that the verdict has ended, which the stream can tell it.
    if (probed.size === 0 && nowMs - this.#newsMs < NEWS_MS) return [this.#probe(this.#route.remote, this.#nextNumber(), SMALL, nowMs)];
    return [...probed].flatMap(({ place, search }) => {
      const range = this.#rangeAt(place);
      return range === null ? [] : search.round(nowMs, range).map(({ number, bytes }) => this.#probe(place, number, bytes, nowMs));
    });
  }

  /** Null: ESP goes nowhere, or into the peer's own stream. */
  #useCurrent(): ProbedPath | null {
    const { remote: place, search } = this.#route;
    if (isNowhere(place) || this.#isOnStream) return null;
    const path = this.#current ?? {
      place,
      search: new MtuSearch(
        () => this.#nextNumber(),
        () => search !== null,
      ),
    };
    path.place = place;
    this.#used = path;
    return path;
  }

  #nextNumber(): number {
    this.#number = ((this.#number ?? this.#host.random().readUInt32BE()) + 1) % 2 ** 32;
    return this.#number;
  }

  #probe(place: SocketAddress, number: number, bytes: number, nowMs: number): Outgoing {
    const note: ProbeNote = {
      kind: "probe",
      number,
      isDirectNarrow: this.#avoided !== null,
      isRelayedNarrow: this.#relayedNarrowMs !== null,
      asksRelay: nowMs - this.#asksRelayMs < NEWS_MS,
    };
    return { to: "peer", place, note, paddedBytes: bytes === SMALL ? 0 : Math.min(bytes + VXLAN_BYTES, PADDED_NOTE_BYTES_MAX) };
  }

  /** Returns the longest packet of a network that fits into an outer one of this length. */
  #inside(outerBytes: number, { address }: SocketAddress): number {
    return innerLength(outerBytes + (this.#route.isUdp ? 0 : UDP_HEADER_BYTES), { ipv6: isIpv6(address), encrypted: true });
  }

  /** Null: the pair has no network whose packets could shrink. */
  #rangeAt(place: SocketAddress): SizeRange | null {
    const { networkBytes, linkBytes } = this.#host.directory.declaredMtus(this.#address);
    const fullBytes = Math.min(Math.max(networkBytes, this.#isRelayLeg ? MTU_MIN_IPV6 : 0), this.#inside(linkBytes, place));
    const steps = new Set([...LENGTHS.map((outerBytes) => this.#inside(outerBytes, place)), MTU_MIN_IPV6, SIZE_MIN]);
    return fullBytes <= SIZE_MIN ? null : { fullBytes, steps: [...steps].sort((a, b) => b - a) };
  }

  // ── paths that are too narrow ──

  get #ownIpv6Bytes(): number {
    return this.#host.directory.talkWith(this.#address).longestIpv6Bytes;
  }

  #lacksRoomForIpv6({ search }: ProbedPath, longestBytes: number): boolean {
    return search.hasResult && search.sizeBytes < Math.min(longestBytes, MTU_MIN_IPV6);
  }

  #isNarrow(path: ProbedPath): boolean {
    const { place, search } = path;
    const losesHandshakes = search.hasResult && search.isShrunk && search.sizeBytes < this.#inside(HANDSHAKE_PATH_BYTES, place);
    const losesIpv6 = this.#lacksRoomForIpv6(path, this.#isRelayLeg ? MTU_MIN_IPV6 : this.#ownIpv6Bytes);
    // Without a network, no probe would ever end the verdict.
    return (losesHandshakes || losesIpv6) && this.#rangeAt(place) !== null;
  }

  #judge(nowMs: number): void {
    const current = this.#current;
    const losesIpv6 = current !== undefined && this.#lacksRoomForIpv6(current, this.#ownIpv6Bytes);
    this.#losesIpv6Ms = losesIpv6 ? (this.#losesIpv6Ms ?? nowMs) : null;
    const { search, remote } = this.#route;
    // During a move, the search describes another path than the one in use.
    if (search === null || !isSameRemote(search.place ?? remote, remote)) return;
    const direct = this.#isByRelay ? this.#avoided : (current ?? this.#avoided);
    const avoided = direct !== null && this.#isNarrow(direct) ? direct : null;
    if (avoided !== this.#avoided) this.#newsMs = nowMs;
    this.#avoided = avoided;
    this.#left = avoided ?? this.#left;
    search.isUdpNarrow = avoided !== null || nowMs - this.#told.directNarrowMs < TOLD_MS;

    const isRelayedNarrow = this.#isByRelay && current !== undefined && this.#isNarrow(current);
    this.#relayedNarrowMs = isRelayedNarrow ? (this.#relayedNarrowMs ?? nowMs) : null;
    // The path is wide as soon as the narrow part of it has moved to TCP.
    const isWidening = this.#relayedNarrowMs !== null && nowMs - this.#relayedNarrowMs < MOVE_MS;
    if (isWidening) {
      this.#newsMs = nowMs;
      current?.search.raiseNow();
    }
    const isAsked = nowMs - this.#told.relayedNarrowMs < NEWS_MS || (isRelayedNarrow && nowMs - this.#roundMs < NEWS_MS);
    const { path } = search;
    if (path?.kind === "relayed" && (isWidening || isAsked)) this.#host.directory.widen(path.by);
  }

  /** Takes the peer's probe or answer, and returns what to send. */
  told(note: Note & { readonly kind: "probe" | "probed" }, source: SocketAddress, nowMs: number): Outgoing[] {
    if (note.kind === "probed") {
      for (const { search } of this.#paths) search.answered(note.number, note.arrivingBytes, nowMs);
      return [];
    }
    const timeOf = (isSaid: boolean): number => (isSaid ? nowMs : Number.NEGATIVE_INFINITY);
    this.#told = { directNarrowMs: timeOf(note.isDirectNarrow), relayedNarrowMs: timeOf(note.isRelayedNarrow) };
    if (note.asksRelay) {
      this.#isRelayLeg = true;
      this.#newsMs = nowMs;
    }
    const { arrivingBytes } = this.#host.directory.talkWith(this.#address);
    return [{ to: "peer", place: source, note: { kind: "probed", number: note.number, arrivingBytes } }];
  }
}
