// Checks on start that the host has what the daemon needs, and names the remedy if it doesn't. Otherwise the same problem would show up
// later, as an errno in the middle of a user's command.
import { accessSync, closeSync, constants, openSync, readdirSync, readFileSync, readlinkSync, statSync } from "node:fs";
import { join } from "node:path";
import { invalidArgument, unavailable, WeftError } from "../base/errors.ts";
import { remedy, say } from "../base/phrase.ts";
import { TO_GET_TUN } from "../base/platform.ts";
import { readText } from "../base/read-text.ts";
import { type Native, native } from "../ports/native.ts";

/** The alternative on hosts where the Linux daemon can't run. */
export const OR_PORTABLE = "Without that, `weft daemon --portable` connects virtual machines and Node programs";

const TUN = "/dev/net/tun";

/** The capabilities' numbers in the sets of /proc/self/status (capabilities(7)). */
const NEEDED = [
  ["CAP_NET_ADMIN", 12n, "TAPs, links, addresses, routes"],
  ["CAP_SYS_ADMIN", 21n, "entering and mounting network namespaces"],
] as const;

/** Throws PERMISSION_DENIED naming the missing capability. */
export function checkPrivileges(): void {
  const line = /^CapEff:\s*([0-9a-f]+)$/m.exec(readFileSync("/proc/self/status", "utf8"));
  const effective = BigInt(`0x${line?.[1] ?? "0"}`);
  for (const [name, bit, purpose] of NEEDED) {
    if ((effective >> bit) & 1n) continue;
    const who = process.getuid?.() === 0 ? "root lacks it here, as in an unprivileged container: add the capability" : "run it as root";
    throw new WeftError("PERMISSION_DENIED", say`weft daemon needs ${name} (for ${purpose}): ${remedy`${who}. ${OR_PORTABLE}`}`);
  }
}

/** Throws if TAPs can't be created. */
export function checkTun(): void {
  try {
    accessSync(TUN, constants.R_OK | constants.W_OK);
    closeSync(openSync(TUN, "r+"));
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === "ENOENT") throw unavailable(say`${TUN} is missing: ${remedy`${TO_GET_TUN}. ${OR_PORTABLE}`}`);
    if (code === "ENODEV" || code === "ENXIO")
      throw unavailable(say`${TUN} has no driver: ${remedy`load it with \`modprobe tun\` (${message})`}`);
    throw new WeftError("PERMISSION_DENIED", say`cannot open ${TUN}: ${message}; ${remedy`run as root, or \`chmod 0666 ${TUN}\``}`);
  }
}

/** bin/rootless returns it, because the interface to pasta is larger than what the host sends. */
const outerMtu = (): number => Number(process.env.WEFT_OUTER_MTU) || Number.POSITIVE_INFINITY;

/**
 * The smallest MTU of the interfaces with these addresses. Encapsulated frames must fit into it. Without addresses, it is 1500. Throws
 * INVALID_ARGUMENT if this host doesn't have one of the addresses.
 */
export async function underlayMtu(underlayAddresses: readonly string[]): Promise<number> {
  if (underlayAddresses.length === 0) return Math.min(1500, outerMtu());
  const [addresses, links] = await Promise.all([native().addresses(null), native().links(null)]);
  const mtus = underlayAddresses.map((wanted) => {
    const owner = addresses.find(({ address }) => address === wanted);
    if (owner === undefined) {
      const there = addresses.map(({ address }) => address).filter((address) => !/^(127\.|::1$|fe80:)/.test(address));
      const choice = there.length === 0 ? "it has only loopback addresses" : `it has ${there.join(", ")}`;
      throw invalidArgument(say`underlay address ${wanted} isn't an address of this host: ${remedy`${choice}`}`);
    }
    return links.find(({ name }) => name === owner.interfaceName)?.mtuBytes ?? 1500;
  });
  return Math.min(outerMtu(), ...mtus);
}

/** The network namespace of a process, such as "net:[4026531840]"; null if it has ended, or belongs to another user. */
function namespaceOf(pid: number): string | null {
  try {
    return readlinkSync(`/proc/${pid}/ns/net`);
  } catch {
    return null;
  }
}

/** The pids of all processes. */
export const pids = (): number[] => readdirSync("/proc").flatMap((name) => (/^\d+$/.test(name) ? [Number(name)] : []));

/** A path for each network namespace that has a process. */
export function namespacesInUse(): string[] {
  const paths = new Map(pids().map((pid) => [namespaceOf(pid), `/proc/${pid}/ns/net`]));
  paths.delete(null);
  return [...paths.values()];
}

/** Reports whether a process is running in the network namespace at this path. */
export const isIn = (pid: number, path: string): boolean => namespaceOf(pid) === `net:[${native().namespaceInode(path)}]`;

/** The processes in the network namespace at this path. */
export function processesIn(path: string): { readonly pid: number; readonly name: string }[] {
  return pids().flatMap((pid) => {
    if (!isIn(pid, path)) return [];
    const name = readText(`/proc/${pid}/comm`)?.trim();
    return name === undefined ? [] : [{ pid, name }];
  });
}

/** Returns those namespaces in which no process is running, including ones that don't exist. */
export function abandoned(paths: readonly string[]): string[] {
  const inUse = new Set(pids().map(namespaceOf));
  return paths.filter((path) => !inUse.has(`net:[${native().namespaceInode(path)}]`));
}

/** The calls with which `weft doctor` examines this host and the paths to others. They change nothing, if nftables only gets dry runs. */
export const probes = (): Pick<Native, "clockIsSynchronised" | "closeFd" | "connectTcp" | "echo" | "openUdp" | "runNftables"> => native();

/** Reports whether the host's first process has the same mounts as this one. False if the kernel doesn't tell. */
export function sharesMountsWithHost(): boolean {
  try {
    const isSame = (file: string): boolean => {
      const [own, first] = ["self", "1"].map((pid) => statSync(join("/proc", pid, file)));
      return own?.ino === first?.ino && own?.dev === first?.dev;
    };
    return isSame("ns/mnt") && isSame("root");
  } catch {
    return false;
  }
}

/** Reports whether the host's first process can't see the network namespace mounted at this path. */
export function isHiddenFromHost(path: string): boolean {
  const inode = native().namespaceInode(path);
  try {
    return inode !== null && statSync(join("/proc/1/root", path)).ino !== inode;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "ENOENT";
  }
}
