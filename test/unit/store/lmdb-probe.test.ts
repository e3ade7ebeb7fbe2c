// Whether the file of a store is recognised as the one that a daemon closed.
// @needs bundle
import { appendFileSync, copyFileSync, existsSync, mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeEach, expect, it } from "vitest";
import { markClosed, takeClosedMark } from "../../../src/store/lmdb-probe.ts";

const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-`));
const path = join(folder, "store");
beforeEach(() => {
  writeFileSync(path, "records");
  markClosed(path);
});
afterAll(() => rmSync(folder, { recursive: true }));

function replaceByCopy(): void {
  copyFileSync(path, `${path}-copy`);
  renameSync(`${path}-copy`, path);
}

it("holds once", () => {
  expect([takeClosedMark(path), takeClosedMark(path)]).toEqual([true, false]);
});

it.each([
  ["written to", () => appendFileSync(path, "x")],
  ["written over, to the same length", () => writeFileSync(path, "Records")],
  ["replaced by a copy", replaceByCopy],
  ["removed", () => rmSync(path)],
])("does not hold of a file that was %s", (_, change) => {
  change();
  expect(takeClosedMark(path)).toBe(false);
});

it("is not left behind where it can't be written", () => {
  markClosed(join(folder, "none"));
  expect(existsSync(join(folder, "none-closed"))).toBe(false);
});
