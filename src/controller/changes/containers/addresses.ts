// Assigns addresses to a container engine before it creates the endpoints that get them.
import type { Id } from "../../../records/records.ts";
import type { Put } from "../../../store/store.ts";
import { commit } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";
import { type Family, keptKey } from "../../state/leases.ts";
import { networkLock, shared } from "../../state/locks.ts";
import { findNetwork, heldNetwork } from "../../views/networks.ts";
import { requestAddresses, requestFromPools } from "../endpoints/addresses.ts";
import { withDefaultBridge } from "../networks/idle-bridge.ts";

/**
 * Takes an address for an endpoint that a container engine is about to create. Returns it with its prefix length. It is stored first, so
 * the next daemon doesn't assign it again. `mayBeAuxiliary`: the engine may only reserve it for a station of the LAN, so the LAN isn't
 * asked until an endpoint gets it.
 */
export async function leaseAddress(
  context: Context,
  reference: string,
  family: Family,
  wanted: string | null,
  mayBeAuxiliary = false,
): Promise<string> {
  const found = findNetwork(context, reference);
  const leaseHeld = async (): Promise<string> => {
    const network = heldNetwork(context, found.id, reference);
    let address = wanted === null ? context.leases.spare(network.id, family) : null;
    let cursors: readonly Put[] = [];
    if (address === null) {
      const request = mayBeAuxiliary ? requestFromPools : requestAddresses;
      const { puts, ...addresses } = await request(context, network, { ipv4: null, ipv6: null, [family]: wanted });
      context.leases.add(network.id, addresses, family);
      address = addresses[family]!;
      cursors = puts;
    }
    try {
      await commit(context, [...cursors, { key: keptKey({ network: network.id, address }), value: address }]);
    } catch (error) {
      await dropLease(context, network.id, address);
      throw error;
    }
    return address;
  };
  return await withDefaultBridge(context, [found], () => context.locks.run([shared(networkLock(found))], leaseHeld));
}

async function dropLease({ leases, ipam }: Pick<Context, "leases" | "ipam">, network: Id, address: string): Promise<void> {
  const lease = leases.drop(network, address);
  if (lease !== null) await ipam.releaseAddresses(network, lease);
}

/** Releases an address that no endpoint uses. Others stay as they are. */
export async function returnAddress(
  context: Pick<Context, "leases" | "ipam" | "state" | "store">,
  network: Id,
  address: string,
): Promise<void> {
  if (!context.state.networks.has(network)) return;
  const key = keptKey({ network, address });
  if (context.state.ipam.has(key)) await commit(context, [], [key]);
  await dropLease(context, network, address);
}
