// The version stands in package.json. Files that need it too must have the same one.
// @needs bundle git
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { readBuild, VERSION } from "../../../src/config/defaults.ts";

it.each([
  ["package-lock.json", /^\{\n {2}"name": "weft",\n {2}"version": "(.*)"/],
  ["native/Cargo.toml", /^version = "(.*)"/m], // the plugin for podman tells it
  ["native/Cargo.lock", /name = "weft_native"\nversion = "(.*)"/],
  ["CHANGELOG.md", /^## \[(\d.*)\]/m],
])("%s has the version", (path, place) => {
  expect(place.exec(readFileSync(join(ROOT, path), "utf8"))?.[1]).toBe(VERSION);
});

it("names the commit that was built, and none in a source archive", () => {
  const { commit, time } = readBuild();
  if (!existsSync(join(ROOT, ".git"))) return expect([commit, time]).toEqual(["", ""]);
  const shown = execFileSync("git", ["show", "--no-patch", "--format=%cI", commit.replace("-dirty", "")], { cwd: ROOT, encoding: "utf8" });
  expect(time).toBe(new Date(shown.trim()).toISOString());
});
