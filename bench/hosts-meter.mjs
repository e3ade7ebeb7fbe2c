// Measures what a change costs a cluster: the processor time of its daemons and the bytes that its hosts send, less what they use anyway.
// It only reads /proc, because a call to each daemon would cost more than some of the changes.
import { readFileSync } from "node:fs";
import { setTimeout as wait } from "node:timers/promises";
import { StepError } from "../scripts/steps.mjs";
import { processSeconds } from "./cpu.mjs";

/** @typedef {{ daemon: number }[]} Hosts */
/** @typedef {{ seconds: number, cpuSeconds: number, bytes: number }} Use */

/** The manager's heartbeat. What a change leaves for the next one belongs to its cost. */
const BEAT_MS = 5000;
const LOOK_MS = 250;
/** A change is repeated for this long, so that the noise of the idle daemons is divided by many changes. */
const REPEAT_MS = 4000;
const CALM_MS = 300_000;
/** The idle figures are the mean of this many heartbeats. */
const IDLE_BEATS = 3;
const IDLE_BEATS_MAX = 12;
/** A daemon that takes more of a core than this is still working, however evenly it does so. */
const IDLE_CORES_MAX = 0.03;

/** Returns the bytes that a process's host has sent on the link. @param {number} pid */
function sentBytes(pid) {
  const [, counters = ""] = /^\s*eth0:(.*)$/m.exec(readFileSync(`/proc/${pid}/net/dev`, "utf8")) ?? [];
  return Number(counters.trim().split(/\s+/)[8]);
}

/** @param {number[]} values */
const sum = (values) => values.reduce((total, value) => total + value, 0);

/** Returns a function that returns what the hosts have used together since this call. @param {Hosts} hosts @returns {() => Use} */
export function meter(hosts) {
  const read = () => ({
    seconds: performance.now() / 1000,
    cpuSeconds: sum(hosts.map(({ daemon }) => processSeconds(daemon))),
    bytes: sum(hosts.map(({ daemon }) => sentBytes(daemon))),
  });
  const before = read();
  return () => {
    const { seconds, cpuSeconds, bytes } = read();
    return { seconds: seconds - before.seconds, cpuSeconds: cpuSeconds - before.cpuSeconds, bytes: bytes - before.bytes };
  };
}

/** Returns what the hosts use in the next `ms`. @param {Hosts} hosts @param {number} ms */
export async function useWithin(hosts, ms) {
  const used = meter(hosts);
  await wait(ms);
  return used();
}

/** @param {Use} use */
export const coresOf = ({ cpuSeconds, seconds }) => cpuSeconds / seconds;

/**
 * Returns what the hosts use when nothing changes. Daemons collect garbage for a while after work, and that would make all changes look
 * cheaper. So it waits for up to a minute until several heartbeats in a row cost about the same.
 * @param {Hosts} hosts @returns {Promise<Use>}
 */
export async function idleUse(hosts) {
  /** @type {Use[]} */
  let last = [];
  for (let beats = 1; beats <= IDLE_BEATS_MAX; beats++) {
    last = [...last, await useWithin(hosts, BEAT_MS)].slice(-IDLE_BEATS);
    const [least, most] = [Math.min(...last.map(coresOf)), Math.max(...last.map(coresOf))];
    if (beats >= IDLE_BEATS && most < 1.25 * least + 0.005 && most < IDLE_CORES_MAX * hosts.length) break;
  }
  const total = (/** @type {keyof Use} */ key) => sum(last.map((use) => use[key]));
  return { seconds: total("seconds"), cpuSeconds: total("cpuSeconds"), bytes: total("bytes") };
}

/** Resolves when the hosts use little more than idle ones. @param {Hosts} hosts @param {Use} idle */
async function calm(hosts, idle) {
  const deadline = Date.now() + CALM_MS;
  while (coresOf(await useWithin(hosts, LOOK_MS)) > 1.5 * coresOf(idle) + 0.05) {
    if (Date.now() > deadline) throw new StepError(`the daemons are still busy ${CALM_MS / 1000} s after a change`);
  }
}

/** Resolves when the hosts have done all that follows from the last change. @param {Hosts} hosts @param {Use} idle */
export async function settle(hosts, idle) {
  await wait(BEAT_MS);
  await calm(hosts, idle);
}

/**
 * Makes a change up to `timesMax` times, and returns what one costs above idle. Each waits until the hosts are calm, because busy hosts
 * would handle several changes in one pass.
 * @param {Hosts} hosts @param {Use} idle @param {number} timesMax @param {(n: number) => Promise<unknown>} change
 */
export async function costOf(hosts, idle, timesMax, change) {
  const used = meter(hosts);
  let times = 0;
  for (const deadline = Date.now() + REPEAT_MS; times < timesMax && Date.now() < deadline; times++) {
    await change(times);
    await calm(hosts, idle);
  }
  await settle(hosts, idle);
  const { seconds, cpuSeconds, bytes } = used();
  const share = seconds / idle.seconds;
  return { times, cpuSeconds: (cpuSeconds - share * idle.cpuSeconds) / times, bytes: (bytes - share * idle.bytes) / times };
}
