// Runs before the unit tests, and shows Weft's code the same machine everywhere: a host without Docker, ufw or systemd, with a current
// kernel and only loopback. Otherwise, a test's stand-in for Docker would get the pid and the settings of a real one. A test that is about
// one of these facts replaces the function again.
import fs from "node:fs";
import os from "node:os";
import { replaceBuiltin } from "../builtin.ts";

const ALL_IDS = "0 0 4294967295\n";
/** Null: there is no such file. */
const FILES: ReadonlyMap<string, string | null> = new Map([
  ["/etc/docker/daemon.json", null],
  ["/etc/services", null],
  ["/etc/ufw/ufw.conf", null],
  ["/etc/weft/weft.json", null],
  ["/proc/self/cgroup", "0::/\n"],
  ["/proc/self/gid_map", ALL_IDS],
  ["/proc/self/uid_map", ALL_IDS],
  // Simulated Linux hosts read it, on any system.
  ...(process.platform === "linux" ? [] : [["/proc/sys/kernel/random/boot_id", "6f1c2a9e-4b7d-4e0a-9c35-8d2e7b1f0a64\n"] as const]),
  ["/run/docker.pid", null],
  ["/run/systemd/container", null],
  ["/run/systemd/system", null],
]);

/** Undefined: the real file counts. Weft reads dockerd's files below that process's root. */
const contentOf = (path: unknown): string | null | undefined =>
  typeof path === "string" ? FILES.get(path.replace(/^\/proc\/\d+\/root/, "")) : undefined;

function replaceMachine(): void {
  const { existsSync, readFileSync } = fs;
  const read = (...values: Parameters<typeof readFileSync>): string | Buffer => {
    const content = contentOf(values[0]);
    if (content === null) throw Object.assign(new Error(`ENOENT: no such file or directory, open '${values[0]}'`), { code: "ENOENT" });
    return content ?? readFileSync(...values);
  };
  replaceBuiltin(fs, "readFileSync", read as typeof readFileSync);
  replaceBuiltin(fs, "existsSync", (path) => contentOf(path) !== null && existsSync(path));

  if (process.platform !== "linux") {
    // Simulated Linux hosts read this too.
    const { readlinkSync } = fs;
    const readLink = (...values: Parameters<typeof readlinkSync>): string | Buffer =>
      values[0] === "/proc/self/ns/net" ? "net:[4026531840]" : readlinkSync(...values);
    replaceBuiltin(fs, "readlinkSync", readLink as typeof readlinkSync);
  }

  // Its name differs between systems.
  const lo = Object.values(os.networkInterfaces()).flatMap((addresses = []) => addresses);
  replaceBuiltin(os, "networkInterfaces", () => ({ lo: lo.filter(({ address }) => ["127.0.0.1", "::1"].includes(address)) }));
  replaceBuiltin(os, "hostname", () => "test-host");
  replaceBuiltin(os, "release", () => "7.2.0");
}

// Files of unit tests share a process.
const state = globalThis as { weftHasPlainMachine?: true };
if (state.weftHasPlainMachine === undefined) replaceMachine();
state.weftHasPlainMachine = true;
