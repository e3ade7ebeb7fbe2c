// Measures what a change costs a cluster: the processor time of its daemons and the bytes that its hosts send, less what they use anyway.
// It only reads /proc, because a call to each daemon would cost more than some of the changes.
//
// Idle hosts don't work evenly. Once a minute, each publishes all its endpoints again and tests the ports of others, and hosts that have
// joined together do so together. That costs more than most changes. So the meter records an idle minute, and subtracts from a change what
// the hosts have used in the same seconds of that minute.
import { readFileSync } from "node:fs";
import { setTimeout as wait } from "node:timers/promises";
import { StepError } from "../scripts/steps.mjs";
import { processSeconds } from "./cpu.mjs";

/** @typedef {{ daemon: number }[]} Hosts */
/** @typedef {{ atMs: number, cpuSeconds: number, bytes: number }} Reading what some hosts have used together so far */
/** @typedef {{ from: Reading, to: Reading, times: number }} Span in which a change was made `times` times */

/** The manager's heartbeat. What a change leaves for the next one belongs to its cost. */
const BEAT_MS = 5000;
const MINUTE_MS = 60_000;
const LOOK_MS = 250;
/** A change is repeated for this long, so that the noise of the idle daemons is divided by many changes. */
const REPEAT_MS = 4000;
const CALM_MS = 300_000;
/** A daemon that takes more of a core than this is still working. */
const IDLE_CORES_MAX = 0.02;

/** Returns the bytes that a process's host has sent on the link. @param {number} pid */
function sentBytes(pid) {
  const [, counters = ""] = /^\s*eth0:(.*)$/m.exec(readFileSync(`/proc/${pid}/net/dev`, "utf8")) ?? [];
  return Number(counters.trim().split(/\s+/)[8]);
}

/** @param {Hosts} hosts @returns {Reading} */
export const read = (hosts) => ({
  atMs: performance.now(),
  cpuSeconds: hosts.reduce((sum, { daemon }) => sum + processSeconds(daemon), 0),
  bytes: hosts.reduce((sum, { daemon }) => sum + sentBytes(daemon), 0),
});

/** @param {Reading} from @param {Reading} to */
const coresBetween = (from, to) => (1000 * (to.cpuSeconds - from.cpuSeconds)) / (to.atMs - from.atMs);

/** Returns how many cores the daemons use in the next `ms`. @param {Hosts} hosts @param {number} ms */
export async function coresWithin(hosts, ms) {
  const from = read(hosts);
  await wait(ms);
  return coresBetween(from, read(hosts));
}

/**
 * Waits until the daemons use at most `limit` cores for `ms`, and returns their use.
 * @param {Hosts} hosts @param {number} limit @param {number} ms
 */
async function below(hosts, limit, ms) {
  for (const deadline = Date.now() + CALM_MS; Date.now() < deadline; ) {
    const cores = await coresWithin(hosts, ms);
    if (cores <= limit) return cores;
  }
  throw new StepError(`the daemons are still busy ${CALM_MS / 1000} s after a change`);
}

export class Meter {
  #hosts;
  #calmCores;
  /** Readings throughout the idle minute. @type {Reading[]} */
  #idle = [];

  /** @param {Hosts} hosts @param {number} calmCores above which they are still busy with a change */
  constructor(hosts, calmCores) {
    this.#hosts = hosts;
    this.#calmCores = calmCores;
  }

  /** Waits until the hosts have finished their earlier work, and have collected its garbage. @param {Hosts} hosts */
  static async start(hosts) {
    let cores = 0;
    for (let beats = 0; beats < 3; beats++) cores = await below(hosts, IDLE_CORES_MAX * hosts.length, BEAT_MS);
    return new Meter(hosts, 1.5 * cores + 0.05);
  }

  /** Resolves when the hosts have done all that follows from the last change. */
  async settle() {
    await wait(BEAT_MS);
    await below(this.#hosts, this.#calmCores, LOOK_MS);
  }

  /**
   * Makes a change up to `timesMax` times. Each waits until the hosts are calm, because busy hosts would handle several in one pass.
   * @param {number} timesMax @param {(n: number) => Promise<unknown>} change @returns {Promise<Span>}
   */
  async span(timesMax, change) {
    const from = read(this.#hosts);
    let times = 0;
    for (; times < timesMax && performance.now() < from.atMs + REPEAT_MS; times++) {
      await change(times);
      await below(this.#hosts, this.#calmCores, LOOK_MS);
    }
    await this.settle();
    return { from, to: read(this.#hosts), times };
  }

  /** Records a minute without changes, and returns how many cores the daemons use in it. */
  async recordIdle() {
    const first = read(this.#hosts);
    let last = first;
    this.#idle = [first];
    while (last.atMs < first.atMs + MINUTE_MS) {
      await wait(LOOK_MS);
      last = read(this.#hosts);
      this.#idle.push(last);
    }
    return coresBetween(first, last);
  }

  /** Returns what one change of the span has cost above idle. The idle minute must be recorded. @param {Span} span */
  costOf({ from, to, times }) {
    const aboveIdle = (/** @type {"cpuSeconds" | "bytes"} */ what) =>
      (to[what] - from[what] - (this.#idleUntil(to.atMs, what) - this.#idleUntil(from.atMs, what))) / times;
    return { cpuSeconds: aboveIdle("cpuSeconds"), bytes: aboveIdle("bytes") };
  }

  /**
   * Returns what a counter would show at a time if all minutes were the idle one.
   * @param {number} atMs @param {"cpuSeconds" | "bytes"} what
   */
  #idleUntil(atMs, what) {
    const [first, last] = /** @type {[Reading, Reading]} */ ([this.#idle[0], this.#idle.at(-1)]);
    const minutes = Math.floor((atMs - first.atMs) / MINUTE_MS);
    const within = this.#idle.find((reading) => reading.atMs >= atMs - minutes * MINUTE_MS) ?? last;
    return minutes * (last[what] - first[what]) + within[what];
  }
}
