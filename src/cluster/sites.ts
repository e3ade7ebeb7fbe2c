// Which hosts share a private network, and where the others reach a host. Equal subnets prove nothing, because many accounts at a provider
// have the same ones: hosts find out by certificate (member/locator.ts), and put the result into their rows.
//
//   site     hosts that reach each other at their own addresses, such as those of one VPC. Only these share unencrypted networks
//   public   the address and ports at which hosts of other sites reach a host, through a 1:1 NAT or a router's port forwarding
//
// The hosts that aren't `isRoaming` are the first site. All others have that mark even if they accept connections.

import { ESP_UDP_PORT } from "../../wasm/shared/protocol.ts";
import { isPrivateAddress } from "../net/address.ts";
import { isRoamingAddress } from "../net/roaming-address.ts";
import type { HostLocation, NodeRow, PublicAddress } from "./rows.ts";

/** What a host's row says about where it is. */
export type Located = Pick<NodeRow, "addresses" | "isRoaming"> & HostLocation & { readonly number?: number };

export const FIRST_SITE = 0;

/** Undefined: the host is in none. A host with a public address in front of a private one starts a site with its own number. */
export function siteOf({ isRoaming, site, public: outside, addresses, number }: Located): number | undefined {
  if (!isRoaming) return FIRST_SITE;
  return site ?? (outside !== undefined && isPrivateAddress(addresses[0]!) ? number : undefined);
}

/** Reports whether the two hosts reach each other at their own addresses. */
export function isSameSite(one: Located, other: Located): boolean {
  if (!one.isRoaming && !other.isRoaming) return true;
  const site = siteOf(one);
  return site !== undefined && site === siteOf(other);
}

/** Reports whether `from` can use the host's own addresses, although the two may be in different sites. */
export function isAtOwnAddresses(host: Located, from?: Located): boolean {
  if (from === undefined) return !host.isRoaming;
  if (isSameSite(host, from)) return true;
  return !host.isRoaming && (!from.isRemote || from.site === FIRST_SITE || !isPrivateAddress(host.addresses[0]!));
}

/**
 * Where `from` reaches the host, the best address first. Empty: it can't connect to it. Without `from`: all that a host elsewhere may try.
 */
export function callAddresses(host: Located & Pick<NodeRow, "clusterPort">, from?: Located): PublicAddress[] {
  const own = host.addresses
    .filter((address) => !isRoamingAddress(address))
    .map((address) => ({ address, clusterPort: host.clusterPort, espPort: ESP_UDP_PORT }));
  const outside = host.public;
  if (outside === undefined || (from !== undefined && isSameSite(host, from))) return isAtOwnAddresses(host, from) ? own : [];
  if (host.addresses.includes(outside.address)) return own;
  if (!isAtOwnAddresses(host, from)) return [outside];
  return from === undefined ? [outside, ...own] : [...own, outside];
}

export const canCall = (from: Located | undefined, host: Located & Pick<NodeRow, "clusterPort">): boolean =>
  callAddresses(host, from).length > 0;

/** The fields of a row that the host finds out itself. */
export const locationOf = ({ public: outside, site, isRemote }: HostLocation): HostLocation => ({
  ...(outside === undefined ? {} : { public: outside }),
  ...(site === undefined ? {} : { site }),
  ...(isRemote ? { isRemote } : {}),
});

/** Reports whether traffic between the two stays in a private network. Null: neither host has a public address or a site of its own. */
export function scopeOf(one: Located, other: Located): "private" | "public" | null {
  if ([one, other].every((host) => Object.keys(locationOf(host)).length === 0)) return null;
  const isDirect = isAtOwnAddresses(other, one) || isAtOwnAddresses(one, other);
  return isDirect && [one, other].every(({ addresses }) => isPrivateAddress(addresses[0]!)) ? "private" : "public";
}

/** Reports whether the host is a server: it has a public address, or shares a private network with one. */
export const isStationary = (host: Located): boolean => host.public !== undefined || siteOf(host) !== undefined;
