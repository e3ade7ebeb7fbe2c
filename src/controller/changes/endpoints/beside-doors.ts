// Keeps the front doors' addresses (state/door-addresses.ts) from all other users of addresses: containers, services and the host itself.
import { addressInUse, hasCode } from "../../../base/errors.ts";
import type { AddressLease, AddressRequest, LeasedAddresses } from "../../../ipam/ipam.ts";
import { isSameAddress } from "../../../net/address.ts";
import { shownNetworkName } from "../../../records/projects.ts";
import type { Id, NetworkRecord } from "../../../records/records.ts";
import { isMadeForDocker } from "../../../records/roles.ts";
import type { Context } from "../../state/context.ts";
import { type DoorAddressContext, doorAddressesIn, doorAddressRecord, sharedDoorAddresses } from "../../state/door-addresses.ts";

/** Reports whether apps on this network may trust them, and not just those of an earlier network with the same subnet. */
function areTrustedOn(context: DoorAddressContext, network: NetworkRecord): boolean {
  // Docker's first container may come before the network's name.
  if (isMadeForDocker(network) && network.composeName === undefined) return true;
  return network.ipam.some(
    ({ subnet }) =>
      doorAddressRecord(context, subnet).networks.includes(shownNetworkName(network)) ||
      (network.cluster && sharedDoorAddresses(context, subnet).length > 0),
  );
}

/** Requests addresses from the pools. Passes over those of the doors, and refuses a request that names one. */
export async function requestBesideDoors(
  context: DoorAddressContext & Pick<Context, "ipam">,
  id: Id,
  request: AddressRequest,
): Promise<AddressLease> {
  const { state, ipam } = context;
  const network = state.networks.get(id);
  if (network === undefined || request.forDoor) return await ipam.requestAddresses(id, request);
  const isReserved = (address: string | null): boolean =>
    network.ipam.some(({ subnet }) => doorAddressesIn(context, network, subnet).some((one) => isSameAddress(address, one)));
  const named = [request.ipv4, request.ipv6].find(isReserved);
  if (named !== undefined && areTrustedOn(context, network)) {
    throw addressInUse(
      `Address already in use: ${named} on network ${shownNetworkName(network)} is reserved for the front door; choose another, or omit it to get a free one`,
    );
  }
  // They stay taken until the end, so that the pools run out instead of starting again.
  const passed: LeasedAddresses[] = [];
  try {
    for (;;) {
      const lease = await ipam.requestAddresses(id, request);
      const ipv4 = request.ipv4 === null && isReserved(lease.ipv4) ? lease.ipv4 : null;
      const ipv6 = request.ipv6 === null && isReserved(lease.ipv6) ? lease.ipv6 : null;
      if (ipv4 === null && ipv6 === null) return lease;
      passed.push({ ipv4, ipv6 });
      await ipam.releaseAddresses(id, { ipv4: ipv4 === null ? lease.ipv4 : null, ipv6: ipv6 === null ? lease.ipv6 : null });
    }
  } catch (error) {
    if (passed.length === 0 || !hasCode(error, "RESOURCE_EXHAUSTED") || areTrustedOn(context, network)) throw error;
  } finally {
    for (const addresses of passed) await ipam.releaseAddresses(id, addresses);
  }
  return await ipam.requestAddresses(id, request);
}
