// The hosts of the portable demo: three daemons of this user, in a temporary folder. They end with this process, however it ends, unless it
// is killed.
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { tmpdir, userInfo } from "node:os";
import { join } from "node:path";
import { dim } from "../steps.mjs";
import { type Host, IS_WINDOWS, startWeft, type } from "./screen.ts";

/** On Windows, daemons only keep their keys in the user's profile, and TEMP may be elsewhere. */
const TEMPORARY = IS_WINDOWS ? join(userInfo().homedir, "AppData", "Local", "Temp") : tmpdir();
mkdirSync(TEMPORARY, { recursive: true });
export const FOLDER = mkdtempSync(join(TEMPORARY, "weft-demo-"));

const hostNamed = (name: string): Host => ({ name, prompt: `${name}$`, socket: join(FOLDER, name, "weft.sock") });

export const HOSTS: [Host, Host, Host] = [hostNamed("a"), hostNamed("b"), hostNamed("c")];

const daemons = new Map<Host, ChildProcess>();
const logOf = (host: Host) => join(FOLDER, `${host.name}.log`);

/** Prints the command that starts a host's daemon, and runs it. */
export function startDaemon(host: Host): void {
  const argv = ["daemon", "--portable"];
  type(host, ["weft", ...argv], " &");
  argv.push("--state-dir", join(FOLDER, host.name), "--node-name", host.name);
  const log = openSync(logOf(host), "a");
  daemons.set(host, startWeft(host, argv, ["ignore", log, log]));
  closeSync(log);
}

/** Prints the command that kills a host's daemon, and does so. */
export async function killDaemon(host: Host): Promise<void> {
  const daemon = daemons.get(host);
  if (daemon === undefined) return;
  type(host, [...(IS_WINDOWS ? ["taskkill", "/f", "/pid"] : ["kill", "-9"]), String(daemon.pid)]);
  daemon.kill("SIGKILL");
  await once(daemon, "exit");
}

/** Nothing of their state is kept, so the daemons needn't stop in order. */
export function removeHosts(): void {
  for (const daemon of daemons.values()) daemon.kill("SIGKILL");
  daemons.clear();
  // A daemon may create a last file while the folder is being removed.
  rmSync(FOLDER, { recursive: true, force: true, maxRetries: 5 });
}

process.once("exit", removeHosts);
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.once(signal, () => process.exit(signal === "SIGINT" ? 0 : 1));

/** Prints the end of the daemons' logs after a failure. */
export function showLogs(): void {
  for (const host of daemons.keys()) {
    const lines = readFileSync(logOf(host), "utf8").trimEnd().split("\n").slice(-15);
    console.error(dim(`last log lines of the daemon on host ${host.name}:\n  ${lines.join("\n  ")}`));
  }
}
