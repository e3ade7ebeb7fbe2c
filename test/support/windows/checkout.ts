// Puts a fresh copy of this checkout on a Windows machine. The machine has no registry, so its npm installs from a cache that Linux's npm
// has filled with Windows' packages.
// @needs git wine-packages
import { createHash } from "node:crypto";
import { copyFileSync, existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { run } from "../../../scripts/steps.mjs";
import { ROOT } from "../../../src/base/paths.ts";
import { PROFILE, type WindowsMachine } from "./windows-machine.ts";

export const CHECKOUT = `${PROFILE}\\weft`;
const CACHE = `${PROFILE}\\AppData\\Local\\npm-cache`;
/** With the stamp, the build keeps the module. */
const TCP_MODULE = ["wasm/tcp.wasm", "LICENSES.tcp", "tcp-crates.json", "stamps/tcp"];

/** Returns a cache of npm with all that `npm ci` installs on Windows. */
export function windowsPackages(): Promise<string> {
  const key = createHash("sha256")
    .update(readFileSync(join(ROOT, "package-lock.json")))
    .digest("hex")
    .slice(0, 8);
  return makeOnce(join(ROOT, "build/wine", `packages-${key}`), async (made) => {
    for (const name of ["package.json", "package-lock.json"]) copyFileSync(join(ROOT, name), join(made, name));
    await run(["npm", "ci", "--os=win32", "--cpu=x64", "--ignore-scripts", "--no-audit", "--cache", join(made, "cache")], { cwd: made });
    rmSync(join(made, "node_modules"), { recursive: true });
  });
}

/** Copies the files that a clone would have to CHECKOUT, with uncommitted changes, and without git's own. */
export async function copyCheckout(windows: WindowsMachine): Promise<void> {
  const listed = await run(["git", "-c", `safe.directory=${ROOT}`, "ls-files", "-z", "--cached", "--others", "--exclude-standard"]);
  const paths = listed.split("\0").filter((path) => path !== "" && existsSync(join(ROOT, path)));
  for (const path of paths) windows.copy(join(ROOT, path), `${CHECKOUT}\\${path}`);
  windows.copy(join(await windowsPackages(), "cache"), CACHE);
  // The cache has the packages under the address that they came from.
  const registry = (await run(["npm", "config", "get", "registry"])).trim();
  windows.write(`${PROFILE}\\.npmrc`, `registry=${registry}\noffline=true\nupdate-notifier=false\n`);
}

/** Gives CHECKOUT the TCP module of this checkout's build, in place of a Rust for Windows. */
export function copyTcpModule(windows: WindowsMachine): void {
  for (const path of TCP_MODULE) windows.copy(join(ROOT, "build", path), `${CHECKOUT}\\build\\${path}`);
}
