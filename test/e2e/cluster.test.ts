// Hosts that two commands join share networks, addresses, names and keys, and go on with them when others are away.

import { readFileSync } from "node:fs";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { Daemon, eventually, WEFT } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { apartFrom, copyState, countEsp, warning } from "../support/topologies/clones.ts";
import { addressOf, type ClusterHosts, clusterHosts, hostOnLink, join, placeOf } from "../support/topologies/cluster-hosts.ts";
import { fieldsOf, LinkCapture } from "../support/traffic/link-capture.ts";
import { wording } from "../support/wording.ts";

let lab: Lab;
let cluster: ClusterHosts;
let [a, b, c]: Daemon[] = [];
let capture: LinkCapture;

beforeAll(async () => {
  lab = new Lab();
  cluster = await clusterHosts(lab, 3);
  [a, b, c] = cluster.daemons;
  capture = await LinkCapture.start(lab, cluster.link, "br0", "port 7946");
  await join(cluster);
});
afterAll(() => lab.dispose());

/** Pings by name from a sandbox. Resolves when an answer has come. */
async function reaches(daemon: Daemon, from: string, name: string, ...options: readonly string[]): Promise<void> {
  const argv = ["sandbox", "exec", from, "--", "ping", "-n", "-c", "1", "-w", "5", "-i", "0.1", ...options, name];
  const { code, stdout, stderr } = await daemon.cli(argv);
  expect(code, `${from} pings ${name}: ${stdout}${stderr}${daemon.log.slice(-2000)}`).toBe(0);
}

const namesOf = async (daemon: Daemon): Promise<string[]> => (await daemon.json("network", "ls")).map(({ Name }: { Name: string }) => Name);

describe("a cluster of three hosts", () => {
  it.each([
    ["plain", ["--opt", "encrypted=false"]],
    ["encrypted", []],
  ])("has a %s network on all of them, and names that lead across", async (name, flags) => {
    await a!.must("network", "create", "-d", "overlay", "--ipv6", ...flags, name);
    // The sandboxes are created at the same time, so their hosts ask for addresses at the same time too.
    await Promise.all(cluster.daemons.map((daemon, n) => daemon.must("sandbox", "create", "--network", name, `${name}${n}`)));
    await reaches(b!, `${name}1`, `${name}0`);
    await reaches(a!, `${name}0`, `${name}2`, "-6");
    await reaches(c!, `${name}2`, `${name}1.${name}`);
    const addresses = await Promise.all(
      cluster.daemons.map(
        async (daemon, n) => (await daemon.json("sandbox", "inspect", `${name}${n}`))[0].NetworkSettings.Networks[name].IPAddress,
      ),
    );
    expect(new Set(addresses).size).toBe(3);
  });

  it("says nothing readable on the way", async () => {
    const file = await capture.stop();
    const packets = async (filter: string) => (await fieldsOf(file, filter, ["frame.number"])).length;
    expect(await packets("tcp.port == 7946 and tcp.len > 0")).toBeGreaterThan(20);
    expect(await packets("udp.port == 7946")).toBeGreaterThan(3);
    const bytes = readFileSync(file).toString("latin1");
    for (const name of ["plain0", "encrypted1", "network/", "sandbox"]) expect(bytes).not.toContain(name);
  });

  it("keeps a clone of a host from taking its encrypted traffic, and tells the manager", async () => {
    const clone = new Daemon(lab, await hostOnLink(lab, cluster.link, 8, "clone"), apartFrom(b!));
    await copyState(b!, clone);
    await b!.start();
    const sent = await countEsp(clone);
    await clone.start();
    expect(await warning(clone, "membership-invalid")).toContain("copy of the state directory of host b");
    expect(await warning(a!, "host-cloned")).toContain(`a clone of host b is running at ${addressOf(8)}`);
    await reaches(a!, "encrypted0", "encrypted1");
    expect(await sent()).toBe(0);
    await clone.must("cluster", "leave", "--force");
    expect(await a!.json("node", "ls")).toHaveLength(3);
  });

  it("warns of a name that another host has, and answers with both", async () => {
    await a!.must("network", "create", "-d", "overlay", "twins");
    await a!.must("sandbox", "create", "--network", "twins", "twin");
    await eventually("host b knows the name", async () => (await b!.json("network", "inspect", "twins"))[0].Peers?.length === 1);
    const created = await b!.cli(["sandbox", "create", "--network", "twins", "twin"]);
    expect(created).toMatchObject({ code: 0, stderr: expect.stringContaining("host a also has a sandbox twin on network twins") });
    await c!.must("sandbox", "create", "--network", "twins", "third");
    const answers = await c!.must("sandbox", "exec", "third", "--", "getent", "ahostsv4", "twin");
    expect(new Set(answers.split("\n").map((line) => line.split(" ")[0])).size).toBe(2);
  });

  it("shows a manager the warnings of all hosts, and nobody else", async () => {
    await c!.must("network", "create", "-d", "macvlan", "-o", "parent=", "lan");
    const ofLan = async (...flags: string[]): Promise<unknown[]> =>
      (await a!.json("status", ...flags)).Diagnostics.filter(({ Subject }: { Subject: { Name: string } }) => Subject.Name === "lan");
    const { NodeName } = await c!.json("status");
    expect([await ofLan(), await ofLan("--cluster")]).toMatchObject([[], [{ Hosts: [NodeName], Severity: "warning" }]]);
    expect(await a!.must("status", "--cluster")).toContain(` on ${NodeName}: option parent of network lan is empty`);
    expect(await b!.cli(["status", "--cluster"])).toMatchObject({ code: 1, stderr: expect.stringContaining("manager") });
    await c!.must("network", "rm", "lan");
    expect(await ofLan("--cluster")).toEqual([]);
    await eventually("its journal has both", () => /option parent of network lan is empty.*cleared: option parent/s.test(c!.log));
  });

  it("gives each address once, however many hosts ask", async () => {
    await a!.must("network", "create", "-d", "overlay", "--subnet", "10.200.0.0/27", "small");
    // The subnet has 30 addresses. One is set aside for a gateway, and each of the three hosts has one itself.
    const outcomes = await Promise.all(
      Array.from({ length: 33 }, (_, n) => cluster.daemons[n % 3]!.cli(["sandbox", "create", "--network", "small", `small${n}`])),
    );
    const made = outcomes.filter(({ code }) => code === 0).length;
    for (const { code, stderr } of outcomes) if (code !== 0) expect(stderr).toMatch(/no available addresses/);
    const addresses = new Set<string>();
    for (const daemon of cluster.daemons) {
      const [{ Containers }] = await daemon.json("network", "inspect", "small");
      for (const { IPv4Address } of Object.values<{ IPv4Address: string }>(Containers)) addresses.add(IPv4Address);
    }
    expect(addresses.size).toBe(made);
    expect(made).toBe(26);
  });

  it("lets only managers change networks, and none that another host uses", async () => {
    const onWorker = await b!.cli(["network", "create", "-d", "overlay", "mine"]);
    expect(onWorker.stderr).toMatch(/can't be created here: this host is a worker, so run the command on a manager: a/);
    await a!.must("network", "create", "-d", "overlay", "used");
    await eventually("the network is on host c", async () => (await namesOf(c!)).includes("used"));
    await c!.must("sandbox", "create", "--network", "used", "user");
    expect((await b!.cli(["network", "rm", "used"])).stderr).toMatch(/can't be removed here: this host is a worker/);
    expect((await a!.cli(["network", "rm", "used"])).stderr).toMatch(
      /network used has active endpoints on c: disconnect the sandboxes there/,
    );
    await c!.must("sandbox", "rm", "user");
    await a!.must("network", "rm", "used");
    for (const daemon of cluster.daemons) {
      await eventually("the network is gone", async () => !(await namesOf(daemon)).includes("used"));
    }
    // The cluster tells this host too, which has removed it already.
    expect(await a!.must("status")).not.toContain("used");
  });
});

describe("a cluster without its manager", () => {
  beforeAll(async () => {
    await a!.must("network", "create", "-d", "overlay", "--opt", "encrypted", "team");
    for (const [n, daemon] of cluster.daemons.entries()) await daemon.must("sandbox", "create", "--network", "team", `team${n}`);
    await reaches(b!, "team1", "team2");
  });

  it("goes on with traffic and names, also after restarts, and refuses what needs the manager", async () => {
    await a!.killWeft();
    await reaches(b!, "team1", "team2");
    await b!.killWeft();
    await b!.start();
    await reaches(b!, "team1", "team2");
    await reaches(c!, "team2", "team1");
    const refused = await b!.cli(["sandbox", "create", "--network", "team", "late"]);
    expect(refused.stderr).toContain("no manager of the cluster can be reached");
    expect(refused.stderr).toContain(`${placeOf(0)}:7946`);
    expect(await b!.must("cluster", "status")).toMatch(/cut off|cut-off/);
    await a!.start();
    await eventually("host b follows again", async () => (await b!.must("cluster", "status")).includes("following a"), 15_000);
    await b!.must("sandbox", "create", "--network", "team", "late");
    await reaches(a!, "team0", "late");
  });
});

describe("hosts that come and go", () => {
  it("doesn't promise that hosts elsewhere can join a manager on a private interface", async () => {
    const host = await lab.host("two");
    await lab.wire([host, "eth0", "2001:db8:7::7/64"], [cluster.link, "public"]);
    await lab.wire([host, "eth1", "fd80::2/64"], [cluster.link, "private"]);
    await host.ip("route add ::/0 via 2001:db8:7::1");
    const { socket } = await Daemon.start(lab, host);
    const printed = await host.must([WEFT, "--socket", socket, "cluster", "init", "--advertise-address", "fd80::2"]);
    expect(printed).toContain("Only hosts that reach fd80::2 can join, because the cluster doesn't listen at 2001:db8:7::7.");
    expect(printed).not.toContain(wording("src/cli/cluster-address.ts", "PUBLIC-ADDRESS"));
  });

  it("lets a host leave and join again", async () => {
    const refused = await c!.cli(["cluster", "leave"]);
    expect(refused.stderr).toMatch(/can't leave while sandboxes are on the cluster's networks: .*team2/);
    const forced = await c!.cli(["cluster", "leave", "--force"]);
    expect(forced).toMatchObject({ code: 0, stderr: expect.stringMatching(/have lost the cluster's networks: .*team2/) });
    expect(await c!.must("cluster", "status")).toMatch(/alone|no cluster/);
    expect(await namesOf(c!)).not.toContain("team");
    expect((await a!.json("node", "ls")).map(({ Hostname }: { Hostname: string }) => Hostname)).toEqual(["a", "b"]);
    const token = (await a!.must("cluster", "token", "worker", "-q")).trim();
    await c!.must("cluster", "join", "--token", token, addressOf(0));
    expect(await namesOf(c!)).toContain("team");
    await c!.must("network", "connect", "team", "team2");
    await reaches(b!, "team1", "team2");
  });

  it("tells what the others need after a purge", async () => {
    const purged = async (daemon: Daemon): Promise<string> => {
      await daemon.killWeft();
      return await daemon.host.must([WEFT, "daemon", "--state-dir", daemon.stateDir, "--socket", daemon.socket, "--purge", "-y"]);
    };
    expect(await purged(c!)).toMatch(/this host is still listed in the cluster: run `weft node rm --force c` on a$/m);
    await a!.must("node", "rm", "--force", "c");
    expect(await purged(a!)).toMatch(/this host was the cluster's only manager.*`weft cluster store restore`/);
  });
});
