// Clusters of simulated hosts that lose datagrams, stop, die and are cut apart. Time is virtual: a run takes what the hosts compute, and each
// seed gives the same result each time. What is measured, and how:
//
//   detection          from a host's death to the first suspicion anywhere, the mean over several deaths
//   news               from the first suspicion to the last host that hears of it
//   traffic            bytes of datagrams and of exchanged states, a second and host
//   false suspicions   changes to "suspect" or "dead" at any host, about hosts that run
//
// The nightly run, known by its WEFT_PROPERTY_RUNS, has a cluster of 10,000 hosts too. It needs some minutes and 1 GB.
import { describe, expect, it } from "vitest";
import type { Tuning } from "../../src/gossip/tuning.ts";
import { random } from "../support/random.ts";
import { GossipWorld, ringAt, type WorldOptions } from "../support/sim/gossip-world.ts";

const IS_NIGHTLY = Number(process.env.WEFT_PROPERTY_RUNS ?? 0) >= 10_000;
const NEWS_ROUND_MS = 200;
const TIMEOUT_MS = IS_NIGHTLY ? 3_600_000 : 120_000;

const mean = (values: readonly number[]): number => values.reduce((sum, one) => sum + one, 0) / values.length;

const suspicionsOf = (world: GossipWorld, number: number) => world.seen.filter((one) => one.number === number && one.state === "suspect");

/** How long it takes until somebody suspects a host that died, for each of some that die in one moment. */
async function detection(size: number, deaths: number, seed: number): Promise<number[]> {
  // News has no part in this, and would take most of the time.
  const world = new GossipWorld(random(seed), size, { tuning: { newsIntervalMs: 3_600_000 } });
  await world.run(1000);
  const died = world.hosts.slice(0, deaths);
  for (const host of died) host.crash();
  await world.run(6000);
  return died.map(({ number }) => suspicionsOf(world, number)[0]!.atMs - 1000);
}

describe("deaths", { timeout: TIMEOUT_MS }, () => {
  it("are found as soon among a thousand hosts as among ten", async () => {
    const small: number[] = [];
    for (let seed = 0; seed < 30; seed++) small.push(...(await detection(10, 1, seed)));
    // SWIM's e / (e - 1) periods until the first ping, and one until it has failed.
    expect(mean(small)).toBeLessThan(2600);
    expect(mean(await detection(1000, 30, 1))).toBeLessThan(1.3 * mean(small));
  });

  it.each([25, 100, 1000, ...(IS_NIGHTLY ? [10_000] : [])])("are known to all of %i hosts soon, for the same traffic", async (size) => {
    const world = new GossipWorld(random(size), size);
    await world.run(1000);
    const before = world.bytes;
    await world.run(1000);
    // A ping and an answer of 74 bytes each.
    expect((world.bytes - before) / size).toBeLessThan(1.2 * 148);
    world.host(1).crash();
    for (let waits = 0; waits < 50 && suspicionsOf(world, 1).length < size - 1; waits++) await world.run(NEWS_ROUND_MS);
    const heard = suspicionsOf(world, 1);
    expect(new Set(heard.map(({ observer }) => observer)).size).toBe(size - 1);
    expect(heard.at(-1)!.atMs - heard[0]!.atMs).toBeLessThan(2 * Math.log2(size) * NEWS_ROUND_MS);
    expect(world.seen.filter(({ number }) => number !== 1)).toEqual([]);
  });
});

describe("hosts that run", { timeout: TIMEOUT_MS }, () => {
  /** Plain SWIM: this host is never the problem, suspicions have one length, and a stopped process doesn't notice. */
  const PLAIN: Partial<Tuning> = { healthMax: 0, suspicionStretch: 1, lateMs: Number.POSITIVE_INFINITY };

  async function accused(options: WorldOptions, slow: number): Promise<{ suspected: number; died: number }> {
    const world = new GossipWorld(random(1), 30, options);
    await world.run(2000);
    const stop = (number: number): void => {
      const forMs = 5000 + world.random.below(15_000);
      world.host(number).stop(forMs);
      world.at(world.nowMs + forMs + world.random.below(50), () => stop(number));
    };
    for (let number = 1; number <= slow; number++) world.at(world.nowMs + world.random.below(5000), () => stop(number));
    await world.run(30_000);
    const wrong = world.seen.filter(({ number }) => number > slow);
    return {
      suspected: wrong.filter(({ state }) => state === "suspect").length,
      died: wrong.filter(({ state }) => state === "dead").length,
    };
  }

  it("are not suspected by those that stop for 5 to 20 s again and again, as they are by plain SWIM", async () => {
    expect(await accused({}, 3)).toEqual({ suspected: 0, died: 0 });
    expect((await accused({ tuning: PLAIN }, 3)).suspected).toBeGreaterThan(10);
  });

  it("are not suspected when a fifth of the datagrams is lost, and don't die of it without TCP either", async () => {
    expect(await accused({ loss: 0.2 }, 0)).toEqual({ suspected: 0, died: 0 });
    const lifeguard = await accused({ loss: 0.2, hasTcp: false }, 0);
    const plain = await accused({ loss: 0.2, hasTcp: false, tuning: PLAIN }, 0);
    expect(lifeguard.died).toBe(0);
    expect(lifeguard.suspected).toBeLessThan(0.8 * plain.suspected);
  });
});

it("a ring that turns three times, on each host at another moment, loses no datagram", async () => {
  const world = new GossipWorld(random(1), 25);
  await world.run(2000);
  for (let position = 2; position <= 4; position++) {
    for (const { gossip } of world.hosts) world.at(world.nowMs + world.random.below(5000), () => gossip!.setRing(ringAt(position)));
    await world.run(5100);
  }
  for (const { gossip } of world.hosts) expect(Object.values(gossip!.drops()).every((count) => count === 0)).toBe(true);
  expect(world.seen).toEqual([]);
});

describe("a cluster that was cut", { timeout: TIMEOUT_MS }, () => {
  const isLow = (number: number): boolean => number <= 5;

  it.each<[string, number, (from: number, to: number) => boolean]>([
    ["into halves", 60_000, (from, to) => isLow(from) === isLow(to)],
    ["into halves for ten minutes", 600_000, (from, to) => isLow(from) === isLow(to)],
    ["one way only", 60_000, (from, to) => !isLow(from) || isLow(to)],
    ["from one host", 100_000, (from, to) => from !== 1 && to !== 1],
  ])("%s is whole again after half a minute, and nobody is declared dead on the way", async (_, forMs, passes) => {
    const world = new GossipWorld(random(3), 10);
    await world.run(2000);
    world.passes = passes;
    await world.run(forMs);
    expect(world.mistakes().length).toBeGreaterThan(0);
    const before = world.seen.length;
    world.passes = () => true;
    await world.run(30_000);
    expect(world.mistakes()).toEqual([]);
    expect(world.seen.slice(before).filter(({ state }) => state === "dead")).toEqual([]);
  });

  it("loses nobody but the host that others hear and that hears nobody", async () => {
    const world = new GossipWorld(random(5), 10);
    await world.run(2000);
    world.passes = (_, to) => to !== 1;
    await world.run(100_000);
    const dead = world.seen.filter(({ observer, state }) => observer !== 1 && state === "dead");
    expect(new Set(dead.map(({ number }) => number))).toEqual(new Set([1]));
    expect(world.hosts.slice(1).every(({ gossip }) => gossip!.health() < 2)).toBe(true);
  });

  it("forgets no member of which all hosts start again at once", async () => {
    const world = new GossipWorld(random(4), 10);
    await world.run(10_000);
    for (const host of world.hosts) host.crash();
    await world.run(60_000);
    for (const host of world.hosts) world.at(world.nowMs + world.random.below(3000), () => host.start(2));
    await world.run(30_000);
    expect(world.mistakes()).toEqual([]);
    expect(
      world
        .host(1)
        .gossip!.members()
        .every(({ life }) => life === 2),
    ).toBe(true);
  });
});
