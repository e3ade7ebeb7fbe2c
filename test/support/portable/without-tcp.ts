// An installation of the library that lacks the TCP module, as one from git does on a machine without Rust's target for WebAssembly.
// @needs bundle engine
import { copyFileSync, mkdirSync, readdirSync, symlinkSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import type { HostOptions } from "../../../src/portable/library/options.ts";
import type { Host } from "../../../src/portable/library.ts";

export const WHAT_TO_INSTALL = /run `node \S+\/scripts\/add-tcp-module\.mjs`, and start again/;

/** Installs it in an empty folder, and returns a function like `host` of hosts.ts. */
export function installWithoutTcp(folder: string): (options?: HostOptions) => Promise<Host> {
  mkdirSync(join(folder, "build/wasm"), { recursive: true });
  const others = readdirSync(join(ROOT, "build")).filter((name) => name !== "wasm" && name !== "library.cjs");
  const linked = ["bin", "scripts", "package.json", "build/wasm/engine.release.wasm", ...others.map((name) => `build/${name}`)];
  for (const path of linked) symlinkSync(join(ROOT, path), join(folder, path));
  // It looks for the other files next to its own.
  const library = join(folder, "build/library.cjs");
  copyFileSync(join(ROOT, "build/library.cjs"), library);
  return async (options = {}) => {
    const { startHost } = createRequire(import.meta.url)(library);
    const started: Host = await startHost({ ...options, settings: { resolvConf: "/dev/null", ...options.settings } });
    onTestFinished(() => started.close());
    return started;
  };
}
