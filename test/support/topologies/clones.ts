// Clones of hosts: another network namespace, which has other MAC addresses, with a copy of a daemon's state directory.
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Daemon, type DaemonOptions, eventually } from "../daemon.ts";
import { must } from "../hosts.ts";

/** Copies the state of a daemon as docs/operations.md says, while it is stopped. `to` mustn't be running. */
export async function copyState(from: Daemon, to: Daemon): Promise<void> {
  await from.sigterm();
  const copy = 'tar -C "$1" --exclude=./netns --exclude=./cables --exclude="*.sock" -c . | tar -C "$2" -x';
  await must(["sh", "-ec", copy, "sh", from.stateDir, to.stateDir]);
}

/**
 * Starts a daemon that doesn't see the other one's state directory. Its copy has the paths of the original's sandboxes, which another
 * machine couldn't open.
 */
export const apartFrom = ({ stateDir }: Daemon): DaemonOptions => ({
  by: ["unshare", "--mount", "--propagation", "slave", "sh", "-ec", 'mount -t tmpfs tmpfs "$0"; exec "$@"', stateDir],
});

/** Starts a daemon with a machine ID of its own. With its other MAC addresses, it is then certainly on another machine. */
export const withMachineId = (folder: string): DaemonOptions => {
  const file = join(folder, "machine-id");
  writeFileSync(file, randomBytes(16).toString("hex"));
  return { by: ["unshare", "--mount", "--propagation", "slave", "sh", "-ec", 'mount --bind "$0" /etc/machine-id; exec "$@"', file] };
};

/** What `weft status` shows. */
export const diagnosticsOf = async (daemon: Daemon) => (await daemon.api.call("node", "Status", {})).diagnostics;

/** Waits for a warning, and returns its text. */
export async function warning(daemon: Daemon, code: string): Promise<string> {
  const found = await eventually(code, async () => (await diagnosticsOf(daemon)).find((one) => one.code === code), 90_000);
  return `${found.text}: ${found.remedy}`;
}

/** Counts the ESP that a host sends from now on, in its kernel. */
export async function countEsp({ host }: Daemon): Promise<() => Promise<number>> {
  const rules = "table inet sealed { chain out { type filter hook output priority 0; udp sport 4500 counter; }; }";
  await host.must(["nft", rules]);
  return async () => Number(/packets (\d+)/.exec(await host.must(["nft", "list", "table", "inet", "sealed"]))![1]);
}
