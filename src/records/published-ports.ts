// Which published ports conflict with each other, on one host and across the hosts of a cluster.
import { formatRange, type PortRange, type PortSpec } from "../net/port-spec.ts";
import { ANYWHERE, bracketed, isIpv6 } from "../net/text.ts";
import type { PublishedPort } from "./records.ts";

/** The host port of a sandbox that clients reach at its own addresses, because its network is in routed mode. */
export const NO_PORT = 0;

type HostPorts = Pick<PublishedPort, "protocol" | "hostAddress" | "hostPort" | "count">;

/** Reports whether the two use the same port of a host. */
export function portsOverlap(a: HostPorts, b: HostPorts): boolean {
  if (a.hostPort === NO_PORT || b.hostPort === NO_PORT) return false;
  if (a.protocol !== b.protocol || a.hostPort + a.count <= b.hostPort || b.hostPort + b.count <= a.hostPort) return false;
  if (a.hostAddress === null || b.hostAddress === null) return true;
  if (isIpv6(a.hostAddress) !== isIpv6(b.hostAddress)) return false;
  return a.hostAddress === b.hostAddress || ANYWHERE.includes(a.hostAddress) || ANYWHERE.includes(b.hostAddress);
}

/** "8000-8010/tcp" */
export const hostRange = ({ protocol, hostPort, count }: PublishedPort): string =>
  `${formatRange({ first: hostPort, last: hostPort + count - 1 })}/${protocol}`;

/** "192.0.2.1:8000/tcp", or without an address for all of them. */
export const textOf = (port: PublishedPort): string =>
  `${port.hostAddress === null ? "" : `${bracketed(port.hostAddress)}:`}${hostRange(port)}`;

/** The request that publishes exactly these ports. */
export function specOf({ protocol, hostAddress, hostPort, port, count, hostMode, isDefaultAddress }: PublishedPort): PortSpec {
  const range = (first: number): PortRange => ({ first, last: first + count - 1 });
  return {
    protocol,
    hostAddress,
    hostPorts: hostPort === NO_PORT ? null : range(hostPort),
    ports: range(port),
    ...(hostMode && { hostMode }),
    ...(isDefaultAddress && { isDefaultAddress }),
  };
}
