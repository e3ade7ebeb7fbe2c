// Notes of containers that ended without the daemon: only what its own user has written is carried out.
import { chownSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import type { Logger } from "../../../src/base/log.ts";
import { MissedOrders } from "../../../src/cni/missed.ts";

const NOBODY = 65534;
let folder: string;
let notes: string;
let warnings: number;
let done: unknown[];
let missed: MissedOrders;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "weft-t"));
  notes = join(folder, "cni-missed");
  mkdirSync(notes);
  [warnings, done] = [0, []];
  const log = { warn: () => void warnings++ } as unknown as Logger;
  missed = new MissedOrders(notes, log, async (order) => void done.push(order));
});
afterEach(() => rmSync(folder, { recursive: true }));

it("carries out its own notes, and removes those of others", async () => {
  for (const name of ["own", "foreign"]) writeFileSync(join(notes, name), JSON.stringify({ name }));
  chownSync(join(notes, "foreign"), NOBODY, NOBODY);
  await missed.catchUp();
  expect([done, warnings, existsSync(notes)]).toEqual([[{ name: "own" }], 1, false]);
});

it("leaves another user's folder alone", async () => {
  writeFileSync(join(notes, "own"), "{}");
  chownSync(notes, NOBODY, NOBODY);
  await missed.catchUp();
  await missed.catchUp();
  expect([done, warnings, existsSync(join(notes, "own"))]).toEqual([[], 1, true]);
});
