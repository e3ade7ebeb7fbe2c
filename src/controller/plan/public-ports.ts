// Ports that users publish at a host's public address. The NAT in front of the host has translated that address before a packet arrives,
// so they are published at the host's own address behind it. That one is stored, and remains right when the public address changes.
import { invalidArgument } from "../../base/errors.ts";
import { someOf } from "../../base/text.ts";
import type { NodeRow } from "../../cluster/rows.ts";
import { isOwnAddress } from "../../net/own-addresses.ts";
import type { PortSpec } from "../../net/port-spec.ts";
import { isIpv6 } from "../../net/text.ts";
import type { ViewContext } from "../state/context.ts";

type Rows = Pick<ViewContext, "cluster">;

function hostsOf({ cluster }: Rows, isShared: boolean): NodeRow[] {
  const self = cluster?.node(cluster.self?.id ?? "");
  return self === undefined ? [] : [self, ...(isShared ? cluster!.otherNodes() : [])];
}

/** The hosts' own addresses that a NAT translates this one to. Several hosts may share a router. */
function addressesBehind({ cluster }: Rows, hosts: readonly NodeRow[], address: string | null): string[] {
  const behind = hosts.filter((host) => host.public?.address === address);
  if (address === null || behind.length === 0 || isOwnAddress(address)) return [];
  if (behind.some((host) => host.addresses.includes(address) || cluster!.inUseBy(host)?.addresses?.includes(address))) return [];
  return [...new Set(behind.flatMap(({ addresses }) => addresses.find((own) => isIpv6(own) === isIpv6(address)) ?? []))];
}

/**
 * Returns the requests with own addresses for public ones. `isShared`: for a service of the cluster, which may name any host. Throws if
 * that would also open a port on a host that wasn't named.
 */
export function atOwnAddresses(context: Rows, specs: readonly PortSpec[] = [], isShared = false): PortSpec[] {
  const hosts = specs.length === 0 ? [] : hostsOf(context, isShared);
  return specs.flatMap((spec) => {
    const own = addressesBehind(context, hosts, spec.hostAddress);
    for (const address of own) {
      const twins = hosts.filter((host) => host.addresses.includes(address) && host.public?.address !== spec.hostAddress);
      if (twins.length === 0) continue;
      throw invalidArgument(
        `a port can't be published at ${spec.hostAddress} alone: it is forwarded to ${address}, which is also an address of ${someOf(twins.map(({ name }) => name).sort())}. Use ${address} to open it on each of these hosts, or publish a sandbox's port there`,
      );
    }
    return own.length === 0 ? spec : own.map((hostAddress) => ({ ...spec, hostAddress }));
  });
}

/** The same for ports to withdraw, of those that are published. */
export function publishedAs(
  context: Rows,
  specs: readonly PortSpec[],
  published: readonly Pick<PortSpec, "hostAddress">[],
  isShared = false,
): PortSpec[] {
  const isUsed = (address: string | null): boolean => published.some(({ hostAddress }) => hostAddress === address);
  return specs.flatMap((spec) => {
    const own = isUsed(spec.hostAddress) ? [] : addressesBehind(context, hostsOf(context, isShared), spec.hostAddress).filter(isUsed);
    return own.length === 0 ? spec : own.map((hostAddress) => ({ ...spec, hostAddress }));
  });
}
