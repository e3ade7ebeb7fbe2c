// After a reboot, another process may have the pid of a lock's owner. The system's ps says when it has started.
// @needs procps
import { utimesSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { mayOwnerRun, noteOwner } from "../../../src/system/processes.ts";
import { temporaryFolder } from "../../support/folders.ts";

it("doesn't count a process that is younger than the note", () => {
  const lock = join(temporaryFolder(), "lock");
  noteOwner(lock, true);
  const beforeStart = new Date(Date.now() - (process.uptime() + 60) * 1000);
  utimesSync(`${lock}.pid`, beforeStart, beforeStart);
  expect(mayOwnerRun(lock)).toBe(false);
});
