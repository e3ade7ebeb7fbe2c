// Where ESP for one peer is sent: to its address, to where its datagrams come from, or along a search's path.
import type { SocketAddress } from "../../net/socket-address.ts";
import type { KeyedPeer, PeerPath, SeedSecret } from "../key-service.ts";
import { followed, homeOf, isNowhere, isSameRemote, ProbeSchedule, UNHEARD_DOUBTFUL, UNHEARD_MAX } from "./liveness.ts";
import { MtuProbes } from "./mtu-probes.ts";
import { encodeNote, isHostId, type Note } from "./notes.ts";
import type { RouteHost } from "./path-host.ts";
import { PathSearch } from "./path-search.ts";
import type { Outgoing } from "./paths.ts";

type Terms = Pick<SeedSecret, "transport" | "localId" | "peerId">;

export class Route {
  readonly home: SocketAddress;
  readonly isUdp: boolean;
  /** Whether the peer's datagrams may come from unknown addresses. */
  readonly roams: boolean;
  /** Null: the peer has no id, or ESP isn't sent over UDP. */
  readonly search: PathSearch | null;
  readonly mtus: MtuProbes;
  readonly #host: RouteHost;
  readonly #address: string;
  readonly #localId: string | null;
  readonly #peerId: string | null;
  readonly #keepalives = new ProbeSchedule();
  #remote: SocketAddress;
  /** The peer's public place, as last known. Null: it has none. */
  #public: SocketAddress | null = null;

  constructor(host: RouteHost, address: string, { transport, localId: self, peerId: id }: Terms) {
    this.#host = host;
    this.#address = address;
    this.#localId = self;
    this.#peerId = id;
    this.home = homeOf(address);
    this.#remote = this.home;
    this.isUdp = transport === "udp";
    this.roams = this.isUdp && id !== null;
    this.search = this.isUdp && isHostId(self) && isHostId(id) ? new PathSearch(host, { address, id, self }, this.home) : null;
    this.mtus = new MtuProbes(host, address, this);
  }

  get remote(): SocketAddress {
    return this.#remote;
  }

  /** The caller declares the outbound association again. */
  moveTo(remote: SocketAddress): void {
    if (!isSameRemote(remote, this.#remote))
      this.#host.log("info", "ESP for the peer now goes to another address", { peer: this.#address, ...remote });
    this.#remote = remote;
  }

  get view(): Pick<KeyedPeer, "remote" | "path" | "mtu" | "localId" | "peerId"> {
    const isKnown = !isNowhere(this.#remote);
    const mtu = this.mtus.result;
    const unsearched: PeerPath = isKnown
      ? { kind: "direct", roundTripMs: null }
      : { kind: "none", reason: "it hasn't contacted this host yet", shut: "there" };
    return {
      remote: this.isUdp && isKnown ? this.#remote : null,
      path: this.search?.path ?? unsearched,
      ...(mtu !== null && { mtu }),
      localId: this.#localId,
      peerId: this.#peerId,
    };
  }

  /** Null: ESP goes nowhere, or to a relay. */
  get directPlace(): SocketAddress | null {
    return !isNowhere(this.#remote) && this.search?.isOfRelay(this.#remote) !== true ? this.#remote : null;
  }

  /**
   * Where to send after a datagram that can't be a replay has come from `source`. While there is no other place, that is good enough even
   * during a search.
   */
  afterProof(source: SocketAddress): SocketAddress {
    const isFollowed = this.isUdp && this.search?.takesOver(source) !== true;
    const place = isFollowed ? followed(this.#remote, source, this.roams) : this.#remote;
    return this.isUdp && isNowhere(place) ? source : place;
  }

  /** Whether this host has sent for some time, and received nothing. */
  get isSilent(): boolean {
    return this.#host.directory.talkWith(this.#address).unheard >= UNHEARD_MAX;
  }

  /** Whether the peer may be about to count as silent, and no search asks it for an answer. */
  get needsPing(): boolean {
    const { directory } = this.#host;
    const isSearched = this.search !== null && directory.abilityOf(this.#address) !== undefined;
    return !isSearched && directory.talkWith(this.#address).unheard >= UNHEARD_DOUBTFUL;
  }

  /** Asks the peer for an answer, on the path that ESP takes. */
  async ping(): Promise<void> {
    await this.#host.datapath.tell(this.#address, encodeNote({ kind: "ping", number: 0 }));
  }

  /** Takes the peer's note, and returns what to send. Without a search, only pings and probes count. `mayChange`: as for Paths. */
  async told(note: Note, source: SocketAddress, nowMs: number, mayChange: boolean): Promise<readonly Outgoing[]> {
    if (note.kind === "probe" || note.kind === "probed") return this.mtus.told(note, source, nowMs);
    if (this.search !== null) return await this.search.told(note, source, nowMs, mayChange);
    return note.kind === "ping" ? [{ to: "peer", place: source, note: { kind: "answer", number: note.number, seen: source } }] : [];
  }

  /** If a relay that this host doesn't use for the peer is at this place, asks it to pass on an answer. */
  async registerWithRelayAt(source: SocketAddress, sessionSpi: number): Promise<void> {
    if (this.search === null || isSameRemote(source, this.#remote)) return;
    const relay = this.#host.directory.relays().find(({ address, place }) => address !== this.#address && isSameRemote(place, source));
    if (relay !== undefined) await this.tell({ to: "relay", relay: relay.address }, sessionSpi);
  }

  /**
   * A peer of another site has a placeholder address. ESP goes to its public one instead, unless it has shown a better way. Returns that
   * address once, when it is time to go there.
   */
  takePublicPlace(isHeard: boolean): SocketAddress | null {
    const before = this.#public;
    const place = this.#host.directory.abilityOf(this.#address)?.places?.[0] ?? null;
    this.#public = place;
    if (place === null || !isNowhere(this.home) || this.search?.place || isSameRemote(place, this.#remote)) return null;
    const isNew = before === null || !isSameRemote(before, place);
    const isLeft = isNew && (!isHeard || (before !== null && isSameRemote(before, this.#remote)));
    return isLeft || isNowhere(this.#remote) ? place : null;
  }

  /** Sends what the search wants to tell the peer or a relay. `sessionSpi`: as relays know this host's datagrams to the peer. */
  async tell(outgoing: Outgoing, sessionSpi: number): Promise<void> {
    const { datapath, directory } = this.#host;
    if (outgoing.to === "peer")
      await datapath.tell(this.#address, encodeNote(outgoing.note, outgoing.paddedBytes), this.isUdp ? outgoing.place : undefined);
    else await directory.tell(outgoing.relay, { kind: "register", spi: sessionSpi, host: this.search!.peer.id });
  }

  /** RFC 3948 section 4, where a NAT is possible. The pair with the relay itself keeps the path to the relay open. */
  async keepNatOpen(nowMs: number): Promise<void> {
    const { keepaliveS } = this.#host.limits;
    const isBehindNat = this.#localId !== null || !isSameRemote(this.#remote, this.home);
    if (!this.isUdp || !isBehindNat || keepaliveS === 0 || this.search?.isByRelay === true) return;
    const kind = this.#keepalives.takeKeepalive(nowMs, keepaliveS * 1000);
    if (kind !== null) await this.#host.datapath.probe(this.#address, kind);
  }
}
