// Hosts of a cluster of which some can't reach each other although others reach them all: two clouds with a host in the middle, and hosts that have only one of
// IPv4 and IPv6.
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { type ClusterHosts, clusterHosts, deafen, join } from "../support/topologies/cluster-hosts.ts";
import { inhabit, type Member, NETWORK, pathTo } from "../support/topologies/roaming-pairs.ts";

const FAMILIES = ["IPAddress", "GlobalIPv6Address"] as const;

/** Reports for each family whether the sandbox of a host reaches that of another one. */
async function reached(from: Member, to: Member): Promise<boolean[]> {
  const [{ NetworkSettings }] = await to.daemon.json("sandbox", "inspect", `in-${to.name}`);
  return await Promise.all(FAMILIES.map((family) => from.sandbox.reaches(NetworkSettings.Networks[NETWORK][family], [], 1)));
}

describe("two clouds", () => {
  const lab = new Lab();
  let cluster: ClusterHosts;
  let members: Member[];
  beforeAll(async () => {
    // The manager reaches both, and passes nothing on.
    cluster = await clusterHosts(lab, 4, (index) => (index === 0 ? ["--set", "relay.mbit=0"] : []));
    const [, , left, right] = cluster.hosts;
    await deafen(left!, 3);
    await deafen(right!, 2);
    await join(cluster);
    await cluster.daemons[0]!.must("network", "create", "-d", "overlay", "--ipv6", "--opt", "encrypted", NETWORK);
    members = await Promise.all(cluster.daemons.map((daemon, index) => inhabit(daemon, "abcd"[index]!)));
  });
  afterEach(async () => {
    for (const daemon of cluster.daemons) await daemon.law();
  });
  afterAll(() => lab.dispose());

  it("say that no host passes on what they send", async () => {
    const [, , left, right] = members as [Member, Member, Member, Member];
    expect(await reached(left, right)).toEqual([false, false]);
    await eventually("they say so", async () => (await pathTo(left, right)) === "none");
  });

  it("reach each other as soon as a host in the middle relays, and so do all others", async () => {
    const [, , left, right] = members as [Member, Member, Member, Member];
    await cluster.daemons[1]!.sigterm();
    await cluster.daemons[1]!.start(["--set", "relay.mbit=50"]);
    await eventually("they reach each other", async () => (await reached(left, right)).every(Boolean));
    expect(await pathTo(left, right)).toBe("by b");
    for (const from of members) for (const to of members) if (from !== to) expect(await reached(from, to)).toEqual([true, true]);
  });
});

describe("a host with IPv4 alone and one with IPv6 alone", () => {
  const lab = new Lab();
  afterAll(() => lab.dispose());

  it("reach each other by a host that has both", async () => {
    const { link } = await clusterHosts(lab, 0);
    const start = async (name: string, addresses: readonly string[]): Promise<Daemon> => {
      const host = await lab.host(name);
      await lab.wire([host, "up0", ...addresses], [link, name]);
      await link.ip(`link set ${name} master br0`);
      return await Daemon.start(lab, host, { nodeName: name });
    };
    const both = await start("both", ["10.79.0.1/24", "fd79::1/64"]);
    const four = await start("four", ["10.79.0.2/24"]);
    const six = await start("six", ["fd79::3/64"]);
    const token = await both.must("cluster", "init", "-q", "--advertise-address", "10.79.0.1");
    const managers = (await both.must("cluster", "token", "manager", "-q")).trim();
    await four.must("cluster", "join", "--token", managers, "10.79.0.1");
    await six.must("cluster", "join", "--token", token, "fd79::1");
    // The host that creates it chooses its MTU, and has no IPv6 itself.
    await four.must("network", "create", "-d", "overlay", "--ipv6", "--opt", "encrypted", NETWORK);
    const members = await Promise.all(Object.entries({ both, four, six }).map(([name, daemon]) => inhabit(daemon, name)));
    for (const from of members)
      for (const to of members)
        if (from !== to) await eventually(`${from.name} reaches ${to.name}`, async () => (await reached(from, to)).every(Boolean));
    const [, from, to] = members as [Member, Member, Member];
    expect(await pathTo(from, to)).toBe("by both");
    const [{ mtu }] = JSON.parse(await from.sandbox.must(["ip", "-j", "link", "show", "eth0"]));
    expect(await from.sandbox.reaches(to.address, ["-M", "do", "-s", String(mtu - 28)], 1), "the largest packet arrives").toBe(true);
    for (const { daemon } of members) await daemon.law();
  });
});
