import { expect, it } from "vitest";
import { wallClockNs } from "../../../src/base/clock.ts";

it("the wall clock in nanoseconds is steady, and follows when somebody sets the clock", () => {
  let [offsetMs, nowMs] = [1_700_000_000_000, 10.25];
  const clock = wallClockNs(
    () => Math.floor(offsetMs + nowMs),
    () => nowMs,
  );
  const first = clock();
  nowMs += 5.5;
  expect(clock() - first).toBe(5_500_000n);
  offsetMs += 3_600_000;
  expect(Number((clock() - first) / 1_000_000n)).toBeGreaterThanOrEqual(3_600_004);
  expect(Number((clock() - first) / 1_000_000n)).toBeLessThanOrEqual(3_600_007);
});
