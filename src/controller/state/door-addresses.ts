// The addresses from which front doors connect to containers. Apps list them as trusted proxies, so nothing else gets them, and the list
// only grows. The doors on a network share it, and each needs two: its successor starts while it still runs.
//
//   ipam/door/<subnet>     { addresses, networks }
//
// The key is the subnet, so a record outlives `docker compose down`. The pools don't know these addresses: each request checks them
// (changes/endpoints/beside-doors.ts). In a cluster, hosts report their lists (src/doors/cluster/host-reports.ts) and store each other's,
// so an address stays reserved when its host is removed.
import { z } from "zod";
import { orNull } from "../../base/errors.ts";
import { mayDeploy } from "../../cluster/deploy.ts";
import type { NodeId, NodeRow } from "../../cluster/rows.ts";
import { DEFAULT_IPAM } from "../../ipam/ipam.ts";
import { tryParseAddress } from "../../net/address.ts";
import { containsAddress, parsePrefix } from "../../net/prefix.ts";
import { bareAddress } from "../../net/text.ts";
import { DOOR, HOST_DOOR, isDoor } from "../../records/doors.ts";
import type { EndpointRecord, NetworkRecord } from "../../records/records.ts";
import { IPAM_PREFIX } from "../../store/keys.ts";
import type { Context } from "./context.ts";

export const DOOR_ADDRESS_PREFIX = `${IPAM_PREFIX}door/`;
export const ADDRESSES_PER_DOOR = 2;

const stored = z.object({
  /** Without prefix lengths. */
  addresses: z.array(z.string()),
  /** The names of the networks with this subnet that have had a door, as users know them. */
  networks: z.array(z.string()),
});
export type DoorAddressRecord = z.infer<typeof stored>;

/** By subnet. */
export const reportedAddresses = z.record(z.string(), z.array(z.string()));
export type ReportedAddresses = z.infer<typeof reportedAddresses>;
const report = z.object({ addresses: reportedAddresses });

export type DoorAddressContext = Pick<Context, "state" | "cluster">;

export const doorAddressRecord = ({ state }: Pick<Context, "state">, subnet: string): DoorAddressRecord =>
  stored.safeParse(state.ipam.get(DOOR_ADDRESS_PREFIX + subnet)).data ?? { addresses: [], networks: [] };

/** Reports whether the text is an address in the prefix. */
export function isWithin(prefix: string, text: string): boolean {
  const address = tryParseAddress(text);
  return address !== null && containsAddress(parsePrefix(prefix), address);
}

/** Rows are never changed in place. */
const reports = new WeakMap<NodeRow, ReportedAddresses>();

function reportOf(node: NodeRow): ReportedAddresses {
  return reports.getOrInsertComputed(node, () => orNull(() => report.parse(JSON.parse(node.doorReport ?? "")).addresses) ?? {});
}

/** Reports whether the host may add to the list of a cluster's network. Such a host could replace the app anyway. */
export function mayReserve({ cluster }: Pick<Context, "cluster">, id: NodeId | undefined): boolean {
  const node = cluster?.node(id ?? "");
  return node !== undefined && mayDeploy(node);
}

/** The addresses in the subnet that the managers have stored for all hosts. */
export function sharedDoorAddresses({ cluster }: Pick<Context, "cluster">, subnet: string): string[] {
  if (!cluster?.self) return [];
  const nodes = [cluster.self, ...cluster.otherNodes()].flatMap(({ id }) => cluster.node(id) ?? []);
  const all = nodes.flatMap((node) => (node.doorReport !== undefined && mayDeploy(node) ? (reportOf(node)[subnet] ?? []) : []));
  return [...new Set(all)].filter((address) => isWithin(subnet, address));
}

/** All that are reserved in one subnet of the network. */
export function doorAddressesIn(context: DoorAddressContext, network: Pick<NetworkRecord, "cluster">, subnet: string): string[] {
  const shared = network.cluster ? sharedDoorAddresses(context, subnet) : [];
  return [...new Set([...doorAddressRecord(context, subnet).addresses, ...shared])];
}

/** Reports whether Weft alone assigns the network's addresses. */
export const canReserveOn = ({ drivers }: Pick<Context, "drivers">, network: NetworkRecord): boolean =>
  network.ipamDriver === DEFAULT_IPAM && drivers.get(network.driver).usesDhcp?.(network) !== true;

/** An endpoint on any host. */
export interface AddressUser {
  /** Without prefix lengths. */
  readonly addresses: readonly string[];
  /** The same for a door and its successor. Null: it isn't a door's. */
  readonly door: string | null;
  /** Absent: this host. */
  readonly node?: NodeId;
}

const bareAddresses = ({ ipv4, ipv6 }: Pick<EndpointRecord, "ipv4" | "ipv6">): string[] =>
  [ipv4, ipv6].flatMap((address) => (address === null ? [] : bareAddress(address)));

/** Everything that has an address on the network now. */
export function addressUsers({ state, cluster }: DoorAddressContext, network: NetworkRecord): AddressUser[] {
  const here = state.endpointsOfNetwork(network.id).map((endpoint): AddressUser => {
    const sandbox = state.sandboxes.get(endpoint.sandboxId ?? "");
    return { addresses: bareAddresses(endpoint), door: sandbox !== undefined && isDoor(sandbox) ? (sandbox.service?.id ?? "") : null };
  });
  const elsewhere = (cluster?.endpointsOf(network.id) ?? []).map((row): AddressUser => {
    const isOfDoor = row.aliases.includes(DOOR) && [DOOR, HOST_DOOR].some((service) => row.name.startsWith(`${service}-`));
    return { addresses: bareAddresses(row), door: isOfDoor ? `${row.node} ${row.member?.service}` : null, node: row.node };
  });
  const fixed = network.ipam.flatMap(({ gateway, auxAddresses }) => [
    ...(gateway === null ? [] : [gateway]),
    ...Object.values(auxAddresses),
  ]);
  const own = { addresses: [...fixed, ...(network.host === undefined ? [] : bareAddresses(network.host))], door: null };
  return [...here, ...elsewhere, own];
}

/** How many addresses of each family the doors among these need. */
export const addressesNeeded = (users: readonly AddressUser[]): number =>
  ADDRESSES_PER_DOOR * new Set(users.flatMap(({ door }) => door ?? [])).size;

/** The reserved addresses that a door has or can get. A network that was created again may have another range, or use one itself. */
export function usableDoorAddresses(context: DoorAddressContext, network: NetworkRecord, users: readonly AddressUser[]): string[] {
  return network.ipam.flatMap(({ subnet, ipRange }) =>
    doorAddressesIn(context, network, subnet).filter((address) => {
      const user = users.find(({ addresses }) => addresses.includes(address));
      return user === undefined ? isWithin(ipRange ?? subnet, address) : user.door !== null;
    }),
  );
}
