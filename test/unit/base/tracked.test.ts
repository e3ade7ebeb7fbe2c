// A computation is told about each change of what it has read, and about no other.
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { KeyedInputs, Reader, Tracked, TrackedMap } from "../../../src/base/tracked.ts";

/** Runs `compute`, and returns a function that reports whether an input has changed since. */
function watch(compute: () => unknown): () => boolean {
  let isDue = false;
  new Reader(() => {
    isDue = true;
  }).run(compute);
  return () => isDue;
}

type Numbers = Map<number, number>;

const READS: Readonly<Record<string, (map: Numbers) => unknown>> = {
  get: (map) => map.get(1),
  has: (map) => map.has(1),
  size: (map) => map.size,
  keys: (map) => [...map.keys()],
  values: (map) => [...map.values()],
  entries: (map) => [...map.entries()],
  iterator: (map) => [...map],
  forEach: (map) => {
    const seen: number[] = [];
    map.forEach((value, key) => void seen.push(key, value));
    return seen;
  },
};

const small = fc.nat(2);
const write: fc.Arbitrary<(map: Numbers) => unknown> = fc.oneof(
  fc.tuple(small, small).map(
    ([key, value]) =>
      (map: Numbers) =>
        map.set(key, value),
  ),
  small.map((key) => (map: Numbers) => map.getOrInsert(key, 1)),
  small.map((key) => (map: Numbers) => map.getOrInsertComputed(key, () => 2)),
  small.map((key) => (map: Numbers) => map.delete(key)),
  fc.constant((map: Numbers) => map.clear()),
);

it.each(Object.entries(READS))("a map answers %s like a plain one, and announces each change of the answer", async (_name, read) => {
  await fc.assert(
    fc.property(fc.array(write, { minLength: 1 }), (writes) => {
      const [tracked, plain] = [new TrackedMap<number, number>(), new Map<number, number>()];
      for (const change of writes) {
        const [before, isDue] = [read(plain), watch(() => read(tracked))];
        change(tracked);
        change(plain);
        expect(read(tracked)).toEqual(read(plain));
        if (!isDue()) expect(read(plain)).toEqual(before);
      }
    }),
    { seed: 1 },
  );
});

it("doesn't tell the reader of a key about other keys, or about the same value", () => {
  const map = new TrackedMap<string, number>().set("a", 1);
  const isDue = watch(() => map.get("a"));
  map.set("a", 1).set("b", 2).delete("b");
  expect(isDue()).toBe(false);
});

it("announces a value only if it differs", () => {
  const value = new Tracked("a", (a, b) => a.toLowerCase() === b.toLowerCase());
  const isDue = watch(() => value.get());
  expect([value.set("A"), isDue()]).toEqual([false, false]);
  expect([value.set("b"), isDue(), value.get()]).toEqual([true, true, "b"]);
});

it("follows what the last run has read, even if that threw, and nothing after `stop`", () => {
  const inputs = new KeyedInputs<string>();
  let calls = 0;
  const reader = new Reader(() => calls++);
  reader.run(() => inputs.read("a"));
  const failing = (): never => {
    inputs.read("b");
    throw new Error("no");
  };
  expect(() => reader.run(failing)).toThrow("no");
  inputs.read("c");
  for (const key of ["a", "b", "c"]) inputs.changed(key);
  expect(calls).toBe(1);
  reader.stop();
  inputs.changed("b");
  expect(calls).toBe(1);
});

it("keeps a key for its other readers when one leaves", () => {
  const inputs = new KeyedInputs<string>();
  const leaving = new Reader(() => {});
  leaving.run(() => inputs.read("a"));
  const isDue = watch(() => inputs.read("a"));
  leaving.stop();
  inputs.changed("a");
  expect(isDue()).toBe(true);
});
