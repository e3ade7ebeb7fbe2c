// Decides whose address it is if two hosts claim the same one. DHCP may have given it to another host while the first was off, or one of
// them is wrong. Keys, overlays and requests depend on the address, so it belongs to one host: the one that answers there with its
// certificate. The other host keeps the rest of its addresses.
import { invalidArgument } from "../../base/errors.ts";
import { canonicalAddress } from "../../net/address.ts";
import { isRoamingAddress, roamingAddress } from "../../net/roaming-address.ts";
import { bracketed, isIpv6 } from "../../net/text.ts";
import type { Replica } from "../replica.ts";
import type { NodeId, NodeRow } from "../rows.ts";

type Ports = Pick<NodeRow, "vxlanPort" | "clusterPort">;

/** The other hosts that can't be distinguished from this one at the address. Daemons with different ports may share one. */
export const holdersOf = (others: Iterable<NodeRow>, address: string, { vxlanPort, clusterPort }: Ports): NodeRow[] =>
  [...others].filter(
    (one) => !one.isRoaming && (one.vxlanPort === vxlanPort || one.clusterPort === clusterPort) && one.addresses.includes(address),
  );

/** The hosts that have one of the addresses, apart from `self`. */
export const othersAt = (replica: Pick<Replica, "nodesWith">, addresses: readonly string[], self?: NodeId): NodeRow[] =>
  [...new Set(addresses.flatMap((address) => replica.nodesWith("address", address)))].filter(({ id }) => id !== self);

/** Reads a host's addresses. Throws INVALID_ARGUMENT for those at which no host can be reached. */
export function ownAddresses(addresses: readonly string[]): string[] {
  const canonical = addresses.map((address) => canonicalAddress(address, "address of the host"));
  if (new Set(canonical.map(isIpv6)).size < canonical.length) {
    throw invalidArgument(
      `a host has at most one IPv4 and one IPv6 address in a cluster, not ${canonical.slice(0, 3).join(", ")}: choose with the setting underlayAddresses`,
    );
  }
  const reserved = canonical.find(isRoamingAddress);
  if (reserved === undefined) return canonical;
  throw invalidArgument(`${reserved} is reserved, so it can't be the address of a host: choose another with the setting underlayAddresses`);
}

/**
 * The host without an address that another host has. If it has no other address, it gets an unused placeholder until it reports where it
 * is.
 */
export function without(host: NodeRow, address: string): NodeRow {
  const rest = host.addresses.filter((one) => one !== address);
  return { ...host, addresses: rest.length > 0 ? rest : [roamingAddress(host.number, isIpv6(address) ? 6 : 4)] };
}

export interface Settled {
  /** Those that the host has from now on. */
  readonly addresses: string[];
  /** Those of other hosts that it hasn't proven to be its own. */
  readonly disputed: readonly string[];
  /** The other hosts without the addresses that they lose to it. */
  readonly losers: readonly NodeRow[];
}

/** Decides which addresses the host has if it reports `current`. As long as some are disputed, it keeps the ones it had. */
export function settled(before: NodeRow, current: string[], ports: Ports, others: readonly NodeRow[], proven: readonly string[]): Settled {
  // The addresses of roaming hosts are private.
  const holders = before.isRoaming ? [] : current.map((address) => ({ address, nodes: holdersOf(others, address, ports) }));
  const disputed = holders.flatMap(({ address, nodes }) => (nodes.length > 0 && !proven.includes(address) ? address : []));
  if (current.length === 0 || disputed.length > 0) return { addresses: before.addresses, disputed, losers: [] };
  const losers = new Map<NodeId, NodeRow>();
  for (const { address, nodes } of holders) for (const node of nodes) losers.set(node.id, without(losers.get(node.id) ?? node, address));
  return { addresses: current, disputed, losers: [...losers.values()] };
}

export const placeAt = (address: string, { clusterPort }: Ports): string => `${bracketed(address)}:${clusterPort}`;
