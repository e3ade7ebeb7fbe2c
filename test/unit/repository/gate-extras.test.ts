// @needs git
import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, it } from "vitest";
import { changedDoorFiles, SHIPPED_CADDY_TESTS } from "../../runner/gate-extras.ts";
import { needsOf } from "../../runner/needs.ts";
import { suiteOf } from "../../runner/suites.ts";
import { temporaryFolder } from "../../support/folders.ts";

it("finds committed, uncommitted and new files of Caddy's recipe and the door, and no others", () => {
  const checkout = temporaryFolder();
  const git = (...argv: string[]): unknown =>
    execFileSync("git", ["-c", "user.name=a", "-c", "user.email=a@b", ...argv], { cwd: checkout });
  function write(path: string, text: string): void {
    mkdirSync(dirname(join(checkout, path)), { recursive: true });
    writeFileSync(join(checkout, path), text);
  }
  function commit(): void {
    git("add", "--all");
    git("commit", "--quiet", "--no-gpg-sign", "--message", "a change");
  }
  git("init", "--quiet");
  for (const path of ["src/doors/a.ts", "scripts/release/caddy.ts"]) write(path, "old");
  commit();
  write("src/dns/a.ts", "new");
  expect(changedDoorFiles("HEAD", checkout)).toEqual([]);
  write("src/doors/a.ts", "new");
  commit();
  write("scripts/release/caddy.ts", "new");
  write("packaging/caddy/new.patch", "new");
  expect(changedDoorFiles("HEAD~", checkout)).toEqual(["scripts/release/caddy.ts", "src/doors/a.ts", "packaging/caddy/new.patch"]);
});

it("has the shipped Caddy in its tests and in the journey", () => {
  for (const file of [...SHIPPED_CADDY_TESTS, "test/e2e/journey.test.ts"]) expect(needsOf(file)).toContain("caddy-package");
});

it("guards the firewall", () => {
  expect(suiteOf("test/e2e/docker-ports.test.ts")).toBe("gate");
});
