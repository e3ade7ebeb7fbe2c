import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { resolveBelow } from "../../../src/cli/callers-files.ts";

const folder = mkdtempSync(join(tmpdir(), "weft-t-files-"));
// Like /proc/1/root, the root is itself a link.
const root = join(folder, "root");
mkdirSync(join(folder, "host/data/backups"), { recursive: true });
symlinkSync("host", root);
symlinkSync("/data/backups", join(root, "absolute"));
symlinkSync("../absolute", join(root, "data/relative"));
symlinkSync("/loop", join(root, "loop"));
afterAll(() => rmSync(folder, { recursive: true }));

it.each([
  ["/data/new.json", "/data/new.json"],
  ["/absolute/new.json", "/data/backups/new.json"],
  ["/data/relative/../new.json", "/data/new.json"],
  ["/../../tmp/new.json", "/tmp/new.json"],
])("finds %s below the host's root", (path, expected) => {
  expect(resolveBelow(root, path)).toBe(root + expected);
});

it("gives up on a loop of links", () => {
  expect(() => resolveBelow(root, "/loop")).toThrow("too many levels");
});
