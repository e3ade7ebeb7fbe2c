// Identifies how long state in the kernel lasts, so that what a daemon has stored or derived isn't applied to another boot.
import { readFileSync, readlinkSync } from "node:fs";
import { OWN_NAMESPACE } from "./paths.ts";

let boot = "";

/** Changes with each boot of the host. */
export function bootId(): string {
  boot ||= readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
  return boot;
}

/** Changes with each boot, and with the daemon's network namespace. */
export const namespaceLifetime = (): string => `${bootId()} ${readlinkSync(OWN_NAMESPACE)}`;
