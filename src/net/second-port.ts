// This host's second UDP port for known flows (wasm/tables/second-port.ts).
import { createHash } from "node:crypto";
import { readFileSync, readlinkSync } from "node:fs";
import { KNOWN_COOKIE_MAX } from "../../wasm/shared/abi.ts";

export interface SecondPort {
  readonly port: number;
  /** What other hosts put into their datagrams to that port. */
  readonly cookie: number;
}

/** Docker, Calico and flannel may want these later. The last one is no port. */
const OF_OTHERS = [4789, 8472, 65536];

let cookie = 0;

/** The cookie is the same until the host reboots, so that other hosts' datagrams still arrive when the daemon restarts. */
export function secondPortOf(vxlanPort: number): SecondPort | null {
  if (OF_OTHERS.includes(vxlanPort + 1)) return null;
  if (cookie === 0) {
    const lifetime = `${readFileSync("/proc/sys/kernel/random/boot_id", "utf8")} ${readlinkSync("/proc/self/ns/net")}`;
    cookie = 1 + (createHash("sha256").update(lifetime).digest().readUInt32BE(0) % KNOWN_COOKIE_MAX);
  }
  return { port: vxlanPort + 1, cookie };
}
