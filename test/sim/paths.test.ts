// Hosts that can't call each other, with key services on a simulated network: which pairs get a path, by which kinds of NAT it is direct, and
// what happens when relays and routers fail.
import { describe, expect, it } from "vitest";
import { sample } from "../support/sample.ts";
import { isHandshake } from "../support/sim/key-world.ts";
import { Cluster, KEEPS, LOOSE, type Member, OPEN, SHIFTS } from "../support/sim/relay-cluster.ts";
import { type NatKind, SimRouter } from "../support/sim/sim-router.ts";

describe("two hosts behind NATs", () => {
  it("talk by the server that both reach, as soon as it has heard them", async () => {
    const cluster = new Cluster(1);
    const server = await cluster.server();
    const [a, b] = [await cluster.laptop(SHIFTS), await cluster.laptop(SHIFTS)];
    await cluster.meet();
    expect(await cluster.talk(a, b, 10)).toBeLessThanOrEqual(4);
    await cluster.pass(30, [a, b]);
    for (const [one, other] of [
      [a, b],
      [b, a],
    ] as const)
      expect(cluster.pathOf(one, other)).toMatchObject({ kind: "relayed", by: server.host.address });
    expect(cluster.world.violations).toEqual([]);
  });

  it.each([
    ["keep their ports", KEEPS, KEEPS, "direct"],
    ["let anybody in, and shift ports", OPEN, SHIFTS, "direct"],
    ["let known addresses in, and shift ports", LOOSE, SHIFTS, "direct"],
    ["let known places in, and shift ports", KEEPS, SHIFTS, "relayed"],
    ["both shift ports", SHIFTS, SHIFTS, "relayed"],
  ] as const)("that %s, use the best path", async (_, first, second, kind) => {
    const cluster = new Cluster(2);
    await cluster.server();
    const [a, b] = [await cluster.laptop(first), await cluster.laptop(second)];
    await cluster.meet();
    await cluster.pass(20, [a, b]);
    expect([cluster.pathOf(a, b).kind, cluster.pathOf(b, a).kind]).toEqual([kind, kind]);
    expect(await cluster.talk(a, b, 1)).toBe(1);
    expect(cluster.world.violations).toEqual([]);
  });
});

describe("a pair with a relay", () => {
  async function relayed(...kinds: readonly [NatKind, NatKind]) {
    const cluster = new Cluster(3);
    const servers = [await cluster.server(), await cluster.server()] as const;
    const [a, b] = [await cluster.laptop(kinds[0]), await cluster.laptop(kinds[1])];
    await cluster.meet();
    await cluster.pass(20, [a, b]);
    const relay = cluster.members.find(({ host }) => host.address === (cluster.pathOf(a, b) as { by?: string }).by);
    return { cluster, servers, relay, a, b };
  }

  it("goes on after the relay has started again, and at once if only its daemon has", async () => {
    const { cluster, relay, a, b } = await relayed(SHIFTS, SHIFTS);
    relay!.host.crash();
    await relay!.host.start();
    await cluster.tell(relay!);
    expect(await cluster.talk(a, b, 10)).toBeLessThanOrEqual(2);
    expect(cluster.world.violations).toEqual([]);
  });

  it("goes on by another relay when its own one dies", async () => {
    const { cluster, relay, a, b } = await relayed(SHIFTS, SHIFTS);
    relay!.host.crash();
    expect(await cluster.talk(a, b, 20)).toBeLessThanOrEqual(5);
    await cluster.pass(5, [a, b]);
    expect(cluster.pathOf(a, b)).toMatchObject({ kind: "relayed" });
    expect((cluster.pathOf(a, b) as { by: string }).by).not.toBe(relay!.host.address);
  });

  it("goes on by another relay when its own one becomes a worker", async () => {
    const { cluster, relay, a, b } = await relayed(SHIFTS, SHIFTS);
    relay!.host.relay.mbit = 0;
    expect(await cluster.talk(a, b, 20)).toBeLessThanOrEqual(5);
    await cluster.pass(10, [a, b]);
    expect(await relay!.host.keys!.relayed()).toEqual([]);
    expect((cluster.pathOf(a, b) as { by: string }).by).not.toBe(relay!.host.address);
  });

  it.each([
    ["relayed", SHIFTS, 3],
    ["direct", KEEPS, 5],
  ] as const)("that is %s goes on when its routers start again", async (kind, nat, seconds) => {
    const { cluster, a, b } = await relayed(nat, nat);
    for (const { host } of [a, b]) cluster.world.routers.get(host.address)!.restart();
    expect(await cluster.talk(a, b, 20)).toBeLessThanOrEqual(seconds);
    await cluster.pass(40, [a, b]);
    expect(cluster.pathOf(a, b).kind).toBe(kind);
  });

  it("goes directly at its next datagram although a router has started again in the meantime", async () => {
    const { cluster, a, b } = await relayed(KEEPS, KEEPS);
    await cluster.pass(400);
    cluster.world.routers.get(a.host.address)!.restart();
    await cluster.pass(60); // the relays hear the laptop, which doesn't learn where they do
    expect(cluster.pathOf(a, b).kind).toBe("relayed");
    await cluster.pass(12, [a, b]);
    expect([cluster.pathOf(a, b).kind, cluster.pathOf(b, a).kind]).toEqual(["direct", "direct"]);
  });

  it("sends nothing after five quiet minutes, and its next datagram arrives", async () => {
    for (const kinds of [[SHIFTS, SHIFTS] as const, [KEEPS, KEEPS] as const]) {
      const { cluster, a, b } = await relayed(...kinds);
      await cluster.pass(400);
      const before = cluster.world.recorded.length;
      cluster.world.recorded.length = 0;
      a.host.probed.length = 0;
      await cluster.pass(120);
      expect([...new Set(a.host.probed)].sort()).toEqual(cluster.members.filter((one) => !one.isRoaming).map((one) => cluster.nameOf(one)));
      expect(before).toBeGreaterThan(0);
      // Laptops keep their NATs open for the two servers: every 20 s to each, and a third of that is answered by nothing.
      expect(cluster.world.recorded.length).toBeLessThanOrEqual(2 * 2 * 6 + 4);
      expect(await cluster.talk(a, b, 3)).toBe(1);
    }
  });
});

describe("a laptop and a server", () => {
  it.each(["server", "laptop"])("have announced their path after the first handshake, if the %s has joined first", async (first) => {
    const cluster = new Cluster(6);
    const early = first === "laptop" ? await cluster.laptop(KEEPS) : undefined;
    const server = await cluster.server();
    const laptop = early ?? (await cluster.laptop(KEEPS));
    await cluster.meet();
    const announced: string[] = [];
    server.host.keys!.onPath(() => announced.push(cluster.pathOf(server, laptop).kind));
    await cluster.pass(10, [server, laptop]);
    expect(cluster.pathOf(server, laptop).kind).toBe("direct");
    expect(announced.at(-1)).toBe("direct");
  });

  it("go on at once when the laptop wakes up, though the server has looked for other paths meanwhile", async () => {
    const cluster = new Cluster(6);
    const [server, relay] = [await cluster.server(), await cluster.server()];
    const laptop = await cluster.laptop(KEEPS);
    await cluster.meet();
    await cluster.pass(10, [server, laptop]);
    const { outside } = cluster.world.routers.get(laptop.host.address)!;
    for (const { host } of [server, relay]) cluster.world.cut(outside, host.address, Number.POSITIVE_INFINITY);
    await cluster.pass(600, [server, laptop]);
    expect(cluster.pathOf(server, laptop).kind).toBe("none");
    cluster.world.mend();
    expect(await cluster.talk(server, laptop, 10)).toBeLessThanOrEqual(3);
    await cluster.pass(30, [server, laptop]);
    expect([cluster.pathOf(server, laptop), cluster.pathOf(laptop, server)]).toMatchObject([{ kind: "direct" }, { kind: "direct" }]);
  });
});

describe("a laptop that was cut off and has another address", () => {
  // It changes its SPI after about 8, 18 and 38 s of silence.
  it.each([
    ["a server", 1, 10],
    ["a server", 2, 45],
    ["a laptop", 2, 45],
  ])("reaches %s again, with %i relays after %i s", async (whom, relays, seconds) => {
    const cluster = new Cluster(6);
    const { world, members } = cluster;
    for (let i = 0; i < relays; i++) await cluster.server();
    const other = whom === "a server" ? members[0]! : await cluster.laptop(KEEPS);
    const laptop = await cluster.laptop(KEEPS);
    await cluster.meet();
    await cluster.pass(10, [other, laptop]);
    const outside = ({ host }: Member): string => world.routers.get(host.address)?.outside ?? host.address;
    for (const one of members) world.cut(outside(laptop), outside(one), Number.POSITIVE_INFINITY);
    await cluster.pass(seconds, [other, laptop]);
    world.routers.set(laptop.host.address, new SimRouter("203.0.113.9", KEEPS));
    expect(await cluster.talk(other, laptop, 20)).toBeLessThanOrEqual(8);
    expect(world.violations).toEqual([]);
  });

  it.each([
    ["answers", false],
    ["is silent", true],
  ])("can't be imitated with recorded datagrams while the real one %s", async (_, isSilent) => {
    const cluster = new Cluster(6);
    const { world } = cluster;
    const [server, laptop] = [await cluster.server(), await cluster.laptop(KEEPS)];
    await cluster.meet();
    await cluster.pass(10, [server, laptop]);
    const { outside } = world.routers.get(laptop.host.address)!;
    const recorded = world.recorded.filter(({ from }) => from === outside);
    world.cut(outside, server.host.address, world.nowMs + 10_000);
    await cluster.pass(20, [server, laptop]); // its old SPI is no longer in use
    if (isSilent) world.cut(outside, server.host.address, Number.POSITIVE_INFINITY);
    const STRANGER = "203.0.113.9";
    for (let second = 0; second < 15; second++) {
      for (const sent of recorded) world.deliver({ ...sent, from: STRANGER });
      await cluster.pass(1, [server, laptop]);
    }
    // A replayed initiation gets a response, which is useless without the initiator's ephemeral key.
    const answers = world.recorded.filter((sent) => sent.to === STRANGER && !isHandshake(sent));
    expect(answers).toEqual([]);
    expect(server.host.keys!.peers()[0]!.remote?.address).toBe(outside);
    expect(world.violations).toEqual([]);
  });
});

describe("a laptop on a busy machine", () => {
  const seeds = Array.from({ length: 6 * Number(process.env.WEFT_SIMULATIONS ?? 1) }, (_, n) => n + 1);

  it.each(sample(3, seeds))("reaches the servers again after reboots, hangs and new addresses (seed %i)", async (seed) => {
    const cluster = new Cluster(1000 + seed);
    const { world, members } = cluster;
    const dice = world.random;
    const servers = [await cluster.server(), await cluster.server(dice.chance(0.3))];
    const kind = dice.pick([KEEPS, SHIFTS]);
    const laptop = await cluster.laptop(kind);
    await cluster.meet();
    const pass = (...seconds: readonly number[]): Promise<void> => {
      const awake = servers.filter(({ host }) => !host.isHung && !laptop.host.isHung && dice.chance(0.5));
      return cluster.pass(dice.pick(seconds), ...awake.map((server) => [server, laptop] as const));
    };
    const steps: string[] = [];
    let moves = 0;
    const move = (): void => void world.routers.set(laptop.host.address, new SimRouter(`203.0.113.${++moves}`, kind));
    const events = {
      move,
      async reboot() {
        laptop.host.crash();
        await pass(1, 10, 45);
        laptop.host.ahead.monotonicMs = -world.nowMs;
        await cluster.start(laptop);
      },
      async hang() {
        const { host } = dice.pick(members);
        host.hang(dice.pick([0, 20]));
        await pass(2, 5, 10, 20);
        if (dice.chance(0.5)) move();
        await host.resume();
      },
      async crawl() {
        for (let turn = 0; turn < 6; turn++) {
          laptop.host.hang(20);
          await pass(1, 3, 6);
          if (dice.chance(0.2)) move();
          await laptop.host.resume();
          for (const server of servers) laptop.host.send(cluster.nameOf(server));
        }
      },
      async loseLink() {
        const { outside } = world.routers.get(laptop.host.address)!;
        world.cut(outside, dice.pick(servers).host.address, world.nowMs + 15_000);
        await pass(4, 10, 20);
      },
      // QEMU's clock falls behind under load, and is then set.
      setClock() {
        laptop.host.ahead.wallMs += 60_000;
      },
    };
    for (let step = 0; step < 5; step++) {
      const [name, event] = dice.pick(Object.entries(events));
      steps.push(name);
      await event();
      await pass(0, 0, 1, 4, 10);
    }
    steps.push("move");
    move();
    for (const server of servers) expect(await cluster.ping(laptop, server, 60), steps.join()).toBeLessThanOrEqual(30);
    expect(world.violations).toEqual([]);
  });
});

describe("a laptop and a relay without traffic", () => {
  it("soon keep one direct path, though their first datagrams were lost", async () => {
    const cluster = new Cluster(7);
    const servers = [await cluster.server(), await cluster.server()] as const;
    const laptop = await cluster.laptop(SHIFTS);
    const { outside } = cluster.world.routers.get(laptop.host.address)!;
    cluster.world.cut(outside, servers[0].host.address, 8000);
    await cluster.meet();
    await cluster.pass(20);
    const seen = async (): Promise<unknown> => {
      await cluster.pass(1);
      const view = laptop.host.keys!.peers().find(({ address }) => address === servers[0].host.address)!;
      return [view.path.kind, cluster.pathOf(servers[0], laptop).kind, view.index];
    };
    const first = await seen();
    expect(first).toEqual(["direct", "direct", expect.any(Number)]);
    for (let second = 0; second < 30; second++) expect(await seen()).toEqual(first);
  });
});

describe("two servers that don't reach each other", () => {
  it("talk by a third one in the middle, and directly when they can again", async () => {
    const cluster = new Cluster(4);
    const [a, middle, b] = [await cluster.server(false), await cluster.server(), await cluster.server(false)];
    cluster.world.cut(a.host.address, b.host.address, Number.POSITIVE_INFINITY);
    await cluster.meet();
    expect(await cluster.talk(a, b, 20)).toBeLessThanOrEqual(8);
    await cluster.pass(5, [a, b]);
    expect(cluster.pathOf(a, b)).toMatchObject({ kind: "relayed", by: middle.host.address });
    cluster.world.mend();
    await cluster.pass(90, [a, b]);
    expect([cluster.pathOf(a, b).kind, cluster.pathOf(b, a).kind]).toEqual(["direct", "direct"]);
    cluster.world.cut(a.host.address, b.host.address, Number.POSITIVE_INFINITY);
    expect(await cluster.talk(a, b, 20)).toBeLessThanOrEqual(8);
    expect(cluster.world.violations).toEqual([]);
  });

  it("have no path by hosts that don't relay, and say so", async () => {
    const cluster = new Cluster(5);
    const [a, , b] = [await cluster.server(false), await cluster.server(false), await cluster.server(false)];
    cluster.world.cut(a.host.address, b.host.address, Number.POSITIVE_INFINITY);
    await cluster.meet();
    expect(await cluster.talk(a, b, 20)).toBe(Number.POSITIVE_INFINITY);
    expect(cluster.pathOf(a, b)).toEqual({ kind: "none", reason: "it doesn't answer", shut: "there" });
  });
});

describe("two servers with a stream in each direction", () => {
  const STEP_MS = 100;

  async function pair(): Promise<[Cluster, Member, Member]> {
    const cluster = new Cluster(6);
    const [a, b] = [await cluster.server(), await cluster.server(false)];
    await cluster.meet();
    await cluster.pass(5, [a, b]);
    return [cluster, a, b];
  }

  /** Returns the start of the last step within 15 s in which a datagram was lost, or -1. */
  async function lastLossMs(cluster: Cluster, a: Member, b: Member): Promise<number> {
    const { world } = cluster;
    let lastMs = -1;
    for (let ms = 0; ms < 15_000; ms += STEP_MS) {
      const before = a.host.received.length + b.host.received.length;
      a.host.send(cluster.nameOf(b));
      b.host.send(cluster.nameOf(a));
      await world.exchange();
      if (a.host.received.length + b.host.received.length < before + 2) lastMs = ms;
      world.nowMs += STEP_MS;
      if (ms % 1000 === 500) for (const { host } of [a, b]) await host.keys!.tick();
    }
    return lastMs;
  }

  // The peer gives its keys another tag after about 8, 18 and 38 s of silence.
  const hangs = [2, 10, 17, 18, 19, 32, 38].flatMap((seconds) => [20, 5000].map((room) => [seconds, room]));
  it.each(hangs)("go on at once after one was hung for %i s, with room for %i datagrams", async (seconds, room) => {
    const [cluster, a, b] = await pair();
    a.host.hang(room);
    for (let second = 0; second < seconds; second++) {
      for (let i = 0; i < 20; i++) b.host.send(cluster.nameOf(a));
      await cluster.world.second();
    }
    await a.host.resume();
    expect(await lastLossMs(cluster, a, b)).toBeLessThanOrEqual(STEP_MS);
    expect([cluster.pathOf(a, b).kind, cluster.pathOf(b, a).kind]).toEqual(["direct", "direct"]);
    expect(cluster.world.violations).toEqual([]);
  });

  it("have agreed on keys before the first packet after a restart", async () => {
    const [cluster, a, b] = await pair();
    a.host.crash();
    await cluster.start(a);
    await cluster.world.exchange();
    expect(await lastLossMs(cluster, a, b)).toBe(-1);
    expect(cluster.world.violations).toEqual([]);
  });
});

describe("three servers that all relay", () => {
  it("keep the path between two of them while the third one is dead", async () => {
    const cluster = new Cluster(6);
    const [dead, b, c] = [await cluster.server(), await cluster.server(), await cluster.server()];
    await cluster.meet();
    await cluster.pass(5, [dead, b], [dead, c], [b, c]);
    for (const { host } of [b, c]) cluster.world.cut(dead.host.address, host.address, Number.POSITIVE_INFINITY);
    const kinds = new Set<string>();
    for (const one of [b, c]) one.host.keys!.onPath(() => kinds.add(cluster.pathOf(one, one === b ? c : b).kind));
    // Each of the two first takes the other for a relay to the dead one.
    await cluster.pass(30, [dead, b], [dead, c], [b, c]);
    expect([...kinds]).toEqual(["direct"]);
    expect(cluster.pathOf(b, dead).kind).toBe("none");
  });
});

/** One event of a bad day. */
async function injectFault(cluster: Cluster): Promise<void> {
  const { world, members } = cluster;
  const { random: dice } = world;
  const one = dice.pick(members);
  const other = dice.pick(members.filter((member) => member !== one));
  const outside = ({ host }: Member): string => world.routers.get(host.address)?.outside ?? host.address;
  const what = dice.below(100);
  if (what < 40) {
    if (one.host.keys !== null) one.host.send(cluster.nameOf(other));
  } else if (what < 75) {
    await world.second();
  } else if (what < 80) {
    world.routers.get(one.host.address)?.restart();
  } else if (what < 85) {
    world.cut(outside(one), outside(other), world.nowMs + dice.pick([2000, 30_000, 400_000]));
  } else if (what < 89) {
    one.host.loseWorker();
  } else if (what < 93) {
    one.host.crash();
    await world.settle();
    await cluster.start(one);
  } else if (what < 95) {
    await one.host.keys?.rotate().catch(() => {});
  } else if (what < 97) {
    world.nowMs += dice.pick([20_000, 400_000]);
  } else {
    const isBad = dice.chance(0.5);
    one.host.store.isFull = () => isBad && dice.chance(0.3);
    one.host.declareFails = () => isBad && dice.chance(0.2);
  }
  await world.settle();
}

const SEEDS = Array.from({ length: Math.ceil(Number(process.env.WEFT_SIMULATIONS ?? 4) / 4) }, (_, n) => n + 1);
const ROUNDS = SEEDS.length > 2 ? 3 : 1;

describe("hosts behind NATs and relays", () => {
  it.each(SEEDS)("reach each other again, whatever has happened (seed %i)", { timeout: 120_000 }, async (seed) => {
    const cluster = new Cluster(100 + seed);
    const { world, members } = cluster;
    const dice = world.random;
    for (const isRelay of [true, true, false]) await cluster.server(isRelay);
    for (let i = 0; i < 3; i++) await cluster.laptop(dice.pick([KEEPS, OPEN, LOOSE, SHIFTS]));
    await cluster.meet();
    for (let round = 0; round < ROUNDS; round++) {
      for (let step = 0; step < 250; step++) await injectFault(cluster);
      world.mend();
      for (const one of members) {
        one.host.store.isFull = () => false;
        one.host.declareFails = () => false;
        if (one.host.keys === null) await cluster.start(one);
      }
      await cluster.pass(70);
      for (const one of members)
        for (const other of members)
          if (one.number < other.number)
            expect(await cluster.talk(one, other, 20), `${one.number} and ${other.number}, round ${round}`).toBeLessThanOrEqual(15);
    }
    expect(world.violations).toEqual([]);
  });
});
