// The interface between the controller and address management. Drivers assign the addresses: `default` (embedded.ts), `null` (null.ts), and
// plugins (remote/). registry.ts forwards the calls for a network to its driver.
//
// A plugin keeps its own records, which must agree with ours even after a crash on either side. So anything it assigns is first stored as a
// lease (leases.ts). The commit that stores the network or endpoint deletes the lease; the commit that removes the object stores the lease
// again, until the plugin has taken the address back.

import type { Prefix } from "../net/prefix.ts";
import type { IpamConfig, NetworkRecord } from "../records/records.ts";
import type { Put } from "../store/store.ts";
import type { AddressSpace } from "./default-pools.ts";
import type { PoolUsage } from "./pool.ts";
import type { ReservedPrefix } from "./reserved-prefixes.ts";

export interface SubnetRequest {
  readonly subnet?: string | undefined;
  readonly ipRange?: string | undefined;
  readonly gateway?: string | undefined;
  /** Without a gateway address, none is chosen, because nothing would use it. */
  readonly withoutGateway?: boolean;
  readonly auxAddresses?: Readonly<Record<string, string>> | undefined;
}

export type GatewaySkips = Readonly<Record<4 | 6, boolean>>;

export interface SubnetPlan {
  readonly space: AddressSpace;
  /** The prefix length of a default IPv4 subnet. Absent: that of the pools. */
  readonly ipv4Length?: number;
  readonly requests: readonly SubnetRequest[];
  readonly enableIpv4: boolean;
  readonly enableIpv6: boolean;
  /** Families that need no gateway. Absent: both need one. */
  readonly withoutGateway?: GatewaySkips;
  /** Subnets of existing networks. */
  readonly networks: readonly { readonly name: string; readonly prefix: Prefix }[];
  /** Prefixes that the host itself uses. */
  readonly host: readonly ReservedPrefix[];
  /** Whether the host gets an address in the network. If so, its subnet can't be one that the host is already attached to. */
  readonly joinsHost: boolean;
  /** 10 hexadecimal digits. */
  readonly ulaGlobalId: string;
}

/** The network that pools are chosen for. */
export interface PoolOwner {
  readonly networkId: string;
  /** `--ipam-opt` */
  readonly options: Readonly<Record<string, string>>;
}

export interface AddressRequest {
  /** A particular address, or null for the next free one. */
  readonly ipv4: string | null;
  readonly ipv6: string | null;
  /** The endpoint's MAC address, if it is already known. */
  readonly mac?: string | null;
  /** Whether they are for a service. */
  readonly forService?: boolean;
  /** Whether they are for a front door, which may have the addresses that are reserved for doors. */
  readonly forDoor?: boolean;
  /** Whether a drained or paused host gets them too. */
  readonly despiteDrain?: boolean;
  /** Present if another IPAM assigns the lowest addresses of the same range: the highest are chosen then, except for these. */
  readonly fromEndExcept?: readonly string[];
}

export interface AddressLease {
  /** "10.0.0.2/24", or null if the network doesn't have this family. */
  readonly ipv4: string | null;
  readonly ipv6: string | null;
  /** To be stored together with the endpoint: the last addresses assigned in sequence. */
  readonly puts: readonly Put[];
}

export interface LeasedAddresses {
  readonly ipv4: string | null;
  readonly ipv6: string | null;
}

/** Addresses that were wrongly reserved or free because of a bug, and were corrected. */
export interface Mended {
  readonly freed: readonly string[];
  readonly claimed: readonly string[];
}

/** How many leases were returned to plugins, and how many are waiting for plugins that don't answer. */
export interface LeaseReport {
  readonly released: number;
  readonly waiting: number;
}

/** The methods for existing networks, by id. */
export interface NetworkPools {
  /** Opens a network's pools with the addresses of its endpoints. `cursors`: the stored values of AddressLease.puts. */
  openNetwork(
    network: NetworkRecord,
    space: AddressSpace,
    endpoints: readonly LeasedAddresses[],
    cursors: ReadonlyMap<string, unknown>,
  ): void;
  closeNetwork(networkId: string): void;
  requestAddresses(networkId: string, request: AddressRequest): Promise<AddressLease>;
  /** Never fails. What can't be returned immediately is returned later. */
  releaseAddresses(networkId: string, addresses: LeasedAddresses): Promise<void>;
  /** The usage of each subnet. */
  usage(networkId: string): Readonly<Record<string, PoolUsage>>;
  /** Keys in the store that only belong to this network's pools. */
  keysOf(network: NetworkRecord, space: AddressSpace): readonly string[];
}

export interface IpamDriver extends NetworkPools {
  readonly name: string;
  /** Reports whether addresses can only be requested with the endpoint's MAC address. */
  requiresMac?(): Promise<boolean>;
  /** Throws INVALID_ARGUMENT. */
  checkOptions(options: Readonly<Record<string, string>>): void;
  /** Chooses the subnets, ranges and gateways of a new network. If openNetwork doesn't reserve them, they are stored as leases. */
  chooseSubnets(plan: SubnetPlan, owner: PoolOwner): Promise<readonly IpamConfig[]>;
  /** Releases what chooseSubnets has reserved, for a network that isn't stored. Never fails. */
  releaseSubnets?(networkId: string, subnets: readonly IpamConfig[]): Promise<void>;
  /** Corrects the reserved addresses so that they match these endpoints. The caller holds the network's lock. */
  reconcileNetwork?(networkId: string, endpoints: readonly LeasedAddresses[]): Mended;
}

export interface Ipam extends NetworkPools {
  /** An empty name means the default driver. Throws NOT_FOUND if the driver doesn't exist, and UNAVAILABLE if it doesn't answer. */
  driver(name: string): Promise<IpamDriver>;
  requiresMac(networkId: string): Promise<boolean>;
  releaseSubnets(network: Pick<NetworkRecord, "id" | "ipam" | "ipamDriver">): Promise<void>;
  reconcileNetwork(networkId: string, endpoints: readonly LeasedAddresses[]): Mended;
  reconcileLeases(): Promise<LeaseReport>;
}

export const DEFAULT_IPAM = "default";
export const NULL_IPAM = "null";
