// Key services whose UDP is blocked and opened: when they move to TCP and back, and that they don't flap.
import { describe, expect, it } from "vitest";
import { sample } from "../support/sample.ts";
import type { SimHost } from "../support/sim/key-world.ts";
import { Cluster, KEEPS, type Member } from "../support/sim/relay-cluster.ts";
import { LEASE_MS } from "../support/sim/sim-streams.ts";

const MOVE_S = 10;

interface Hosts {
  readonly cluster: Cluster;
  readonly manager: Member;
  readonly worker: Member;
  readonly laptop: Member;
  readonly otherLaptop: Member;
}

async function hosts(seed = 1): Promise<Hosts> {
  const cluster = new Cluster(seed);
  cluster.hasTcpFallback = () => true;
  const manager = await cluster.server();
  const worker = await cluster.server(false);
  return { cluster, manager, worker, laptop: await cluster.laptop(KEEPS), otherLaptop: await cluster.laptop(KEEPS) };
}

async function settled(seed = 1): Promise<Hosts> {
  const all = await hosts(seed);
  await all.cluster.meet();
  await all.cluster.pass(30);
  return all;
}

function pathText(cluster: Cluster, from: Member, to: Member): string {
  const path = cluster.pathOf(from, to);
  return `${path.kind}${"overTcp" in path ? " over TCP" : ""}`;
}

const pathsOf = (cluster: Cluster, one: Member, other: Member): string[] => [pathText(cluster, one, other), pathText(cluster, other, one)];

const DIRECTIONS = {
  "both directions": (blocked: SimHost) => (from: SimHost, to: SimHost) => from !== blocked && to !== blocked,
  inbound: (blocked: SimHost) => (_: SimHost, to: SimHost) => to !== blocked,
  outbound: (blocked: SimHost) => (from: SimHost) => from !== blocked,
};

describe.each(Object.entries(DIRECTIONS))("with UDP blocked %s", (_, block) => {
  it.each(["worker", "laptop"] as const)("a %s moves to TCP and back within ten seconds", async (kind) => {
    const { cluster, manager, [kind]: host } = await settled();
    await cluster.pass(5, [manager, host]);
    cluster.world.udpPasses = block(host.host);
    await cluster.pass(MOVE_S - 1, [manager, host]);
    expect(await cluster.talk(manager, host, 1)).toBe(1);
    expect(pathsOf(cluster, manager, host)).toEqual(["direct over TCP", "direct over TCP"]);
    cluster.world.udpPasses = () => true;
    const before = host.host.received.length;
    await cluster.pass(MOVE_S, [manager, host]);
    expect(pathsOf(cluster, manager, host)).toEqual(["direct", "direct"]);
    expect(host.host.received.length - before, "none is lost on the way back").toBe(MOVE_S);
    expect(cluster.world.violations).toEqual([]);
  });

  it.each([4, 20])("a pair stops probing, and closes its stream, after a block of %i s", async (seconds) => {
    const { cluster, manager, worker } = await settled();
    const { world } = cluster;
    await cluster.pass(5, [manager, worker]);
    world.udpPasses = block(worker.host);
    await cluster.pass(seconds, [manager, worker]);
    expect(world.streams.isOpen(manager.host, worker.host)).toBe(true);
    world.udpPasses = () => true;
    await cluster.pass(MOVE_S + LEASE_MS / 1000, [manager, worker]);
    expect(world.streams.isOpen(manager.host, worker.host)).toBe(false);
  });

  it("a server reaches an idle laptop, which can't know that it is needed", async () => {
    const { cluster, worker, laptop } = await settled();
    cluster.world.udpPasses = block(laptop.host);
    expect(await cluster.ping(worker, laptop, 30)).toBeLessThanOrEqual(MOVE_S);
  });

  it("two laptops move from their direct path to the relay's stream", async () => {
    const { cluster, laptop, otherLaptop } = await settled();
    await cluster.pass(20, [laptop, otherLaptop]);
    expect(pathsOf(cluster, laptop, otherLaptop)).toEqual(["direct", "direct"]);
    cluster.world.udpPasses = block(laptop.host);
    expect(await cluster.talk(laptop, otherLaptop, 30)).toBeLessThanOrEqual(MOVE_S);
    await cluster.pass(5, [laptop, otherLaptop]);
    expect(pathsOf(cluster, laptop, otherLaptop)).toEqual(["relayed over TCP", "relayed"]);
    cluster.world.udpPasses = () => true;
    await cluster.pass(2 * MOVE_S, [laptop, otherLaptop]);
    expect(pathText(cluster, laptop, otherLaptop)).not.toContain("TCP");
  });
});

describe("a host that has never had UDP, and only connects to the manager", () => {
  async function walledIn(): Promise<Hosts> {
    const all = await hosts();
    const { cluster, laptop, manager } = all;
    cluster.world.udpPasses = DIRECTIONS["both directions"](laptop.host);
    cluster.world.streams.connects = (from, to) => from === laptop.host && to === manager.host;
    return all;
  }

  it("reaches it directly, and all others through it", async () => {
    const { cluster, manager, worker, laptop, otherLaptop } = await walledIn();
    await cluster.meet();
    expect(await cluster.talk(laptop, manager, 30)).toBeLessThanOrEqual(3);
    for (const other of [worker, otherLaptop]) {
      expect(await cluster.talk(laptop, other, 30)).toBeLessThanOrEqual(MOVE_S);
      await cluster.pass(3, [laptop, other]);
      expect(pathsOf(cluster, laptop, other)).toEqual(["relayed over TCP", "relayed"]);
    }
  });

  it.each(["manager", "laptop"] as const)("goes on after a restart of the %s, and after new keys", async (kind) => {
    const all = await walledIn();
    const { cluster, worker, laptop } = all;
    await cluster.meet();
    await cluster.pass(20, [laptop, worker]);
    all[kind].host.crash();
    await cluster.start(all[kind]);
    expect(await cluster.talk(laptop, worker, 30)).toBeLessThanOrEqual(6);
    await cluster.pass(10, [laptop, worker]);
    for (const { host } of cluster.members) await host.keys!.rotate();
    expect(await cluster.talk(laptop, worker, 1)).toBe(1);
    expect(cluster.world.violations).toEqual([]);
  });

  it("is followed to UDP by a manager that starts without a stream to it", async () => {
    const { cluster, manager, laptop } = await walledIn();
    await cluster.meet();
    await cluster.pass(20, [laptop, manager]);
    cluster.world.udpPasses = () => true;
    cluster.hasTcpFallback = () => false;
    for (const member of [manager, laptop]) member.host.crash();
    for (const member of [manager, laptop]) await cluster.start(member);
    expect(await cluster.talk(laptop, manager, 60)).toBeLessThanOrEqual(MOVE_S);
  });
});

it("pairs whose UDP works open no stream, also if traffic only goes one way, or a host restarts", async () => {
  const { cluster, manager, worker, laptop } = await settled();
  const { opened } = cluster.world.streams;
  for (let second = 0; second < 120; second++) {
    manager.host.send(cluster.nameOf(worker));
    await cluster.pass(1, [worker, laptop]);
  }
  expect(cluster.world.streams.opened).toBe(opened);
  worker.host.crash();
  await cluster.pass(20, [manager, worker]);
  await cluster.start(worker);
  for (let second = 0; second < 10; second++) {
    await cluster.pass(1, [manager, worker]);
    expect(pathsOf(cluster, manager, worker).join()).not.toContain("TCP");
  }
});

it.each([0.1, 0.3, 0.5, 0.7])("a path that loses %f of its UDP doesn't flap", async (loss) => {
  const { cluster, manager, worker } = await settled();
  cluster.world.udpPasses = () => !cluster.world.random.chance(loss);
  let moves = 0;
  for (let second = 0, wasTcp = false; second < 900; second++) {
    await cluster.pass(1, [manager, worker]);
    const isTcp = pathText(cluster, manager, worker).includes("TCP");
    if (isTcp !== wasTcp) moves++;
    wasTcp = isTcp;
  }
  expect(moves).toBeLessThanOrEqual(loss <= 0.1 ? 0 : 4);
});

const seeds = Array.from({ length: 6 * Number(process.env.WEFT_SIMULATIONS ?? 1) }, (_, n) => n + 1);

it.each(sample(3, seeds))("all pairs recover from random blocks in either direction, restarts and new keys (seed %i)", async (seed) => {
  const { cluster } = await settled(seed);
  const { world, members } = cluster;
  const blocked = new Set<string>();
  world.udpPasses = (from, to) => !blocked.has(`${from.address} ${to.address}`);
  const pairs = members.flatMap((one, index) => members.slice(index + 1).map((other) => [one, other] as const));
  for (let step = 0; step < 15; step++) {
    const host = world.random.pick(members);
    for (const other of members.filter((one) => one !== host && world.random.chance(0.7))) {
      for (const direction of [`${host.host.address} ${other.host.address}`, `${other.host.address} ${host.host.address}`]) {
        if (world.random.chance(0.5)) blocked.add(direction);
        else blocked.delete(direction);
      }
    }
    if (world.random.chance(0.3)) await host.host.keys!.rotate();
    if (world.random.chance(0.2)) {
      host.host.crash();
      await cluster.start(host);
    }
    await cluster.pass(world.random.below(20), ...pairs.filter(() => world.random.chance(0.5)));
    const [one, other] = world.random.pick(pairs);
    const situation = `step ${step}, hosts ${one.number} and ${other.number}, blocked: ${[...blocked].join(", ")}`;
    expect(await cluster.ping(one, other, 60), situation).toBeLessThanOrEqual(2 * MOVE_S);
  }
  blocked.clear();
  await cluster.pass(400, ...pairs);
  expect(pairs.flatMap(([one, other]) => pathsOf(cluster, one, other)).filter((path) => path.includes("TCP"))).toEqual([]);
  expect(world.violations).toEqual([]);
});
