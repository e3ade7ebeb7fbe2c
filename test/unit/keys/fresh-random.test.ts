import { expect, it } from "vitest";
import { kernelRandomBytes } from "../../../src/host/kernel-random.ts";
import { freshRandom, type RandomSources } from "../../../src/keys/fresh-random.ts";

const filledWith = (value: number) => (count: number) => new Uint8Array(count).fill(value);
const RTC_MS = 1_800_000_000_000;
/** What a memory snapshot has. */
const SNAPSHOT: RandomSources = {
  clock: { nowIso: () => "2027-01-01T00:00:00.000Z", monotonicMs: () => 5000 },
  randomBytes: filledWith(1),
  kernelRandomBytes: filledWith(2),
};

it.each<[string, Partial<RandomSources>, number]>([
  ["Node's generator", { randomBytes: filledWith(3) }, RTC_MS],
  ["the kernel's generator", { kernelRandomBytes: filledWith(3) }, RTC_MS],
  ["the RTC", {}, RTC_MS + 1000],
  ["the wall clock", { clock: { ...SNAPSHOT.clock, nowIso: () => "2027-01-01T00:00:00.001Z" } }, RTC_MS],
  ["the monotonic clock", { clock: { ...SNAPSHOT.clock, monotonicMs: () => 5000.001 } }, RTC_MS],
])("returns other bytes if only %s differs", (_, changed, rtcMs) => {
  expect(freshRandom({ ...SNAPSHOT, ...changed }, rtcMs)).not.toEqual(freshRandom(SNAPSHOT, RTC_MS));
});

it.each(["randomBytes", "kernelRandomBytes"] as const)("overwrites what %s has returned", (source) => {
  const input = new Uint8Array(32).fill(7);
  freshRandom({ ...SNAPSHOT, [source]: () => input }, RTC_MS);
  expect(input).toEqual(new Uint8Array(32));
});

it("reads new bytes from the kernel each time", () => {
  const first = kernelRandomBytes(16);
  expect(first).toHaveLength(16);
  expect(kernelRandomBytes(16)).not.toEqual(first);
});
