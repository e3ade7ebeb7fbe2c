// What `npm run release` makes: the same bytes in each folder, and for arm64 programs that run there, by emulation.
// @needs release-files partner:emulator:debian12
// @reads CHANGELOG.md
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { CADDY_VERSION } from "../../scripts/release/caddy.ts";
import { ROOT } from "../../src/base/paths.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { releaseOf, VERSION } from "../support/packages/release.ts";
import { expectTcpModule } from "../support/packages/tcp-module.ts";

// Each release compiles everything for both architectures.
vi.setConfig({ testTimeout: 3_600_000, hookTimeout: 3_600_000 });

const folder = mkdtempSync(join(tmpdir(), "weft-t"));

const run = (program: string, ...argv: readonly string[]): string => execFileSync(program, argv, { encoding: "utf8" });

let release: string;
beforeAll(() => {
  release = releaseOf(ROOT);
});
afterAll(() => rmSync(folder, { recursive: true }));

it("makes the same bytes in another folder", () => {
  const clone = join(folder, "clone");
  run("git", "clone", "--quiet", ROOT, clone);
  const sums = readFileSync(join(release, "SHA256SUMS"), "utf8");
  for (const ending of ["_amd64.deb", "_arm64.deb", ".tgz", "-amd64.tar.gz", "-arm64.tar.gz"]) expect(sums).toContain(`${ending}\n`);
  expect(sums).toContain(`weft-cli-${VERSION}.tgz\n`);
  for (const architecture of ["amd64", "arm64"]) expect(sums).toContain(`weft-caddy_${VERSION}_${architecture}.deb\n`);
  expect(readFileSync(join(releaseOf(clone), "SHA256SUMS"), "utf8")).toBe(sums);
});

it("has all for arm64 in the image, and the same addons in the other packages", async () => {
  const [layout, image, deb, npm] = ["layout", "image", "deb", "npm"].map((name) => join(folder, name)) as [string, string, string, string];
  for (const one of [layout, image, deb, npm]) mkdirSync(one);
  run("tar", "-xf", join(release, `weft-image-${VERSION}-arm64.tar.gz`), "-C", layout);
  const [{ Layers: layers }] = JSON.parse(readFileSync(join(layout, "manifest.json"), "utf8"));
  run("tar", "-xf", join(layout, layers[0]), "-C", image);
  run("dpkg-deb", "-x", join(release, `weft_${VERSION}_arm64.deb`), deb);
  run("tar", "-xf", join(release, `weft-${VERSION}.tgz`), "-C", npm);

  const emulator = join(await unpackPartner("emulator", "debian12"), "bin/qemu-aarch64-static");
  const weft = join(image, "usr/lib/weft");
  const node = (...argv: readonly string[]): string => run(emulator, "-L", image, join(image, "usr/bin/node"), ...argv);
  for (const top of [weft, join(deb, "usr/lib/weft"), join(npm, "package")]) expectTcpModule(top);
  expect(node(join(weft, "bin/start.cjs"), "--version")).toContain(VERSION);
  expect(node("-p", `process.arch + require("${weft}/build/weft.node").layoutConstants().length`)).toMatch(/^arm64\d\d/);
  run("dpkg-deb", "-x", join(release, `weft-caddy_${VERSION}_arm64.deb`), deb);
  expect(run(emulator, join(deb, "usr/lib/weft/bin/caddy"), "version")).toBe(`v${CADDY_VERSION}\n`);
  const store = `const db = require("${weft}/build/lmdb.cjs").open({ path: "${folder}/store" });`;
  expect(node("-e", `${store} db.put("a", 1).then(() => { console.log(db.get("a")); return db.close(); })`)).toBe("1\n");

  for (const name of readdirSync(join(npm, "package/build/arm64")).filter((one) => one !== "docker-plugin")) {
    const addon = readFileSync(join(npm, "package/build/arm64", name));
    expect(addon.equals(readFileSync(join(weft, "build", name))), name).toBe(true);
    const installed = name === "weft-cni" ? "opt/cni/bin/weft" : `usr/lib/weft/build/${name}`;
    const inPackage = readFileSync(join(deb, installed));
    // The package's list of components also has the Node that it brings.
    if (name !== "weft.cdx.json") expect(addon.equals(inPackage), name).toBe(true);
    else expect(JSON.parse(String(inPackage)).components).toEqual(expect.arrayContaining(JSON.parse(String(addon)).components));
  }
});
