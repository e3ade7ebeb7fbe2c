// On macOS, a lock's owner counts as running even if its socket refuses connections.
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { forgetOwner, mayOwnerRun, noteOwner } from "../../../src/system/processes.ts";
import { temporaryFolder } from "../../support/folders.ts";

it("takes a noted process for running, until it is forgotten", () => {
  const lock = join(temporaryFolder(), "lock");
  noteOwner(lock, true);
  expect(mayOwnerRun(lock)).toBe(true);
  forgetOwner(lock);
  expect(mayOwnerRun(lock)).toBe(false);
});

it("doesn't count a process that has ended", () => {
  const lock = join(temporaryFolder(), "lock");
  writeFileSync(`${lock}.pid`, `${spawnSync(process.execPath, ["--version"]).pid}\n`);
  expect(mayOwnerRun(lock)).toBe(false);
});
