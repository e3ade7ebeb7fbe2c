// Asks the system for its DNS servers, where /etc/resolv.conf doesn't have them. macOS leaves some out of that file, and Windows has none.
import { execFile } from "node:child_process";
import { Resolver } from "node:dns";
import { IS_MACOS, IS_WINDOWS } from "./name.ts";
import { parseScutil, type SystemDns } from "./scutil.ts";

export type { DnsServers, SystemDns } from "./scutil.ts";

/** Rejects if the system doesn't tell. */
export type ReadSystemDns = () => Promise<SystemDns>;

const SCUTIL_MS = 5000;

async function askScutil(): Promise<SystemDns> {
  const report = await new Promise<string>((resolve, reject) => {
    execFile("/usr/sbin/scutil", ["--dns"], { timeout: SCUTIL_MS }, (error, output) => (error === null ? resolve(output) : reject(error)));
  });
  return parseScutil(report);
}

/** A resolver reads the system's settings when it is created. The default one keeps them, and the app may have changed it. */
export async function askNode(): Promise<SystemDns> {
  return { servers: { addresses: new Resolver().getServers() }, search: [], domains: [] };
}

/** Null: /etc/resolv.conf has the servers. */
export const readSystemDns: ReadSystemDns | null = IS_MACOS ? askScutil : IS_WINDOWS ? askNode : null;
