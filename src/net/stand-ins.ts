// The addresses with which a host's own programs, and containers with an allowlist, arrive at a front door.
//
// A program of the host would otherwise have the same address there as containers and VPN clients that the host has masqueraded.
//
// Other hosts have the same private subnets, so a container can't keep its own address at the cluster's door. The host's address would
// make it a local visitor of all private sites. So it gets a *stand-in*: a reserved address that says which host it is on, and which
// private names it may visit. A door that doesn't know the address takes it for a stranger's.
import { hash } from "node:crypto";
import { type Family, formatAddress } from "./address.ts";
import { formatPrefix, parsePrefix } from "./prefix.ts";

/** Parts of the reserved blocks that roaming-address.ts doesn't reach. */
export const STAND_IN_BLOCKS: Readonly<Record<Family, string>> = { 4: "248.0.0.0/5", 6: "100::1:0:0/101" };

const HOSTS_MAX = 2 ** 11;
const LIST_BITS = 16;

/** `host`: its number in the cluster. */
function firstOf(host: number, family: Family): bigint {
  return parsePrefix(STAND_IN_BLOCKS[family]).value + (BigInt(host % HOSTS_MAX) << BigInt(LIST_BITS));
}

/** The prefix that has all of a host's stand-ins. */
export function standInsOfHost(host: number, family: Family): string {
  return formatPrefix({ family, value: firstOf(host, family), length: (family === 4 ? 32 : 128) - LIST_BITS });
}

/** The stand-in of the host's own programs. `host`: 0 at a host's own door. */
export const programsStandIn = (host: number, family: Family): string => formatAddress({ family, value: firstOf(host, family) });

/** A list without private names never shares its address with one that has some. */
export function standInAddress(host: number, names: readonly string[], family: Family): string {
  const digest = hash("sha256", names.toSorted().join(" "), "buffer");
  const list = names.length === 0 ? 1 : 2 + (digest.readUInt32BE() % (2 ** LIST_BITS - 3));
  return formatAddress({ family, value: firstOf(host, family) + BigInt(list) });
}
