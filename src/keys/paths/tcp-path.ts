// Chooses between UDP and a TCP stream for a peer that one of the two hosts can connect to. Pure state, like paths.ts.
//
//   testing ── UDP loses 3 rounds of pings, and the stream answers ──> on TCP ── UDP answers 5 pings in a row ──> over
//      │    <────────────────── the stream doesn't answer ──────────────┘
//      └────── UDP answers ──> over
//
// A ping needs both directions, so both hosts come to the same result, even if only one direction is blocked. Each time that UDP fails
// soon after its return, it has to answer twice as many pings. So a lossy path ends up on TCP, and doesn't flap.
//
// Rounds without keys say nothing about UDP, and the handshake may have come through the stream by chance. So no test ends without a race:
// pings by UDP, and then one on the stream, all under keys that work. A busy host delays them alike, so UDP answers first if it can. A pair
// that has had no other path takes the stream as soon as that has won, and leaves it at UDP's first answer, until UDP counts as blocked.
//
// While UDP is too narrow (mtu-probes.ts), its answers end neither the test nor the use of TCP. They only say where ESP goes if the
// stream fails.
import type { SocketAddress } from "../../net/socket-address.ts";
import { isStreamAddress, type TcpCause } from "../../net/stream-address.ts";
import { isNowhere, isSameRemote } from "./liveness.ts";
import { Candidate, type Outgoing } from "./paths.ts";

const LOST_ROUNDS = 3;
/** After a round without an answer, UDP gets this many pings in each, so that loss doesn't look like a closed port. */
const BURST = 3;
const STREAM_LOST = 5;
const PROOF = { firstPings: 5, mostPings: 320 };
/** UDP has recovered if it has worked for this long. */
const RECOVERED_MS = 600_000;
/** Rounds come each second, but only this often once there has been no traffic or news for this long. */
const QUIET_MS = 10_000;
/** Greetings and notes cause further ticks, which are too early for a round. */
const ROUND_MIN_MS = 800;
const ROUNDS_KEPT = 4;
const UDP_PLACES_MAX = 6;

export interface Round {
  readonly isBusy: boolean;
  /** Whether the peer has answered since this host's start. */
  readonly isHeard: boolean;
}

/** Where the peer may be reached by UDP. */
interface UdpTarget {
  readonly place: SocketAddress;
  /** The last round whose ping was answered, and how many in a row were. */
  answeredRound: number;
  streak: number;
}

export class TcpPath {
  readonly #stream: Candidate;
  #udp: UdpTarget[] = [];
  /** Of the last rounds, because a congested link answers late. */
  #udpPings: { readonly number: number; readonly round: number; readonly target: UdpTarget }[] = [];
  #state: "over" | "testing" | "tcp" = "over";
  #number: number;
  /** Rounds of this test so far. */
  #rounds = 0;
  /** The last of them in which UDP has answered. 0: none. */
  #udpHeardRound = 0;
  /** For how many rounds this test only uses UDP. */
  #udpOnlyRounds = 1;
  /** Of this test. Null: it hasn't begun. */
  #race: { readonly isFirstPath: boolean } | null = null;
  #roundMs = Number.NEGATIVE_INFINITY;
  #activeMs = Number.NEGATIVE_INFINITY;
  #proofPings = PROOF.firstPings;
  #returnedMs = Number.NEGATIVE_INFINITY;
  /** Where UDP has answered, which has ended the last test or the use of TCP. */
  udpPlace: SocketAddress | null = null;
  isUdpNarrow = false;

  /** `number`: of the first ping, so answers from before a restart don't count. */
  constructor(stream: SocketAddress, number: number) {
    this.#stream = new Candidate(null, stream);
    this.#number = number;
  }

  get isOver(): boolean {
    return this.#state === "over";
  }

  /** Null: ESP doesn't use the stream. */
  get chosen(): { readonly place: SocketAddress; readonly roundTripMs: number | null } | null {
    return this.#state === "tcp" ? this.#stream : null;
  }

  /** Why ESP uses the stream. The last round may still get its answer, so it doesn't count as lost. */
  get cause(): TcpCause {
    if (this.#rounds - this.#udpHeardRound > LOST_ROUNDS) return this.#udp.length === 0 ? "unheard" : "blocked";
    if (this.isUdpNarrow) return "narrow";
    return this.#udpHeardRound === 0 ? "untested" : "recovering";
  }

  /** Whether the stream is only in use because it was the first path to answer. */
  get isTentative(): boolean {
    return this.#state === "tcp" && this.#race?.isFirstPath === true && this.cause === "untested";
  }

  /** Whether the next round needs the stream. */
  needsStream({ isHeard }: Round): boolean {
    return this.#state === "tcp" || (this.#state === "testing" && (this.#rounds >= this.#udpOnlyRounds || !isHeard || this.isUdpNarrow));
  }

  /** Starts a test, unless one is running or TCP is in use. */
  test(nowMs: number): void {
    if (!this.isOver) return;
    this.#state = "testing";
    this.#rounds = 0;
    this.#udpHeardRound = 0;
    this.#udpOnlyRounds = 1;
    this.#race = null;
    this.#roundMs = Number.NEGATIVE_INFINITY;
    this.#activeMs = nowMs;
    this.udpPlace = null;
    this.#stream.forgetPings();
    this.#udpPings = [];
    for (const target of this.#udp) target.streak = 0;
  }

  /** Something has come through the stream, so the peer has already lost a round. */
  heardOnStream(nowMs: number): void {
    if (this.isOver) {
      this.test(nowMs);
      // A ping on the stream starts a test at the peer. If this test began with one, the two hosts would never stop testing.
      if (this.#udp.length > 0) this.#udpOnlyRounds = 2;
    }
    if (this.#state !== "testing") return;
    this.#rounds = Math.max(this.#rounds, 1);
    this.#activeMs = nowMs;
  }

  /** Call this when keys have worked on the stream. `isFirstPath`: nothing has ever come from the peer on another. */
  race(nowMs: number, isFirstPath: boolean): Outgoing[] {
    if (isFirstPath) this.test(nowMs);
    if (this.#state !== "testing" || this.#race !== null || (!isFirstPath && this.#stream.answered === 0)) return [];
    this.#stream.forgetPings();
    this.#activeMs = nowMs;
    if (isFirstPath) {
      this.#rounds = 1;
      this.#roundMs = nowMs;
      this.#udpPings = [];
    }
    this.#race = { isFirstPath };
    return [...this.#pingUdp(this.#rounds, BURST), this.#stream.ping(this.#nextNumber(), nowMs)];
  }

  /** The peer may be reached there by UDP. */
  heardOf(place: SocketAddress): void {
    if (place.port === 0 || isNowhere(place) || isStreamAddress(place.address)) return;
    const known = this.#udp.find((one) => isSameRemote(one.place, place)) ?? { place, answeredRound: 0, streak: 0 };
    this.#udp = [...this.#udp.filter((one) => one !== known), known].slice(-UDP_PLACES_MAX);
  }

  /** Call this once a second. */
  tick(nowMs: number, round: Round): Outgoing[] {
    if (this.isOver || nowMs - this.#roundMs < ROUND_MIN_MS) return [];
    if (round.isBusy) this.#activeMs = nowMs;
    this.#judge(nowMs);
    const isReturning = this.#udp.some(({ streak, answeredRound }) => streak > 0 && answeredRound === this.#rounds);
    const isUndecided = (isReturning && !this.isUdpNarrow) || (this.#state === "tcp" && this.#stream.unanswered(nowMs) > 0);
    if (!isUndecided && nowMs - this.#activeMs >= QUIET_MS && nowMs - this.#roundMs < QUIET_MS) return [];
    const isBurst = this.#state === "testing" && this.#rounds > 0 && !this.isUdpNarrow;
    const pings = this.#pingUdp(this.#rounds + 1, isBurst ? BURST : 1);
    if (this.needsStream(round)) pings.push(this.#stream.ping(this.#nextNumber(), nowMs));
    this.#rounds++;
    this.#roundMs = nowMs;
    return pings;
  }

  #pingUdp(round: number, count: number): Outgoing[] {
    const pings = this.#udp.flatMap((target) => Array.from({ length: count }, () => ({ number: this.#nextNumber(), round, target })));
    this.#udpPings = [...this.#udpPings.filter((ping) => ping.round > round - ROUNDS_KEPT), ...pings];
    return pings.map(({ number, target }) => ({ to: "peer", place: target.place, note: { kind: "ping", number } }));
  }

  #nextNumber(): number {
    this.#number = (this.#number + 1) % 2 ** 32;
    return this.#number;
  }

  get #roundsToLose(): number {
    return this.#udp.length === 0 || this.isUdpNarrow ? 1 : LOST_ROUNDS;
  }

  /** Evaluates the last round. */
  #judge(nowMs: number): void {
    if (this.#state === "tcp") {
      if (this.#stream.unanswered(nowMs) < STREAM_LOST) return;
      this.#state = "over";
      this.test(nowMs);
    } else if (this.#race !== null && this.#stream.answered > 0 && this.#rounds >= this.#roundsToLose) {
      const isRelapse = nowMs - this.#returnedMs < RECOVERED_MS;
      this.#proofPings = isRelapse ? Math.min(2 * this.#proofPings, PROOF.mostPings) : PROOF.firstPings;
      this.#returnedMs = Number.NEGATIVE_INFINITY;
      this.#state = "tcp";
    }
  }

  answered(number: number, nowMs: number): void {
    if (this.isOver) return;
    if (this.#stream.takeAnswer(number, nowMs)) {
      if (this.#race?.isFirstPath) this.#state = "tcp";
      return;
    }
    const ping = this.#udpPings.find((one) => one.number === number);
    if (ping === undefined) return;
    const { round, target } = ping;
    const needsProof = this.#state === "tcp" && !this.isTentative;
    target.streak = round === target.answeredRound + 1 ? target.streak + 1 : 1;
    target.answeredRound = round;
    this.#udpHeardRound = Math.max(this.#udpHeardRound, round);
    if (this.isUdpNarrow) {
      this.udpPlace = target.place;
      return;
    }
    if (needsProof && target.streak < this.#proofPings) return;
    if (needsProof) this.#returnedMs = nowMs;
    this.#state = "over";
    this.udpPlace = target.place;
  }
}
