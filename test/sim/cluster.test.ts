// A cluster with thousands of random steps: whatever fails, no address belongs to two endpoints, and nothing is gone that nobody removed. When
// everything works again, all hosts agree with the manager's rows, and these with what the hosts have.
import { writeFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { sentences } from "../support/diagnostics.ts";
import { MemoryStore } from "../support/fakes/memory-store.ts";
import { Story } from "../support/sim/cluster-steps.ts";
import { SimHost } from "../support/sim/cluster-world.ts";

/** `npm run nightly` begins elsewhere each time, and goes on for longer. */
const FIRST = Number(process.env.WEFT_FUZZ_SEED ?? 1);
const SEEDS = Array.from({ length: Number(process.env.WEFT_SIMULATIONS ?? 1) }, (_, n) => FIRST + n);
const ROUNDS = SEEDS.length === 1 ? 4 : 8;
/** A file for what the hosts of a failed simulation have logged. */
const LOG = process.env.WEFT_SIMULATION_LOG;

const statusOf = ({ cluster }: SimHost) => ({ state: cluster!.status().state, warnings: sentences(cluster!.status().warnings) });

async function step(story: Story): Promise<void> {
  const { world } = story;
  const { random: dice } = world;
  const what = dice.below(100);
  if (what < 8) story.createNetwork();
  else if (what < 12) story.removeNetwork();
  else if (what < 50) story.connect();
  else if (what < 67) story.disconnect();
  else if (what < 70) story.recreate();
  else if (what < 72) story.copyOrRestore();
  else if (what < 77) story.cut();
  else if (what < 80) story.restart();
  else if (what < 82) story.doom();
  else if (what < 84) story.fill();
  else if (what < 86) story.slow();
  else if (what < 87) story.remove();
  else if (what < 89) story.tryRejoin();
  else if (what < 91) story.createService();
  else if (what < 92) story.removeService();
  else if (what < 98) story.serve();
  else if (what < 99) story.unplug();
  await world.time.pass(dice.pick([0, 1, 5, 30, 300, 3000]));
  for (const host of story.hosts) if (!host.process.isAlive && dice.chance(0.05)) story.start(host);
  story.checkAddresses();
}

describe("a cluster", () => {
  it.each(SEEDS)("survives whatever happens (seed %i)", { timeout: 120_000 }, async (seed) => {
    const story = await Story.begin(seed);
    for (let round = 0; round < ROUNDS; round++) {
      for (let i = 0; i < 250; i++) await step(story);
      await story.heal();
      const found = await story.differences();
      if (found.length > 0 && LOG !== undefined) writeFileSync(LOG, story.world.logged.join("\n"));
      expect(found).toEqual([]);
    }
    expect(story.counts.connect).toBeGreaterThan(100);
    expect(story.counts["create service"]).toBeGreaterThan(3);
  });

  it("gives no endpoint's address away because of a request that comes late", async () => {
    const story = await Story.begin(100);
    const { world, manager, hosts } = story;
    const [, one, other] = hosts as [SimHost, SimHost, SimHost];
    const web = await story.network("web");
    const { id } = await world.finish("connect", one.controller!.connect(web.id, "10.1.0.5"));
    await world.time.pass(1000);
    // The release is on its way when the line breaks, and the kernel sends it again later, when the host has another connection.
    world.network.cut(one.address, manager.address, 13_000);
    const disconnected = one.controller!.disconnect(id);
    await world.time.pass(18_000);
    await world.finish("connect again", one.controller!.connect(web.id, "10.1.0.5"));
    await world.time.pass(20_000);
    await world.finish("disconnect", disconnected);
    await expect(world.finish("connect elsewhere", other.controller!.connect(web.id, "10.1.0.5"))).rejects.toThrow("host2 has 10.1.0.5");
  });

  it("lets a host remove a network right after its last endpoints there, also after a crash", async () => {
    const story = await Story.begin(100);
    const { world, manager } = story;
    for (let round = 0; round < 20; round++) {
      const web = await story.network("web");
      const each = Array.from({ length: 8 }, () => manager.controller!.connect(web.id, null));
      const ends = await world.finish("connect", Promise.all(each));
      await world.time.pass(1000);
      const disconnect = async (): Promise<unknown> => Promise.all(ends.map(({ id }) => manager.controller!.disconnect(id)));
      const remove = (): Promise<void> => manager.controller!.removeNetwork(web.id);
      if (round % 2 === 0) {
        await world.finish("both", disconnect().then(remove));
        continue;
      }
      const kill = (): void => manager.process.kill();
      await world.finish("the crash", disconnect().then(kill));
      await world.finish("the start", manager.start());
      await world.finish("the removal", remove());
    }
  });

  it("gives an address only once to a host whose state directory was put back", async () => {
    const story = await Story.begin(100);
    const { world, hosts } = story;
    const [, host, other] = hosts as [SimHost, SimHost, SimHost];
    const web = await story.network("web");
    const old = await world.finish("connect", host.controller!.connect(web.id, "10.1.0.5"));
    const copy = new MemoryStore(host.store);
    await world.finish("disconnect", host.controller!.disconnect(old.id));
    const taken = await world.finish("connect elsewhere", other.controller!.connect(web.id, "10.1.0.5"));
    await world.finish("the start", host.start(copy));
    await world.time.pass(1000);
    expect(sentences(host.cluster!.status().warnings)).toEqual([expect.stringContaining(`endpoint ${old.name} has 10.1.0.5`)]);
    await world.finish("disconnect elsewhere", other.controller!.disconnect(taken.id));
    await expect(world.finish("connect", host.controller!.connect(web.id, "10.1.0.5"))).rejects.toMatchObject({ code: "ADDRESS_IN_USE" });
    // The host publishes again within a minute. Hosts that the row doesn't concern get it with their next heartbeat.
    await world.time.pass(66_000);
    expect(await story.differences()).toEqual([]);
  });

  it("has one copy of the rows on all hosts after its manager's state directory was put back", async () => {
    const story = await Story.begin(100);
    const { world, hosts, manager } = story;
    const host = hosts[1]!;
    const web = await story.network("web");
    const copy = new MemoryStore(manager.store);
    const lost = await world.finish("connect", manager.controller!.connect(web.id, null));
    await world.time.pass(5000);
    // This host hears nothing until the new rows have revisions beyond those that it knows.
    world.network.cut(manager.address, host.address, 30_000);
    await world.finish("the start", manager.start(copy));
    for (let n = 0; n < 5; n++) await world.finish("connect", manager.controller!.connect(web.id, null));
    await world.time.pass(90_000);
    expect(manager.controller!.state.endpoints.has(lost.id)).toBe(false);
    expect(await story.differences()).toEqual([]);
  });

  it("keeps hosts apart from a manager that has lost a network, until an operator says whose list counts", async () => {
    const story = await Story.begin(100);
    const { world, manager, hosts } = story;
    const [, host, other] = hosts as [SimHost, SimHost, SimHost];
    const old = await story.network("old");
    const copy = new MemoryStore(manager.store);
    const newer = await story.network("newer", "10.2.0.0/28", 4097);
    const { id } = await world.finish("connect", host.controller!.connect(newer.id, null));
    await world.finish("connect the other one", other.controller!.connect(newer.id, null));
    await world.time.pass(5000);
    await world.finish("the restored manager", manager.start(copy));
    await world.time.pass(90_000);
    // Both go on with what they have, and reach each other.
    for (const one of [host, other]) {
      expect(one.cluster!.endpointsOf(newer.id)).toHaveLength(1);
      expect(statusOf(one)).toMatchObject({
        state: "cut-off",
        warnings: [expect.stringMatching(/older backup or snapshot, which lacks network newer: .*`weft cluster recover --force` there/)],
      });
    }
    expect(sentences(manager.cluster!.status().warnings)).toEqual([expect.stringContaining("other hosts have newer cluster state")]);
    await expect(world.finish("connect", manager.controller!.connect(old.id, null))).rejects.toThrow("this manager can't assign addresses");
    await world.finish("the older list counts", manager.cluster!.recover(true));
    await world.time.pass(90_000);
    expect(host.cluster!.status().state).toBe("following");
    // The host keeps its part of a network that the cluster doesn't know.
    expect(host.controller!.state.endpoints.has(id)).toBe(true);
    await world.finish("the removal", manager.controller!.removeNetwork(old.id));
    await world.time.pass(5000);
    expect([...host.controller!.state.networks.keys()]).toEqual([newer.id]);
  });

  it("lets a host follow a restored manager that lacks only what was removed since", async () => {
    const story = await Story.begin(100);
    const { world, manager, hosts } = story;
    const [, host, other] = hosts as [SimHost, SimHost, SimHost];
    const [old, web] = [await story.network("old"), await story.network("web", "10.2.0.0/28", 4097)];
    const copy = new MemoryStore(manager.store);
    await world.finish("connect", manager.controller!.connect(web.id, null));
    await world.time.pass(5000);
    world.network.cut(manager.address, host.address, 30_000);
    await world.finish("the restored manager", manager.start(copy));
    await world.finish("the removal", manager.controller!.removeNetwork(old.id));
    await world.finish("the other removal", manager.cluster!.removeNode(other.nodeId, true));
    await world.time.pass(60_000);
    expect(host.cluster!.status().state).toBe("following");
    expect([host.cluster!.networks()!.length, host.cluster!.node(other.nodeId)]).toEqual([1, undefined]);
  });

  it("takes nothing from a host that joined after the backup which the manager was restored from", async () => {
    const story = await Story.begin(100);
    const { world, manager } = story;
    const web = await story.network("web");
    const copy = new MemoryStore(manager.store);
    const { token } = await world.finish("a token", manager.cluster!.createToken({ role: "worker", ttlS: null, uses: null }));
    const late = new SimHost(world, 9);
    await world.finish("the start", late.start());
    await world.finish("the join", story.join(late, token));
    const { id } = await world.finish("connect", late.controller!.connect(web.id, null));
    await world.finish("the restored manager", manager.start(copy));
    await world.time.pass(60_000);
    expect(late.controller!.state.endpoints.has(id)).toBe(true);
    expect(statusOf(late)).toMatchObject({
      state: "cut-off",
      warnings: [expect.stringContaining("restored from an older backup")],
    });
  });

  it("keeps a host apart from one that has a copy of its state directory", async () => {
    const story = await Story.begin(100);
    const { world, hosts, manager } = story;
    const host = hosts[1]!;
    const web = await story.network("web");
    await world.finish("connect", host.controller!.connect(web.id, null));
    await world.time.pass(5000);
    const other = new SimHost(world, 9);
    await world.finish("the start of the copy", other.start(new MemoryStore(host.store)));
    await world.time.pass(1000);
    expect(statusOf(other)).toMatchObject({
      state: "cut-off",
      warnings: expect.arrayContaining([expect.stringContaining("identity of host host2")]),
    });
    await world.time.pass(40_000);
    for (const one of [manager, other]) {
      expect(statusOf(other)).toMatchObject({
        state: "removed",
        warnings: expect.arrayContaining([expect.stringContaining("copy of the state directory")]),
      });
      expect(other.controller!.state.endpoints.size).toBe(0);
      expect(await story.differences()).toEqual([]);
      await world.finish("the start", one.start());
      await world.time.pass(70_000);
    }
    await world.finish("leave", other.cluster!.leave(true));
    expect(await story.differences()).toEqual([]);
  });

  it("keeps sandboxes on a network that is newer than the copy of the rows on a host's disk", async () => {
    const story = await Story.begin(100);
    const { world, hosts, manager } = story;
    const web = await story.network("web");
    const host = hosts[1]!;
    const { id } = await world.finish("connect", host.controller!.connect(web.id, null));
    host.crash();
    world.network.cut(host.address, manager.address, 20_000);
    await world.finish("the start", host.start());
    await world.time.pass(10_000);
    expect([...host.controller!.state.endpoints.keys()]).toEqual([id]);
    await world.time.pass(80_000);
    expect(await story.differences()).toEqual([]);
  });

  it("tells a host that was removed while it was away, which then has no network of the cluster and can join again", async () => {
    const story = await Story.begin(100);
    const { world, hosts, manager } = story;
    const [, gone, other] = hosts as [SimHost, SimHost, SimHost];
    const web = await story.network("web");
    const { ipv4 } = await world.finish("connect", gone.controller!.connect(web.id, "10.1.0.5"));
    gone.crash();
    await world.finish("removal", manager.cluster!.removeNode(gone.nodeId, true));
    await world.finish("connect elsewhere", other.controller!.connect(web.id, "10.1.0.5"));
    await world.finish("the start", gone.start());
    await world.time.pass(5000);
    expect(statusOf(gone)).toMatchObject({ state: "removed", warnings: [expect.stringContaining("`weft cluster leave`")] });
    expect([ipv4, gone.controller!.state.endpoints.size, gone.controller!.state.networks.size]).toEqual(["10.1.0.5/28", 0, 0]);
    await world.finish("leave", gone.cluster!.leave(false));
    const { token } = await world.finish("token", manager.cluster!.createToken({ role: "worker", ttlS: 60, uses: 1 }));
    await world.finish("join", story.join(gone, token));
    await world.finish("connect", gone.controller!.connect(web.id, null));
    await world.time.pass(5000);
    expect(await story.differences()).toEqual([]);
  });

  it("has its networks when a host couldn't leave, because no manager answered", async () => {
    const story = await Story.begin(100);
    const { world, hosts, manager } = story;
    await story.network("web");
    const host = hosts[1]!;
    world.network.cut(host.address, manager.address, 30_000);
    await expect(world.finish("leave", host.cluster!.leave(false))).rejects.toMatchObject({ code: "UNAVAILABLE" });
    expect(host.controller!.state.networks.size).toBe(1);
  });

  it("is there again when a host starts with a full disk", async () => {
    const story = await Story.begin(100);
    const { world, hosts } = story;
    const web = await story.network("web");
    for (const host of hosts) {
      host.isFull = () => true;
      await world.finish("the start", host.start());
    }
    await world.time.pass(10_000);
    for (const host of hosts) host.isFull = () => false;
    await world.time.pass(5000); // until the next try to reach the manager
    for (const host of hosts) await world.finish("connect", host.controller!.connect(web.id, null));
    await world.time.pass(10_000);
    expect(await story.differences()).toEqual([]);
  });
});
