// A second manager stands by with a whole copy, takes over from the first one when that is lost, and gives the cluster nothing less than it had.
import { describe, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { addressOf, clusterForFile, deafen } from "../support/topologies/cluster-hosts.ts";

let [a, b, c]: Daemon[] = [];
const cluster = clusterForFile(3, ({ daemons }) => {
  [a, b, c] = daemons;
});

/** "a Leader, b Reachable, c " */
const managersBy = async (daemon: Daemon): Promise<string> =>
  (await daemon.json("node", "ls"))
    .map(({ Hostname, ManagerStatus }: Record<string, string>) => `${Hostname} ${ManagerStatus}`.trim())
    .join(", ");

const namesOn = async (daemon: Daemon): Promise<string[]> => (await daemon.json("network", "ls")).map(({ Name }: { Name: string }) => Name);

const statusOf = (daemon: Daemon) => daemon.json("cluster", "status");

async function reaches(daemon: Daemon, from: string, name: string): Promise<void> {
  const { code, stdout, stderr } = await daemon.cli(["sandbox", "exec", from, "--", "ping", "-n", "-c", "1", "-w", "5", name]);
  expect(code, `${from} pings ${name}: ${stdout}${stderr}${daemon.log.slice(-2000)}`).toBe(0);
}

const isReady = (daemon: Daemon, managers: string) =>
  eventually(`the managers are ${managers}`, async () => (await managersBy(daemon)) === managers, 15_000);

describe("a second manager", () => {
  it("stands by after its promotion, and takes commands for the cluster", async () => {
    const promoted = await a!.cli(["node", "promote", "b"]);
    expect(promoted.stderr).toMatch(/two managers.*weft cluster recover/);
    expect(promoted.code).toBe(0);
    await isReady(c!, "a Leader, b Reachable, c");
    await eventually("host b has the managers' secrets", async () => (await statusOf(b!)).Role === "manager", 10_000);
    await b!.must("network", "create", "-d", "overlay", "--ipv6", "shop");
    expect(await namesOn(a!)).toContain("shop");
    expect(await b!.must("cluster", "token", "ls", "-q")).toBe(await a!.must("cluster", "token", "ls", "-q"));
    await b!.must("node", "update", "--label-add", "rack=7", "c");
    expect((await a!.json("node", "inspect", "c"))[0].Spec.Labels).toEqual({ rack: "7" });
    expect((await b!.cli(["cluster", "recover"])).stderr).toMatch(/manager a serves the cluster and answers/);
  });

  it("takes over from the first, while traffic goes on, and the first follows it when it comes back", async () => {
    await Promise.all(cluster.daemons.map((daemon, n) => daemon.must("sandbox", "create", "--network", "shop", `shop${n}`)));
    const pings = c!.cli(["sandbox", "exec", "shop2", "--", "ping", "-n", "-c", "60", "-i", "0.2", "-w", "30", "shop1"]);
    await a!.killWeft();
    const recovered = await b!.cli(["cluster", "recover"]);
    expect(recovered, recovered.stderr).toMatchObject({ code: 0, stderr: expect.stringMatching(/may be missing: networks/) });
    await eventually("host c follows host b", async () => (await statusOf(c!)).Follows === "b", 15_000);
    await b!.must("network", "create", "-d", "overlay", "later");
    await b!.must("sandbox", "create", "--network", "later", "later1");
    await eventually("host c has the network", async () => (await namesOn(c!)).includes("later"));
    await c!.must("sandbox", "create", "--network", "later", "later2");
    await reaches(c!, "later2", "later1");
    // ping sends more while the last reply is late, so its counts may differ although nothing was lost.
    const answered = Array.from((await pings).stdout.matchAll(/icmp_seq=(\d+) ttl/g), ([, number]) => Number(number));
    expect(answered).toEqual(expect.arrayContaining(Array.from({ length: 60 }, (_, at) => at + 1)));

    await a!.start();
    await isReady(a!, "a Reachable, b Leader, c");
    expect(await statusOf(a!)).toMatchObject({ Role: "manager", Follows: "b", State: "following" });
    await eventually("host a has the network", async () => (await namesOn(a!)).includes("later"));
    await a!.must("sandbox", "create", "--network", "later", "later0");
    await reaches(a!, "later0", "later2");
    await reaches(c!, "shop2", "shop0");
    const endpoints = (await b!.json("node", "ls")).map(({ Endpoints }: { Endpoints: number }) => Endpoints);
    expect(endpoints, "all hosts have published what they have").toEqual([2, 2, 2]);
  });

  it("gets the cluster from one that leaves, and is the last that can", async () => {
    await b!.must("sandbox", "rm", "-f", "shop1", "later1");
    await b!.must("cluster", "leave");
    await isReady(c!, "a Leader, c");
    await reaches(c!, "later2", "later0");
    expect((await a!.cli(["node", "demote", "a"])).stderr).toMatch(/last manager/);
    const token = (await a!.must("cluster", "token", "manager", "-q")).trim();
    await b!.must("cluster", "join", "--token", token, addressOf(0));
    await isReady(c!, "a Leader, b Reachable, c");
    const demoted = await a!.cli(["node", "demote", "a"]);
    expect(demoted, demoted.stderr).toMatchObject({ code: 0, stderr: expect.stringMatching(/host a had the cluster's CA key/) });
    await isReady(c!, "a, b Leader, c");
    await eventually("host a is a worker", async () => (await statusOf(a!)).Role === "worker", 10_000);
    expect((await a!.cli(["network", "create", "-d", "overlay", "mine"])).stderr).toMatch(/this host is a worker.*on a manager: b/);
  });

  it("gets all hosts, also those that reach the one that it has replaced", async () => {
    await b!.must("node", "promote", "a");
    await eventually("host a has the managers' secrets", async () => (await statusOf(a!)).Role === "manager", 10_000);
    const hear = await Promise.all([deafen(cluster.hosts[0]!, 1), deafen(cluster.hosts[1]!, 0)]);
    await eventually("host a takes over", async () => (await a!.cli(["cluster", "recover"])).code === 0, 60_000);
    await eventually("host c follows host a", async () => (await statusOf(c!)).Follows === "a", 30_000);
    expect(await managersBy(b!)).toMatch(/b Leader/);
    await Promise.all(hear.map((end) => end()));
    await isReady(b!, "a Leader, b Reachable, c");
  });
});
