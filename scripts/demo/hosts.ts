// The hosts of the Linux demo: network namespaces on one link, with a daemon each.
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Lab } from "../lab/lab.ts";
import { connect } from "../lab/link.ts";
import { dim } from "../steps.mjs";
import { type Host as ShownHost, type, WEFT } from "./screen.ts";

export interface Host extends ShownHost {
  address: string;
  /** Of its daemon. */
  pid: number;
}

// Tests choose another name, so a demo can run at the same time.
export const lab = new Lab(process.env.WEFT_DEMO_NAME || "weft-demo");
export const logOf = (host: Host, of = "daemon"): string => join(lab.folder, host.name, `${of}.log`);

const hostAt = (name: string, address: string): Host => ({
  name,
  address,
  prompt: `${name}#`,
  socket: join(lab.folder, name, "weft.sock"),
  pid: 0,
});

export const HOSTS: [Host, Host, Host] = [hostAt("a", "192.0.2.1"), hostAt("b", "192.0.2.2"), hostAt("c", "192.0.2.3")];

/** Prints and starts a long-running `weft` command, and returns its pid. */
export function begin(host: Host, log: string, ...argv: string[]): number {
  type(host, ["weft", ...argv], " &");
  return lab.start(null, [WEFT, "--socket", host.socket, ...argv], { log: logOf(host, log) });
}

export async function makeHosts(): Promise<void> {
  for (const { name } of HOSTS) await lab.addNamespace(name);
  await connect(lab, "link", HOSTS);
}

/** Prints the command that starts a host's daemon, and runs it. */
export function startDaemon(host: Host): void {
  mkdirSync(join(lab.folder, host.name), { recursive: true });
  const argv = ["daemon"];
  type(host, ["weft", ...argv], " &");
  argv.push("--socket", host.socket, "--state-dir", join(lab.folder, host.name, "state"), "--node-name", host.name);
  host.pid = lab.start(lab.namespacePath(host.name), [WEFT, ...argv], { log: logOf(host) });
}

/** Prints the end of the daemons' logs after a failure. */
export function showLogs(): void {
  for (const host of HOSTS) {
    try {
      const lines = readFileSync(logOf(host), "utf8").trimEnd().split("\n").slice(-15);
      console.error(dim(`last log lines of the daemon on host ${host.name}:\n  ${lines.join("\n  ")}`));
    } catch {
      // the daemon never started
    }
  }
}
