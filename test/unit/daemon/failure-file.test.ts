// The file with the reason of the last failed start mustn't itself keep the daemon from starting.
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { failurePath, takeFailure } from "../../../src/daemon/start-failures.ts";

it("knows of no failure if a folder has the file's name", () => {
  const folder = mkdtempSync(join(tmpdir(), "weft-failure-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  mkdirSync(failurePath(join(folder, "handover")));
  expect(takeFailure(join(folder, "handover"))).toBeNull();
});
