// No two owners ever have the same memory.
import { expect, it } from "vitest";
import { freeBuffer, giveBack, takeBuffer } from "../../../src/base/large-buffers.ts";

it("lends a buffer again once any part of it is given back, and only once", () => {
  const first = takeBuffer(60_000);
  expect(takeBuffer(60_000).buffer).not.toBe(first.buffer);
  giveBack(first.subarray(100, 200));
  giveBack(first);
  const second = takeBuffer(20_000);
  expect(second.buffer).toBe(first.buffer);
  expect(second).toHaveLength(20_000);
  expect(takeBuffer(20_000).buffer).not.toBe(first.buffer);
});

it("doesn't take over other memory", () => {
  const foreign = Buffer.alloc(66 * 1024);
  giveBack(foreign);
  expect(takeBuffer(60_000).buffer).not.toBe(foreign.buffer);
});

it.each([0, 100, 1e6])("has %i bytes if asked for them", (length) => {
  expect(takeBuffer(length)).toHaveLength(length);
});

it("frees a buffer, unless the view has only a part of it", () => {
  const whole = Buffer.allocUnsafeSlow(1400);
  freeBuffer(whole.subarray(4));
  expect(whole).toHaveLength(1400);
  freeBuffer(whole);
  expect(whole).toHaveLength(0);
});
