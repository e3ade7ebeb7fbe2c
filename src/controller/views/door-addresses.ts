// The addresses that apps can trust as the front door's (state/door-addresses.ts), for `weft domain addresses`. An address that a
// container has or could get is never listed: a warning says why it is missing.
import { command, type Phrase, remedy, render, say } from "../../base/phrase.ts";
import { compareText } from "../../base/text.ts";
import { parseAddress } from "../../net/address.ts";
import { isIpv6 } from "../../net/text.ts";
import { isDoor } from "../../records/doors.ts";
import { shownNetworkName } from "../../records/projects.ts";
import type { NetworkRecord } from "../../records/records.ts";
import { policyOf } from "../../records/roles.ts";
import { holderOf } from "../plan/address-owners.ts";
import type { Context } from "../state/context.ts";
import {
  type AddressUser,
  addressesNeeded,
  addressUsers,
  canReserveOn,
  doorAddressesIn,
  doorAddressRecord,
  mayReserve,
  sharedDoorAddresses,
  usableDoorAddresses,
} from "../state/door-addresses.ts";
import { findNetwork, listNetworks } from "./networks.ts";

export interface DoorAddresses {
  /** As users know it. */
  readonly network: string;
  readonly subnets: readonly string[];
  /** IPv4 first. */
  readonly addresses: readonly string[];
  /** Why a door has, or may get, an address that isn't listed. */
  readonly warnings: readonly string[];
  /** What users must do so that the list stays right. */
  readonly notes: readonly string[];
}

const KEEP_SUBNET =
  "After `docker compose down`, a network may get another subnet. To keep its addresses, put its subnet into `ipam.config` in the Compose file.";
const MORE_DOORS = "A cluster's network gets more addresses when more hosts have a front door: update your lists then.";

/** `reference` null: all networks that have, or have had, a front door. */
export async function listDoorAddresses(context: Context, reference: string | null): Promise<DoorAddresses[]> {
  const networks = reference === null ? listNetworks(context) : [findNetwork(context, reference, "show")];
  const view = (): DoorAddresses[] =>
    networks
      .filter((network) => reference !== null || hasDoors(context, network))
      .map((network) => viewOf(context, network))
      .sort((a, b) => compareText(a.network, b.network));
  const shared = networks.flatMap(({ id, cluster }) => (cluster ? id : []));
  return shared.length === 0 || context.cluster === undefined ? view() : await context.cluster.withEndpointsOf(shared, view);
}

function hasDoors(context: Context, network: NetworkRecord): boolean {
  if (isDoor(network) || policyOf(network).isAutomatic) return false;
  const hasRecord = network.ipam.some(({ subnet }) => doorAddressRecord(context, subnet).networks.includes(shownNetworkName(network)));
  const isReported = network.cluster && network.ipam.some(({ subnet }) => sharedDoorAddresses(context, subnet).length > 0);
  return hasRecord || isReported || addressesNeeded(addressUsers(context, network)) > 0;
}

function viewOf(context: Context, network: NetworkRecord): DoorAddresses {
  const names = { network: shownNetworkName(network), subnets: network.ipam.map(({ subnet }) => subnet) };
  const refusal = whyNone(context, network);
  if (refusal !== null) return { ...names, addresses: [], warnings: [render(refusal)], notes: [] };
  const users = addressUsers(context, network);
  // Other hosts only leave out those that they have heard of.
  const shared = network.cluster ? names.subnets.flatMap((subnet) => sharedDoorAddresses(context, subnet)) : null;
  const addresses = usableDoorAddresses(context, network, users).filter((address) => shared?.includes(address) ?? true);
  const unlisted = unlistedDoors(context, network, users, addresses);
  const warnings = [
    ...takenAddresses(context, network, users),
    ...(unlisted.length > 0 ? unlisted : lackOfRoom(network, users, addresses)),
  ];
  return {
    ...names,
    addresses: addresses.sort(byValue),
    warnings: warnings.map((phrase) => render(phrase)),
    notes: [...(network.composeName === undefined ? [] : [KEEP_SUBNET]), ...(network.cluster ? [MORE_DOORS] : [])],
  };
}

function byValue(first: string, second: string): number {
  const a = parseAddress(first);
  const b = parseAddress(second);
  return a.family - b.family || Number(a.value - b.value);
}

/** Null: the network can have fixed addresses. */
function whyNone(context: Context, network: NetworkRecord): Phrase | null {
  const name = shownNetworkName(network);
  if (isDoor(network)) return say`network ${name} belongs to the front door: ${remedy`trust its whole subnet`}`;
  if (!hasDoors(context, network))
    return say`no front door has joined network ${name} yet: ${remedy`give one of its containers a domain, start it, and repeat this command`}`;
  if (!canReserveOn(context, network))
    return say`the front door has no fixed addresses on network ${name}, because a DHCP server or an IPAM plugin assigns them: ${remedy`serve the domain from a bridge or overlay network without these`}`;
  return null;
}

/** A host that was cut off may have given one away. */
function takenAddresses(context: Context, network: NetworkRecord, users: readonly AddressUser[]): Phrase[] {
  const reserved = network.ipam.flatMap(({ subnet }) => doorAddressesIn(context, network, subnet));
  const taken = users.flatMap(({ door, addresses }) => (door === null ? addresses.filter((one) => reserved.includes(one)) : []));
  return taken.map(
    (address) =>
      say`the front door's address ${address} on network ${shownNetworkName(network)} is taken by ${holderOf(context, network.id, address) ?? "another endpoint"}: ${remedy`remove it from your lists of trusted proxies`}`,
  );
}

function unlistedDoors(context: Context, network: NetworkRecord, users: readonly AddressUser[], listed: readonly string[]): Phrase[] {
  const { cluster } = context;
  const unlisted = users.filter(({ door, addresses }) => door !== null && !addresses.every((one) => listed.includes(one)));
  return [...new Set(unlisted.map(({ node }) => node ?? cluster?.self?.id))].map((id) => {
    const host = network.cluster ? cluster?.node(id ?? "")?.name : undefined;
    const lacks = `the front door${host === undefined ? "" : ` of host ${host}`} has no fixed address on network ${shownNetworkName(network)}`;
    if (host === undefined || mayReserve(context, id))
      return say`${lacks} yet: ${remedy`repeat this command in a moment, and then see ${command("weft status")}`}`;
    return say`${lacks}, because that host may not deploy: ${remedy`run ${command(`weft node update --deploy on ${host}`)} on a manager`}`;
  });
}

function lackOfRoom(network: NetworkRecord, users: readonly AddressUser[], listed: readonly string[]): Phrase[] {
  const isShort = network.ipam.some(({ subnet }) => listed.filter((one) => isIpv6(one) === isIpv6(subnet)).length < addressesNeeded(users));
  if (!isShort) return [];
  return [
    say`the front door on network ${shownNetworkName(network)} has no second address yet, so an upgrade of Caddy will add one to this list: ${remedy`if this warning stays, the network has too few free addresses, and needs a larger subnet or range`}`,
  ];
}
