// Laptops in a cluster: hosts that call the others from behind a NAT, and that nobody can call.
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { addressOf, type ClusterHosts, joined } from "../support/topologies/cluster-hosts.ts";
import { LAPTOP_ADDRESS, Laptop } from "../support/topologies/laptops.ts";

const STATUS = "{{.Hostname}} {{.Status}}";

const lab = new Lab();
let cluster: ClusterHosts;
let a: Daemon;
let b: Daemon;
let laptop: Laptop;
let daemon: Daemon;
let inside: Host;
const owners = new Map<string, Daemon>();

async function sandbox(on: Daemon, name: string, network = "safe"): Promise<Host> {
  await on.must("sandbox", "create", "--network", network, name);
  owners.set(name, on);
  return await on.enter(name);
}

const join = async (one: Daemon, ...flags: string[]) => {
  const token = (await a.must("cluster", "token", "worker", "-q")).trim();
  return await one.cli(["cluster", "join", "--token", token, ...flags, addressOf(0)]);
};

const PING = ["ping", "-c", "1", "-W", "1"];

/** By name. */
const reaches = (from: string, to: string): Promise<unknown> =>
  eventually(`${from} reaches ${to}`, async () => (await owners.get(from)!.cli(["exec", from, ...PING, to])).code === 0, 20_000);

const addressIn = async (name: string): Promise<string> =>
  await owners.get(name)!.must("inspect", "--format", "{{.NetworkSettings.Networks.safe.IPAddress}}", name);

const bothDirections = async (): Promise<void> => {
  for (const server of ["on-a", "on-b"])
    for (const [from, to] of [
      ["inside", server],
      [server, "inside"],
    ])
      await reaches(from!, to!);
};

beforeAll(async () => {
  cluster = await joined(lab, 2);
  [a, b] = cluster.daemons as [Daemon, Daemon];
  await a.must("network", "create", "-d", "overlay", "--opt", "encrypted", "safe");
  await a.must("network", "create", "-d", "overlay", "--opt", "encrypted=false", "plain");
  laptop = await Laptop.on(lab, cluster, "laptop", addressOf(20));
  daemon = await Daemon.start(lab, laptop.host, { nodeName: "laptop" });
});
afterEach(async () => {
  for (const one of [a, b, daemon]) await one?.law();
});
afterAll(() => lab.dispose());

describe("a laptop behind a NAT", () => {
  it("joins, and is told what that means", async () => {
    const { code, stdout, stderr } = await join(daemon);
    expect([code, stdout]).toEqual([0, "This host has joined the cluster as a worker.\n"]);
    expect(stderr).toMatch(/other hosts can't connect to this one.*encrypted networks/);
    expect(await a.json("node", "inspect", "laptop")).toMatchObject([{ Addresses: [LAPTOP_ADDRESS], Roaming: true }]);
  });

  it("reaches each server's sandboxes by name, and they reach its own", async () => {
    for (const [on, name] of [
      [a, "on-a"],
      [b, "on-b"],
    ] as const)
      await sandbox(on, name);
    inside = await sandbox(daemon, "inside");
    await bothDirections();
    expect(await inside.pings(await addressIn("on-b"), 20, 0.01)).toEqual({ sent: 20, received: 20 });
  });

  it("is known to live by all, who tell it the same of each other", async () => {
    for (const one of [a, b, daemon])
      await eventually("all are ready", async () => {
        const lines = (await one.must("node", "ls", "--format", STATUS)).split("\n").sort();
        return lines.join() === "a Ready,b Ready,laptop Ready";
      });
  });

  it("goes on when the NAT gives it other ports, whoever speaks first", async () => {
    await laptop.rebind();
    await reaches("on-a", "inside");
    await laptop.rebind();
    await bothDirections();
  });

  it("goes on at another address, as in another café", async () => {
    await laptop.rebind(addressOf(30));
    await bothDirections();
    const [{ Remote }] = (await a.json("cluster", "keys", "ls")).filter(({ Hostname }: { Hostname: string }) => Hostname === "laptop");
    expect(Remote).toMatch(new RegExp(`^${addressOf(30)}:`));
  });

  it("is found again by a server that was killed, and by one that it has outlived", async () => {
    await b.killWeft();
    await laptop.rebind();
    await b.start();
    await bothDirections();
    await daemon.killWeft();
    await laptop.rebind();
    await daemon.start();
    await bothDirections();
    // The manager has heard nothing of the end of the first connection.
    await eventually("it follows again", async () => (await daemon.json("cluster", "status")).State === "following");
  });

  it("has a range of an encrypted routed network, which the servers' sandboxes reach, and its own theirs", async () => {
    const subnets = ["--subnet", "10.244.0.0/16", "--subnet", "fd44::/56"];
    await a.must("network", "create", "-d", "routed", "--opt", "encrypted", ...subnets, "ranges");
    const all = [
      [a, "range-a"],
      [b, "range-b"],
      [daemon, "range-laptop"],
    ] as const;
    const addresses = new Map<string, readonly string[]>();
    for (const [on, name] of all) {
      await eventually("the host has the network", async () => (await on.cli(["network", "inspect", "ranges"])).code === 0);
      await sandbox(on, name, "ranges");
      const [{ NetworkSettings }] = await on.json("sandbox", "inspect", name);
      const { IPAddress, GlobalIPv6Address } = NetworkSettings.Networks.ranges;
      addresses.set(name, [IPAddress, GlobalIPv6Address]);
    }
    const reachEachOther = async (): Promise<void> => {
      for (const [on, from] of all)
        for (const [to, both] of addresses)
          for (const address of both)
            await eventually(`${from} reaches ${to}`, async () => (await on.cli(["exec", from, ...PING, address])).code === 0, 20_000);
    };
    await reachEachOther();
    await reaches("range-b", "range-laptop");
    await laptop.rebind(addressOf(31));
    await reachEachOther();
    for (const [on, name] of all) await on.must("sandbox", "rm", name);
    // The manager hears of the laptop's when that calls it by the new address.
    await eventually("the network is unused", async () => (await a.cli(["network", "rm", "ranges"])).code === 0);
  });

  it("is told that a network which isn't encrypted leads nowhere", async () => {
    const { stderr } = await daemon.cli(["sandbox", "create", "--network", "plain", "alone"]);
    expect(stderr).toMatch(/network plain can't reach other hosts from here.*--opt encrypted/);
    await daemon.must("sandbox", "rm", "alone");
  });

  it("can't be a manager", async () => {
    const { code, stderr } = await a.cli(["node", "promote", "laptop"]);
    expect([code, stderr]).toEqual([1, expect.stringMatching(/host laptop can't be a manager, because other hosts can't connect to it/)]);
  });
});

describe("a second laptop, behind another NAT and with the same address", () => {
  it("reaches the servers, and the first one by a manager, which both say", async () => {
    const second = await Laptop.on(lab, cluster, "second", addressOf(21));
    const other = await Daemon.start(lab, second.host, { nodeName: "second" });
    expect((await join(other)).code).toBe(0);
    await sandbox(other, "far");
    await reaches("far", "on-a");
    await reaches("on-b", "far");
    await reaches("inside", "on-a");
    await reaches("inside", "far");
    await reaches("far", "inside");
    const seenBy = (one: Daemon, name: string): Promise<string> =>
      one.must("node", "ls", "--filter", `name=${name}`, "--format", `${STATUS} {{.Way}}`);
    expect([await seenBy(other, "laptop"), await seenBy(daemon, "second")]).toEqual(["laptop Ready by a", "second Ready by a"]);
    expect(await seenBy(a, "second")).toBe("second Ready direct");
    await other.law();
  });
});

describe("a host that others can call", () => {
  it("joins as one that they can't if it is told to, because it won't stay there", async () => {
    await b.must("cluster", "leave", "--force");
    expect((await join(b, "--roaming")).stderr).toContain("can't connect to this one");
    expect(await a.json("node", "inspect", "b")).toMatchObject([{ Roaming: true }]);
  });
});
