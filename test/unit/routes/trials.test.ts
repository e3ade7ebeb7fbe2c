// Trials of direct routes with virtual time: how long a pair of hosts goes without a connection if plain packets don't arrive, now or later.
import { afterEach, expect, it } from "vitest";
import type { Pair } from "../../../src/routes/range-routes.ts";
import { isRefused } from "../../../src/routes/trial.ts";
import { Trials } from "../../../src/routes/trials.ts";
import { SimTime } from "../../support/sim/sim-time.ts";

const pair: Pair = {
  id: "n 1 2",
  from: "10.244.1.0",
  to: "10.244.2.1",
  subnet: "10.244.2.0/24",
  interfaceName: "eth0",
};

const running: Trials[] = [];
afterEach(() => {
  for (const trials of running.splice(0)) trials.end();
});

/** `passes`: whether a plain packet arrives and is answered. */
function start(passes: (nowMs: number) => boolean, isDirect = false, pairs = [pair]) {
  const time = new SimTime();
  const stages: string[] = [];
  /** When each was sent, and by how many calls. */
  const pings: number[] = [];
  let calls = 0;
  let stage = isDirect ? "direct" : "tried";
  const trials = new Trials({
    timers: time.timersOf({ isAlive: true }),
    ping: async (_from, to, limitMs) => {
      calls += 1;
      pings.push(...to.map(() => time.nowMs));
      const isAnswered = passes(time.nowMs);
      await time.sleep(isAnswered ? 1 : limitMs);
      return isAnswered ? to : [];
    },
    changed: () => {
      const now = trials.of(pair)!.stage;
      if (now !== stage) stages.push(`${now} at ${(time.nowMs / 1000).toFixed(1)} s`);
      stage = now;
    },
  });
  running.push(trials);
  trials.follow(pairs, () => isDirect);
  return { time, trials, stages, pings, calls: () => calls };
}

it("goes directly after three answers, and stays there", async () => {
  const { time, stages } = start(() => true);
  await time.pass(600_000);
  expect(stages).toEqual(["direct at 2.0 s"]);
});

it("never begins where nothing arrives, says so, and then asks rarely", async () => {
  const { time, trials, stages, pings } = start(() => false);
  expect(isRefused(trials.of(pair)!)).toBe(false);
  await time.pass(600_000);
  expect([stages, isRefused(trials.of(pair)!)]).toEqual([[], true]);
  expect(pings.length).toBeLessThan(100);
});

it.each([1, 1000])("begins with what the kernel has, and goes back within two seconds, with %i hosts", async (hosts) => {
  const pairs = [pair, ...Array.from({ length: hosts - 1 }, (_, n) => ({ ...pair, id: `n ${n}`, to: `10.${n >> 8}.${n & 255}.1` }))];
  for (const failsAtMs of [100_000, 100_300, 100_600, 100_799]) {
    const { time, trials, stages } = start((nowMs) => nowMs < failsAtMs, true, pairs);
    await time.pass(200_000);
    expect(stages).toHaveLength(1);
    const [, atS] = /^tried at (.*) s$/.exec(stages[0]!)!;
    expect(Number(atS) * 1000 - failsAtMs).toBeLessThan(2100);
    for (const one of pairs) expect(isRefused(trials.of(one)!)).toBe(true);
  }
});

it("goes directly again after an outage, and more rarely on a link that fails each minute", async () => {
  const once = start((nowMs) => nowMs < 100_000 || nowMs > 200_000, true);
  await once.time.pass(600_000);
  expect(once.stages.map((one) => one.split(" ")[0])).toEqual(["tried", "direct"]);
  const often = start((nowMs) => nowMs % 60_000 < 55_000, true);
  await often.time.pass(3_600_000);
  expect(often.stages.length).toBeLessThan(12);
});

it("asks a thousand hosts by one call", async () => {
  const many = Array.from({ length: 1000 }, (_, n) => ({ ...pair, id: `n ${n}` }));
  const { time, pings, calls } = start(() => true, true, many);
  await time.pass(100_000);
  expect(pings).toHaveLength(calls() * 1000);
  expect(calls()).toBe(125);
});

it("begins anew when the pair changes, and ends with it", async () => {
  const { time, trials, pings } = start(() => true);
  await time.pass(20_000);
  trials.follow([pair], () => false);
  expect(trials.of(pair)!.stage).toBe("direct");
  const moved = { ...pair, id: "n 1 3" };
  trials.follow([moved], () => false);
  expect([trials.of(pair), trials.of(moved)?.stage]).toEqual([undefined, "tried"]);
  trials.follow([], () => false);
  const before = pings.length;
  await time.pass(20_000);
  expect(pings.length).toBe(before);
});
