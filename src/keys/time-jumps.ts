// Notices that this host may be a virtual machine that was reverted to a memory snapshot. It would count its packets again from there, and
// reuse their nonces.
//
// The snapshot includes the kernel's clocks, so the wall clock only jumps when NTP corrects it. The hardware clock (RTC) of QEMU follows
// the hypervisor's, and jumps at once.
import type { Clock } from "../base/clock.ts";

/** NTP corrects less than 128 ms of a running host in one step. */
const WALL_JUMP_MS = 1000;
/** The RTC counts whole seconds, and a reading may take up to READING_MAX_MS. */
const RTC_JUMP_MS = 3000;
const READING_MAX_MS = 500;

/** Returns the RTC's time in milliseconds. Null: the host has none, or it can't be read. */
export type ReadRtc = () => Promise<number | null>;

export class TimeJumps {
  readonly #clock: Clock;
  readonly #readRtc: ReadRtc | undefined;
  /** What each clock showed when the monotonic clock was 0. */
  #wallOriginMs: number;
  #rtcOriginMs: number | null = null;
  #lastRtcMs: number | null = null;

  constructor(clock: Clock, readRtc: ReadRtc | undefined) {
    this.#clock = clock;
    this.#readRtc = readRtc;
    this.#wallOriginMs = wallOriginMs(clock);
  }

  /** The last good reading of the RTC. Null: there was none. */
  get lastRtcMs(): number | null {
    return this.#lastRtcMs;
  }

  /** Reports whether the wall clock has jumped since the last call. */
  inWallClock(): boolean {
    const before = this.#wallOriginMs;
    this.#wallOriginMs = wallOriginMs(this.#clock);
    return Math.abs(this.#wallOriginMs - before) >= WALL_JUMP_MS;
  }

  /** Reports whether the RTC has jumped since its last good reading. */
  async inRtc(): Promise<boolean> {
    const startMs = this.#clock.monotonicMs();
    const rtcMs = (await this.#readRtc?.()) ?? null;
    if (rtcMs === null || this.#clock.monotonicMs() - startMs > READING_MAX_MS) return false;
    const before = this.#rtcOriginMs;
    this.#lastRtcMs = rtcMs;
    this.#rtcOriginMs = rtcMs - startMs;
    return before !== null && Math.abs(this.#rtcOriginMs - before) >= RTC_JUMP_MS;
  }
}

const wallOriginMs = (clock: Clock): number => Date.parse(clock.nowIso()) - clock.monotonicMs();
