// Gives a container the address that is kept for its name (state/reservations.ts), and keeps the addresses that containers have got.
//
//   its own ─> a spare that nobody has had ─> a new claim ─ no manager answers ─> the address that was retired first
//
// Without a manager, other hosts don't learn that a container has got a spare. So it gets its former address back as soon as it is named,
// and others get that address last of all.
//
// A drain doesn't refuse the claims of a host that already keeps addresses on the network, because it can't tell a new container from a
// recreated one. It only refuses a host's first container there.
import { isDeepStrictEqual } from "node:util";
import { WeftError } from "../../../base/errors.ts";
import { shortId } from "../../../base/text.ts";
import { diagnostic, remedy } from "../../../diagnostics/diagnostic.ts";
import type { AddressLease, LeasedAddresses } from "../../../ipam/ipam.ts";
import { isSameAddress } from "../../../net/address.ts";
import type { Id, NetworkRecord, SandboxRecord } from "../../../records/records.ts";
import type { Context } from "../../state/context.ts";
import { enginesOf } from "../../state/engines.ts";
import { featureState } from "../../state/features.ts";
import type { Family } from "../../state/leases.ts";
import {
  changeReservations,
  familyOf,
  formerOn,
  hasAddress,
  idleOn,
  isClaimed,
  isOwnedBy,
  nowMs,
  type Owner,
  type Reservation,
  type ReservationChange,
  type ReservationContext,
  rememberedOn,
  reservationKey,
  reservationOf,
  reservationsOn,
  takenOf,
} from "../../state/reservations.ts";
import { requestFromPools } from "./addresses.ts";
import { keptForAnother, yields } from "./reserved.ts";

/** An address that a container has. */
export interface ContainerAddress {
  /** With prefix length. */
  readonly address: string;
  /** Whether Weft had no choice. */
  readonly isChosen: boolean;
}

/** Nobody else gets the address until `done` is called. By then, an endpoint or a lease must have it. */
export interface TakenAddress {
  readonly address: string;
  done(): void;
}

export const usesNetwork = (context: Pick<Context, "state">, id: Id): boolean => reservationsOn(context, id).some(({ owner }) => owner);

/** Takes the unused reservation that `choose` returns. Null: it returns none. */
export async function takeReserved(
  context: ReservationContext,
  id: Id,
  choose: (idle: readonly Reservation[]) => Reservation | undefined,
): Promise<TakenAddress | null> {
  let taken = null as TakenAddress | null;
  const plan = (): ReservationChange => {
    const found = choose(reservationsOn(context, id).filter(idleOn(context, id)));
    if (found === undefined) return {};
    taken = marked(context, id, found.address);
    return found.use === "kept" ? {} : { puts: [unowned(context, id, found.address, "retired")] };
  };
  await changeReservations(context, plan).catch((error: Error) => {
    taken?.done();
    throw error;
  });
  return taken;
}

function marked(context: ReservationContext, network: Id, address: string): TakenAddress {
  const key = reservationKey({ network, address });
  takenOf(context).add(key);
  return { address, done: () => void takenOf(context).delete(key) };
}

export const unowned = (context: Pick<Context, "clock">, network: Id, address: string, use: Reservation["use"]): Reservation => ({
  ...{ network, address, use },
  sinceMs: nowMs(context),
});

const retire = (context: Pick<Context, "clock">, { network, address }: Reservation, formerOwner: Owner): Reservation => ({
  ...unowned(context, network, address, "retired"),
  formerOwner,
});

/** The address that a container gets if it asks for no particular one. */
export const ownAmong = (all: readonly Reservation[], owner: Owner, family: Family): Reservation | undefined =>
  all.find((one) => isOwnedBy(one, owner) && familyOf(one) === family && !one.isChosen);

/** Keeps the address for a stopped container again at which other hosts still look for it. */
async function restoreFormer(context: ReservationContext, id: Id, family: Family, owner: Owner): Promise<void> {
  await changeReservations(context, (): ReservationChange => {
    const isIdle = idleOn(context, id);
    const own = ownAmong(reservationsOn(context, id).filter(isIdle), owner, family);
    const former = own && formerOn(context, id)(own);
    return own && former && isIdle(former) ? { puts: [{ ...own, address: former.address }, retire(context, own, owner)] } : {};
  });
}

/** Takes an address on a cluster's network. `owner` null: the container's name is unknown. */
export async function takeForContainer(
  context: Context,
  network: NetworkRecord,
  family: Family,
  owner: Owner | null,
): Promise<TakenAddress> {
  const { id } = network;
  const first = (idle: readonly Reservation[], use: Reservation["use"]): Reservation | undefined => {
    const isRemembered = rememberedOn(context, id);
    const found = idle.filter((one) => one.use === use && familyOf(one) === family);
    return found.find((one) => !isRemembered(one)) ?? found[0];
  };
  if (owner !== null && context.cluster?.isConnected === false) await restoreFormer(context, id, family, owner);
  const ready = await takeReserved(
    context,
    id,
    (idle) =>
      (owner === null ? undefined : ownAmong(idle, owner, family)) ??
      first(idle, "spare") ??
      (context.cluster?.isConnected ? undefined : first(idle, "retired")),
  );
  if (ready !== null) return ready;
  let claimed: LeasedAddresses;
  try {
    const request = { ipv4: null, ipv6: null, despiteDrain: usesNetwork(context, id) };
    claimed = await claimUnchosen(context, id, () => requestFromPools(context, network, request));
  } catch (error) {
    const retired = await takeReserved(context, id, (idle) => first(idle, "retired"));
    if (retired === null) throw error;
    return retired;
  }
  return await takeClaimed(context, id, claimed, family);
}

/** The address of the other family becomes a spare. */
async function takeClaimed(context: ReservationContext, id: Id, claimed: LeasedAddresses, family: Family): Promise<TakenAddress> {
  const taken = marked(context, id, claimed[family]!);
  await storeClaimed(context, id, claimed, (address) => (address === taken.address ? "retired" : "spare")).catch((error: Error) => {
    taken.done();
    throw error;
  });
  return taken;
}

/** Passes over addresses that users have chosen for containers, as long as there are others. */
export async function claimUnchosen(context: ReservationContext, id: Id, claim: () => Promise<AddressLease>): Promise<LeasedAddresses> {
  const chosen = enginesOf(context).plugins.flatMap((one) => one.staticAddresses?.(id) ?? []);
  const passed: LeasedAddresses[] = [];
  try {
    for (;;) {
      const lease = await claim();
      if (!chosen.some((one) => isSameAddress(lease.ipv4, one) || isSameAddress(lease.ipv6, one))) return lease;
      passed.push(lease);
    }
  } catch (error) {
    const last = passed.pop();
    if (last === undefined) throw error;
    return last;
  } finally {
    for (const lease of passed) await context.ipam.releaseAddresses(id, lease);
  }
}

/** Stores new claims, or releases them. */
export async function storeClaimed(
  context: ReservationContext,
  id: Id,
  claimed: LeasedAddresses,
  useOf: (address: string) => Reservation["use"],
): Promise<void> {
  const addresses = [claimed.ipv4, claimed.ipv6].filter((one) => one !== null);
  const plan = (): ReservationChange => ({
    puts: context.state.networks.has(id) ? addresses.map((address) => unowned(context, id, address, useOf(address))) : [],
  });
  await changeReservations(context, plan).catch(async (error: Error) => {
    await context.ipam.releaseAddresses(id, claimed);
    throw error;
  });
}

/** Returns the reservation for another name that forbids the container this address, if there is one. */
export function keptFrom(context: Pick<Context, "state">, network: Id, owner: Owner, one: ContainerAddress): Reservation | null {
  const found = reservationOf(context, { network, address: one.address });
  return found?.use !== "kept" || isOwnedBy(found, owner) || (one.isChosen && yields(found)) ? null : found;
}

/**
 * Keeps these addresses for the name, and retires those that it had before. This host must have claimed them. `needsSpare`: the engine
 * won't say for which container it requests them again.
 */
export async function keepAddresses(
  context: ReservationContext,
  id: Id,
  owner: Owner,
  addresses: readonly ContainerAddress[],
  needsSpare = false,
): Promise<void> {
  await changeReservations(context, () => {
    const network = context.state.networks.get(id);
    if (network === undefined) return {};
    const all = reservationsOn(context, id);
    const puts = addresses.flatMap(({ address, isChosen }): Reservation[] => {
      const before = all.find((one) => hasAddress(one, address));
      const kept: Reservation = {
        ...{ network: id, address, use: "kept", owner },
        sinceMs: before !== undefined && isOwnedBy(before, owner) ? before.sinceMs : nowMs(context),
        ...(isChosen ? { isChosen } : needsSpare && { needsSpare }),
      };
      const former = all.filter((one) => one !== before && isOwnedBy(one, owner) && familyOf(one) === familyOf(kept));
      return [...(isDeepStrictEqual(before, kept) ? [] : [kept]), ...former.map((one) => retire(context, one, owner))];
    });
    return { puts: [...puts, ...hostReservations(context, network)] };
  });
}

/** The changes that keep this host's present addresses on the network, without which its containers couldn't start. */
export function hostReservations(context: ReservationContext, network: NetworkRecord): Reservation[] {
  const { id, host } = network;
  if (host === undefined || !isClaimed(context, network)) return [];
  const present = [host.ipv4, host.ipv6].filter((one) => one !== null);
  const reserved = reservationsOn(context, id).flatMap(({ use, address }) => (use === "host" ? address : []));
  return [
    ...present.flatMap((address) => (reserved.includes(address) ? [] : unowned(context, id, address, "host"))),
    ...reserved.flatMap((address) => (present.includes(address) ? [] : unowned(context, id, address, "retired"))),
  ];
}

/** The name for which a container of podman or a CNI runtime keeps addresses. Null: it has none, or is a pod, which is never restarted. */
export function ownerOfSandbox({
  engine,
  container,
  name,
  labels,
}: Pick<SandboxRecord, "engine" | "container" | "name" | "labels">): Owner | null {
  if (engine === undefined || container === undefined) return null;
  return name === shortId(container.id) || "io.kubernetes.pod.uid" in labels ? null : { engine, name };
}

const refusalWarning = ({ engine, name }: Owner): string => `refused start of ${engine}/${name}`;

/** Takes all addresses of a container whose engine names it. `wanted`: those that its user has chosen. */
export async function takeKept(
  context: Context,
  network: NetworkRecord,
  owner: Owner,
  wanted: LeasedAddresses,
): Promise<AddressLease & Pick<TakenAddress, "done">> {
  const families = (["ipv4", "ipv6"] as const).filter(
    (family) => wanted[family] !== null || network.ipam.some(({ subnet }) => familyOf({ address: subnet }) === family),
  );
  const taken = new Map<Family, TakenAddress>();
  const done = (): void => {
    for (const one of taken.values()) one.done();
  };
  try {
    for (const family of families) {
      const chosen = wanted[family];
      const take =
        chosen === null ? takeForContainer(context, network, family, owner) : takeChosen(context, network, family, owner, chosen);
      taken.set(family, await take);
    }
    const addresses = Array.from(taken, ([family, { address }]): ContainerAddress => {
      const before = reservationOf(context, { network: network.id, address });
      // podman asks for the same addresses when it reloads a running container's networks.
      const isOwn = before !== null && isOwnedBy(before, owner) && !before.isChosen;
      return { address, isChosen: wanted[family] !== null && !isOwn };
    });
    await keepAddresses(context, network.id, owner, addresses);
  } catch (error) {
    done();
    if (error instanceof WeftError && ["UNAVAILABLE", "FORBIDDEN", "RESOURCE_EXHAUSTED"].includes(error.code)) {
      const warn = diagnostic("container-no-address", owner.name);
      context.warnings.set(refusalWarning(owner), warn`container ${owner.name} didn't start: ${error}. ${remedy`Then start it again`}`);
      refusalsOf(context).set(refusalWarning(owner), nowMs(context));
    }
    throw error;
  }
  context.warnings.delete(refusalWarning(owner));
  return { ipv4: taken.get("ipv4")?.address ?? null, ipv6: taken.get("ipv6")?.address ?? null, puts: [], done };
}

/** When starts were refused, by the keys of their warnings. These engines don't report that such a container is removed. */
export const refusalsOf = featureState(() => new Map<string, number>());

async function takeChosen(context: Context, network: NetworkRecord, family: Family, owner: Owner, wanted: string): Promise<TakenAddress> {
  const { id, name } = network;
  const reserved = await takeReserved(context, id, (idle) => {
    const found = idle.find((one) => hasAddress(one, wanted));
    if (found !== undefined && !isOwnedBy(found, owner) && !yields(found)) throw keptForAnother(found, name);
    return found;
  });
  if (reserved !== null) return reserved;
  const request = { ipv4: null, ipv6: null, [family]: wanted, despiteDrain: usesNetwork(context, id) };
  const claimed = await requestFromPools(context, network, request);
  return await takeClaimed(context, id, claimed, family);
}
