// Processes that may hold keys write no core files. The kernel says of a process that it has killed whether it wrote one.
// @needs weft
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import { ADDON_PATH } from "../../../src/base/paths.ts";
import { WEFT } from "../../support/daemon.ts";

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-`));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

/** Runs a program that crashes, with core files allowed, and reports whether the kernel wrote one. */
const DUMPS = `
import os, resource, sys
child = os.fork()
if child == 0:
    resource.setrlimit(resource.RLIMIT_CORE, (resource.RLIM_INFINITY, resource.RLIM_INFINITY))
    os.chdir(sys.argv[1])
    os.execvp(sys.argv[2], sys.argv[2:])
_, status = os.waitpid(child, 0)
assert os.WIFSIGNALED(status), status
print(os.WCOREDUMP(status))
`;

function dumps(...argv: string[]): boolean {
  return (
    execFileSync("/usr/bin/python3", ["-c", DUMPS, folder, ...argv], { encoding: "utf8", stdio: ["ignore", "pipe", "ignore"] }).trim() ===
    "True"
  );
}

const node = (script: string): boolean => dumps(process.execPath, "-e", script);

/** Reports whether this machine writes core files at all. Their pattern may name a program that doesn't exist. */
const canDump = (): boolean => dumps("/bin/sh", "-c", "kill -ABRT $$");

it("a process is dumped, and is not when that is forbidden", () => {
  const load = `require(${JSON.stringify(ADDON_PATH)})`;
  expect(node(`${load}; process.abort()`)).toBe(canDump());
  expect(node(`${load}.forbidCoreFiles(); process.abort()`)).toBe(false);
});

it("a daemon is not, even before it has a secret", () => {
  const [socket, state] = [join(folder, "weft.sock"), join(folder, "state")];
  const daemon = `exec unshare --net ${WEFT} daemon --state-dir ${state} --socket ${socket} --set bridge.enabled=false --set datapath.kernel=false`;
  // The shell's process becomes the daemon.
  const end = `(until [ -S ${socket} ]; do kill -0 $$ || exit; sleep 0.05; done; kill -ABRT $$) &`;
  expect(dumps("/bin/sh", "-c", `${end} ${daemon}`)).toBe(false);
}, 60_000);
