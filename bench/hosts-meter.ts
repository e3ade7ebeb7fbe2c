// Measures what a change costs a cluster: the CPU time of its daemons and the bytes that its hosts send, less what they use anyway.
// It only reads /proc, because a call to each daemon would cost more than some of the changes.
//
// Idle hosts don't work evenly: about ten times a minute, each audits something or opens a TLS connection, which costs more than most
// changes. The machine's speed drifts too. So a change is made many times, each next to an idle span of the same length, and each
// host's median difference counts. The mean is also reported. It includes rare costs, such as compiling code that has become hot, and all
// of the noise.
import { readFileSync } from "node:fs";
import { setTimeout as wait } from "node:timers/promises";
import { StepError } from "../scripts/steps.mjs";
import { newsMs } from "../src/cluster/protocol.ts";
import { processSeconds } from "./cpu.ts";
import { median, sum } from "./statistics.ts";

export type Hosts = { daemon: number }[];

/** What each host has used so far. */
export interface Reading {
  atMs: number;
  cpuSeconds: number[];
  bytes: number[];
}

/** The cost of one change, for all hosts together. */
export interface Cost {
  cpuSeconds: number;
  meanCpuSeconds: number;
  bytes: number;
}

const LOOK_MS = 250;
/** By then, hosts have written their copies of the rows, and new sandboxes have announced their addresses for the last time. */
const DONE_MS = 2500;
/** Hosts that joined together do their periodic work together. Uneven pauses keep that from always falling into the same span. */
const PAUSE_MS_MAX = 2000;
const START_MS = 5000;
const CALM_MS = 300_000;
/** A daemon that takes more of a core than this is still working. */
const IDLE_CORES_MAX = 0.02;

/** Returns the bytes that a process's host has sent on the link. */
function sentBytes(pid: number) {
  const [, counters = ""] = /^\s*eth0:(.*)$/m.exec(readFileSync(`/proc/${pid}/net/dev`, "utf8")) ?? [];
  return Number(counters.trim().split(/\s+/)[8]);
}

export const read = (hosts: Hosts): Reading => ({
  atMs: performance.now(),
  cpuSeconds: hosts.map(({ daemon }) => processSeconds(daemon)),
  bytes: hosts.map(({ daemon }) => sentBytes(daemon)),
});

/** Returns what each host has used between two readings. */
export const used = (from: Reading, to: Reading, what: "cpuSeconds" | "bytes"): number[] =>
  to[what].map((value, host) => value - (from[what][host] ?? 0));

/** Returns how many cores the daemons use in the next `ms`. */
export async function coresWithin(hosts: Hosts, ms: number): Promise<number> {
  const from = read(hosts);
  await wait(ms);
  const to = read(hosts);
  return (1000 * sum(used(from, to, "cpuSeconds"))) / (to.atMs - from.atMs);
}

/** Waits until the daemons use at most `limit` cores for `ms`, and returns their use. */
async function below(hosts: Hosts, limit: number, ms: number) {
  for (const deadline = Date.now() + CALM_MS; Date.now() < deadline;) {
    const cores = await coresWithin(hosts, ms);
    if (cores <= limit) return cores;
  }
  throw new StepError(`the daemons are still busy ${CALM_MS / 1000} s after a change`);
}

export class Meter {
  readonly #hosts: Hosts;
  readonly #calmCores: number;
  readonly #spreadMs: number;

  /**
   * @param calmCores above which they are still busy with a change
   * @param spreadMs within which news reaches all hosts
   */
  constructor(hosts: Hosts, calmCores: number, spreadMs: number) {
    this.#hosts = hosts;
    this.#calmCores = calmCores;
    this.#spreadMs = spreadMs;
  }

  /** Waits until the hosts have finished their earlier work, and have collected its garbage. */
  static async start(hosts: Hosts): Promise<Meter> {
    let cores = 0;
    for (let times = 0; times < 3; times++) cores = await below(hosts, IDLE_CORES_MAX * hosts.length, START_MS);
    return new Meter(hosts, 1.5 * cores + 0.05, Math.max(newsMs(hosts.length), DONE_MS));
  }

  /**
   * Resolves when the hosts have done all that follows from the last change.
   * @param isNews as for `cost`
   */
  async settle(isNews = true): Promise<void> {
    await wait(isNews ? this.#spreadMs : DONE_MS);
    await below(this.#hosts, this.#calmCores, LOOK_MS);
  }

  /** Returns the readings at both ends of an idle span. */
  async #rest(ms: number): Promise<[Reading, Reading]> {
    const from = read(this.#hosts);
    await wait(ms);
    return [from, read(this.#hosts)];
  }

  /** Makes a change `times` times. `undo` isn't measured. `isNews`: the manager doesn't send the change immediately. */
  async cost(
    times: number,
    change: (n: number) => Promise<unknown>,
    { undo, isNews = false }: { undo?: (n: number) => Promise<unknown>; isNews?: boolean } = {},
  ): Promise<Cost> {
    /** For each time, what each host has used above idle. */
    const above: Record<"cpuSeconds" | "bytes", number[][]> = { cpuSeconds: [], bytes: [] };
    let spanMs = 0;
    for (let n = 0; n < times; n++) {
      await wait(Math.random() * PAUSE_MS_MAX);
      // In a fixed order, periodic work can fall into the same span for many times in a row, in spite of the pauses.
      const earlier = n > 0 && Math.random() < 0.5 ? await this.#rest(spanMs) : null;
      const from = read(this.#hosts);
      await change(n);
      await this.settle(isNews);
      const changed = read(this.#hosts);
      spanMs = changed.atMs - from.atMs;
      const [resting, rested] = earlier ?? (await this.#rest(spanMs));
      const scale = spanMs / (rested.atMs - resting.atMs);
      for (const what of ["cpuSeconds", "bytes"] as const) {
        const idle = used(resting, rested, what);
        above[what].push(used(from, changed, what).map((value, host) => value - scale * (idle[host] ?? 0)));
      }
      if (undo === undefined) continue;
      await undo(n);
      await this.settle(false);
    }
    const typical = (all: number[][]) => sum(this.#hosts.map((_, host) => median(all.map((one) => one[host] ?? 0))));
    return { cpuSeconds: typical(above.cpuSeconds), meanCpuSeconds: sum(above.cpuSeconds.flat()) / times, bytes: typical(above.bytes) };
  }
}
