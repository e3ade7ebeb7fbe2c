// When a peer of the cluster needs paths.ts, and what the two hosts tell each other about it:
//
//   follows   one of the two hosts can reach the other. ESP goes to where the peer's newest datagram came from (liveness.ts)
//   searches  neither can reach the other, the peer is silent, or it sends through a relay. paths.ts decides
//   on TCP    UDP doesn't answer or is too narrow, but a stream answers. That comes before relays. tcp-path.ts decides
//
// If one of the two can reach the other, the search ends when the peer answers directly.
import { hash } from "node:crypto";
import { compareText } from "../../base/text.ts";
import type { SocketAddress } from "../../net/socket-address.ts";
import { isStreamAddress, streamAddress } from "../../net/stream-address.ts";
import type { PeerAbility, PeerPath } from "../key-service.ts";
import { homeOf, isNowhere, isSameRemote, UNHEARD_DOUBTFUL, UNHEARD_MAX } from "./liveness.ts";
import type { Note, Refusal } from "./notes.ts";
import type { RouteHost } from "./path-host.ts";
import { type Outgoing, Paths, type RelayAddress } from "./paths.ts";
import { TcpPath } from "./tcp-path.ts";

/** For how long a new session can be silent. */
const PATIENCE_MS = 4000;
/** The same before TCP is tried. */
const TCP_PATIENCE_MS = 500;

interface Session {
  readonly isHeard: boolean;
  /** Since its current key has been in use. */
  readonly ageMs: number;
  /** Where ESP is sent. */
  readonly remote: SocketAddress;
}

export class PathSearch {
  /** `id` and `self`: the ids of the two hosts in the cluster. */
  readonly peer: { readonly address: string; readonly id: string; readonly self: string };
  readonly #host: Pick<RouteHost, "directory" | "random">;
  readonly #home: SocketAddress;
  #paths: Paths | null = null;
  /** Null: the pair can't have a stream, or UDP has never been in doubt. */
  #tcp: TcpPath | null = null;
  /** Whether the peer has used its stream since the last tick. */
  #isStreamHeard = false;
  /** Where the peer's last datagram by UDP has come from, unless a relay sent it. */
  #source: SocketAddress | null = null;
  /** Whether anything has come from the peer by UDP, or through a relay. */
  #hasOtherPath = false;
  /** Whether ESP goes into the peer's own stream. */
  #isOnStream = false;
  /** Where ESP was sent before the search. */
  #followed: SocketAddress;
  /** The place of the last relay that was chosen. */
  #relayPlace: SocketAddress | null = null;
  readonly #scores = new Map<string, string>();
  /** The kind of path that was reported last. Null: others may have read another kind since. */
  #shown: string | null = "";
  #own = "";
  /** The peer's public places that the search knows. */
  #places = "";
  /** Whether the direct path by UDP is too narrow (mtu-probes.ts). */
  isUdpNarrow = false;

  constructor(host: Pick<RouteHost, "directory" | "random">, peer: PathSearch["peer"], home: SocketAddress) {
    this.#host = host;
    this.peer = peer;
    this.#home = home;
    this.#followed = home;
  }

  get #isApart(): boolean {
    return this.#host.directory.abilityOf(this.peer.address)?.apart === true;
  }

  /** Where to send ESP; null: the search has found nothing, or isn't running. */
  get place(): SocketAddress | null {
    return this.#tcp?.chosen?.place ?? this.#paths?.chosen?.place ?? (this.#isOnStream ? this.#tcp?.udpPlace : null) ?? null;
  }

  /** Whether ESP can go to `place` at once, because nothing is in flight on a slower path. */
  get isFirstPath(): boolean {
    return this.#tcp?.isTentative === true;
  }

  get isByRelay(): boolean {
    const relay = this.#paths?.chosen?.relay ?? null;
    return relay !== null && !this.#tcp?.chosen;
  }

  /**
   * Reports whether this is a relay's place, and not the peer's. ESP still goes there after the relay has refused the pair, until there is
   * another path. If it counted as the peer's, the relay's own datagrams would seem to come through the peer.
   */
  isOfRelay(place: SocketAddress): boolean {
    return this.isByRelay || (this.#relayPlace !== null && isSameRemote(place, this.#relayPlace));
  }

  /** Null: no search is running. */
  get path(): PeerPath | null {
    const stream = this.#tcp?.chosen;
    if (stream) return { kind: "direct", roundTripMs: stream.roundTripMs, overTcp: true, tcpCause: this.#tcp!.cause };
    const paths = this.#paths;
    if (paths === null) return null;
    const { chosen } = paths;
    if (chosen === null || !chosen.works) return { kind: "none", ...this.#whyNone(paths) };
    const { relay, roundTripMs } = chosen;
    if (relay === null) return { kind: "direct", roundTripMs };
    const relayed = { kind: "relayed", by: relay, roundTripMs } as const;
    if (isStreamAddress(chosen.place.address)) return { ...relayed, reason: "this host only uses TCP to the relay", overTcp: true };
    return { ...relayed, reason: this.#whyRelayed(paths) };
  }

  #whyNone({ chosen, refusals, isDeaf }: Paths): Omit<PeerPath & { readonly kind: "none" }, "kind"> {
    if (isDeaf) return { reason: "no relay answers this host", shut: "here" };
    // Hosts that can call each other need no relay.
    if (chosen !== null || !this.#isApart) return { reason: "it doesn't answer", shut: "there" };
    if (this.#host.directory.relays().length === 0) return { reason: "this host can't reach any relay" };
    if (refusals.length === 0) return { reason: "no relay has answered yet" };
    return {
      reason: refusals.includes("unknown-host") ? "no relay reaches both hosts" : "the relays have no capacity for more pairs of hosts",
    };
  }

  #whyRelayed(paths: Paths): string {
    if (this.isUdpNarrow) return "the direct path is too narrow";
    if (!paths.hasSearched) return "there was no traffic yet, so Weft hasn't looked for a direct path";
    if (this.#host.directory.ownPlaces().shifts) return "the NAT in front of this host uses a different port for each destination";
    if (paths.peerShifts) return "the NAT in front of that host uses a different port for each destination";
    return "no direct path has worked";
  }

  tick(nowMs: number, session: Session): Outgoing[] {
    const { directory: host } = this.#host;
    const ability = host.abilityOf(this.peer.address);
    if (ability === undefined) {
      this.restart(); // the cluster's rows don't have the peer, or not yet
      return [];
    }
    const tests = this.#testTcp(nowMs, session, ability);
    if (!this.#tcp?.chosen) return this.#noted([...tests, ...this.#search(nowMs, session, ability)]);
    this.#paths = null;
    return this.#noted(tests);
  }

  /** Compares UDP with the stream while UDP is in doubt, or isn't used. */
  #testTcp(nowMs: number, session: Session, { streamMember, places = [] }: PeerAbility): Outgoing[] {
    const isStreamHeard = this.#isStreamHeard;
    this.#isStreamHeard = false;
    if (streamMember === undefined) {
      this.#tcp = null;
      return [];
    }
    const { directory } = this.#host;
    const stream = streamAddress(streamMember);
    const { isBusy, unheard } = directory.talkWith(this.peer.address);
    this.#isOnStream = isSameRemote(session.remote, stream);
    const isUnanswered = session.isHeard ? unheard >= UNHEARD_DOUBTFUL : session.ageMs >= TCP_PATIENCE_MS;
    const isInDoubt =
      directory.takeUnanswered(this.peer.address) ||
      isUnanswered ||
      this.isUdpNarrow ||
      this.isByRelay ||
      (this.#isOnStream && !this.#tcp?.udpPlace);
    if (!isInDoubt && !isStreamHeard && this.#tcp?.isOver !== false) return [];
    const tcp = this.#updatedTcpPath(stream, session.remote, places);
    if (isStreamHeard) tcp.heardOnStream(nowMs);
    else if (isInDoubt) tcp.test(nowMs);
    const round = { isBusy, isHeard: session.isHeard };
    if (tcp.needsStream(round)) directory.needStream(streamMember);
    return tcp.tick(nowMs, round);
  }

  #updatedTcpPath(stream: SocketAddress, remote: SocketAddress, places: readonly SocketAddress[]): TcpPath {
    this.#tcp ??= new TcpPath(stream, this.#host.random().readUInt32BE());
    this.#tcp.isUdpNarrow = this.isUdpNarrow;
    const current = this.isOfRelay(remote) ? [] : [remote];
    for (const place of [...current, ...(this.#source ? [this.#source] : []), ...places, this.#home]) this.#tcp.heardOf(place);
    return this.#tcp;
  }

  /** Call this when something that can't be a replay has come from `source`. If that is the peer's stream, it may race UDP. */
  race(source: SocketAddress, nowMs: number): Outgoing[] {
    const { streamMember, places = [] } = this.#host.directory.abilityOf(this.peer.address) ?? {};
    if (streamMember === undefined || !isStreamAddress(source.address) || !isSameRemote(source, streamAddress(streamMember))) return [];
    return this.#updatedTcpPath(source, this.#followed, places).race(nowMs, !this.#hasOtherPath);
  }

  #search(nowMs: number, session: Session, ability: PeerAbility): Outgoing[] {
    const { directory: host } = this.#host;
    const proved = this.#paths?.proved ?? null;
    if (proved !== null && isSameRemote(session.remote, proved) && !ability.apart) this.#paths = null;
    // After a start, ESP goes to where it went before. That may be a relay, which this host finds out only later.
    if (this.#paths === null && !isSameRemote(session.remote, this.#home)) this.#comesFrom(session.remote);
    const { isBusy, unheard } = host.talkWith(this.peer.address);
    if (this.#paths === null) {
      this.#followed = session.remote;
      const isSilent = session.isHeard ? unheard >= UNHEARD_MAX : session.ageMs >= PATIENCE_MS;
      if (!ability.apart && !isSilent) {
        if (unheard < UNHEARD_DOUBTFUL || isNowhere(session.remote)) return [];
        return [{ to: "peer", place: session.remote, note: { kind: "ping", number: 0 } }];
      }
      this.#begin();
    }
    const paths = this.#paths!;
    paths.follow(this.#relays());
    const places = JSON.stringify(ability.places ?? []);
    if (this.#places !== places) for (const place of ability.places ?? []) paths.heardOf(place);
    this.#places = places;
    // A peer that was hung continues from the same place, perhaps long after the search has stopped pinging it.
    const isBack = session.isHeard && unheard === 0 && paths.chosen === null;
    if (isBack && !isNowhere(session.remote) && !this.isOfRelay(session.remote)) paths.heardOf(session.remote);
    const own = host.ownPlaces();
    const text = JSON.stringify(own);
    if (this.#own !== text) paths.searchAgain();
    this.#own = text;
    const pair = { isBusy, isApart: ability.apart, prefersRelay: this.isUdpNarrow && ability.streamMember === undefined };
    return paths.tick(nowMs, pair, [...(ability.places ?? []), ...ability.nearby.map(homeOf)], own);
  }

  /** Each pair has its own order, which both ends compute, so that pairs are distributed among the relays. */
  #relays(): RelayAddress[] {
    const pair = [this.peer.self, this.peer.id].sort().join();
    const scoreOf = (relay: string): string => this.#scores.getOrInsertComputed(relay, () => hash("sha256", `${pair},${relay}`));
    const others = this.#host.directory.relays().filter(({ address }) => address !== this.peer.address);
    return others.sort((a, b) => compareText(scoreOf(a.id), scoreOf(b.id)));
  }

  /** Forgets what the search has found. */
  restart(): void {
    this.#paths = null;
    this.#tcp = null;
    this.#noted([]);
  }

  #begin(): Paths {
    const paths = new Paths(this.#host.random().readUInt32BE());
    for (const place of [this.#home, this.#followed]) if (!isNowhere(place)) paths.heardOf(place);
    this.#paths = paths;
    this.#places = "";
    this.#shown = null;
    return paths;
  }

  /** Reports if the path is of another kind. */
  #noted(outgoing: Outgoing[]): Outgoing[] {
    const { path, place } = this;
    if (place !== null) this.#relayPlace = this.isByRelay ? place : null;
    const shown = path === null ? "" : `${path.kind} ${path.kind === "relayed" ? path.by : ""} ${"overTcp" in path}`;
    if (shown !== this.#shown) this.#host.directory.changed();
    this.#shown = shown;
    return outgoing;
  }

  /** Reports whether a datagram's source doesn't show where to send to, because paths are searched or a relay sent it. */
  takesOver(source: SocketAddress): boolean {
    if (this.#comesFrom(source)) return true;
    this.#noteSource(source);
    if (isStreamAddress(source.address) || this.#tcp?.chosen) return true;
    const paths = this.#paths;
    if (paths === null) return false;
    // A host that connects from elsewhere is back. Others can't have connected by chance, so their places are tested first.
    if (!this.#isApart && paths.chosen?.works !== true) {
      this.#paths = null;
      return false;
    }
    paths.heardOf(source);
    return true;
  }

  #noteSource(source: SocketAddress): void {
    if (isStreamAddress(source.address)) this.#isStreamHeard = true;
    else this.#source = source;
    this.#hasOtherPath ||= this.#source !== null;
  }

  /** Reports whether a relay sends from this place. If so, the peer uses that relay. */
  #comesFrom(place: SocketAddress): boolean {
    const relay = this.#host.directory.relayAt(place);
    if (relay === null || relay === this.peer.address) return false;
    this.#hasOtherPath = true;
    this.comesBy(relay);
    return true;
  }

  comesBy(relay: string): void {
    if (this.#host.directory.abilityOf(this.peer.address) === undefined) return;
    const paths = this.#paths ?? this.#begin();
    paths.follow(this.#relays());
    paths.prefer(relay);
  }

  registered(relay: string, refusal: Refusal, nowMs: number): Outgoing[] {
    return this.#noted(this.#paths?.registered(relay, refusal, nowMs) ?? []);
  }

  /** `mayChange`: as for Paths. */
  async told(note: Note, source: SocketAddress, nowMs: number, mayChange: boolean): Promise<readonly Outgoing[]> {
    if (!this.#comesFrom(source)) {
      this.#noteSource(source);
      this.#paths?.heardOf(source);
    }
    switch (note.kind) {
      case "ping":
        return [{ to: "peer", place: source, note: { kind: "answer", number: note.number, seen: source } }, ...this.race(source, nowMs)];
      case "answer":
        this.#tcp?.answered(note.number, nowMs);
        this.#paths?.answered(note.number, nowMs, mayChange);
        return this.#noted(this.race(source, nowMs));
      case "places":
        return this.#paths?.takePlaces(note, this.#host.directory.ownPlaces()) ?? [];
      default:
        await this.#host.directory.relaying(this.peer, note, source);
        return [];
    }
  }
}
