// Do more workers forward more? Pairs of sandboxes on one bridge network talk by TCP at the same time, as many pairs as the daemon has
// workers. Each pair also needs processors for its two programs, so this needs a machine with four cores at least.
import { availableParallelism } from "node:os";
import { sum } from "./statistics.ts";
import { throughput } from "./tcp.ts";
import { lab, namespace, type Subject, startDaemon, weft } from "./topology.ts";

const PROCESSORS = availableParallelism();
const COUNTS = [1, 2, 4, 8].filter((count) => 2 * count <= PROCESSORS);
/** Why nothing can be measured; null: it can. */
export const unable = COUNTS.length > 1 ? null : `${PROCESSORS} processors can't tell whether more workers forward more: it takes four`;

const titleOf = (count: number) => `${count} worker${count === 1 ? "" : "s"}`;
export const subjects = unable === null ? COUNTS.map(titleOf) : [];

export const metrics = {
  gbps: { title: "TCP of all pairs together", unit: "Gbit/s", digits: 2 },
  secondsPerGb: { title: "CPU time per GB, the daemon", unit: "s", digits: 3 },
};

const prepared = new Map<string, Promise<Subject[]>>();

/** Starts a daemon with this many workers and pairs of sandboxes. */
async function prepare(count: number) {
  const host = `scale${count}`;
  await namespace(host);
  const daemon = await startDaemon(host, null, ["--set", `datapath.workers=${count}`]);
  await weft(host, ["network", "create", "--subnet", "10.233.0.0/24", "scale"]);
  const pairs: Subject[] = [];
  for (let pair = 0; pair < count; pair++) {
    const names = ["c", "s"].map((side) => `${host}${side}${pair}`);
    const address = `10.233.0.${100 + pair}`;
    for (const [i, name] of names.entries()) {
      await namespace(name);
      const attach = i === 0 ? "scale" : `scale,ip=${address}`;
      await weft(host, ["sandbox", "create", "--netns", lab.namespacePath(name), "--network", attach, name]);
    }
    const [client = "", server = ""] = names.map((name) => lab.namespacePath(name));
    pairs.push({ key: host, title: titleOf(count), client, server, address, daemons: [daemon] });
  }
  return pairs;
}

export async function measure(subject: string, { seconds }: { seconds: number }): Promise<Record<keyof typeof metrics, number>> {
  const count = Number.parseInt(subject, 10);
  const pairs = prepared.get(subject) ?? prepare(count);
  prepared.set(subject, pairs);
  const results = await Promise.all((await pairs).map((pair) => throughput(pair, 1, seconds)));
  const gbps = sum(results.map((one) => one.gbps));
  // Each pair measured the whole daemon, while all of them were sending.
  return { gbps, secondsPerGb: Math.max(...results.map((one) => (one.daemonSecondsPerGb * one.gbps) / gbps)) };
}
