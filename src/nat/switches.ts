// The kernel's network switches under /proc/sys/net, in the daemon's own namespace, by names such as "ipv4/conf/eth0/forwarding".
import { constants, openSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { unavailable } from "../base/errors.ts";

/**
 * Open descriptors of the families' folders. To resolve such a path, the kernel searches one list with the folders of all network
 * namespaces, which takes half a millisecond with 500 sandboxes. With these descriptors, it only does so once.
 */
const folders = new Map<string, number>();

/** The path of a switch below its family's open folder. Throws if the kernel lacks the family. */
function pathOf(name: string): string {
  const [family = "", ...rest] = name.split("/");
  const folder = folders.getOrInsertComputed(family, () => openSync(`/proc/sys/net/${family}`, constants.O_RDONLY | constants.O_DIRECTORY));
  return `/proc/self/fd/${folder}/${rest.join("/")}`;
}

/** Returns null if the kernel has no such switch, or if the interface has disappeared. Other failures throw: it may be on. */
export function readSwitch(name: string): string | null {
  try {
    return readFileSync(pathOf(name), "utf8").trim();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return null;
    throw error;
  }
}

/** Names of the interfaces that the family knows, including "all" and "default". */
export function configured(family: "ipv4" | "ipv6"): string[] {
  try {
    return readdirSync(pathOf(`${family}/conf`));
  } catch {
    return [];
  }
}

/** Throws UNAVAILABLE if the kernel refuses the value. Ignores a switch whose interface has disappeared. */
export function writeSwitch(name: string, value: string): void {
  try {
    writeFileSync(pathOf(name), value);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return;
    const reason = (error as Error).message;
    throw unavailable(`cannot set net.${name.replaceAll("/", ".")} to ${value}: ${reason}: is /proc/sys mounted read-only?`);
  }
}

// ── IPv6 before Linux 6.17 ──
//
// These kernels have one switch for all interfaces: net.ipv6.conf.all.forwarding. Writing it overwrites `forwarding` of every interface,
// and a host that forwards ignores router advertisements unless accept_ra is 2. All of these values are therefore recorded first, and
// restored when the switch is turned off.

export const IPV6_ALL = "ipv6/conf/all/forwarding";
const ACCEPT_ALWAYS = "2";

const forwarding = (name: string): string => `ipv6/conf/${name}/forwarding`;
const acceptRa = (name: string): string => `ipv6/conf/${name}/accept_ra`;

/** Values by the name of the switch. */
export type Values = Readonly<Record<string, string>>;

/**
 * Completes the record of the values that the switch overwrites. An interface that appeared while the switch was on inherited defaults that
 * Weft had changed, so the recorded defaults count as its values.
 */
export function recorded(before: Values): Values {
  const values: Record<string, string> = { ...before };
  const isOn = before[IPV6_ALL] !== undefined;
  for (const name of configured("ipv6")) {
    for (const switchOf of [forwarding, acceptRa]) {
      const found = readSwitch(switchOf(name));
      if (found === null) continue;
      const isInherited = isOn && (switchOf === forwarding || found === ACCEPT_ALWAYS);
      values[switchOf(name)] ??= isInherited ? before[switchOf("default")]! : found;
    }
  }
  return values;
}

/**
 * A record for when the real one is lost while the switch is on. accept_ra stays as it is: the administrator may have chosen 2, and that
 * means the same as 1 on a host that doesn't forward.
 */
export const presumedBefore = (): Values => ({ [IPV6_ALL]: "0", [forwarding("default")]: "0", [acceptRa("default")]: ACCEPT_ALWAYS });

/**
 * Returns what to write to turn forwarding on, in this order: when the kernel starts to forward, it deletes the routes it learned from
 * routers, unless accept_ra is already 2.
 */
export function switchingOn(before: Values, value: string): [string, string][] {
  const advertised = Object.keys(before).filter((name) => name.endsWith("/accept_ra") && readSwitch(name) === "1");
  const due = advertised.map((name): [string, string] => [name, ACCEPT_ALWAYS]);
  return readSwitch(IPV6_ALL) === "0" ? [...due, [IPV6_ALL, value]] : due;
}

/** Turns forwarding off and restores the recorded values, except those that another program has changed since. */
export function switchOff(before: Values): void {
  writeSwitch(IPV6_ALL, "0");
  for (const [name, value] of Object.entries(before)) {
    if (name === IPV6_ALL) continue;
    const found = readSwitch(name);
    const isOurs = name.endsWith("/accept_ra") ? found === ACCEPT_ALWAYS : found === "0";
    if (isOurs && found !== value) writeSwitch(name, value);
  }
}
