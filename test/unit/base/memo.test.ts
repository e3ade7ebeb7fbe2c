import { expect, it, vi } from "vitest";
import { memo } from "../../../src/base/memo.ts";

it("computes once for each object, even if two are equal", () => {
  const copyOf = memo((list: readonly number[]) => [...list]);
  const [first, second] = [[1], [1]];
  expect(copyOf(first)).toBe(copyOf(first));
  expect(copyOf(second)).not.toBe(copyOf(first));
});

it("caches undefined, but no failure", () => {
  const compute = vi.fn((_key: object): void => {});
  compute.mockImplementationOnce(() => {
    throw new Error("not yet");
  });
  const [cached, key] = [memo(compute), {}];
  expect(() => cached(key)).toThrow("not yet");
  cached(key);
  cached(key);
  expect(compute).toHaveBeenCalledTimes(2);
});
