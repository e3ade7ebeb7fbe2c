// Gives front doors their reserved addresses (state/door-addresses.ts), and reserves more when they need them.
//
// The first door on a network gets any address, which is then reserved.
import { isDeepStrictEqual } from "node:util";
import { hasCode, WeftError } from "../../../base/errors.ts";
import type { AddressLease, AddressRequest } from "../../../ipam/ipam.ts";
import { subnetPairs } from "../../../ipam/pairs.ts";
import { isSameAddress } from "../../../net/address.ts";
import { bareAddress, isIpv6 } from "../../../net/text.ts";
import { isDoor } from "../../../records/doors.ts";
import { shownNetworkName } from "../../../records/projects.ts";
import type { IpamConfig, NetworkRecord } from "../../../records/records.ts";
import { policyOf } from "../../../records/roles.ts";
import { commit } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";
import {
  type AddressUser,
  addressesNeeded,
  addressUsers,
  canReserveOn,
  DOOR_ADDRESS_PREFIX,
  doorAddressRecord,
  isWithin,
  mayReserve,
  type ReportedAddresses,
  sharedDoorAddresses,
  usableDoorAddresses,
} from "../../state/door-addresses.ts";
import { enginesOf } from "../../state/engines.ts";
import { networkLock, shared } from "../../state/locks.ts";
import { type Reservation, releaseReservations } from "../../state/reservations.ts";
import { doorSandboxes } from "../../views/doors.ts";
import { requestAddresses } from "./addresses.ts";
import { claimUnchosen } from "./kept.ts";

/** No address is reserved in advance unless this many stay free, because stopped containers may need them. */
const FREE_MIN = 4;
/** How many networks a subnet's record remembers. */
const NAMES_MAX = 16;

/** Reserves addresses for a door's endpoint. If none of the doors' is free, any other keeps the sites open. */
export async function requestForDoor(context: Context, network: NetworkRecord, request: AddressRequest): Promise<AddressLease> {
  const users = addressUsers(context, network);
  const usable = canReserveOn(context, network) ? usableDoorAddresses(context, network, users) : [];
  const free = usable.filter((address) => !users.some(({ addresses }) => addresses.includes(address)));
  const freeIn = (config: IpamConfig | null): string[] => free.filter((address) => config !== null && isWithin(config.subnet, address));
  for (const pair of subnetPairs(network.ipam)) {
    const ipv4 = freeIn(pair.ipv4);
    const ipv6 = freeIn(pair.ipv6);
    for (let at = 0; at < Math.max(ipv4.length, ipv6.length); at++) {
      try {
        return await requestAddresses(context, network, { ...request, ipv4: ipv4[at] ?? null, ipv6: ipv6[at] ?? null, forDoor: true });
      } catch (error) {
        // Another door has just taken it.
        if (!hasCode(error, "ADDRESS_IN_USE")) throw error;
      }
    }
  }
  return await requestAddresses(context, network, { ...request, forDoor: true });
}

/**
 * Stores the addresses that doors have, and reserves one for a successor where it is missing. Calls must not overlap. Returns what this
 * host has to report to its cluster.
 */
export async function keepDoorAddresses(context: Context): Promise<ReportedAddresses> {
  const { state, cluster } = context;
  const joined = new Set(doorSandboxes(context).flatMap(({ id }) => state.endpointsOfSandbox(id).map(({ networkId }) => networkId)));
  const reported: ReportedAddresses = {};
  for (const network of [...state.networks.values()]) {
    if (!(joined.has(network.id) || network.cluster) || isDoor(network) || policyOf(network).isAutomatic) continue;
    if (!canReserveOn(context, network)) continue;
    if (network.cluster) await followOtherHosts(context, network);
    if (joined.has(network.id) && (!network.cluster || mayReserve(context, cluster?.self?.id))) {
      const users = addressUsers(context, network);
      const own = users.flatMap(({ door, node, addresses }) => (door !== null && node === undefined ? addresses : []));
      await store(context, network, own);
      await reserveAnother(context, network, users);
    }
    for (const { subnet } of network.cluster ? network.ipam : []) {
      const { addresses } = doorAddressRecord(context, subnet);
      if (addresses.length > 0) reported[subnet] = addresses;
    }
  }
  return reported;
}

/** Stores what they report. This host may have kept one of these for its containers before it knew. */
async function followOtherHosts(context: Context, network: NetworkRecord): Promise<void> {
  const reported = network.ipam.flatMap(({ subnet }) => sharedDoorAddresses(context, subnet));
  if (reported.length === 0) return;
  await store(context, network, reported);
  const isReported = (one: Reservation): boolean => reported.includes(bareAddress(one.address));
  if (context.cluster?.isConnected) await releaseReservations(context, network.id, (idle) => idle.filter(isReported));
}

async function store(context: Context, network: NetworkRecord, added: readonly string[]): Promise<void> {
  const name = shownNetworkName(network);
  for (const { subnet } of network.ipam) {
    const inSubnet = added.filter((address) => isWithin(subnet, address));
    if (inSubnet.length === 0) continue;
    const before = doorAddressRecord(context, subnet);
    const isKnown = before.networks.includes(name);
    const kept = isKnown ? before.addresses : before.addresses.filter((address) => !isTaken(context, network, address));
    const value = {
      addresses: [...new Set([...kept, ...inSubnet])],
      networks: isKnown ? before.networks : [...before.networks, name].slice(-NAMES_MAX),
    };
    if (!isDeepStrictEqual(value, before)) await commit(context, [{ key: DOOR_ADDRESS_PREFIX + subnet, value }]);
  }
}

/** Reports whether the network needs an address that an earlier network with its subnet has reserved. */
function isTaken(context: Context, network: NetworkRecord, address: string): boolean {
  const chosen = enginesOf(context).plugins.flatMap((one) => one.staticAddresses?.(network.id) ?? []);
  const used = addressUsers(context, network).flatMap(({ door, addresses }) => (door === null ? addresses : []));
  return [...chosen, ...used].some((one) => isSameAddress(one, address));
}

/** Only one, because the other hosts with doors reserve theirs at the same time. If the pools refuse, the next call tries again. */
async function reserveAnother(context: Context, network: NetworkRecord, users: readonly AddressUser[]): Promise<void> {
  const { state, ipam, cluster } = context;
  const { id } = network;
  const unreported = users.flatMap(({ door, node, addresses }) => (door !== null && mayReserve(context, node) ? addresses : []));
  const usable = [...new Set([...usableDoorAddresses(context, network, users), ...unreported])];
  const isShort = (subnet: string): boolean => usable.filter((one) => isIpv6(one) === isIpv6(subnet)).length < addressesNeeded(users);
  if (!network.ipam.some(({ subnet }) => isShort(subnet)) || (network.cluster && !cluster?.isConnected)) return;
  await context.locks.run([shared(networkLock(network))], async () => {
    if (!state.networks.has(id)) return;
    const usage = Object.entries(ipam.usage(id));
    const hasRoom = (subnet: string): boolean =>
      usage.some(([one, free]) => isIpv6(one) === isIpv6(subnet) && free.dynamicIpsAvailable > FREE_MIN);
    if (!network.ipam.every(({ subnet }) => hasRoom(subnet))) return;
    const claim = (): Promise<AddressLease> => requestAddresses(context, network, { ipv4: null, ipv6: null, despiteDrain: true });
    const lease = await claimUnchosen(context, id, claim).catch((error: Error) =>
      error instanceof WeftError ? null : Promise.reject(error),
    );
    if (lease === null) return;
    const added = [lease.ipv4, lease.ipv6].flatMap((address) => (address !== null && isShort(address) ? bareAddress(address) : []));
    await store(context, network, added).finally(() => ipam.releaseAddresses(id, lease));
  });
}
