// A service sleeps on hosts b and c of a cluster, and clients on all hosts call it.
import { expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import { answersLike, call, fallenAsleep, membersOf, startMember } from "../support/sleep/sleepers.ts";
import { clusterForFile } from "../support/topologies/cluster-hosts.ts";

const NAMES = ["wiki-b", "wiki-c"] as const;
const VIP = "10.83.0.100";

const cluster = clusterForFile(3, async ({ daemons }) => {
  const [a] = daemons;
  await a!.must("network", "create", "-d", "overlay", "--subnet", "10.83.0.0/24", "shop");
  await a!.must("service", "create", "--network", `shop,ip=${VIP}`, "wiki");
  for (const [at, daemon] of daemons.entries()) {
    await eventually("it has the service", async () => (await daemon.must("service", "ls")).includes("wiki"));
    await daemon.must("sandbox", "create", "--network", "shop", `reader-${at}`);
    if (at > 0) await startMember(daemon, "wiki", NAMES[at - 1]!, 0.3);
  }
  await a!.must("service", "update", "--sleep", "1s", "wiki");
});

const starts = async (): Promise<number> =>
  (await Promise.all(NAMES.map((name, at) => cluster.daemons[at + 1]!.must("logs", name)))).join().match(/listening/g)!.length;

it("wakes one member once for clients on three hosts at the same time", async () => {
  const { daemons } = cluster;
  const readers = await Promise.all(daemons.map((daemon, at) => daemon.enter(`reader-${at}`)));
  for (const [at, name] of NAMES.entries()) await fallenAsleep(daemons[at + 1]!, name);
  // On a busy machine, the member might otherwise fall asleep again between two clients.
  await daemons[0]!.must("service", "update", "--sleep", "1h", "wiki");
  const sleepers = NAMES.map((Name) => ({ Name, State: "asleep", Sleep: expect.stringMatching(/^asleep for/) }));
  for (const daemon of daemons) await expect.poll(() => membersOf(daemon, "wiki")).toMatchObject(sleepers);
  const answers = await Promise.all(readers.map((reader, at) => call(reader, VIP, at === 0 ? "udp" : "tcp", 30)));
  for (const some of answers) expect(some).toEqual(answersLike(answers[0]!, 30));
  expect(await starts()).toBe(3);
  for (const daemon of daemons) await daemon.law();
});
