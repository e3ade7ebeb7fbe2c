// Finds the longest packet that one path carries, with padded probes on that path (RFC 8899). Pure state, like paths.ts. All sizes are
// those of the networks' packets, without the tunnel's headers.
//
//   unknown     a small probe in each round. 0.7.0 never answers it, and so never gets a padded one
//   confirmed   a probe of the size in use in each round. On a narrow path, also the larger sizes now and then
//   in doubt    small probes are answered, and those of the size in use aren't. Bursts of both follow, with all smaller sizes
//
// Each small probe follows a padded one. So a slow path causes no verdict, and no timer is needed. Random loss hits both kinds alike, and
// the answer to any padded one ends the doubt. A full queue prefers small packets, but then the peer still receives large ones of the
// networks, and says so in its answers.
import { backOff } from "../../base/backoff.ts";

/** The size of a probe without padding. */
export const SMALL = 0;
/** Linux uses no path MTU below 552 bytes, and Weft's own stack none below this. */
export const SIZE_MIN = 576;

/** The size in use is lost after so many small probes were answered without it. Chance does that in less than one of 4,096 doubts. */
const VERDICT_ANSWERS = 12;
const BURST = 6;
/** After so many rounds without any answer, probes aren't padded. After the second number, the result no longer counts. */
const SILENT_ROUNDS = 3;
const GONE_ROUNDS = 20;
const RAISE_EVERY_MS = 10_000;
/** The first try of larger sizes waits twice as long each time that they fail again soon. */
const RAISE_LAST_MS = 320_000;
const RELAPSE_MS = 600_000;
/** A congested link answers late. */
const ROUNDS_KEPT = 8;

export interface SizeRange {
  /** The longest packet that the networks and links allow. */
  readonly fullBytes: number;
  /** The sizes to fall back to, largest first. The last one is SIZE_MIN. */
  readonly steps: readonly number[];
}

export interface SizedProbe {
  readonly number: number;
  readonly bytes: number;
}

export class MtuSearch {
  /** Null: no size has been lost. */
  limitBytes: number | null = null;
  readonly #nextNumber: () => number;
  readonly #isUpgraded: () => boolean;
  #fullBytes = 0;
  #sent: (SizedProbe & { readonly round: number })[] = [];
  #round = 0;
  /** The last round before an answer; null: there was none. */
  #answeredRound: number | null = null;
  #hasPaddedAnswer = false;
  /** Whether the last probe of the size in use still lacks its answer. */
  #isAwaited = false;
  /** What was answered since the size in use last was. */
  #doubt = { smallAnswers: 0, longestBytes: 0 };
  #raise = { atMs: 0, waitMs: RAISE_EVERY_MS };
  #raisedMs = Number.NEGATIVE_INFINITY;

  /** `isUpgraded`: reports whether the peer is known to read padded probes, even if none has reached it. */
  constructor(nextNumber: () => number, isUpgraded: () => boolean) {
    this.#nextNumber = nextNumber;
    this.#isUpgraded = isUpgraded;
  }

  get sizeBytes(): number {
    return Math.min(this.#fullBytes, this.limitBytes ?? this.#fullBytes);
  }

  get isShrunk(): boolean {
    return this.sizeBytes < this.#fullBytes;
  }

  get #silentRounds(): number {
    return this.#round - (this.#answeredRound ?? Number.NEGATIVE_INFINITY);
  }

  /** Whether the path has answered, and hasn't been silent for long. */
  get hasResult(): boolean {
    return this.#silentRounds < GONE_ROUNDS && (this.#hasPaddedAnswer || this.limitBytes !== null);
  }

  /** Whether several probes were sent, and none was ever answered. */
  get isIgnored(): boolean {
    return this.#answeredRound === null && this.#round > SILENT_ROUNDS;
  }

  /** Whether the next round is needed even without traffic. A connection whose packets are lost soon sends none. */
  get isUndecided(): boolean {
    return this.#isAwaited && this.#silentRounds < SILENT_ROUNDS;
  }

  /** Whether the last round got no answer. */
  get isSilent(): boolean {
    return this.#silentRounds > 0;
  }

  /** The path may have changed, so the next round tries larger sizes. */
  raiseNow(): void {
    this.#raise = { ...this.#raise, atMs: Number.NEGATIVE_INFINITY };
  }

  /** Returns the probes of the next round, in the order in which to send them. */
  round(nowMs: number, range: SizeRange): SizedProbe[] {
    // A link that has changed may explain the limit.
    if (range.fullBytes !== this.#fullBytes) this.raiseNow();
    this.#fullBytes = range.fullBytes;
    const sizes = this.#sizes(nowMs, range);
    const round = ++this.#round;
    const probes = sizes.map((bytes) => ({ number: this.#nextNumber(), bytes, round }));
    this.#sent = [...this.#sent.filter((probe) => probe.round > round - ROUNDS_KEPT), ...probes];
    this.#isAwaited = true;
    return probes;
  }

  #sizes(nowMs: number, { fullBytes, steps }: SizeRange): number[] {
    const { sizeBytes } = this;
    if (this.#silentRounds >= SILENT_ROUNDS) return [SMALL];
    if (this.#doubt.smallAnswers > 0 && !this.isSilent) {
      const burst = Array.from({ length: BURST }, () => [sizeBytes, SMALL]).flat();
      return [...steps.filter((bytes) => bytes < sizeBytes), ...burst];
    }
    if (this.#isAwaited) return [sizeBytes, SMALL];
    if (!this.isShrunk || nowMs < this.#raise.atMs) return [sizeBytes];
    this.#raise = { ...this.#raise, atMs: nowMs + RAISE_EVERY_MS };
    return [fullBytes, ...steps.filter((bytes) => bytes > sizeBytes && bytes < fullBytes), sizeBytes];
  }

  /** `arrivingBytes`: the mean length of the networks' packets that the peer receives. */
  answered(number: number, arrivingBytes: number, nowMs: number): void {
    const probe = this.#sent.find((one) => one.number === number);
    if (probe === undefined) return;
    this.#sent = this.#sent.filter((one) => one !== probe);
    const wasPadding = this.#silentRounds <= SILENT_ROUNDS;
    this.#answeredRound = this.#round;
    this.#hasPaddedAnswer ||= probe.bytes !== SMALL;
    if (probe.bytes >= this.sizeBytes) this.#confirm(probe.bytes, nowMs);
    else if (probe.bytes !== SMALL) this.#doubt.longestBytes = Math.max(this.#doubt.longestBytes, probe.bytes);
    else if (wasPadding && this.#isAwaited && ++this.#doubt.smallAnswers >= VERDICT_ANSWERS) this.#shrink(arrivingBytes, nowMs);
  }

  #confirm(bytes: number, nowMs: number): void {
    this.#endDoubt();
    if (bytes === this.sizeBytes || this.limitBytes === null) return;
    this.limitBytes = bytes >= this.#fullBytes ? null : bytes;
    this.#raisedMs = nowMs;
  }

  #shrink(arrivingBytes: number, nowMs: number): void {
    const bytes = Math.max(this.#doubt.longestBytes, SIZE_MIN);
    this.#endDoubt();
    if (bytes >= this.sizeBytes || arrivingBytes > bytes || !(this.#hasPaddedAnswer || this.#isUpgraded())) return;
    this.limitBytes = bytes;
    this.#sent = [];
    const isRelapse = nowMs - this.#raisedMs < RELAPSE_MS;
    const waitMs = isRelapse ? backOff(this.#raise.waitMs, RAISE_LAST_MS) : RAISE_EVERY_MS;
    this.#raise = { atMs: nowMs + waitMs, waitMs };
  }

  #endDoubt(): void {
    this.#isAwaited = false;
    this.#doubt = { smallAnswers: 0, longestBytes: 0 };
  }
}
