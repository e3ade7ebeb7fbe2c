// How many hosts are taken for dead although they live, while some of them are slow? In a cluster of ten, three daemons stand still again
// and again for up to 16 seconds. Others rightly report them in the longer breaks. What they make of the others when they wake is the
// question: all of these seem to have been silent. serf's agents stand still at the same times.
import { setTimeout as wait } from "node:timers/promises";
import { onPath } from "../scripts/on-path.mjs";
import { members, PLACES, resize } from "./cluster-hosts.ts";
import { serfs } from "./serf.ts";
import { now } from "./time.ts";

export const subjects = ["10 hosts", ...(onPath("serf") ? ["serf, 10 hosts"] : [])];

export const metrics = {
  healthy: { title: "reports that a host which never stood still is dead", unit: "", digits: 0 },
  slow: { title: "the same of hosts that did, and go on", unit: "", digits: 0 },
};

const SLOW = 3;
const LASTS_MS = 60_000;
const PAUSE_MS = [2000, 16_000] as const;
const BREAK_MS = [500, 3000] as const;
/** By then, all suspicions from the end of the run have been decided. */
const SETTLE_MS = 10_000;
const SEED = 7;

/** mulberry32: numbers from 0 to 1, the same for each subject and round. */
function random(seed: number) {
  let state = seed;
  return () => {
    state = (state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  };
}

/** Repeatedly stops a process for a while. */
async function slowDown(pid: number, seed: number) {
  const next = random(seed);
  const between = ([least, most]: readonly [number, number]) => least + next() * (most - least);
  for (const end = now() + LASTS_MS; now() < end;) {
    await wait(between(BREAK_MS));
    process.kill(pid, "SIGSTOP");
    await wait(between(PAUSE_MS)).finally(() => process.kill(pid, "SIGCONT"));
  }
}

/** Slows down the last hosts. `reports` receives the name of each host that another host declares dead. */
async function count(pids: number[], reports: string[]) {
  await wait(SETTLE_MS);
  reports.length = 0;
  await Promise.all(pids.slice(-SLOW).map((pid, n) => slowDown(pid, SEED + n)));
  await wait(SETTLE_MS);
  const slow = new Set(PLACES.slice(pids.length - SLOW, pids.length).map(({ name }) => name));
  const ofSlow = reports.filter((name) => slow.has(name)).length;
  return { healthy: reports.length - ofSlow, slow: ofSlow };
}

export async function measure(subject: string): Promise<Record<string, number>> {
  const reports: string[] = [];
  if (subject.startsWith("serf")) {
    const agents = await serfs(PLACES.length);
    agents.onFailed((name) => reports.push(name));
    return await count(agents.pids, reports).finally(() => agents.end());
  }
  await resize(PLACES.length);
  const over = new AbortController();
  const watching = members.map(async ({ client }) => {
    for await (const { events } of client.stream("event", "Watch", { filters: ["type=node", "event=down"] }, over.signal)) {
      for (const { attributes } of events) reports.push(attributes.name ?? "");
    }
  });
  try {
    return await count(
      members.map(({ daemon }) => daemon),
      reports,
    );
  } finally {
    over.abort();
    await Promise.allSettled(watching);
    await resize(0);
  }
}
