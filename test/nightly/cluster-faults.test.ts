// Hosts of a cluster that can't hear each other for a while, stand still, or start together: what isn't concerned goes on, and nothing is lost.
import { setTimeout as pause } from "node:timers/promises";
import { describe, expect, it } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { addressOf, clusterForFile, deafen } from "../support/topologies/cluster-hosts.ts";

let [a, b, c]: Daemon[] = [];
const cluster = clusterForFile(3, async (cluster) => {
  [a, b, c] = cluster.daemons;
  await a!.must("network", "create", "-d", "overlay", "--ipv6", "--opt", "encrypted", "shop");
  for (const [n, daemon] of cluster.daemons.entries()) await daemon.must("sandbox", "create", "--network", "shop", `s${n}`);
  await reaches(b!, "s1", "s2");
});

async function reaches(daemon: Daemon, from: string, name: string): Promise<void> {
  await daemon.must("sandbox", "exec", from, "--", "ping", "-n", "-c", "1", "-w", "10", "-i", "0.2", name);
}

const addressIn = async (daemon: Daemon, sandbox: string): Promise<string> =>
  (await daemon.json("sandbox", "inspect", sandbox))[0].NetworkSettings.Networks.shop.IPAddress;

const follows = (daemon: Daemon): Promise<unknown> =>
  eventually("the host follows the manager", async () => (await daemon.must("cluster", "status")).includes("following a"), 40_000);

describe("a cluster with faults", () => {
  it("keeps the traffic of others while a host is deaf, and gives it what it missed", async () => {
    const s2 = await addressIn(c!, "s2");
    const pings = (await b!.enter("s1")).pings(s2, 250, 0.05);
    const hear = await deafen(cluster.hosts[0]!, 1, 2);
    // The manager doesn't hear the others, which find out by their silent sessions.
    await eventually("host b is cut off", async () => (await b!.must("cluster", "status")).includes("cut off"), 40_000);
    await reaches(c!, "s2", "s1");
    await hear();
    await Promise.all([follows(b!), follows(c!)]);
    await a!.must("sandbox", "create", "--network", "shop", "new");
    await reaches(c!, "s2", "new");
    expect(await pings).toEqual({ sent: 250, received: 250 });
  });

  it("takes back a host that stood still", async () => {
    const { pid } = c!;
    process.kill(pid, "SIGSTOP");
    await a!.must("sandbox", "create", "--network", "shop", "meanwhile");
    await a!.must("sandbox", "rm", "new");
    await eventually("host a knows that host c is down", async () => /Down/.test(await a!.must("node", "ls")), 40_000);
    await reaches(b!, "s1", "meanwhile");
    process.kill(pid, "SIGCONT");
    await eventually(
      "host c has the new name",
      async () => (await c!.cli(["sandbox", "exec", "s2", "--", "getent", "hosts", "meanwhile"])).code === 0,
      40_000,
    );
    await eventually(
      "host c has lost the old one",
      async () => (await c!.cli(["sandbox", "exec", "s2", "--", "getent", "hosts", "new"])).code !== 0,
      40_000,
    );
    await eventually("host a sees it again", async () => !/Down/.test(await a!.must("node", "ls")), 40_000);
  });

  it("forwards before any manager answers when all hosts start together", async () => {
    const s2 = await addressIn(c!, "s2");
    await Promise.all(cluster.daemons.map((daemon) => daemon.killWeft()));
    await Promise.all([b!.start(), c!.start()]);
    expect(await (await b!.enter("s1")).reaches(s2)).toBe(true);
    await reaches(b!, "s1", "s2");
    await a!.start();
    await Promise.all([follows(b!), follows(c!)]);
    await reaches(a!, "s0", "s2");
    expect((await a!.json("node", "ls")).length).toBe(3);
  });

  it("names what is closed when a host joins, and follows the address of one without settings", async () => {
    const late = await cluster.lab.host("late");
    await cluster.lab.wire([late, "up0", "10.79.0.9/24"], [cluster.link, "late"]);
    await cluster.link.ip("link set late master br0");
    const daemon = await Daemon.start(cluster.lab, late, { nodeName: "late" });
    const token = (await a!.must("cluster", "token", "worker", "-q")).trim();
    await late.must(["nft", "-f", "-"], {
      input:
        "add table inet shut\nadd chain inet shut input { type filter hook input priority 0; }\nadd rule inet shut input udp dport 7946 drop\n",
    });
    const joined = await daemon.cli(["cluster", "join", "--token", token, addressOf(0)]);
    expect(joined.stderr).toMatch(/note: UDP port 7946 of this host is closed to manager 10\.79\.0\.1:7946/);
    await late.must(["nft", "delete", "table", "inet", "shut"]);
    expect((await a!.json("node", "ls")).length).toBe(4);
    await daemon.must("sandbox", "create", "--network", "shop", "newcomer");
    await reaches(b!, "s1", "newcomer");
    await daemon.killWeft();
    await late.ip("address del 10.79.0.9/24 dev up0\naddress add 10.79.0.19/24 dev up0");
    await daemon.start();
    await eventually(
      "the others know its new address",
      async () => (await a!.must("node", "inspect", "late")).includes("10.79.0.19"),
      15_000,
    );
    await reaches(daemon, "newcomer", "s1");
    await reaches(b!, "s1", "newcomer");
  });

  it("ends a join that was killed half-way as a whole, or not at all", async () => {
    const host = await cluster.lab.host("torn");
    await cluster.lab.wire([host, "up0", "10.79.0.10/24"], [cluster.link, "torn"]);
    await cluster.link.ip("link set torn master br0");
    const daemon = await Daemon.start(cluster.lab, host, { nodeName: "torn" });
    const token = (await a!.must("cluster", "token", "worker", "-q")).trim();
    const join = () => daemon.cli(["cluster", "join", "--token", token, addressOf(0)]);
    for (const ms of [150, 600]) {
      const joining = join();
      await pause(ms);
      await daemon.killWeft();
      await joining;
      await daemon.start();
      if (!(await daemon.must("cluster", "status")).includes("alone")) await daemon.must("cluster", "leave", "--force");
    }
    expect(await join()).toMatchObject({ code: 0, stderr: "" });
    const names = (await a!.json("node", "ls")).map(({ Hostname }: { Hostname: string }) => Hostname);
    expect(names.filter((name: string) => name === "torn")).toEqual(["torn"]);
    await daemon.must("sandbox", "create", "--network", "shop", "whole");
    await reaches(b!, "s1", "whole");
  });
});
