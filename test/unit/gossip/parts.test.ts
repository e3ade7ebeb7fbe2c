// The small parts of gossip: suspicion, health, round trips, news, rounds, and the clock of a process that is stopped at times.
import { describe, expect, it } from "vitest";
import { AwakeClock } from "../../../src/gossip/awake-clock.ts";
import { Health } from "../../../src/gossip/health.ts";
import { News, repeatsFor } from "../../../src/gossip/news.ts";
import { Round } from "../../../src/gossip/round.ts";
import { RoundTrip } from "../../../src/gossip/round-trips.ts";
import { Suspicion } from "../../../src/gossip/suspicion.ts";
import { TUNING } from "../../../src/gossip/tuning.ts";
import { random } from "../../support/random.ts";

const dice = (seed: number) => {
  const { below } = random(seed);
  return () => below(2 ** 32) / 2 ** 32;
};

describe("a suspicion", () => {
  // memberlist's formula with its LAN defaults: 4 s · max(1, log₁₀ N), six times that without confirmation.
  it.each([
    [10, 24_000, 4000],
    [1000, 72_000, 12_000],
    [10_000, 96_000, 16_000],
  ])("ends in a cluster of %i after %i ms, or after %i ms if two more accuse", (members, aloneMs, confirmedMs) => {
    const suspicion = new Suspicion(TUNING, members, 1, 500);
    expect(suspicion.endMs - 500).toBeCloseTo(aloneMs);
    expect([1, 0, 2, 2].map((accuser) => suspicion.confirm(accuser))).toEqual([false, false, true, false]);
    const between = suspicion.endMs - 500;
    expect(between).toBeCloseTo(aloneMs - (Math.log(2) / Math.log(3)) * (aloneMs - confirmedMs));
    expect([3, 4].map((accuser) => suspicion.confirm(accuser))).toEqual([true, false]);
    expect(suspicion.endMs - 500).toBeCloseTo(confirmedMs);
  });

  it("waits for nobody where there are no further accusers", () => {
    expect(new Suspicion(TUNING, 3, 1, 0).endMs).toBe(4000);
    expect(new Suspicion(TUNING, 4, 1, 0).endMs).toBe(24_000);
  });
});

it("health stays within its bounds, and stretches timeouts", () => {
  const health = new Health(8);
  health.improve();
  expect([health.score, health.isGood, health.stretch(100)]).toEqual([0, true, 100]);
  health.worsen();
  expect([health.score, health.isGood, health.stretch(100)]).toEqual([1, true, 200]);
  health.worsen(20);
  expect([health.score, health.isGood, health.stretch(100)]).toEqual([8, false, 900]);
});

describe("round trips", () => {
  it("are unknown at first, and follow what is measured slowly", () => {
    const one = new RoundTrip();
    expect([one.ms, one.timeoutMs(100, 500)]).toEqual([Number.POSITIVE_INFINITY, 500]);
    one.measured(80);
    expect([one.ms, one.timeoutMs(100, 500)]).toEqual([80, 240]);
    one.measured(160);
    expect(one.ms).toBe(90);
    for (let i = 0; i < 100; i++) one.measured(1);
    expect(one.ms).toBeCloseTo(1, 2);
    expect(one.timeoutMs(100, 500)).toBe(100);
  });
});

describe("news", () => {
  const claim = (member: number, life = 1) => ({ member, life, refutations: 0, state: "alive" as const, accuser: 0 });

  it("is taken by turns, each piece so many times, and newer news replaces older", () => {
    const news = new News();
    for (const member of [1, 2, 3]) news.add(claim(member));
    const taken = [1, 2, 3].map(() => news.take(2, 2).map(({ member }) => member));
    expect(taken).toEqual([
      [1, 2],
      [3, 1],
      [2, 3],
    ]);
    expect(news.isUrgent).toBe(false);
    news.add(claim(1));
    news.take(1, 2);
    news.add(claim(1, 2));
    expect([news.take(5, 2), news.take(5, 2), news.take(5, 2)]).toEqual([[claim(1, 2)], [claim(1, 2)], []]);
  });

  it("is repeated as often as memberlist does", () => {
    expect([1, 9, 10, 25, 999, 10_000].map((members) => repeatsFor(members, 4))).toEqual([4, 4, 8, 8, 12, 20]);
  });
});

describe("a round", () => {
  it("visits each member once, in another order each time", () => {
    for (const size of [1, 2, 3, 10, 97, 100]) {
      const round = new Round(dice(size));
      const list = Array.from({ length: size }, (_, index) => index);
      const turns = Array.from({ length: 3 }, () => list.map(() => round.next(list, () => true)!));
      for (const turn of turns) expect(turn.toSorted((a, b) => a - b)).toEqual(list);
      if (size > 10) expect(turns[0]).not.toEqual(turns[1]);
    }
  });

  it("leaves out what doesn't fit, and ends where nothing does", () => {
    const round = new Round(dice(1));
    const seen = Array.from({ length: 30 }, () => round.next([1, 2, 3, 4], (n) => n % 2 === 0));
    expect(new Set(seen)).toEqual(new Set([2, 4]));
    expect(round.next([1, 2, 3, 4], () => false)).toBeUndefined();
    expect(round.next([], () => true)).toBeUndefined();
  });
});

it("the awake clock leaves out what a stopped process has missed, and says so", () => {
  const world = { nowMs: 1000, late: 0 };
  const clock = new AwakeClock({ monotonicMs: () => world.nowMs }, 100, () => world.late++);
  expect(clock.nowMs()).toBe(1000);
  expect(clock.expect(1500)).toBe(1500);
  world.nowMs = 1600;
  expect([clock.nowMs(), world.late]).toEqual([1600, 0]);
  expect(clock.expect(2000)).toBe(2000);
  world.nowMs = 12_000;
  expect([clock.nowMs(), clock.nowMs(), world.late]).toEqual([2000, 2000, 1]);
  expect(clock.expect(2500)).toBe(12_500);
  expect(clock.expect(100)).toBe(12_000);
  world.nowMs = 12_050;
  expect(clock.expect(100)).toBe(12_000);
});

it("the awake clock is never early when it is asked at the time that it gave", () => {
  const world = { nowMs: 0 };
  const clock = new AwakeClock({ monotonicMs: () => world.nowMs }, 100, () => {});
  const next = dice(1);
  for (let i = 0; i < 10_000; i++) {
    const dueMs = clock.nowMs() + next() * 1000;
    world.nowMs = clock.expect(dueMs);
    expect(clock.nowMs()).toBeGreaterThanOrEqual(dueMs);
    if (i % 10 === 0) world.nowMs += 200 * next();
  }
});
