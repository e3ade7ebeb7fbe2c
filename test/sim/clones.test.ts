// Machines that start from a copy of a host's state directory: which of them wait for a command, and what that command does.
import { expect, it } from "vitest";
import type { Machine } from "../../src/base/machine.ts";
import { sentences } from "../support/diagnostics.ts";
import type { MemoryDatapath } from "../support/fakes/memory-datapath.ts";
import { MemoryStore } from "../support/fakes/memory-store.ts";
import { Story } from "../support/sim/cluster-steps.ts";
import { SimHost } from "../support/sim/cluster-world.ts";
import { DataStory } from "../support/sim/data-stories.ts";
import { SimClouds } from "../support/sim/sim-clouds.ts";

const REPLACE = "`weft cluster recover --force`";
const SETTLE_MS = 45_000;

const machineOf = (name: string): Machine => ({ id: "of the image", firmware: name, macs: [`02:${name}`] });

function place(host: SimHost, site = "aws"): void {
  const number = host.world.hosts.indexOf(host) + 1;
  host.machine = machineOf(host.name);
  host.world.network.clouds!.place({ host, site, private: `172.31.0.${number}`, public: `198.51.100.${number}`, isOpen: site === "aws" });
}

/** The last of the five hosts is behind a NAT. */
async function begin(managers = 1): Promise<Story> {
  const story = await Story.begin(100, managers, (fresh) => {
    Object.assign(fresh.world.network, { clouds: new SimClouds(), hasProbes: true });
    const roaming = fresh.hosts.at(-1);
    for (const host of fresh.hosts) place(host, host === roaming ? "cafe" : "aws");
    fresh.managerFor = (host) => (host === roaming ? "198.51.100.1" : "172.31.0.1");
  });
  await story.world.time.pass(5000);
  return story;
}

async function giveData({ world, manager }: Story, { nodeId }: SimHost): Promise<void> {
  const owners = { services: [{ name: "db", owner: nodeId }] };
  await world.finish("the owner", manager.cluster!.projectRows.setOwners("shop", owners));
  await world.time.pass(5000);
}

async function start(host: SimHost, directory?: MemoryStore): Promise<void> {
  await host.world.finish(`the start of ${host.name}`, host.start(directory));
  await host.world.time.pass(SETTLE_MS);
}

async function cloneOf(original: SimHost, snapshot = new MemoryStore(original.store), site = "aws"): Promise<SimHost> {
  const clone = new SimHost(original.world, original.world.hosts.length + 1);
  clone.nodeName = original.nodeName;
  place(clone, site);
  await start(clone, snapshot);
  return clone;
}

const warningsOf = ({ cluster }: SimHost): string => sentences(cluster!.status().warnings).join("\n");

function expectHeld(host: SimHost): void {
  const { cluster, world, address } = host;
  expect([cluster!.self!.isClone, cluster!.mayBeClone, cluster!.isConnected]).toEqual([true, true, false]);
  expect(world.network.listening.has(address)).toBe(false);
  expect(warningsOf(host)).toContain(REPLACE);
}

function expectMember({ cluster }: SimHost): void {
  expect([cluster!.self!.isClone, cluster!.mayBeClone, cluster!.isConnected]).toEqual([undefined, false, true]);
}

async function replace({ world, cluster }: SimHost): Promise<void> {
  await world.finish("recover", cluster!.recover(true));
  await world.time.pass(SETTLE_MS);
}

it("lets a restored worker without data rejoin unattended", async () => {
  const story = await begin();
  const original = story.hosts[1]!;
  await giveData(story, story.hosts[2]!);
  original.crash();
  expectMember(await cloneOf(original));
});

it.each(["before", "after"])("holds the clone of an owner, from %s it got its data, until it replaces the original", async (when) => {
  const story = await begin();
  const { world, manager, hosts } = story;
  const original = hosts[1]!;
  const early = new MemoryStore(original.store);
  await giveData(story, original);
  original.crash();
  const clone = await cloneOf(original, when === "before" ? early : undefined);
  expectHeld(clone);
  expect(warningsOf(manager)).toMatch(/a clone of host host2 is running at 172\.31\.0\.6.*recover --force/);
  expect(manager.cluster!.node(original.nodeId)!.addresses).toEqual([original.privateAddress]);
  await expect(clone.cluster!.recover(false)).rejects.toThrow("copy of the state directory of host host2");

  manager.crash();
  await start(clone);
  expectHeld(clone);
  await start(manager);
  await start(original);
  expectMember(original);
  await expect(replace(clone)).rejects.toThrow("shut the original down first");

  original.crash();
  await world.time.pass(1000);
  await replace(clone);
  expectMember(clone);
  await start(clone);
  expectMember(clone);

  clone.crash();
  await start(original);
  expectHeld(original);
  expect(warningsOf(original)).toContain("another machine has replaced this one as host host2");
  await start(clone);
  expectMember(clone);
  await expect(replace(original)).rejects.toThrow("shut the original down first");
});

it("lets a held clone leave and join as a new host, which leaves the original its place", async () => {
  const story = await begin();
  const { world, manager, hosts } = story;
  const original = hosts[1]!;
  await giveData(story, original);
  original.crash();
  const clone = await cloneOf(original);
  await world.finish("leave", clone.cluster!.leave(true));
  clone.nodeName = clone.name;
  const { token } = await world.finish("token", manager.cluster!.createToken({ role: "worker", ttlS: 60, uses: 1 }));
  await world.finish("join", story.join(clone, token));
  await start(original);
  for (const host of [original, clone]) expectMember(host);
});

it("asks the managers whether an original behind a NAT is running", async () => {
  const story = await begin();
  const original = story.hosts.at(-1)!;
  await giveData(story, original);
  const clone = await cloneOf(original, undefined, "home");
  await expect(replace(clone)).rejects.toThrow("shut the original down first");
  expectHeld(clone);
  expectMember(original);
});

it("holds the clone of the only manager, and the original once that is replaced", async () => {
  const { manager, hosts, world } = await begin();
  manager.crash();
  const clone = await cloneOf(manager);
  expectHeld(clone);
  expect(hosts[1]!.cluster!.isConnected).toBe(false);
  await replace(clone);
  for (const host of [clone, hosts[1]!]) expectMember(host);

  await start(manager);
  await world.time.pass(SETTLE_MS);
  expectHeld(manager);
  await expect(replace(manager)).rejects.toThrow("shut the original down first");
  for (const host of [clone, hosts[1]!]) expectMember(host);
});

it.each(["a file", "etcd"])("replaces a second manager without a takeover, with the state in %s", async (store) => {
  const { manager, hosts, world } = await begin(2);
  const etcd = { endpoints: ["https://192.0.2.99:2379"], authorityFile: "", certificateFile: "", keyFile: "" };
  if (store === "etcd") await world.finish("the move", manager.cluster!.moveStore(etcd));
  await world.time.pass(10_000);
  const original = hosts[1]!;
  original.crash();
  const clone = await cloneOf(original);
  expectHeld(clone);
  await replace(clone);
  expectMember(clone);
  if (store === "a file") expect(clone.cluster!.status().follows).toBe(manager.name);
  await start(original);
  expectHeld(original);
  for (const host of [clone, manager]) expectMember(host);
});

it("holds a snapshot from before the host's promotion", async () => {
  const { manager, hosts, world } = await begin();
  const original = hosts[1]!;
  const snapshot = new MemoryStore(original.store);
  await world.finish("the promotion", manager.cluster!.updateNode(original.nodeId, { role: "manager" }));
  original.crash();
  expectHeld(await cloneOf(original, snapshot));
});

it("holds neither a manager nor an owner with a new NIC", async () => {
  const story = await begin();
  const owner = story.hosts[1]!;
  await giveData(story, owner);
  for (const host of [owner, story.manager]) {
    host.machine = { ...host.machine!, macs: ["00:16:3e:00:00:01"] };
    await start(host);
    expectMember(host);
  }
});

it.each([
  ["owns the data", "b up db app:site, a share, a up app:site, a waits, b snapshot"],
  ["got the data later", "a up db app:site, b share, b up db app:site, b snapshot, a stop db, a move shop/db b"],
])("serves nothing from a clone at its original's address, if that %s", async (_, steps) => {
  const story = new DataStory();
  story.cluster.world.network.hasProbes = true;
  await story.tell("a join, b join");
  const { host } = story.at("b").on;
  host.machine = machineOf("original");
  await story.tell(`b reboot, ${steps}, a waits`);
  const tunnels = (): number => {
    const declared = [...(story.at("b").on.datapath as MemoryDatapath).declared.values()];
    return declared.flatMap(({ vteps = [] }) => vteps).length;
  };
  expect(tunnels()).toBeGreaterThan(0);

  host.machine = machineOf("clone");
  await story.tell("b rollback, a waits");
  expectHeld(host);
  expect([story.finds("b", "db"), tunnels()]).toEqual([expect.not.stringContaining("b"), 0]);
  expect(story.codes().filter((code) => code.startsWith("b "))).toEqual([]);

  await replace(host);
  await story.tell("a waits");
  expectMember(host);
  expect(story.databases()).toBe("a>b b>b");
  expect(tunnels()).toBeGreaterThan(0);
});
