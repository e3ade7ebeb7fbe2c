// The second UDP port for the fast path (wasm/tables/second-port.ts).
import { hash } from "node:crypto";
import { FAST_COOKIE_MAX, SECOND_PORT_DISTANCE } from "../../wasm/shared/abi.ts";
import { namespaceLifetime } from "../base/lifetime.ts";

export interface SecondPort {
  readonly port: number;
  /** The VXLAN port that it belongs to. */
  readonly first: number;
  /** What other hosts put into their datagrams to that port. */
  readonly cookie: number;
}

/** Returns the second port of a host with this VXLAN port. Null: the VXLAN port is too high to have one. */
export const secondPortNumber = (vxlanPort: number): number | null =>
  vxlanPort + SECOND_PORT_DISTANCE > 65535 ? null : vxlanPort + SECOND_PORT_DISTANCE;

let cookie = 0;

/** This host's. The cookie is the same until the host reboots, so that other hosts' datagrams still arrive when the daemon restarts. */
export function secondPortOf(vxlanPort: number): SecondPort | null {
  const port = secondPortNumber(vxlanPort);
  if (port === null) return null;
  cookie ||= 1 + (hash("sha256", namespaceLifetime(), "buffer").readUInt32BE(0) % FAST_COOKIE_MAX);
  return { port, first: vxlanPort, cookie };
}
