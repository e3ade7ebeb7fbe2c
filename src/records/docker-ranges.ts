// Networks that were created for Docker on a LAN. Only the user knows which part of the subnet is free, so their range is the one that
// Docker got. Docker doesn't tell its drivers. Until its API has, the range has no address that can be assigned.
import { addressBits } from "../net/address.ts";
import { formatPrefix, parsePrefix } from "../net/prefix.ts";
import type { NetworkRecord } from "./records.ts";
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
