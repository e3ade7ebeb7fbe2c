// Networks on which each host of the cluster has a part of the subnet to itself, a *range*. The cluster's row names the subnets, and each
// host stores the network with its own ranges in their place, so everything that looks at subnets sees only those from which this host
// assigns addresses.
import { memo } from "../base/memo.ts";
import { type Prefix, parsePrefix, tryParsePrefix } from "../net/prefix.ts";
import { bareAddress, isIpv6 } from "../net/text.ts";
import type { IpamConfig, NetworkRecord } from "./records.ts";

export interface Division {
  readonly prefix: Prefix;
  /** Prefix length of the ranges. */
  readonly length: number;
}

/** Read from `driverState`, which managers have as well. */
const divisionsIn = memo((driverState: NetworkRecord["driverState"]): readonly Division[] => {
  const stored = Array.isArray(driverState.divisions)
    ? (driverState.divisions as { readonly subnet: string; readonly length: number }[])
    : [];
  return stored.flatMap(({ subnet, length }) => {
    const prefix = tryParsePrefix(String(subnet));
    return prefix === null || !Number.isInteger(length) ? [] : [{ prefix, length }];
  });
});

/** The subnets that hosts have ranges of, IPv4 first. Empty: all hosts assign addresses from the whole subnets. */
export const divisionsOf = ({ driverState }: Pick<NetworkRecord, "driverState">): readonly Division[] => divisionsIn(driverState);

/** The network's subnets across all hosts. */
export function wholeSubnets(network: Pick<NetworkRecord, "driverState" | "ipam">): readonly Prefix[] {
  const divisions = divisionsOf(network);
  return divisions.length > 0 ? divisions.map(({ prefix }) => prefix) : network.ipam.map(({ subnet }) => parsePrefix(subnet));
}

/** `isRetired`: no more addresses are assigned from it, because the only one available is its first, which no sandbox gets. */
export function rangeConfig(subnet: string, gateway: string, isRetired: boolean): IpamConfig {
  const first = bareAddress(subnet);
  return { subnet, ipRange: isRetired ? `${first}/${isIpv6(first) ? 128 : 32}` : null, gateway, auxAddresses: {} };
}
