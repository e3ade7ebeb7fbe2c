// Chooses the path of ESP to a peer that this host can't reach directly: through a relay, which works immediately, or directly as soon as
// that has proved to work. Pure state without clock, sockets and keys; route.ts sends what `tick` and the other calls return.
//
//   no path ── a relay has registered the pair ──> relayed ── 3 pings in a row came back directly ──> direct
//                                                   ^─────────── 3 pings unanswered, or 5 min idle ─────┘
//
// Idle pairs stay direct if one of the two can reach the other: its keepalives keep the path open.
//
// A host uses a path only while its pings come back on it. What it receives doesn't count, because that proves only the other direction. So
// each host chooses for itself. Pings follow the traffic: idle pairs send none.
import { backOff } from "../../base/backoff.ts";
import { isHostAddress } from "../../net/host-address.ts";
import type { SocketAddress } from "../../net/socket-address.ts";
import { isStreamAddress } from "../../net/stream-address.ts";
import type { Note, Refusal } from "./notes.ts";

export interface RelayAddress {
  /** The relaying peer, and its id in the cluster. */
  readonly address: string;
  readonly id: string;
  /** Where this host sends its ESP. */
  readonly place: SocketAddress;
}

/** What is known about the two hosts at a tick. */
export interface Pair {
  /** There was traffic between them since the last tick. */
  readonly isBusy: boolean;
  /** Neither host can simply connect to the other. */
  readonly isApart: boolean;
  /** Their direct path is too narrow, and they can't have a stream. */
  readonly prefersRelay?: boolean;
}

/** What this host knows about its own places. */
export interface OwnSocketAddresses {
  readonly places: readonly SocketAddress[];
  /** Its NAT uses a different port for each destination. */
  readonly shifts: boolean;
}

/** A note to the peer on a certain path, or the request to a relay to pass on what this host sends to the peer. */
export type Outgoing =
  | { readonly to: "peer"; readonly place: SocketAddress; readonly note: Note; readonly paddedBytes?: number }
  | { readonly to: "relay"; readonly relay: string };

/** How recent the traffic with the peer is, and how often its path is then tested. */
const BUSY = { withinMs: 10_000, everyMs: 1000 };
const RECENT = { withinMs: 300_000, everyMs: 20_000 };
/** How much less than a second can lie between two ticks. */
const JITTER_MS = 200;
/** Unanswered pings after which a path is abandoned, and answered ones after which a direct path is used. */
const LOST = 3;
const PROVED = 3;
const PINGS_KEPT = 8;
/** Time between two pings on a lost path while there is no traffic. */
const LOST_EVERY_MS = 60_000;
/** How many relays are asked. */
const RELAYS_MAX = 3;
/** Time between two requests to a relay that doesn't answer or refuses. It grows, except while traffic is waiting. */
const ASK = { firstMs: 1000, busyMs: 4000, lastMs: 60_000 };
/** How long a failed direct path isn't used. */
const HELD_BACK = { firstMs: 30_000, lastMs: 600_000 };
/** Direct paths are looked for while there is traffic: with this many pings, then again after a growing pause. */
const ROUNDS = 10;
const SEARCH = { firstMs: 60_000, lastMs: 1_800_000 };
const DIRECT_MAX = 12;
/** Another relay takes over if this many pings in a row are a fifth faster. */
const FASTER = 5;

export class Candidate {
  /** The peer that relays; null: a direct path. */
  readonly relay: string | null;
  place: SocketAddress;
  /** Whether datagrams can go through it: a relay has to know the pair. */
  isOpen: boolean;
  refusal: Refusal | null = null;
  /** How often the relay was asked since its last answer. */
  asked = 0;
  #ask = { lastMs: Number.NEGATIVE_INFINITY, waitMs: ASK.firstMs };
  #pings: { readonly number: number; readonly atMs: number }[] = [];
  /** When the last answered ping was sent. */
  #answeredMs = Number.NEGATIVE_INFINITY;
  answered = 0;
  roundTripMs: number | null = null;
  faster = 0;
  heldUntilMs = Number.NEGATIVE_INFINITY;
  #heldMs = 0;

  constructor(relay: string | null, place: SocketAddress) {
    this.relay = relay;
    this.place = place;
    this.isOpen = relay === null;
  }

  /** Reports whether it is time to ask the relay, and if so notes the request. */
  takeAsk(nowMs: number, isBusy: boolean): boolean {
    const { lastMs, waitMs } = this.#ask;
    if (nowMs - lastMs < Math.min(waitMs, isBusy ? ASK.busyMs : ASK.lastMs)) return false;
    this.#ask = { lastMs: nowMs, waitMs: backOff(waitMs, ASK.lastMs) };
    this.asked++;
    return true;
  }

  /** The relay can be asked immediately, for example after a change. */
  hurry(): void {
    this.#ask = { lastMs: Number.NEGATIVE_INFINITY, waitMs: ASK.firstMs };
  }

  isDue(nowMs: number, everyMs: number): boolean {
    return nowMs - (this.#pings.at(-1)?.atMs ?? this.#answeredMs) >= everyMs - JITTER_MS;
  }

  ping(number: number, nowMs: number): Outgoing {
    this.#pings = [...this.#pings, { number, atMs: nowMs }].slice(-PINGS_KEPT);
    if (this.#pings.length > LOST) this.answered = 0;
    return { to: "peer", place: this.place, note: { kind: "ping", number } };
  }

  /** Pings since the last answer that should have been answered by now. */
  unanswered(nowMs: number): number {
    return this.#pings.filter(({ atMs }) => nowMs - atMs >= BUSY.everyMs - JITTER_MS).length;
  }

  /** Returns false if the answer belongs to another path. */
  takeAnswer(number: number, nowMs: number): boolean {
    const ping = this.#pings.find((one) => one.number === number);
    if (ping === undefined) return false;
    this.#pings = this.#pings.filter((one) => one.number > number);
    this.#answeredMs = ping.atMs;
    this.answered++;
    this.roundTripMs = nowMs - ping.atMs;
    return true;
  }

  forgetPings(): void {
    this.#pings = [];
    this.answered = 0;
  }

  holdBack(nowMs: number): void {
    this.#heldMs = Math.max(HELD_BACK.firstMs, backOff(this.#heldMs, HELD_BACK.lastMs));
    this.heldUntilMs = nowMs + this.#heldMs;
    this.forgetPings();
  }
}

/** What is shown about the path in use. */
export interface ChosenPath {
  readonly relay: string | null;
  readonly place: SocketAddress;
  readonly roundTripMs: number | null;
  /** Whether its pings come back, if any were sent. */
  readonly works: boolean;
}

const keyOf = ({ address, port }: SocketAddress): string => `${address} ${port}`;

export class Paths {
  #relays: Candidate[] = [];
  readonly #direct = new Map<string, Candidate>();
  #current: Candidate | null = null;
  /** Whether its pings aren't answered, and no other path is better. */
  #isLost = false;
  #number: number;
  #busyMs = Number.NEGATIVE_INFINITY;
  /**
   * Whether the pair is idle and a direct path would depend on the mappings of both NATs. Then its traffic goes through a relay, and no
   * direct path is looked for.
   */
  #isResting = false;
  #prefersRelay = false;
  /** Ticks without a path: each asks one more relay. */
  #ticksWithout = 0;
  #rounds = 0;
  #search = { atMs: Number.NEGATIVE_INFINITY, waitMs: SEARCH.firstMs };
  /** Whether this host moved while its path was direct, and nothing has come back on that path since. */
  #hasMoved = false;
  /** Whether direct paths were tried, and what the peer reports about its NAT. */
  hasSearched = false;
  peerShifts = false;

  /** `number`: of the first ping, so answers from before a restart don't count. */
  constructor(number: number) {
    this.#number = number;
  }

  get chosen(): ChosenPath | null {
    const one = this.#current;
    if (one === null) return null;
    return { relay: one.relay, place: one.place, roundTripMs: one.roundTripMs, works: !this.#isLost };
  }

  /** Why relays refuse the pair. */
  get refusals(): readonly Refusal[] {
    return this.#relays.flatMap(({ refusal }) => refusal ?? []);
  }

  /** Whether this host asks relays and none answers. */
  get isDeaf(): boolean {
    return this.#relays.length > 0 && this.#relays.every(({ asked }) => asked >= LOST);
  }

  /** Updates which relays exist, and where they are. */
  follow(relays: readonly RelayAddress[]): void {
    const before = new Map(this.#relays.map((one) => [one.relay!, one]));
    const isFixed = (one: Candidate): boolean => one === this.#current && relays.some(({ address }) => address === one.relay);
    const kept = this.#relays.filter(isFixed);
    const others = relays.filter(({ address }) => !kept.some((one) => one.relay === address)).slice(0, RELAYS_MAX - kept.length);
    this.#relays = [...kept, ...others.map(({ address, place }) => before.get(address) ?? new Candidate(address, place))];
    for (const one of this.#relays) one.place = relays.find(({ address }) => address === one.relay)!.place;
    if (this.#current !== null && this.#current.relay !== null && !this.#relays.includes(this.#current)) this.#leave();
    // While a relay moves between TCP and UDP, its datagrams come from a place that looks like the peer's own.
    for (const relay of this.#relays) {
      if (this.#current === this.#direct.get(keyOf(relay.place))) this.#take(relay);
      this.#direct.delete(keyOf(relay.place));
    }
  }

  /** The peer sends through this relay, so both can reach it. */
  prefer(relay: string): void {
    const found = this.#relays.find((one) => one.relay === relay);
    if (found === undefined) return;
    if (!found.isOpen) found.hurry();
    this.#relays = [found, ...this.#relays.filter((one) => one !== found)];
  }

  /** Call this once a second. */
  tick(
    nowMs: number,
    { isBusy, isApart, prefersRelay = false }: Pair,
    nearby: readonly SocketAddress[],
    own: OwnSocketAddresses,
  ): Outgoing[] {
    if (isBusy) this.#busyMs = nowMs;
    const quietMs = nowMs - this.#busyMs;
    this.#isResting = isApart && quietMs >= RECENT.withinMs;
    if (this.#prefersRelay && !prefersRelay) this.#rounds = ROUNDS;
    this.#prefersRelay = prefersRelay;
    this.#judge(nowMs);
    const told = this.#askRelays(nowMs, quietMs);
    if (this.#current?.isDue(nowMs, this.#pingEveryMs(this.#current, nowMs, quietMs))) {
      told.push(this.#ping(this.#current, nowMs));
      if (this.#isLost) this.#rounds = Math.max(this.#rounds, 1);
    }
    return [...told, ...this.#lookForDirect(nowMs, quietMs, nearby, own)];
  }

  /** A new path is tested immediately, and a path with an unanswered ping until it is clear whether it works. */
  #pingEveryMs(current: Candidate, nowMs: number, quietMs: number): number {
    if (quietMs < BUSY.withinMs) return BUSY.everyMs;
    if (this.#isLost) return LOST_EVERY_MS;
    const isTested = current.relay === null ? this.proved !== null : current.roundTripMs !== null;
    if (!isTested || current.unanswered(nowMs) > 0) return BUSY.everyMs;
    return quietMs < RECENT.withinMs ? RECENT.everyMs : Number.POSITIVE_INFINITY;
  }

  #ping(one: Candidate, nowMs: number): Outgoing {
    this.#number = (this.#number + 1) % 2 ** 32;
    return one.ping(this.#number, nowMs);
  }

  /** Abandons a path whose pings aren't answered, and a direct path that is too narrow, or that a NAT will forget because it is idle. */
  #judge(nowMs: number): void {
    const current = this.#current;
    if (current === null) return;
    if (current.unanswered(nowMs) >= LOST) {
      const next = this.#relays.find((one) => one !== current && one.isOpen && one.unanswered(nowMs) < LOST);
      // From another place, the same path has to be opened again, and may work.
      if (this.#hasMoved) current.forgetPings();
      else if (current.relay === null) current.holdBack(nowMs);
      if (next !== undefined) this.#take(next);
      else if (current.relay === null) this.#leave();
      else this.#isLost = true; // no other path is better
    } else if (current.relay === null && (this.#isResting || this.#prefersRelay)) {
      const relay = this.#relays.find(({ isOpen }) => isOpen);
      if (relay === undefined) return;
      // Otherwise an answer still in flight would select it again.
      current.forgetPings();
      this.#rounds = 0;
      this.#take(relay);
    }
  }

  /** Whether any path is better than the current state. */
  get #isUrgent(): boolean {
    return this.#current === null || this.#isLost;
  }

  #take(one: Candidate): void {
    this.#current = one;
    this.#isLost = false;
    this.#hasMoved = false;
    this.#ticksWithout = 0;
    for (const relay of this.#relays) relay.faster = 0;
  }

  #leave(): void {
    this.#current = null;
    this.#isLost = false;
    this.#hasMoved = false;
    for (const relay of this.#relays) if (!relay.isOpen) relay.hurry();
  }

  /**
   * Asks relays to pass on what this host sends to the peer: while there is traffic or no path, and again whenever a ping isn't answered.
   * If a NAT has assigned another port, the request also shows the relay where this host is.
   */
  #askRelays(nowMs: number, quietMs: number): Outgoing[] {
    const told: Outgoing[] = [];
    const isBusy = quietMs < BUSY.withinMs;
    if (this.#current === null) this.#ticksWithout++;
    const isShaken = this.#current?.unanswered(nowMs) === 1;
    for (const [i, one] of this.#relays.entries()) {
      const isCurrent = one === this.#current;
      if (!isBusy && !isCurrent && (this.#current !== null || i >= this.#ticksWithout)) continue;
      const isDoubtful = one.isOpen && (isShaken || one.unanswered(nowMs) > 0);
      if (isShaken || one.unanswered(nowMs) === 1) one.hurry();
      if ((!one.isOpen || isDoubtful) && one.takeAsk(nowMs, isBusy)) told.push({ to: "relay", relay: one.relay! });
      if (one.isOpen && !isCurrent && isBusy && one.isDue(nowMs, RECENT.everyMs)) told.push(this.#ping(one, nowMs));
    }
    return told;
  }

  /** The relay's answer. */
  registered(relay: string, refusal: Refusal, nowMs: number): Outgoing[] {
    const one = this.#relays.find((other) => other.relay === relay);
    if (one === undefined) return [];
    one.asked = 0;
    one.refusal = refusal === "none" ? null : refusal;
    one.isOpen = refusal === "none";
    if (!one.isOpen) {
      one.forgetPings();
      if (one !== this.#current) return [];
      // A relay that has already accepted the pair isn't asked again, so no answer would select it.
      const open = this.#relays.find(({ isOpen }) => isOpen);
      if (open === undefined) this.#leave();
      else this.#take(open);
      return open === undefined ? [] : [this.#ping(open, nowMs)];
    }
    // If its pings were lost, only an answer shows that it works again.
    if (one === this.#current) return [this.#ping(one, nowMs)];
    if (this.#current !== null && !this.#isLost) return [];
    this.#take(one);
    return [this.#ping(one, nowMs)];
  }

  // ── direct paths ──

  /** The peer connected from this place, or reports that it can be reached there. */
  heardOf(place: SocketAddress): void {
    if (place.port === 0 || isStreamAddress(place.address)) return;
    const known = this.#direct.get(keyOf(place));
    if (known !== undefined) {
      if (this.#isUrgent) known.heldUntilMs = Number.NEGATIVE_INFINITY;
      if (!this.#isResting || this.#isUrgent) this.#rounds = Math.max(this.#rounds, 1);
      return;
    }
    if (this.#direct.size >= DIRECT_MAX) {
      const oldest = [...this.#direct].find(([, one]) => one !== this.#current)!;
      this.#direct.delete(oldest[0]);
    }
    this.#direct.set(keyOf(place), new Candidate(null, place));
    if (this.#current?.relay !== null) this.#rounds = Math.max(this.#rounds, ROUNDS);
  }

  /** What the peer reports about its places. Returns this host's, if the peer asks for them. */
  takePlaces({ asks, shifts, places }: Note & { readonly kind: "places" }, own: OwnSocketAddresses): Outgoing[] {
    this.peerShifts = shifts;
    this.hasSearched = true;
    for (const place of places) if (isHostAddress(place.address)) this.heardOf(place);
    if (this.#current?.relay === null) return [];
    this.#rounds = ROUNDS;
    return asks ? this.#tellPlaces(own, false) : [];
  }

  #tellPlaces({ places, shifts }: OwnSocketAddresses, asks: boolean): Outgoing[] {
    const place = this.#current?.place;
    return place === undefined ? [] : [{ to: "peer", place, note: { kind: "places", asks, shifts, places } }];
  }

  /** This host or the peer has moved, so paths that failed may work now. */
  searchAgain(): void {
    this.#hasMoved = this.#current?.relay === null;
    this.#search = { atMs: Number.NEGATIVE_INFINITY, waitMs: SEARCH.firstMs };
    for (const one of this.#direct.values()) if (one !== this.#current) one.heldUntilMs = Number.NEGATIVE_INFINITY;
  }

  #lookForDirect(nowMs: number, quietMs: number, nearby: readonly SocketAddress[], own: OwnSocketAddresses): Outgoing[] {
    if (this.#current?.relay === null) return [];
    const told: Outgoing[] = [];
    if (quietMs < BUSY.withinMs && nowMs >= this.#search.atMs && this.#current !== null) {
      const { waitMs } = this.#search;
      this.#search = { atMs: nowMs + waitMs, waitMs: backOff(waitMs, SEARCH.lastMs) };
      this.#rounds = ROUNDS;
      this.hasSearched = true;
      for (const place of nearby) this.heardOf(place);
      // A NAT may have given this host another place, which is in the relay's answer. Then the search starts again.
      if (this.#current.relay !== null) told.push({ to: "relay", relay: this.#current.relay });
      told.push(...this.#tellPlaces(own, true));
    }
    if (this.#rounds === 0) return told;
    this.#rounds--;
    for (const one of this.#direct.values()) if (nowMs >= one.heldUntilMs) told.push(this.#ping(one, nowMs));
    return told;
  }

  /** The peer's answer to a ping. `mayChange`: whether a working path can be replaced by a better one. */
  answered(number: number, nowMs: number, mayChange = true): void {
    for (const one of this.#direct.values()) {
      if (!one.takeAnswer(number, nowMs)) continue;
      const isEnough = this.#isUrgent || (mayChange && !this.#isResting && !this.#prefersRelay && one.answered >= PROVED);
      if (this.#current?.relay !== null && isEnough) this.#take(one);
      else if (one === this.#current) this.#hasMoved = false;
      else if (!this.#isResting && !this.#prefersRelay) this.#rounds = Math.max(this.#rounds, 1);
      return;
    }
    const relay = this.#relays.find((one) => one.takeAnswer(number, nowMs));
    if (relay === undefined) return;
    if (relay === this.#current) this.#isLost = false;
    else this.#compare(relay, mayChange);
  }

  #compare(relay: Candidate, mayChange: boolean): void {
    const current = this.#current;
    if (current === null || current.relay === null || current.roundTripMs === null) return;
    relay.faster = relay.roundTripMs! < current.roundTripMs * 0.8 ? relay.faster + 1 : 0;
    if (relay.faster >= FASTER && mayChange) this.#take(relay);
  }

  /** Where the peer has answered directly for some time, so a pair with one reachable host needs nothing else. */
  get proved(): SocketAddress | null {
    const current = this.#current;
    return current !== null && current.relay === null && current.answered >= 2 * PROVED ? current.place : null;
  }
}
