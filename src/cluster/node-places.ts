// Where hosts of the cluster can be reached, from their rows: "192.0.2.1:7946", "[2001:db8::1]:7946".
import { isRoamingAddress, roamingAddress } from "../net/roaming-address.ts";
import { bracketed, isIpv6, withoutPort } from "../net/text.ts";
import type { Replica } from "./replica.ts";
import type { NodeRow, PublicAddress } from "./rows.ts";
import { callAddresses, canCall, isAtOwnAddresses, isSameSite, type Located } from "./sites.ts";

type Callable = Located & Pick<NodeRow, "clusterPort">;

export const placeOf = ({ address, clusterPort }: Pick<PublicAddress, "address" | "clusterPort">): string =>
  `${bracketed(address)}:${clusterPort}`;

/** Where `from` reaches the host. Empty: it can't. Without `from`: all places that a host elsewhere may try. */
export const placesOf = (host: Callable, from?: Located): string[] => callAddresses(host, from).map(placeOf);

/**
 * Sorts places for a host with these addresses in the cluster: first those of a family that it has there. For the other family, its route
 * may lead to another network, where nothing answers.
 */
export const nearFamilyFirst = (places: readonly string[], own: readonly string[]): string[] => {
  const isNear = (place: string): boolean => own.some((address) => isIpv6(address) === isIpv6(withoutPort(place)));
  return places.toSorted((one, other) => Number(isNear(other)) - Number(isNear(one)));
};

/** Reports whether another host now has this host's address, and its new address is unknown. */
export const isLost = ({ addresses, isRoaming }: Pick<NodeRow, "addresses" | "isRoaming">): boolean =>
  !isRoaming && addresses.every(isRoamingAddress);

const placeholdersOf = ({ number, addresses }: Pick<NodeRow, "number" | "addresses">): string[] =>
  addresses.map((address) => roamingAddress(number, isIpv6(address) ? 6 : 4));

/** The addresses by which the overlays of `from` know the host. Those of another private network get placeholders. */
export const tunnelAddresses = (host: Located & Pick<NodeRow, "number">, from?: Located): readonly string[] =>
  isAtOwnAddresses(host, from) ? host.addresses.filter((address) => !isRoamingAddress(address)) : placeholdersOf(host);

/**
 * The address at which a host reaches another host's overlays. Null: they have no family in common. Both sides must choose the same family,
 * or each would drop what the other sends. If they have both families, this is the one that both list first, or else IPv4.
 */
export function overlayAddress(own: readonly string[], other: readonly string[]): string | null {
  const common = other.filter((address) => own.some((one) => isIpv6(one) === isIpv6(address)));
  const isAgreed = common.length < 2 || isIpv6(own[0]!) === isIpv6(common[0]!);
  return (isAgreed ? common[0] : common.find((address) => !isIpv6(address))) ?? null;
}

/** Reports whether neither host can connect to the other. */
export const areApart = (one: Callable, other: Callable): boolean =>
  (one.isRoaming === true || other.isRoaming === true) && !canCall(one, other) && !canCall(other, one);

/**
 * The address that a host's overlays use for another host. Null: the traffic can't get there. If neither host can connect to the other, or
 * they have no family in common, only ESP passes, through a relay. Such hosts get placeholder addresses that no host has.
 */
export function peerAddress(
  own: readonly string[],
  self: Callable | undefined,
  other: Callable & Pick<NodeRow, "number">,
  isEncrypted: boolean,
): string | null {
  const isNear = self === undefined ? !other.isRoaming : isSameSite(self, other);
  if ((!isNear && !isEncrypted) || isLost(other)) return null;
  // Keys are found by this address. Managers only check the addresses of the first site, so another host could claim its neighbour's.
  const address = overlayAddress(own, isEncrypted && other.isRoaming ? placeholdersOf(other) : tunnelAddresses(other, self));
  if (address !== null && (isNear || self === undefined || !areApart(self, other))) return address;
  if (!isEncrypted || own.length === 0) return null;
  return address ?? roamingAddress(other.number, isIpv6(own[0]!) ? 6 : 4);
}

/**
 * Decides which of two hosts an address belongs to if both have it in the cluster, as stored rows may say while one of them is down:
 * the host that answers, or the one that had it first.
 */
export function holderOf<T extends Pick<NodeRow, "number">>(one: T, other: T, isAway: (host: T) => boolean): T {
  if (isAway(one) !== isAway(other)) return isAway(one) ? other : one;
  return one.number < other.number ? one : other;
}

export const managerAddresses = ({ managers }: Replica, from?: Located): string[] =>
  [...managers.values()].flatMap((manager) => placesOf(manager, from));
