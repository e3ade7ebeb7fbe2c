// Finds out which members answer. In each period one member gets a ping:
//
//   0                      ping, to the address that answered last
//   timeout                pings to its other addresses; three members are asked to ping it; a TCP connection is tried
//   end of the period      no answer on any path: the member is accused. Only others got an answer: it is alive, but can't be reached from
//                          here
//
// A host whose own health is bad does all this more slowly. The members that were asked report after a while that they got no answer either
// (nack). If nacks are missing, this host's own network is bad.
//
// A member that only answers over TCP gets a stream, which carries all kinds of datagrams. A host that hears no UDP at all doesn't wait for
// its probes to find the hubs. One of the members that are asked is always a hub, so such a host is never accused for want of a path.
//
// Dead members are pinged now and then forever, or a healed network would remain two clusters. The whole cluster pings a dead member about
// three times a second at most, however many members it has. When one comes back, others may too, so the pauses start again from the
// shortest.

import { backOff } from "../base/backoff.ts";
import type { Incarnation } from "./claims.ts";
import type { GossipStreams, Purpose, Source } from "./datagrams.ts";
import type { Health } from "./health.ts";
import { type GossipMember, isViaTcpOnly, type Members } from "./members.ts";
import { Round } from "./round.ts";
import type { Tuning } from "./tuning.ts";
import type { Kind } from "./wire.ts";

/** Fraction of the ping's timeout for members that were asked: their nack must arrive before the period ends. */
const HELPERS_SHARE = 0.8;
/** In larger clusters, each member pings the dead less often. */
const PAUSE_MEMBERS = 100;
/** A host gets an answer each period, so this long without UDP means that it may be blocked. */
const UDP_SILENCE_MS = 2000;
/** A single probe that only others answer may have been lost, or its connection may have been slow. */
const VOUCHED_PROBES = 2;
const SEQUENCES = 2 ** 32;

export interface ProbeParts {
  readonly tuning: Tuning;
  readonly self: number;
  readonly members: Members;
  readonly health: Health;
  readonly random: () => number;
  readonly post: (kind: Kind, member: GossipMember, purpose: Purpose) => void;
  readonly streams: GossipStreams;
  /** Tries TCP. The answer arrives through reached(). */
  readonly reach: (member: number) => void;
  readonly accuse: (member: number, nowMs: number) => void;
  /** Called when this host can or can no longer reach a member that is alive. */
  readonly routeChanged: (member: number) => void;
}

interface Probe {
  readonly member: GossipMember;
  readonly sequence: number;
  readonly sentMs: number;
  /** When to try other paths; Infinity: they are being tried. */
  widenMs: number;
  asked: number;
  nacks: number;
  isReached: boolean;
  /** Whether another member got an answer. */
  isVouched: boolean;
}

interface Errand {
  readonly target: GossipMember;
  readonly asker: GossipMember;
  readonly askersSequence: number;
  readonly endMs: number;
}

export class Prober {
  readonly #parts: ProbeParts;
  readonly #round: Round;
  #sequence = 0;
  #probe: Probe | null = null;
  #nextMs: number;
  /** Pings on behalf of others, by sequence. */
  readonly #errands = new Map<number, Errand>();
  #deadMs = Number.POSITIVE_INFINITY;
  #deadPauseMs = 0;
  /** When a ping was last answered by UDP. */
  udpAnsweredMs: number;

  constructor(parts: ProbeParts, nowMs: number) {
    this.#parts = parts;
    this.#round = new Round(parts.random);
    this.udpAnsweredMs = nowMs;
    // Prevents hosts that start together from pinging together.
    this.#nextMs = nowMs + parts.random() * parts.tuning.probePeriodMs;
  }

  dueMs(): number {
    let dueMs = Math.min(this.#nextMs, this.#probe?.widenMs ?? this.#nextMs, this.#deadMs);
    for (const { endMs } of this.#errands.values()) dueMs = Math.min(dueMs, endMs);
    return dueMs;
  }

  tick(nowMs: number): void {
    for (const [sequence, errand] of this.#errands) {
      if (nowMs < errand.endMs) continue;
      this.#errands.delete(sequence);
      this.#parts.post("nack", errand.asker, { sequence: errand.askersSequence, target: errand.target.number });
    }
    if (this.#probe !== null && nowMs >= this.#probe.widenMs) this.#widen(this.#probe, nowMs);
    if (nowMs >= this.#nextMs) {
      this.#end(nowMs);
      this.#begin(nowMs);
    }
    if (nowMs >= this.#deadMs) this.#pingDead(nowMs);
  }

  /** An answer from `from`, about itself or about a member that it was asked to ping. */
  acked(from: GossipMember, source: Source, sequence: number, target: number, nowMs: number): void {
    const errand = this.#errands.get(sequence);
    if (errand?.target.number === from.number) {
      this.#errands.delete(sequence);
      this.#parts.post("ack", errand.asker, { sequence: errand.askersSequence, target });
      return;
    }
    const probe = this.#probe;
    if (probe === null || probe.sequence !== sequence || probe.member.number !== target) return;
    if (from.number !== target) {
      if (!probe.isVouched) this.#parts.health.improve();
      probe.isVouched = true;
      return;
    }
    const known = this.#parts.members.of(probe.member);
    if (!probe.isReached || source !== "stream") this.#parts.health.improve();
    if (source === "stream") {
      // The probe goes on, because UDP may still answer.
      if (!probe.isReached && isViaTcpOnly(known)) known.roundTrip.measured(nowMs - probe.sentMs);
      probe.isReached = true;
      return;
    }
    this.#probe = null;
    known.tcpAnswers = 0;
    this.#route(probe.member, true);
    // It is unknown which of several pings was answered.
    const isClear = probe.widenMs !== Number.POSITIVE_INFINITY || probe.member.addresses.length === 1;
    if (isClear) known.roundTrip.measured(nowMs - probe.sentMs);
  }

  nacked(sequence: number): void {
    if (this.#probe?.sequence === sequence) this.#probe.nacks++;
  }

  /** The member answered over TCP. */
  reached(number: number): void {
    const member = this.#parts.members.find(number);
    if (this.#probe?.member.number === number) this.#probe.isReached = true;
    // Over a long path, the connection takes longer than the probe.
    else if (member !== undefined && this.#parts.members.peek(member).vouchedProbes > 0) this.#answeredOverTcp(member);
  }

  #answeredOverTcp(member: GossipMember): void {
    const known = this.#parts.members.of(member);
    known.tcpAnswers++;
    if (known.tcpAnswers > 1) this.#parts.streams.need(member.number);
    this.#route(member, true);
  }

  /** Pings a member on behalf of another. */
  asked(asker: GossipMember, askersSequence: number, target: GossipMember, nowMs: number): void {
    const endMs = nowMs + HELPERS_SHARE * this.#timeoutMs(target);
    const sequence = this.#take();
    this.#errands.set(sequence, { target, asker, askersSequence, endMs });
    this.#parts.post("ping", target, { sequence });
  }

  /** Pings a member that claims another life than the known one. Its answer proves that. */
  greet(member: GossipMember, claimed: Incarnation, place: Source): void {
    this.#parts.post("ping", member, { sequence: this.#take(), claimed, place });
  }

  /** Call this when a member died or came back. */
  deathsChanged(isBack: boolean, nowMs: number): void {
    const { tuning, members, random } = this.#parts;
    if (isBack) this.#deadPauseMs = tuning.deadPauseMinMs;
    else if (this.#deadMs === Number.POSITIVE_INFINITY)
      this.#deadPauseMs = tuning.deadPauseMinMs * Math.max(1, members.living / PAUSE_MEMBERS);
    else return;
    this.#deadMs = nowMs + random() * this.#deadPauseMs;
  }

  forget(member: number): void {
    if (this.#probe?.member.number === member) this.#probe = null;
    for (const [sequence, { target, asker }] of this.#errands) {
      if (target.number === member || asker.number === member) this.#errands.delete(sequence);
    }
  }

  #begin(nowMs: number): void {
    const { tuning, members, health, self } = this.#parts;
    this.#nextMs = nowMs + health.stretch(tuning.probePeriodMs);
    const isFit = (one: GossipMember): boolean => one.number !== self && !members.isDead(one.number) && members.isWithinReach(one);
    const member = this.#round.next(members.list, isFit);
    if (member === undefined) return;
    const sequence = this.#take();
    const widenMs = nowMs + health.stretch(this.#timeoutMs(member));
    this.#probe = { member, sequence, sentMs: nowMs, widenMs, asked: 0, nacks: 0, isReached: false, isVouched: false };
    this.#parts.post("ping", member, { sequence });
    // A connection may take longer than the rest of the period after the ping's timeout.
    if (isViaTcpOnly(members.peek(member))) this.#tryTcp(member);
  }

  /** A stream has got the ping already. */
  #tryTcp({ number }: GossipMember): void {
    if (!this.#parts.streams.isOpen(number)) this.#parts.reach(number);
  }

  #widen(probe: Probe, nowMs: number): void {
    const { members, post, streams } = this.#parts;
    const { member, sequence } = probe;
    probe.widenMs = Number.POSITIVE_INFINITY;
    if (nowMs - this.udpAnsweredMs >= UDP_SILENCE_MS) for (const { number, isHub } of members.list) if (isHub) streams.need(number);
    const tried = members.peek(member).address ?? member.addresses[0];
    if (!member.isRoaming) for (const address of member.addresses) if (address !== tried) post("ping", member, { sequence, address });
    for (const helper of probe.isReached ? [] : this.#helpersFor(member)) {
      probe.asked++;
      post("ask", helper, { sequence, target: member.number });
    }
    if (!isViaTcpOnly(members.peek(member))) this.#tryTcp(member);
  }

  #helpersFor(member: GossipMember): GossipMember[] {
    const { tuning, members, random } = this.#parts;
    const isHelper = (one: GossipMember): boolean => one !== member && members.peek(one).state === "alive" && !one.isRoaming;
    const helpers = members.draw(tuning.helpers, random, isHelper);
    if (helpers.length < tuning.helpers || helpers.some(({ isHub }) => isHub) || !members.list.some(({ isHub }) => isHub)) return helpers;
    return [...members.draw(1, random, (one) => isHelper(one) && one.isHub === true), ...helpers].slice(0, tuning.helpers);
  }

  #end(nowMs: number): void {
    const probe = this.#probe;
    this.#probe = null;
    if (probe === null) return;
    if (probe.isReached) {
      this.#answeredOverTcp(probe.member);
      return;
    }
    if (probe.isVouched) {
      // A NAT may have forgotten that this host can answer. The member reports that when it pings this one.
      if (!probe.member.isRoaming) this.#route(probe.member, false);
      return;
    }
    this.#parts.health.worsen(probe.asked === 0 ? 1 : Math.max(0, probe.asked - probe.nacks));
    this.#parts.accuse(probe.member.number, nowMs);
  }

  #route(member: GossipMember, isReached: boolean): void {
    const known = this.#parts.members.of(member);
    known.vouchedProbes = isReached ? 0 : known.vouchedProbes + 1;
    const viaOthersOnly = known.vouchedProbes >= VOUCHED_PROBES;
    if (known.viaOthersOnly === viaOthersOnly) return;
    known.viaOthersOnly = viaOthersOnly;
    this.#parts.routeChanged(member.number);
  }

  #pingDead(nowMs: number): void {
    const { tuning, members } = this.#parts;
    const member = members.nextDead();
    if (member === undefined) {
      this.#deadMs = Number.POSITIVE_INFINITY;
      return;
    }
    const longestMs = tuning.deadPauseMaxMs * Math.max(1, members.living / PAUSE_MEMBERS);
    this.#deadMs = nowMs + this.#deadPauseMs;
    this.#deadPauseMs = backOff(this.#deadPauseMs, longestMs);
    const sequence = this.#take();
    if (member.isRoaming) this.#parts.post("ping", member, { sequence });
    else for (const address of member.addresses) this.#parts.post("ping", member, { sequence, address });
    if (isViaTcpOnly(members.peek(member))) this.#tryTcp(member);
  }

  #timeoutMs(member: GossipMember): number {
    const { tuning, members } = this.#parts;
    return members.peek(member).roundTrip.timeoutMs(tuning.pingTimeoutMinMs, tuning.pingTimeoutMaxMs);
  }

  #take(): number {
    this.#sequence = (this.#sequence + 1) % SEQUENCES;
    return this.#sequence;
  }
}
