import { describe, expect, it } from "vitest";
import { FloodShare } from "../../../../src/datapath/shard/flood-share.ts";

interface Worker {
  readonly turnMs: number;
  readonly idleMs?: number;
  readonly costMs?: number;
  readonly sends?: boolean;
  readonly speed?: number;
}

/**
 * A second of a worker whose turns take `turnMs` of work and then `idleMs` of waiting, while floods of `costMs` always wait. The
 * processor is the worker's for `speed` of the time. Answers the share of the worker's CPU time that floods got.
 */
function floodsShare(worker: Worker): number {
  const { turnMs, idleMs = 0, costMs = 0.2, sends = true, speed = 1 } = worker;
  const share = new FloodShare();
  let [now, cpu, floods] = [5000, 70, 0];
  const work = (ms: number): void => {
    cpu += ms;
    now += ms / speed;
  };
  while (now < 6000) {
    work(turnMs);
    now += idleMs;
    share.turned(now, cpu, sends);
    if (!share.isDue(now)) continue;
    work(costMs);
    floods += costMs;
    share.sent(now, cpu);
  }
  return floods / (cpu - 70);
}

describe("floods' share of the engine", () => {
  it("is an eighth while others are busy", () => {
    expect(floodsShare({ turnMs: 0.06 })).toBeCloseTo(0.125, 1);
    expect(floodsShare({ turnMs: 0.06, costMs: 1.2 })).toBeCloseTo(0.125, 1);
  });

  it("is no more where the worker has half of a processor", () => {
    expect(floodsShare({ turnMs: 0.06, speed: 0.5 })).toBeLessThan(0.15);
  });

  it("is not next to nothing where others do little", () => {
    // Others take a tenth of the time, floods half as much.
    expect(floodsShare({ turnMs: 0.02, idleMs: 0.18 })).toBeGreaterThan(0.25);
  });

  it("is most of it beside a ping, and all of it beside nothing", () => {
    expect(floodsShare({ turnMs: 0.02, idleMs: 1 })).toBeGreaterThan(0.8);
    expect(floodsShare({ turnMs: 0.001, sends: false })).toBeGreaterThan(0.98);
  });

  it("comes at once after silence", () => {
    const share = new FloodShare();
    share.turned(5000, 70, true);
    expect(share.isDue(5000)).toBe(true);
  });
});
