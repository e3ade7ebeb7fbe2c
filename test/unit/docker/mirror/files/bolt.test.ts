// The reader of bbolt files, against a sorted list.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as fc from "fast-check";
import { afterAll, expect, it } from "vitest";
import { lastTransaction, readBucket } from "../../../../../src/docker/mirror/files/bolt.ts";
import { boltFile } from "../../../../support/docker/bolt.ts";

const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-bolt-`));
const path = join(folder, "file.db");
afterAll(() => rmSync(folder, { recursive: true }));

const key = (minLength: number) => fc.string({ unit: fc.constantFrom("a", "b", "/"), minLength, maxLength: 4 });
const valuesOf = (keys: readonly string[]): Map<string, Buffer> => new Map(keys.map((one) => [one, Buffer.from(one.repeat(150))]));
const scan = (prefix: string): string[] => readBucket(path, "bucket", (find) => find(prefix).map(String));

it("finds the values with a prefix, in inline buckets, deep trees and long pages", async () => {
  await fc.assert(
    fc.property(fc.uniqueArray(key(1), { size: "medium" }), key(0), fc.integer({ min: 2, max: 9 }), (keys, prefix, fanOut) => {
      writeFileSync(path, boltFile("bucket", valuesOf(keys), fanOut, fanOut));
      const expected = keys.filter((one) => one.startsWith(prefix)).sort();
      expect([scan(prefix), lastTransaction(path)]).toEqual([expected.map((one) => one.repeat(150)), BigInt(fanOut)]);
    }),
    { seed: 86, numRuns: 300 },
  );
});

it("reads again if a transaction ends in the meantime", () => {
  writeFileSync(path, boltFile("bucket", valuesOf(["a"])));
  let calls = 0;
  const found = readBucket(path, "bucket", (find) => {
    const { length } = find("");
    if (calls++ === 0) writeFileSync(path, boltFile("bucket", valuesOf(["a", "b"]), 3, 8));
    return length;
  });
  expect([found, calls]).toEqual([2, 2]);
});

it("ends with an error or a result, whatever byte is damaged or missing", () => {
  const whole = boltFile("bucket", valuesOf(["a", "b", "ab", "ba", "b/"]), 2);
  const outcomes = new Set<string>();
  const read = (bytes: Buffer): void => {
    writeFileSync(path, bytes);
    try {
      outcomes.add(String(scan("").length));
    } catch (error) {
      outcomes.add((error as Error).message);
    }
  };
  for (let at = 0; at < whole.length; at += at % 512 < 80 ? 1 : 512 - (at % 512)) {
    read(Buffer.from(whole).fill(0xff, at, at + 1));
    read(whole.subarray(0, at));
  }
  expect([...outcomes]).toEqual(
    expect.arrayContaining(["5", "it is too short", "it has a damaged page", "it isn't a bbolt file of version 2"]),
  );
});
