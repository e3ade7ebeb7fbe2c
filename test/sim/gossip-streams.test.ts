// Failure detection where UDP is blocked, and gossip uses TCP streams.
import { expect, it } from "vitest";
import { random } from "../support/random.ts";
import { sample } from "../support/sample.ts";
import { GossipWorld } from "../support/sim/gossip-world.ts";

const MANAGER = 1;
const BLOCKED = 2;

const deaths = (world: GossipWorld): string[] =>
  world.seen.filter(({ state }) => state === "dead").map(({ observer, number }) => `${observer} saw ${number} die`);

const viewOf = (world: GossipWorld, observer: number, member: number) =>
  world
    .host(observer)
    .gossip!.members()
    .find(({ number }) => number === member)!;

function wallIn(world: GossipWorld): void {
  world.udpPasses = (from, to) => from !== BLOCKED && to !== BLOCKED;
  world.tcpConnects = (from, to) => to !== BLOCKED && (from !== BLOCKED || to === MANAGER);
}

it.each([
  [3, "from its start"],
  [3, "later"],
  [40, "from its start"],
  [40, "later"],
])("among %i hosts, one that only connects to the manager %s stays alive, and its death is noticed", async (size, when) => {
  const world = new GossipWorld(random(size), size, { hubs: [MANAGER], roaming: [BLOCKED], listsLives: false });
  if (when === "later") await world.run(120_000);
  wallIn(world);
  await world.run(30_000);
  const settledAt = world.seen.length;
  await world.run(300_000);
  expect(deaths(world)).toEqual([]);
  expect(world.seen.slice(settledAt), "nobody is suspected").toEqual([]);
  expect(world.hosts.filter(({ number }) => number !== BLOCKED && viewOf(world, number, BLOCKED).life === 0)).toEqual([]);
  world.host(BLOCKED).crash();
  await world.run(120_000);
  expect(world.mistakes()).toEqual([]);
});

it("says that a host only answers over TCP until UDP works again, and then ends its streams", async () => {
  const world = new GossipWorld(random(1), 3, { hubs: [MANAGER] });
  await world.run(30_000);
  expect(world.streamCount).toBe(0);
  world.udpPasses = (_, to) => to !== BLOCKED;
  await world.run(30_000);
  expect(viewOf(world, MANAGER, BLOCKED)).toMatchObject({ state: "alive", viaTcpOnly: true });
  world.udpPasses = () => true;
  await world.run(5000);
  expect(viewOf(world, MANAGER, BLOCKED)).toMatchObject({ state: "alive", viaTcpOnly: false });
  await world.run(60_000);
  expect(world.streamCount).toBe(0);
});

it("doesn't call a host unreachable whose connections take longer than a probe", async () => {
  const delayMs = (from: number, to: number): number => (from === MANAGER || to === MANAGER ? 10 : 320);
  const world = new GossipWorld(random(1), 3, { hubs: [MANAGER], delayMs });
  await world.run(30_000);
  world.udpPasses = (from, to) => from !== BLOCKED && to !== BLOCKED;
  for (let step = 0; step < 600; step++) {
    await world.run(100);
    expect(viewOf(world, 3, BLOCKED).viaOthersOnly).toBe(false);
  }
  expect(viewOf(world, 3, BLOCKED)).toMatchObject({ state: "alive", viaTcpOnly: true });
});

it.each(sample(3, [1, 2, 3, 4, 5, 6]))(
  "nobody dies while UDP is blocked and opened at random in either direction (seed %i)",
  async (seed) => {
    const dice = random(seed);
    const world = new GossipWorld(dice, 8, { hubs: [MANAGER], roaming: [6, 7, 8] });
    for (let step = 0; step < 30; step++) {
      const deaf = world.hosts.filter(() => dice.chance(0.3)).map(({ number }) => number);
      const mute = world.hosts.filter(() => dice.chance(0.3)).map(({ number }) => number);
      world.udpPasses = (from, to) => !mute.includes(from) && !deaf.includes(to);
      await world.run(dice.below(90_000));
    }
    expect(deaths(world)).toEqual([]);
  },
);
