// Assigns addresses to a container engine before it creates the endpoints that get them.
import { WeftError } from "../../../base/errors.ts";
import { bareAddress } from "../../../net/text.ts";
import type { Id } from "../../../records/records.ts";
import type { Put } from "../../../store/store.ts";
import { commit } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";
import { type Family, keptKey } from "../../state/leases.ts";
import { networkLock, shared } from "../../state/locks.ts";
import { familyOf, formerOn, hasAddress, idleOn, isClaimed, type Owner, reservationsOn } from "../../state/reservations.ts";
import { findNetwork, heldNetwork } from "../../views/networks.ts";
import { requestAddresses, requestFromPools } from "../endpoints/addresses.ts";
import { ownAmong, type TakenAddress, takeForContainer, takeReserved, usesNetwork } from "../endpoints/kept.ts";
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
    if (wanted !== null && isClaimed(context, network)) {
      // Whether it is kept for another name only shows when the container joins.
      const taken = await takeReserved(context, network.id, (idle) => idle.find((one) => hasAddress(one, wanted)));
      if (taken !== null) return await leaseTaken(context, network.id, taken);
    }
    let address = wanted === null ? context.leases.spare(network.id, family) : null;
    let cursors: readonly Put[] = [];
    if (address === null) {
      const request = mayBeAuxiliary ? requestFromPools : requestAddresses;
      const { puts, ...addresses } = await request(context, network, {
        ...{ ipv4: null, ipv6: null, [family]: wanted },
        ...(usesNetwork(context, network.id) && { despiteDrain: true }),
      });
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

/**
 * Like `leaseAddress`, for a container that wants no particular address. `owner` null: its name is unknown. Returns null if the network
 * isn't a cluster's, and the container's last address isn't free.
 */
export async function leaseKept(context: Context, id: Id, family: Family, owner: Owner | null): Promise<string | null> {
  if (isClaimed(context, findNetwork(context, id))) {
    return await context.locks.run([shared(networkLock({ id }))], async () =>
      leaseTaken(context, id, await takeForContainer(context, heldNetwork(context, id, id), family, owner)),
    );
  }
  const last = owner === null ? undefined : ownAmong(reservationsOn(context, id), owner, family);
  if (last === undefined) return null;
  return await leaseAddress(context, id, family, bareAddress(last.address)).catch((error: Error) =>
    error instanceof WeftError ? null : Promise.reject(error),
  );
}

async function leaseTaken(context: Context, network: Id, { address, done }: TakenAddress): Promise<string> {
  try {
    await commit(context, [{ key: keptKey({ network, address }), value: address }]);
    const family = familyOf({ address });
    context.leases.add(network, { ipv4: null, ipv6: null, [family]: address }, family);
    return address;
  } finally {
    done();
  }
}

/** An address that is kept for a container. */
export interface KeptAddress {
  readonly name: string;
  readonly address: string;
  readonly isChosen: boolean;
  readonly isIdle: boolean;
  /** Whether other hosts look for the container at its former address, until a manager answers. */
  readonly hasMoved: boolean;
}

/** The addresses that are kept for the engine's containers. */
export function keptAddresses(context: Context, id: Id, engine: string): KeptAddress[] {
  const isIdle = idleOn(context, id);
  const formerOf = formerOn(context, id);
  return reservationsOn(context, id).flatMap((one) =>
    one.owner?.engine === engine
      ? {
          name: one.owner.name,
          address: one.address,
          isChosen: one.isChosen === true,
          isIdle: isIdle(one),
          hasMoved: formerOf(one) !== undefined,
        }
      : [],
  );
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
