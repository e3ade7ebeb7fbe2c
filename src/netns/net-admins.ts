// Finds the processes in network namespaces that have NET_ADMIN over the host, or can get it by starting a program.
import { readdirSync, readFileSync, readlinkSync } from "node:fs";

/** linux/capability.h */
const NET_ADMIN = 1n << 12n;
const SYS_ADMIN = 1n << 21n;

/**
 * Returns the pid of one such process for each of the namespaces that has any, by their inodes. Processes with SYS_ADMIN are left out: they
 * are root on the host whatever their interfaces are, as `nsenter` and privileged containers are.
 */
export function findNetAdmins(inodes: readonly number[]): ReadonlyMap<number, number> {
  const found = new Map<number, number>();
  if (inodes.length === 0) return found;
  const wanted = new Map(inodes.map((inode) => [`net:[${inode}]`, inode]));
  const users = readlinkSync("/proc/self/ns/user");
  for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
    try {
      const inode = wanted.get(readlinkSync(`/proc/${pid}/ns/net`));
      // Capabilities in another user namespace don't count on the host.
      if (inode === undefined || found.has(inode) || readlinkSync(`/proc/${pid}/ns/user`) !== users) continue;
      const sets = readFileSync(`/proc/${pid}/status`, "utf8").matchAll(/^Cap(?:Inh|Prm|Bnd):\s*([0-9a-f]+)$/gm);
      const possible = [...sets].reduce((all, [, set]) => all | BigInt(`0x${set}`), 0n);
      if ((possible & (NET_ADMIN | SYS_ADMIN)) === NET_ADMIN) found.set(inode, Number(pid));
    } catch {
      // It has ended.
    }
  }
  return found;
}
