// An installation of the library that lacks the TCP module, as one from git does on a machine without Rust's target for WebAssembly.
// @needs bundle engine
import { createRequire } from "node:module";
import { devNull } from "node:os";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import type { HostOptions } from "../../../src/portable/library/options.ts";
import type { Host } from "../../../src/portable/library.ts";
import { installPackage } from "./programs.ts";

export const WHAT_TO_INSTALL = /run `node .+[\\/]scripts[\\/]add-tcp-module\.mjs"?`, and start again/;

/** Installs it in an empty folder, and returns a function like `host` of hosts.ts. */
export function installWithoutTcp(folder: string): (options?: HostOptions) => Promise<Host> {
  installPackage(folder, /tcp\.wasm$/);
  const library = join(folder, "build/library.cjs");
  return async (options = {}) => {
    const { startHost } = createRequire(import.meta.url)(library);
    const started: Host = await startHost({ ...options, settings: { resolvConf: devNull, ...options.settings } });
    onTestFinished(() => started.close());
    return started;
  };
}
