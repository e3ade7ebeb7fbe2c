// What reservations (state/reservations.ts) mean for all other users of addresses: sandboxes, services and the host itself.

import { addressInUse, WeftError } from "../../../base/errors.ts";
import type { AddressLease, AddressRequest } from "../../../ipam/ipam.ts";
import { bareAddress } from "../../../net/text.ts";
import type { Id, NetworkRecord } from "../../../records/records.ts";
import {
  familyOf,
  hasAddress,
  idleOn,
  isClaimed,
  type Reservation,
  type ReservationContext,
  releaseReservations,
  reservationsOn,
} from "../../state/reservations.ts";
import { requestBesideDoors } from "./beside-doors.ts";

/** Reports whether whoever asks for exactly this address gets it. */
export const yields = ({ use, isChosen, goneMs }: Reservation): boolean => use !== "kept" || isChosen === true || goneMs !== undefined;

export const keptForAnother = ({ address, owner }: Reservation, network: string): WeftError =>
  addressInUse(
    `Address already in use: ${bareAddress(address)} on network ${network} is kept for the stopped container ${owner?.name}; choose another, or remove that container`,
  );

/** Requests addresses from the pools, after this host has released the reservations that are in the way. */
export async function requestBesideReserved(context: ReservationContext, id: Id, request: AddressRequest): Promise<AddressLease> {
  const network = context.state.networks.get(id);
  const claim = (): Promise<AddressLease> => requestBesideDoors(context, id, request);
  if (network === undefined || !isClaimed(context, network) || !context.cluster?.isConnected) return await claim();
  const isWanted = (one: Reservation): boolean => hasAddress(one, request.ipv4) || hasAddress(one, request.ipv6);
  if (reservationsOn(context, id).some(isWanted)) {
    await releaseReservations(context, id, (idle) => {
      const kept = idle.find((one) => isWanted(one) && !yields(one));
      if (kept !== undefined) throw keptForAnother(kept, network.name);
      return idle.filter(isWanted);
    });
  }
  try {
    return await claim();
  } catch (error) {
    if (!(error instanceof WeftError) || error.code !== "RESOURCE_EXHAUSTED") throw error;
    // A container that has just got an IPv4 address may still need one of the IPv6 spares.
    const isFull = (one: Reservation): boolean =>
      network.ipam.some(
        ({ subnet, ipRange }) => familyOf({ address: subnet }) === familyOf(one) && error.facts.address === (ipRange ?? subnet),
      );
    const isExtra = (one: Reservation): boolean =>
      isFull(one) && (one.use === "spare" || one.use === "retired" || one.goneMs !== undefined);
    if ((await releaseReservations(context, id, (idle) => idle.filter(isExtra))) === 0) throw error;
    return await claim();
  }
}

/** The addresses that this host had on the network when its last container stopped. The caller holds the network. Null: there are none. */
export function reservedForHost(context: ReservationContext, network: NetworkRecord): AddressLease | null {
  const own = reservationsOn(context, network.id).filter(({ use }) => use === "host");
  const [ipv4 = null, ipv6 = null] = ["ipv4", "ipv6"].map((family) => own.find((one) => familyOf(one) === family)?.address);
  const isWhole = network.ipam.every(({ subnet }) => own.some((one) => familyOf(one) === familyOf({ address: subnet })));
  return own.length > 0 && isWhole && isClaimed(context, network) && own.every(idleOn(context, network.id))
    ? { ipv4, ipv6, puts: [] }
    : null;
}
