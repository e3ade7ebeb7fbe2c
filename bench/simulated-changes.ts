// Makes changes in a simulated cluster, and prints as JSON what each costs the manager above idle. A change is counted until each follower
// has had its next heartbeat, because a manager may leave work for then. One round of heartbeats of the idle cluster is subtracted. That is
// exact for messages and bytes. The CPU time of thousands of heartbeats varies by more than a cheap change costs, so the time before
// them is printed too.
//
//   node --expose-gc simulated-changes.ts HOSTS
import { SimulatedCluster, type Use } from "./simulated-cluster.ts";
import { median } from "./statistics.ts";

/** A manager gathers changes for less than this virtual time, and heartbeats are further apart. */
const AT_ONCE_MS = 1000;
/** The first runs of a change are slower, because V8 hasn't compiled its code yet. */
const WARMING = 3;
const TIMES = 9;

const cluster = await SimulatedCluster.start(Number(process.argv[2]));

/** Returns what the manager uses for the work. */
async function useOf(work: () => Promise<unknown>): Promise<Use> {
  const before = cluster.used();
  await work();
  const { ms, messages, bytes } = cluster.used();
  return { ms: ms - before.ms, messages: messages - before.messages, bytes: bytes - before.bytes };
}

/** Makes a change several times, and returns the medians. */
async function figuresOf(key: string, change: (n: number) => Promise<unknown>) {
  globalThis.gc?.();
  const samples: { atOnce: Use; next: Use; idle: Use }[] = [];
  for (let n = 0; n < WARMING + TIMES; n++) {
    const atOnce = await useOf(() => change(n).then(() => cluster.pass(AT_ONCE_MS)));
    const next = await useOf(() => cluster.beat());
    // The idle round comes afterwards, so that it has the same followers.
    const idle = await useOf(() => cluster.beat());
    if (n >= WARMING) samples.push({ atOnce, next, idle });
  }
  const aboveIdle = (what: keyof Use) => median(samples.map(({ atOnce, next, idle }) => atOnce[what] + next[what] - idle[what]));
  return {
    [`${key}AtOnceMs`]: median(samples.map(({ atOnce }) => atOnce.ms)),
    [`${key}Ms`]: aboveIdle("ms"),
    [`${key}Messages`]: aboveIdle("messages"),
    [`${key}Kb`]: aboveIdle("bytes") / 1000,
  };
}

const beats = [];
for (let n = 0; n < WARMING + TIMES; n++) beats.push((await useOf(() => cluster.beat())).ms);
const figures = {
  beatMs: median(beats.slice(WARMING)),
  ...(await figuresOf("label", (n) => cluster.label(`${n}`))),
  ...(await figuresOf("sandbox", () => cluster.createSandbox())),
  // Joins come last, because they change the size.
  ...(await figuresOf("join", () => cluster.join())),
};
console.log(JSON.stringify(figures));
