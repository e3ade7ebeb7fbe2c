// Short-lived hosts on a virtual clock: managers remove those that are gone, keep those that live, and nothing grows or warns.
import { describe, expect, it } from "vitest";
import { KEEPALIVE } from "../../src/api/hosts/server.ts";
import { systemClock } from "../../src/base/clock.ts";
import { LINUX_TRAITS, PORTABLE_TRAITS, SHORT_LIVED as SHORT_LIVED_TRAIT } from "../../src/cluster/host-traits.ts";
import { Expiry, NO_HEARSAY } from "../../src/cluster/manager/expiry.ts";
import { Ledger } from "../../src/cluster/manager/ledger.ts";
import { RING_KEY, readRing } from "../../src/cluster/rows.ts";
import { networkScope } from "../../src/records/former-names.ts";
import { partOf } from "../../src/store/part.ts";
import { overlayRecord } from "../support/fakes/cluster.ts";
import { MemoryStore } from "../support/fakes/memory-store.ts";
import { random } from "../support/random.ts";
import { SimHost, World } from "../support/sim/cluster-world.ts";

const MINUTE_MS = 60_000;
/** Managers need five to seven minutes, and one more with etcd. */
const REMOVED_MS = 9 * MINUTE_MS;
const ROWS = "cluster/rows/";
const SHORT_LIVED = [...PORTABLE_TRAITS, SHORT_LIVED_TRAIT];
const ETCD = { endpoints: ["https://192.0.2.99:2379"], authorityFile: "", certificateFile: "", keyFile: "" };
const NETWORK = { ...overlayRecord("lab", ["10.1.0.0/24"], 4096), cluster: true };

/** A cluster with a network, whose only host so far is its manager. */
async function scene({ hasProbes = true, hasEtcd = false } = {}) {
  const world = new World(random(1));
  world.network.hasProbes = hasProbes;
  world.network.keepaliveMs = KEEPALIVE["grpc.keepalive_timeout_ms"];
  const manager = new SimHost(world, 1);
  await world.finish("start", manager.start());
  const token = await world.finish("init", manager.cluster!.init({ advertiseAddress: "", ...(hasEtcd && { store: ETCD }) }));
  await world.finish("network", manager.controller!.createNetwork(NETWORK));
  const join = async (traits: readonly string[] = SHORT_LIVED, name?: string): Promise<SimHost> => {
    const host = new SimHost(world, world.hosts.length + 1);
    host.traits = traits;
    host.nodeName = name ?? host.name;
    await world.finish("start", host.start());
    await world.finish("join", host.cluster!.join({ token, managers: [manager.address], advertiseAddress: "" }));
    await world.finish("connect", host.controller!.connect(NETWORK.id, null));
    await world.time.pass(3000);
    return host;
  };
  const cut = (one: SimHost, others: readonly SimHost[], ms: number): void => {
    for (const other of others) {
      world.network.cut(one.address, other.address, ms);
      world.network.cut(other.address, one.address, ms);
    }
  };
  return {
    world,
    manager,
    join,
    cut,
    pass: (ms: number) => world.time.pass(ms),
    isMember: (host: SimHost): boolean => manager.cluster!.node(host.nodeId) !== undefined,
    keys: async (): Promise<string[]> => (await manager.store.list(ROWS)).map(({ key }) => key.slice(ROWS.length)),
    ring: async () => readRing((await manager.store.get(ROWS + RING_KEY))!.value),
  };
}

describe("a short-lived host that is gone", () => {
  it("is removed with all its rows, and no host warns, while other hosts stay", async () => {
    const { world, manager, join, pass, isMember, keys, ring } = await scene();
    const worker = await join(LINUX_TRAITS);
    const before = { keys: await keys(), ring: await ring() };
    const host = await join();
    world.logged.length = 0;
    host.crash();
    for (let minute = 1; minute <= 8; minute++) {
      await pass(MINUTE_MS);
      if (minute < 5) expect(worker.cluster!.distances().get(host.nodeId)).toBe(Number.POSITIVE_INFINITY);
      for (const { cluster } of [manager, worker])
        expect([...cluster!.status().warnings, ...cluster!.nodes().flatMap(({ warnings }) => warnings)]).toEqual([]);
    }
    expect(isMember(host)).toBe(false);
    expect(worker.cluster!.endpointsOf(NETWORK.id)).toEqual([]);
    expect(world.logged.filter((line) => /"level":[45]0/.test(line) && !line.includes(` ${host.name} {`))).toEqual([]);
    // The network remembers its sandboxes' names, up to a limit.
    const added = (await keys()).filter((key) => !before.keys.includes(key) && !key.startsWith(networkScope(NETWORK.id)));
    expect(added).toEqual(["guard/exposed-ring"]);
    expect(await ring()).toEqual(before.ring);

    const lasting = [worker, await join(PORTABLE_TRAITS), await join([...LINUX_TRAITS, SHORT_LIVED_TRAIT])];
    for (const one of lasting) one.crash();
    await pass(REMOVED_MS);
    expect(lasting.map(isMember)).toEqual([true, true, true]);
  });

  it("is removed by a manager that has no other host, and its successor gets its name", async () => {
    const { manager, join, pass, isMember } = await scene();
    const host = await join(SHORT_LIVED, "app");
    await pass(MINUTE_MS);
    await expect(join(LINUX_TRAITS, "app")).rejects.toThrow("already has a host named app");
    host.crash();
    await pass(MINUTE_MS);
    const next = await join(SHORT_LIVED, "app");
    expect(next.cluster!.status().warnings).toEqual([]);
    await pass(REMOVED_MS);
    expect(isMember(host)).toBe(false);
    expect(manager.cluster!.node(next.nodeId)!.name).toBe("app");
  });

  it("knows no gossip key after a few hours", async () => {
    const { world, manager, join, pass, isMember, ring } = await scene({ hasProbes: false });
    const host = await join();
    const { keys } = await ring();
    await world.finish("stop", host.cluster!.stop());
    expect(isMember(host)).toBe(false);
    expect((await ring()).keys).toEqual(keys);
    for (let hour = 0; hour < 5; hour++) {
      manager.aheadMs += 60 * MINUTE_MS;
      await pass(12 * MINUTE_MS);
    }
    expect(await ring()).toMatchObject({ position: 3 });
    expect((await ring()).keys.filter((key) => keys.includes(key))).toEqual([]);
  });

  it("stops in time if no manager answers, and is only removed after a day if nothing shows who is cut off", async () => {
    const { world, manager, join, cut, pass, isMember } = await scene({ hasProbes: false });
    const host = await join();
    await pass(MINUTE_MS);
    cut(host, [manager], Number.POSITIVE_INFINITY);
    await world.finish("stop", host.cluster!.stop(), 5000);
    expect(isMember(host)).toBe(true);

    // Simulating all hosts for a day would take too long.
    const removed: string[] = [];
    const expiry = new Expiry(await Ledger.open(partOf(new MemoryStore(manager.store), ROWS), "0.8.0"), {
      clock: systemClock,
      self: () => manager.nodeId,
      isFollowedBy: () => false,
      hearsay: () => NO_HEARSAY,
      remove: async (id) => void removed.push(id),
    });
    let minutes = 0;
    for (; removed.length === 0 && minutes < 48 * 60; minutes++) await expiry.check();
    expect([removed, Math.floor(minutes / 60)]).toEqual([[host.nodeId], 24]);
  });
});

describe("a short-lived host that lives", () => {
  it("stays while its manager is down, or cut off from it or from all", async () => {
    const { world, manager, join, cut, pass, isMember } = await scene();
    const host = await join();
    const outlasts = async (): Promise<void> => {
      await pass(REMOVED_MS + MINUTE_MS);
      expect([isMember(host), host.cluster!.status().state]).toEqual([true, "following"]);
    };
    cut(manager, [host], REMOVED_MS);
    await outlasts();
    world.network.cut(manager.address, host.address, REMOVED_MS);
    await outlasts();
    const worker = await join(LINUX_TRAITS);
    cut(manager, [host, worker], REMOVED_MS);
    await outlasts();
    cut(manager, [host], REMOVED_MS);
    await outlasts();
    manager.crash();
    await pass(REMOVED_MS);
    await world.finish("start", manager.start());
    await outlasts();
  });

  it("says so if it was removed while it was away, and can join again", async () => {
    const { world, manager, join, cut, pass, isMember } = await scene();
    const worker = await join(LINUX_TRAITS);
    const host = await join();
    cut(host, [manager, worker], REMOVED_MS);
    await pass(REMOVED_MS + MINUTE_MS);
    expect(isMember(host)).toBe(false);
    expect(host.cluster!.status().state).toBe("removed");
    expect(host.cluster!.whyRemoved!.message).toMatch(/short-lived host was removed.*leave the cluster and join it again/);
    await world.finish("leave", host.cluster!.leave(false));
    const { token } = await world.finish("token", manager.cluster!.createToken({ role: "worker", ttlS: 60, uses: 1 }));
    await world.finish("join", host.cluster!.join({ token, managers: [manager.address], advertiseAddress: "" }));
    expect(isMember(host)).toBe(true);
  });
});

describe("with several managers on etcd", () => {
  // Without probes, the second manager can't know that the host follows the first.
  async function twoManagers() {
    const all = await scene({ hasProbes: false, hasEtcd: true });
    const second = await all.join(LINUX_TRAITS);
    await all.world.finish("promotion", all.manager.cluster!.updateNode(second.nodeId, { role: "manager" }));
    await all.pass(5000);
    const worker = await all.join(LINUX_TRAITS);
    const host = await all.join();
    all.cut(worker, [all.manager], Number.POSITIVE_INFINITY);
    all.cut(host, [second], Number.POSITIVE_INFINITY);
    return { ...all, host };
  }

  it("the one that a host follows keeps the others from removing it", async () => {
    const { host, pass, isMember } = await twoManagers();
    await pass(2 * REMOVED_MS);
    expect(isMember(host)).toBe(true);
    host.crash();
    await pass(REMOVED_MS);
    expect(isMember(host)).toBe(false);
  });
});

describe("a short-lived leader that stops", () => {
  /** Returns the leader and its standby managers, all of them short-lived. */
  async function managers(count: number): Promise<{ world: World; leader: SimHost; standbys: SimHost[] }> {
    const world = new World(random(1));
    const hosts = Array.from({ length: count }, (_, at) => new SimHost(world, at + 1));
    const [leader, ...standbys] = hosts as [SimHost, ...SimHost[]];
    for (const host of hosts) {
      host.traits = SHORT_LIVED;
      await world.finish("start", host.start());
    }
    const token = await world.finish("init", leader.cluster!.init({ advertiseAddress: "" }));
    for (const host of standbys) {
      await world.finish("join", host.cluster!.join({ token, managers: [leader.address], advertiseAddress: "" }));
      await world.finish("promotion", leader.cluster!.updateNode(host.nodeId, { role: "manager" }));
    }
    await world.time.pass(5000);
    for (const { store } of hosts) store.stalls = 0;
    return { world, leader, standbys };
  }

  const namesOn = ({ cluster }: SimHost): string[] => cluster!.nodes().map(({ node }) => node.name);

  it("leaves even if the handover waits for slow disks", async () => {
    const { world, leader, standbys } = await managers(2);
    // A real port answers its last calls before it closes.
    const reset = world.network.reset.bind(world.network);
    world.network.reset = (address) => void world.time.sleep(100).then(() => reset(address));
    for (const { store } of world.hosts) {
      const commit = store.commit.bind(store);
      store.commit = (transaction) => world.time.sleep(1200).then(() => commit(transaction));
    }
    await world.finish("stop", leader.cluster!.stop());
    expect(namesOn(standbys[0]!)).toEqual(["host2"]);
  });

  it.each([0, 1])("finds its successor among several managers, if standby %i is gone", async (gone) => {
    const { world, leader, standbys } = await managers(3);
    standbys[gone]!.crash();
    await world.finish("stop", leader.cluster!.stop());
    expect(namesOn(standbys[1 - gone]!)).toEqual(["host2", "host3"]);
  });

  it("stops in time if no standby answers", async () => {
    const { world, leader, standbys } = await managers(2);
    world.network.cut(leader.address, standbys[0]!.address, Number.POSITIVE_INFINITY);
    await world.finish("stop", leader.cluster!.stop(), 3100);
    expect(namesOn(standbys[0]!)).toEqual(["host1", "host2"]);
  });
});
