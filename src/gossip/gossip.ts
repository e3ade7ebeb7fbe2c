// Which of a cluster's hosts are alive, and how far away they are: SWIM (Das and others, 2002) with Lifeguard (arXiv 1707.00788).
//
// The input is the list of members, the keys, datagrams and the time. The output is datagrams, state changes, and the time of the next
// tick. Sockets and timers are the caller's. Members are rows of the cluster's store, so nobody joins or leaves here, and a member that
// this host considers dead stays a member.
//
//   probe.ts       which members answer                     datagrams.ts   what is sent and believed
//   verdicts.ts    suspect, dead, refuted                   news.ts        what is passed on
//   sync.ts        comparing everything, now and then       health.ts      whether this host itself is the problem
//
// No library is used. Members are rows, so half of the protocol isn't needed, and the existing libraries lack Lifeguard, encryption or
// support for simulation, or bring 400 packages.
import type { Clock } from "../base/clock.ts";
import { invalidArgument } from "../base/errors.ts";
import { AwakeClock } from "./awake-clock.ts";
import type { MemberState } from "./claims.ts";
import { Datagrams, type Drop, type GossipStreams, type Incoming, NO_STREAMS, type Source } from "./datagrams.ts";
import { Health } from "./health.ts";
import { type GossipMember, isViaTcpOnly, Members } from "./members.ts";
import { News } from "./news.ts";
import { Prober } from "./probe.ts";
import { type Ring, Seal } from "./seal.ts";
import { Sync } from "./sync.ts";
import { TUNING, type Tuning } from "./tuning.ts";
import { type MemberChange, Verdicts } from "./verdicts.ts";

export interface GossipOptions {
  /**
   * The life is stored before its first use and grows with each start. Otherwise other hosts would treat this host's datagrams as replays.
   */
  readonly self: { readonly number: number; readonly life: number };
  /** The keys at the start; setRing() accepts later ones. */
  readonly ring: Ring;
  readonly clock: Pick<Clock, "monotonicMs">;
  /** 0 <= n < 1 */
  readonly random: () => number;
  readonly send: (datagram: Uint8Array, address: string, port: number) => void;
  /** Absent: there are none. */
  readonly streams?: GossipStreams;
  /** Called when a member has sent `askToConnect`. */
  readonly onConnect?: (member: number) => void;
  /** Reports whether a member answers over TCP. */
  readonly reach: (member: number) => Promise<boolean>;
  /** Sends states to a member's answerSync() over TCP, and returns its answer. */
  readonly sync: (member: number, states: Uint8Array) => Promise<Uint8Array>;
  readonly onChange: (change: MemberChange) => void;
  /** Called when `viaOthersOnly` of a member has changed. */
  readonly onRoute?: (member: number) => void;
  /**
   * The others know a higher life of this host than it was given: its state was rolled back, or a copy of it exists. It has chosen a new
   * life, which must be stored.
   */
  readonly onLife: (life: number) => void;
  /** Asks for tick() at this time by the clock, replacing the time asked for before. */
  readonly wakeAt: (monotonicMs: number) => void;
  /** How long this host waits before its first probe, because the others may not know it yet. Absent: 0. */
  readonly firstProbeMs?: number;
  readonly tuning?: Partial<Tuning>;
}

export interface MemberView {
  readonly number: number;
  readonly state: MemberState;
  /** By the clock. */
  readonly sinceMs: number;
  /** Smoothed. Null: it hasn't answered a ping from this host yet. */
  readonly roundTripMs: number | null;
  readonly life: number;
  readonly refutations: number;
  /** It answers over TCP but not over UDP: a firewall between the two hosts drops the gossip port's datagrams. */
  readonly viaTcpOnly: boolean;
  /** It answers others but not this host: the two can't reach each other. */
  readonly viaOthersOnly: boolean;
  /** When its last datagram arrived, by the clock. Null: none has arrived. */
  readonly heardMs: number | null;
  /** The member's own health, as health() returns it there. */
  readonly health: number;
}

export class Gossip {
  readonly #options: GossipOptions;
  readonly #clock: AwakeClock;
  readonly #health: Health;
  readonly #members: Members;
  readonly #news = new News();
  readonly #seal: Seal;
  readonly #verdicts: Verdicts;
  readonly #datagrams: Datagrams;
  readonly #prober: Prober;
  readonly #sync: Sync;
  readonly #tuning: Tuning;
  #newsMs = 0;
  #wakeMs = Number.NaN;

  constructor(options: GossipOptions) {
    const { number: self, life } = options.self;
    if (!(life >= 1 && life < 2 ** 32))
      throw invalidArgument(`invalid life ${life} of member ${self}: start with 1, and add one at each start`);
    this.#options = options;
    const tuning = { ...TUNING, ...options.tuning };
    this.#tuning = tuning;
    const health = new Health(tuning.healthMax);
    this.#health = health;
    this.#clock = new AwakeClock(options.clock, tuning.lateMs, () => health.worsen());
    this.#seal = new Seal(options.ring);
    const members = new Members(self);
    this.#members = members;
    const { random, streams = NO_STREAMS } = options;
    const common = { tuning, self, members, news: this.#news, health, random, streams };
    this.#verdicts = new Verdicts(life, {
      ...common,
      outlived: options.onLife,
      changed: (change) => this.#changed(change),
      clockMs: () => options.clock.monotonicMs(),
    });
    this.#datagrams = new Datagrams({ ...common, verdicts: this.#verdicts, seal: this.#seal, send: options.send });
    this.#prober = new Prober(
      {
        ...common,
        post: (kind, member, purpose) => this.#datagrams.post(kind, member, purpose),
        reach: (member) => void this.#reach(member),
        accuse: (member, nowMs) => this.#verdicts.accuse(member, nowMs),
        routeChanged: (member) => this.#options.onRoute?.(member),
      },
      this.#clock.nowMs() + (options.firstProbeMs ?? 0),
    );
    this.#sync = new Sync({
      ...common,
      verdicts: this.#verdicts,
      sync: options.sync,
      nowMs: () => this.#clock.nowMs(),
      merged: () => this.#arm(),
    });
  }

  /** Sets the members to those in the store's list, which may or may not include this host. Datagrams from others are ignored. */
  setMembers(members: readonly GossipMember[]): void {
    const nowMs = this.#clock.nowMs();
    const isFirst = this.#members.list.length === 0;
    const { gone, restarted } = this.#members.setList(members, this.#options.clock.monotonicMs());
    for (const number of gone) {
      this.#verdicts.forget(number);
      this.#news.forget(number);
      this.#prober.forget(number);
      this.#seal.forget(number);
    }
    for (const { number, life = 0 } of restarted) {
      this.#verdicts.hear({ member: number, life, refutations: 0, state: "alive", accuser: 0 }, nowMs);
    }
    if (isFirst) this.#verdicts.announce();
    this.#sync.listChanged(nowMs);
    this.#arm();
  }

  /** Sets the ring after it has turned. Hosts can do so at different times, as long as they are no more than one position apart. */
  setRing(ring: Ring): void {
    this.#seal.setRing(ring);
  }

  /** Sets the newest revision of the cluster's store that this host has. */
  setRevision(revision: number): void {
    this.#datagrams.revision = revision;
  }

  /** `from` is in the form of Node's sockets. */
  receive(datagram: Uint8Array, from: Source): void {
    const nowMs = this.#clock.nowMs();
    const incoming = this.#datagrams.open(datagram, from);
    const source = from === "stream" ? from : { ...from, address: from.address.replace(/^::ffff:(?=\d+\.)/i, "") };
    if (incoming !== null) this.#take(incoming, source, nowMs);
    this.#arm();
  }

  /** Call this when a stream has opened. Until then, the two hosts may have missed each other's news. */
  streamOpened(number: number): void {
    const member = this.#members.find(number);
    if (member === undefined || member.isRoaming) return;
    void this.#sync.with(member);
    this.#sync.repeatSoon(this.#clock.nowMs());
    this.#arm();
  }

  /** Passes on that this host needs a connection from the member. */
  askToConnect(number: number): void {
    const member = this.#members.find(number);
    if (member !== undefined) this.#datagrams.post("connect", member);
  }

  /** Call this at the time that was passed to wakeAt. */
  tick(): void {
    const nowMs = this.#clock.nowMs();
    this.#verdicts.tick(nowMs);
    this.#prober.tick(nowMs);
    this.#sync.tick(nowMs);
    this.#spread(nowMs);
    // The caller's timer has fired, so it needs a new time in any case.
    this.#wakeMs = Number.NaN;
    this.#arm();
  }

  /** Answers the states that a member has sent with `sync`. The caller has made sure that it is this member. */
  answerSync(member: number, states: Uint8Array): Uint8Array {
    this.#clock.nowMs();
    const answer = this.#members.find(member) === undefined ? new Uint8Array() : this.#sync.answer(states);
    this.#arm();
    return answer;
  }

  /** The other members, by number. */
  members(): MemberView[] {
    const others = this.#members.list.filter(({ number }) => number !== this.#options.self.number);
    return others.map((member) => {
      const known = this.#members.peek(member);
      const { state, sinceMs, roundTrip, life, refutations, viaOthersOnly, heardMs, health } = known;
      const viaTcpOnly = isViaTcpOnly(known);
      const roundTripMs = Number.isFinite(roundTrip.ms) ? roundTrip.ms : null;
      return { number: member.number, state, sinceMs, roundTripMs, life, refutations, viaTcpOnly, viaOthersOnly, heardMs, health };
    });
  }

  /** 0: good; up to 7: this host is slow or badly connected, and may be wrong about others. */
  health(): number {
    return this.#health.score;
  }

  /** Returns the newest revision that any member that isn't dead has, and that member; null if none has reported one. */
  newestRevision(): { readonly revision: number; readonly member: number } | null {
    let newest: { readonly revision: number; readonly member: number } | null = null;
    for (const member of this.#members.list) {
      const { revision, state } = this.#members.peek(member);
      if (state !== "dead" && revision > (newest?.revision ?? 0)) newest = { revision, member: member.number };
    }
    return newest;
  }

  /** Datagrams that were dropped so far, by reason. */
  drops(): Readonly<Record<Drop, number>> {
    return { ...this.#datagrams.drops };
  }

  #take({ member, message, isProven }: Incoming, place: Source, nowMs: number): void {
    const { kind, sequence, target, life, refutations } = message;
    const claimed = { life, refutations };
    const purpose = { sequence, target: this.#options.self.number, claimed, place };
    if (!isProven) {
      // One of the two has just started. The member's answer to a ping of ours can be believed.
      this.#datagrams.post("ack", member, purpose);
      if (message.toLife > this.#verdicts.own.life) this.#outlived(message.toLife, nowMs);
      if (life > this.#members.peek(member).life) this.#prober.greet(member, claimed, place);
      return;
    }
    const known = this.#members.of(member);
    known.heardMs = this.#options.clock.monotonicMs();
    if (place !== "stream") {
      if (member.isRoaming) known.place = place;
      // The member's own datagrams may arrive although this host's don't.
      if (kind === "ack" && target === member.number) this.#prober.udpAnsweredMs = nowMs;
    }
    known.revision = message.revision;
    known.health = message.health;
    this.#verdicts.hear({ member: member.number, ...claimed, state: "alive", accuser: 0 }, nowMs);
    for (const claim of message.claims) this.#verdicts.hear(claim, nowMs);
    if (kind === "ping") this.#datagrams.post("ack", member, purpose);
    else if (known.state !== "alive") this.#datagrams.post("news", member, purpose);
    if (kind === "ack") {
      if (place !== "stream" && member.addresses.includes(place.address)) known.address = place.address;
      this.#prober.acked(member, place, sequence, target, nowMs);
    }
    if (kind === "connect") this.#options.onConnect?.(member.number);
    if (kind === "nack") this.#prober.nacked(sequence);
    const wanted = kind === "ask" ? this.#members.find(target) : undefined;
    if (wanted !== undefined) this.#prober.asked(member, sequence, wanted, nowMs);
  }

  #outlived(life: number, nowMs: number): void {
    this.#verdicts.hear({ member: this.#options.self.number, life, refutations: 0, state: "alive", accuser: 0 }, nowMs);
  }

  /** Sends news to some members. One of them is nearby, which keeps part of the traffic off long links. */
  #spread(nowMs: number): void {
    if (!this.#news.isUrgent || nowMs < this.#newsMs) return;
    this.#newsMs = nowMs + this.#tuning.newsIntervalMs;
    const { random, streams = NO_STREAMS } = this.#options;
    // A host without UDP has few partners, so it can't rely on being drawn.
    for (const member of streams.open().flatMap((number) => this.#members.find(number) ?? []))
      this.#datagrams.post("news", member, { place: "stream" });
    const partners = this.#members.draw(this.#tuning.newsPartners - 1, random);
    const near = this.#members.drawNear(random, (member) => !partners.includes(member));
    if (near !== undefined) partners.push(near);
    for (const partner of partners) if (this.#news.isUrgent) this.#datagrams.post("news", partner);
  }

  async #reach(number: number): Promise<void> {
    const isReached = await this.#options.reach(number).catch(() => false);
    const member = this.#members.find(number);
    if (!isReached || member === undefined) return;
    this.#prober.reached(number);
    // Over UDP, it can't find out that it is suspected.
    if (this.#members.peek(member).state !== "alive") await this.#sync.with(member);
  }

  #changed(change: MemberChange): void {
    if (change.state === "dead" || change.was === "dead") this.#prober.deathsChanged(change.was === "dead", this.#clock.nowMs());
    this.#options.onChange(change);
  }

  #arm(): void {
    const newsMs = this.#news.isUrgent ? this.#newsMs : Number.POSITIVE_INFINITY;
    const dueMs = Math.min(this.#prober.dueMs(), this.#verdicts.dueMs, this.#sync.dueMs, newsMs);
    const wakeMs = this.#clock.expect(dueMs);
    if (wakeMs === this.#wakeMs) return;
    this.#wakeMs = wakeMs;
    this.#options.wakeAt(wakeMs);
  }
}
