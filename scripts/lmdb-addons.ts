// LMDB's prebuilt addons. The npm tarball has those of all systems that run the portable daemon, so it installs without a compiler, a
// script or a download. src/base/paths.ts chooses among them. This file uses only modules of Node.
import { copyFileSync, existsSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "./steps.mjs";

export const LMDB_TARGETS = [
  "linux-x64",
  "linux-x64-musl",
  "linux-arm64",
  "linux-arm64-musl",
  "darwin-x64",
  "darwin-arm64",
  "win32-x64",
  "win32-arm64",
];

/**
 * Returns the npm package with a system's addon, and the file in it.
 * @param target such as those of LMDB_TARGETS
 */
export function lmdbTarget(target: string): { name: string; file: string } {
  const [platform, arch, library = "glibc"] = target.split("-");
  return { name: `@lmdb/lmdb-${platform}-${arch}`, file: platform === "linux" ? `node.napi.${library}.node` : "node.napi.node" };
}

/** Returns the packages with the addons, as package-lock.json pins them. */
export function lmdbPackages(): { name: string; version: string; integrity: string }[] {
  const { packages } = JSON.parse(readFileSync(join(ROOT, "package-lock.json"), "utf8"));
  return [...new Set(LMDB_TARGETS.map((target) => lmdbTarget(target).name))].map((name) => {
    const { version, integrity } = packages[`node_modules/${name}`];
    return { name, version, integrity };
  });
}

/**
 * Adds the addons that a package's folder `build` lacks.
 * @param from a folder with `lmdbPackages`
 */
export function addLmdbAddons(build: string, from: string): void {
  const paths = ["lmdb.node", "arm64/lmdb.node"].map((name) => join(build, name));
  const present = paths.filter(existsSync).map((path) => readFileSync(path));
  mkdirSync(join(build, "lmdb-addons"));
  for (const target of LMDB_TARGETS) {
    const { name, file } = lmdbTarget(target);
    const addon = readFileSync(join(from, name, file));
    if (!present.some((one) => one.equals(addon))) copyFileSync(join(from, name, file), join(build, "lmdb-addons", `${target}.node`));
  }
}
