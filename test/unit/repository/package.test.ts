// What Debian's package needs (scripts/package.ts), compared with what its programs are linked with.
// @needs weft binutils
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { depends, PRE_DEPENDS } from "../../../scripts/package.ts";
import { ROOT } from "../../../src/base/paths.ts";

const BUILD = join(ROOT, "build");
const NEEDED = [PRE_DEPENDS, depends(BUILD)].join(", ");
/** Debian's package of each library that programs may load. */
const PACKAGES: readonly (readonly [library: RegExp, name: string])[] = [
  [/^(?:libc|libm|libdl|libpthread|ld-linux.*)\.so/, "libc6"],
  [/^libatomic\.so/, "libatomic1"],
  [/^libgcc_s\.so/, "libgcc-s1"],
  [/^libstdc\+\+\.so/, "libstdc++6"],
];

it("needs no Node of the distribution, which may be too old", () => {
  expect(NEEDED).not.toMatch(/node/);
});

it("names the package of each library, and a C library that is new enough", () => {
  const programs = readdirSync(BUILD)
    .map((name) => join(BUILD, name))
    .filter((path) => /\.node$|weft-shim$/.test(path));
  expect(programs.length).toBeGreaterThan(2);
  for (const path of programs) {
    const text = execFileSync("readelf", ["--wide", "--dynamic", "--version-info", path], { encoding: "utf8" });
    const libraries = [...text.matchAll(/\(NEEDED\).*\[(.*)\]/g)].map(([, library]) => library);
    expect(libraries, path).toContain("libc.so.6");
    for (const library of libraries) {
      const name = PACKAGES.find(([pattern]) => pattern.test(library!))?.[1];
      expect(NEEDED.split(/[ ,]+/), `${path} loads ${library}`).toContain(name);
    }
    const oldest = Number(/libc6 \(>= 2\.(\d+)\)/.exec(NEEDED)![1]);
    for (const [, minor] of text.matchAll(/ GLIBC_2\.(\d+)/g)) expect(Number(minor), path).toBeLessThanOrEqual(oldest);
  }
});

it("brings the Node that runs the release's build", () => {
  const { npm } = JSON.parse(readFileSync(join(ROOT, "scripts/release/lock.json"), "utf8"));
  const versions = ["x64", "arm64"].map(
    (one) =>
      Object.keys(npm)
        .find((name) => name.startsWith(`node-linux-${one}@`))
        ?.split("@")[1],
  );
  expect(versions[0]).toMatch(/^26\.\d+\.\d+$/);
  expect(versions[1]).toBe(versions[0]);
});
