// Which of a package's LMDB addons each system loads, after scripts/lmdb-addons.ts has added them.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, it } from "vitest";
import { addLmdbAddons, LMDB_TARGETS, lmdbTarget } from "../../../scripts/lmdb-addons.ts";
import { lmdbAddonPath } from "../../../src/base/paths.ts";
import { temporaryFolder } from "../../support/folders.ts";

function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}

it.each([
  ["a release", { "lmdb.node": "linux-x64", "arm64/lmdb.node": "linux-arm64" }],
  ["a package from a clone on arm64", { "lmdb.node": "linux-arm64" }],
])("gives each system its addon in %s, which has each only once", (_, built) => {
  const from = temporaryFolder();
  const build = temporaryFolder();
  for (const target of LMDB_TARGETS) write(join(from, lmdbTarget(target).name, lmdbTarget(target).file), target);
  for (const [name, target] of Object.entries(built)) write(join(build, name), target);
  addLmdbAddons(build, from);
  for (const target of LMDB_TARGETS) {
    const [platform, arch, library] = target.split("-");
    expect(readFileSync(lmdbAddonPath(build, platform, arch, library === "musl"), "utf8")).toBe(target);
  }
  expect(readdirSync(join(build, "lmdb-addons")).length + Object.keys(built).length).toBe(LMDB_TARGETS.length);
});

it("takes a build's own addon on any system", () => {
  const build = temporaryFolder();
  expect(lmdbAddonPath(build, "darwin", "arm64", false)).toBe(join(build, "lmdb.node"));
});
