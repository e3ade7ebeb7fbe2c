import { expect, it, vi } from "vitest";
import type { Clock } from "../../../../src/base/clock.ts";
import { WeftError } from "../../../../src/base/errors.ts";
import { openGrandfathering } from "../../../../src/controller/state/grandfathering.ts";
import { MemoryStore } from "../../../../src/store/memory.ts";

const day = (number: number): string => `2027-03-0${number}T12:00:00.000Z`;
const on = (number: number): Clock => ({ nowIso: () => day(number), monotonicMs: () => 0 });

it("spares what was created before the first start, through later starts", async () => {
  const store = new MemoryStore();
  await openGrandfathering(store, on(2));
  const { predates } = await openGrandfathering(store, on(4));
  expect([1, 2, 3, 5].map((number) => predates("0.8.0", day(number)))).toEqual([true, false, false, false]);
  expect(predates("0.8.0", "2027-03-02T12:59:59.123456789+01:00")).toBe(true);
});

it.each([undefined, "", "yesterday"])("doesn't spare what was created at the unknown time %j", async (createdAt) => {
  const { predates } = await openGrandfathering(new MemoryStore(), on(2));
  expect(predates("0.8.0", createdAt)).toBe(false);
});

it("spares nothing if its record can't be read", async () => {
  const [odd, damaged] = [new MemoryStore(), new MemoryStore()];
  await odd.commit({ puts: [{ key: "rules-since/0.8.0", value: "soon" }] });
  vi.spyOn(damaged, "get").mockRejectedValue(new WeftError("DATA_LOSS", "the record is damaged"));
  for (const store of [odd, damaged]) expect((await openGrandfathering(store, on(2))).predates("0.8.0", day(1))).toBe(false);
});

it("spares older containers on a full disk too", async () => {
  const store = new MemoryStore();
  vi.spyOn(store, "commit").mockRejectedValue(new WeftError("RESOURCE_EXHAUSTED", "the disk is full"));
  expect((await openGrandfathering(store, on(2))).predates("0.8.0", day(1))).toBe(true);
});

it("doesn't spare what is created after the date was set back, even when it is set forward again", async () => {
  let today = 5;
  let uptimeMs = 0;
  const { predates } = await openGrandfathering(new MemoryStore(), { nowIso: () => day(today), monotonicMs: () => uptimeMs });
  today = 3;
  uptimeMs = 60_000;
  const spared = (): boolean[] => [2, 3, 4].map((number) => predates("0.8.0", day(number)));
  expect(spared()).toEqual([true, false, true]);
  today = 6;
  expect(spared()).toEqual([true, false, true]);
});
