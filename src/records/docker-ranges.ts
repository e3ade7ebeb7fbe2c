// Networks that were created for Docker on a LAN. Only the user knows which part of the subnet is free, so their range is the one that
// Docker got. Docker doesn't tell its drivers. Until its API has, the range has no address that can be assigned.
import { addressBits, parseAddress } from "../net/address.ts";
import { containsAddress, formatPrefix, parsePrefix, subPrefix } from "../net/prefix.ts";
import { bareAddress } from "../net/text.ts";
import type { EndpointRecord, NetworkRecord } from "./records.ts";
import { isMadeForDocker } from "./roles.ts";

/** Reports whether other machines have addresses in the network's subnets. */
export const isOnLan = ({ driver, options }: Pick<NetworkRecord, "driver" | "options">): boolean =>
  Boolean(options.parent) && (driver === "macvlan" || (driver === "ipvlan" && !options.ipvlan_mode?.startsWith("l3")));

/** Reports whether Docker and Weft both choose addresses in the network's range. */
export const sharesDockersRange = (network: NetworkRecord): boolean => isMadeForDocker(network) && isOnLan(network);

/** The subnet's own address alone. */
export function unknownRange(subnet: string): string {
  const prefix = parsePrefix(subnet);
  return formatPrefix({ ...prefix, length: addressBits(prefix.family) });
}

/** Reports whether Docker may need more than the lower half of the subnet, which is smaller than a /24. */
export const isTightForDocker = (network: NetworkRecord): boolean =>
  isMadeForDocker(network) && network.ipam.some(({ subnet, ipRange }) => ipRange !== null && /\.\d+\/(2[5-9]|30)$/.test(subnet));

/** Reports whether Docker has assigned an address at the start of Weft's half, as it does with an ip_range that begins there. */
export function isDockerInWeftsHalf(network: NetworkRecord, endpoints: readonly EndpointRecord[]): boolean {
  if (!isMadeForDocker(network)) return false;
  const ofContainers = endpoints.flatMap(({ guest, ipv4, ipv6 }) => (guest === undefined ? [] : [ipv4, ipv6]));
  return network.ipam.some(({ ipRange, gateway }) => {
    const range = ipRange === null ? null : parsePrefix(ipRange);
    if (range === null || range.length === addressBits(range.family)) return false;
    const start = subPrefix(range, range.length + 1, 0n);
    return [gateway, ...ofContainers].some((text) => text !== null && containsAddress(start, parseAddress(bareAddress(text))));
  });
}
