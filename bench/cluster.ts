// How fast do the hosts of a cluster learn of each other, and what does it cost? An endpoint counts as reached when a connection to its
// name is answered in a sandbox of another host. serf runs on the same hosts in turn with Weft.
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { onPath } from "../scripts/on-path.mjs";
import { ROOT } from "../scripts/steps.mjs";
import { withChurn } from "./churn.ts";
import { createSandbox, type Member, members, NETWORK, nextName, PLACES, reached, removeSandbox, resize, watch } from "./cluster-hosts.ts";
import { processSeconds, residentBytes } from "./cpu.ts";
import { count } from "./port-traffic.ts";
import { SERF_PORT, serfs } from "./serf.ts";
import { median, p99 } from "./statistics.ts";
import { now } from "./time.ts";
import { lab, startDaemon } from "./topology.ts";

const SIZES = { "3 hosts": 3, "10 hosts": 10, "serf, 3 hosts": 3, "serf, 10 hosts": 10 };
// serf isn't installed automatically, because its package starts an agent on the host, on the port of Weft's clusters.
export const subjects = Object.keys(SIZES).filter((subject) => !subject.startsWith("serf") || onPath("serf"));

export const metrics = {
  joinSeconds: { title: "join of a host until its first sandbox is reached", unit: "s", digits: 2 },
  createMs: { title: "sandbox create on a network of the cluster", unit: "ms", digits: 1 },
  reachP50Ms: { title: "after its creation, a sandbox is reached by name: p50", unit: "ms", digits: 1 },
  reachP99Ms: { title: "the same, p99", unit: "ms", digits: 1 },
  churnP50Ms: { title: "the same while 20 come and go a second and a host flaps, p50", unit: "ms", digits: 1 },
  churnP99Ms: { title: "the same, p99", unit: "ms", digits: 1 },
  downSeconds: { title: "a host is killed until all others know", unit: "s", digits: 1 },
  udpBytes: { title: "gossip of an idle member", unit: "bytes/s", digits: 0 },
  tcpBytes: { title: "the same port by TCP", unit: "bytes/s", digits: 0 },
  percentOfCore: { title: "idle daemon, the busiest", unit: "% of a core", digits: 2 },
  residentMb: { title: "memory of a daemon", unit: "MB", digits: 0 },
  endpointsMb: { title: "memory for 10,000 endpoints of another host", unit: "MB", digits: 0 },
  manyResidentMb: { title: "memory of a daemon that has them", unit: "MB", digits: 0 },
};

const SAMPLES = 100;
const KILLS = 3;
/** Full exchanges take place every 30 s. */
const IDLE_MS = 30_000;
/** A newly started daemon compiles its code for some seconds. */
const CALM_MS = 25_000;
const MANY = 10_000;
const SETTLE_MS = 3000;
const PORT = 7946;

const at = (n: number) => members[n % members.length]!;
/** The last host gets killed, and flaps. */
const last = () => at(members.length - 1);

/** Creates sandboxes one at a time on all hosts in turn, and connects to each from the next host. */
export async function reaches(hosts: Member[]): Promise<{ createMs: number; p50: number; p99: number }> {
  const created: number[] = [];
  const found: number[] = [];
  for (let n = 0; n < SAMPLES; n++) {
    const [host, other] = [hosts[n % hosts.length], hosts[(n + 1) % hosts.length]];
    if (!host || !other) break;
    const name = nextName();
    const answer = reached(other, name);
    answer.catch(() => {}); // awaited below
    const started = now();
    await createSandbox(host, name);
    const ready = now();
    created.push(ready - started);
    found.push(Math.max(0, (await answer) - ready));
    await removeSandbox(host, name);
  }
  return { createMs: median(created), p50: median(found), p99: p99(found) };
}

/** Kills the last host's daemon and restarts it. Returns how many seconds passed until all others knew, and the result of `meanwhile`. */
async function kill<T>(meanwhile: (victim: Member) => Promise<T> | T): Promise<[seconds: number, result: T]> {
  const victim = last();
  const down = await watch(victim, "down");
  const started = now();
  process.kill(victim.daemon, "SIGKILL");
  const seconds = ((await down.known) - started) / 1000;
  const result = await meanwhile(victim);
  const back = await watch(victim, "ready");
  victim.daemon = await startDaemon(victim.name, victim.address);
  await back.known;
  return [seconds, result];
}

async function idle(hosts: string[], port: number, daemons: number[]) {
  const sent = await count(hosts, port);
  const before = daemons.map(processSeconds);
  const started = now();
  await wait(IDLE_MS);
  const seconds = (now() - started) / 1000;
  const used = daemons.map((pid, n) => processSeconds(pid) - (before[n] ?? 0));
  const { udp, tcp } = await sent();
  return { udpBytes: udp / seconds / hosts.length, tcpBytes: tcp / seconds / hosts.length, busiest: Math.max(...used) / seconds };
}

const residentMb = (pid: number): number => residentBytes(pid) / 2 ** 20;

/** Publishes endpoints for a host whose daemon isn't running. Returns a worker's memory before and after. */
async function withMany(absent: Member) {
  const worker = at(1);
  const before = residentMb(worker.daemon);
  const { networks } = await worker.client.call("network", "List", {});
  const network = networks.find(({ name }) => name === NETWORK)?.id ?? "";
  const argv = [process.execPath, join(ROOT, "bench/absent.ts"), join(lab.folder, absent.name, "state"), network, String(MANY)];
  await lab.run(absent.name, argv);
  for (let known = 0; known < MANY; await wait(100)) {
    const { node } = await worker.client.call("cluster", "InspectNode", { node: absent.name });
    known = node?.endpoints ?? 0;
  }
  await wait(SETTLE_MS);
  return { before, after: residentMb(worker.daemon) };
}

export async function measure(subject: string): Promise<Record<string, number>> {
  const size = SIZES[subject as keyof typeof SIZES];
  const places = PLACES.slice(0, size).map(({ name }) => name);
  const seconds = [];
  if (subject.startsWith("serf")) {
    const agents = await serfs(size);
    const { udpBytes, tcpBytes } = await idle(places, SERF_PORT, []);
    for (let n = 0; n < KILLS; n++) seconds.push(await agents.kill());
    await agents.end();
    return { downSeconds: median(seconds), udpBytes, tcpBytes };
  }
  const joins = await resize(size);
  await wait(CALM_MS);
  const { udpBytes, tcpBytes, busiest } = await idle(
    places,
    PORT,
    members.map(({ daemon }) => daemon),
  );
  const own = residentMb(at(1).daemon);
  const quiet = await reaches(members);
  const busy = size > 3 ? await withChurn(reaches) : null;
  for (let n = 1; n < KILLS; n++) seconds.push((await kill(() => {}))[0]);
  const [lastSeconds, many] = await kill(withMany);
  seconds.push(lastSeconds);
  return {
    joinSeconds: median(joins),
    createMs: quiet.createMs,
    reachP50Ms: quiet.p50,
    reachP99Ms: quiet.p99,
    ...(busy && { churnP50Ms: busy.p50, churnP99Ms: busy.p99 }),
    downSeconds: median(seconds),
    udpBytes,
    tcpBytes,
    percentOfCore: busiest * 100,
    residentMb: own,
    endpointsMb: many.after - many.before,
    manyResidentMb: many.after,
  };
}
