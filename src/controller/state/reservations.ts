// The addresses that this host keeps for its containers, whether they run or not. On a cluster's network they stay claimed, so a container
// starts without a manager, and on a drained host. On other networks they are only hints.
//
//   ipam/reserved/<network id>/<address>
//
//   claimed ─> spare ─ a container gets it ─> kept for its name ─ the name gets another ─> retired ─> released
//                                                └─ a day after the name's last container ─────────────┘
//
// Each address has its own record, because Docker requests each family separately.
import { z } from "zod";
import { SerialQueue } from "../../base/serial-queue.ts";
import { DEFAULT_IPAM } from "../../ipam/ipam.ts";
import { canonicalAddress, isSameAddress } from "../../net/address.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import { divisionsOf } from "../../records/ranges.ts";
import { interfaceAddressOf } from "../../records/read.ts";
import type { Id, NetworkRecord } from "../../records/records.ts";
import { IPAM_PREFIX } from "../../store/keys.ts";
import type { Json } from "../../store/store.ts";
import { commit } from "./commit.ts";
import type { Context } from "./context.ts";
import { featureState } from "./features.ts";
import { type AddressOnNetwork, type Family, keptKey } from "./leases.ts";

const PREFIX = `${IPAM_PREFIX}reserved/`;

/** A container's name, which is unique in its engine. */
const owner = z.object({ engine: z.string(), name: z.string() });
export type Owner = Readonly<z.infer<typeof owner>>;

const reservation = z.object({
  network: z.string(),
  /** With prefix length. */
  address: interfaceAddressOf(4).or(interfaceAddressOf(6)),
  /** "retired": some container has had it. "host": this host's own address, which is its containers' gateway. */
  use: z.enum(["spare", "kept", "retired", "host"]),
  /** When it got this use. */
  sinceMs: z.number(),
  /** The name for which a retired address was kept. */
  formerOwner: owner.exactOptional(),
  /** The other fields are those of a kept address. */
  owner: owner.exactOptional(),
  /** Set if the user or the engine has chosen it. Then it goes to the next container that asks for it. */
  isChosen: z.literal(true).exactOptional(),
  /** Set if the engine requests addresses without saying for which container. */
  needsSpare: z.literal(true).exactOptional(),
  /** Since when no container with this name is known. */
  goneMs: z.number().exactOptional(),
});
export type Reservation = Readonly<z.infer<typeof reservation>>;

export type ReservationContext = Pick<Context, "state" | "store" | "leases" | "cluster" | "drivers" | "features" | "ipam" | "clock">;

export const reservationKey = ({ network, address }: AddressOnNetwork): string =>
  `${PREFIX}${network}/${canonicalAddress(bareAddress(address))}`;

export const familyOf = ({ address }: Pick<Reservation, "address">): Family => (isIpv6(address) ? "ipv6" : "ipv4");

export const isOwnedBy = ({ owner: own }: Reservation, { engine, name }: Owner): boolean => own?.engine === engine && own.name === name;

export const nowMs = ({ clock }: Pick<Context, "clock">): number => Date.parse(clock.nowIso());

/** Stored values are never changed in place. */
const parsed = new WeakMap<object, Reservation | null>();

function read(value: Json | undefined): Reservation | null {
  if (typeof value !== "object" || value === null) return null;
  return parsed.getOrInsertComputed(value, () => reservation.safeParse(value).data ?? null);
}

/** The oldest first. Records that can't be read are left out, so their addresses are released. */
export function reservationsOn({ state }: Pick<Context, "state">, network: Id): Reservation[] {
  const found = [...state.ipam].flatMap(([key, value]) => (key.startsWith(`${PREFIX}${network}/`) ? (read(value) ?? []) : []));
  return found.sort((a, b) => a.sinceMs - b.sinceMs);
}

export const reservationOf = ({ state }: Pick<Context, "state">, place: AddressOnNetwork): Reservation | null =>
  read(state.ipam.get(reservationKey(place)));

/** Reports whether the managers assign the network's addresses, so that reservations there are claims. */
export const isClaimed = ({ drivers }: Pick<Context, "drivers">, network: NetworkRecord): boolean =>
  network.cluster === true &&
  network.ipamDriver === DEFAULT_IPAM &&
  divisionsOf(network).length === 0 &&
  drivers.get(network.driver).addressSpace === "global";

/** The keys of addresses that were given out, until an endpoint or a lease is stored with them. */
export const takenOf = featureState(() => new Set<string>());

/** Returns a function that reports whether nothing uses an address. After a restore from a snapshot, another host may. */
export function idleOn(context: ReservationContext, id: Id): (one: Pick<Reservation, "address">) => boolean {
  const { state, leases, cluster } = context;
  const { host } = state.networks.get(id) ?? {};
  const users = [...state.endpointsOfNetwork(id), ...leases.of(id), ...(cluster?.endpointsOf(id) ?? []), ...(host ? [host] : [])];
  const used = new Set(users.flatMap(({ ipv4, ipv6 }) => [ipv4, ipv6]));
  return ({ address }) =>
    !used.has(address) &&
    !state.ipam.has(keptKey({ network: id, address })) &&
    !takenOf(context).has(reservationKey({ network: id, address }));
}

/** Returns a function that reports whether other hosts go on using an address for one of this host's endpoints, for lack of a manager. */
export function rememberedOn({ cluster }: Pick<Context, "cluster">, id: Id): (one: Pick<Reservation, "address">) => boolean {
  const rows = cluster?.isConnected === false ? cluster.publishedOn(id) : [];
  const addresses = new Set(rows.flatMap(({ ipv4, ipv6 }) => [ipv4, ipv6]));
  return ({ address }) => addresses.has(address);
}

/** Returns a function that finds the retired address at which other hosts still look for the owner of a kept one. */
export function formerOn(context: Pick<Context, "cluster" | "state">, id: Id): (kept: Reservation) => Reservation | undefined {
  const isRemembered = rememberedOn(context, id);
  const formers = reservationsOn(context, id).filter((one) => one.formerOwner !== undefined && isRemembered(one));
  return (kept) =>
    kept.isChosen || isRemembered(kept)
      ? undefined
      : formers.findLast((one) => isOwnedBy(kept, one.formerOwner!) && familyOf(one) === familyOf(kept));
}

export const hasAddress = (one: Reservation, address: string | null): boolean => address !== null && isSameAddress(one.address, address);

export interface ReservationChange {
  readonly puts?: readonly Reservation[];
  readonly deletes?: readonly Reservation[];
}

const queueOf = featureState(() => new SerialQueue());

/** Stores what `plan` returns. Plans run one after another, and none waits for a manager. */
export function changeReservations<T extends ReservationChange>(context: ReservationContext, plan: () => T): Promise<T> {
  return queueOf(context).run(async () => {
    const change = plan();
    const puts = (change.puts ?? []).map((one) => ({ key: reservationKey(one), value: one as Json }));
    const deletes = (change.deletes ?? []).map(reservationKey);
    if (puts.length + deletes.length > 0) await commit(context, puts, deletes);
    return change;
  });
}

/** Deletes those of the network's unused reservations that `choose` returns, and releases their addresses. Returns how many. */
export async function releaseReservations(
  context: ReservationContext,
  id: Id,
  choose: (idle: readonly Reservation[]) => readonly Reservation[],
): Promise<number> {
  const keys: string[] = [];
  const plan = (): Required<Pick<ReservationChange, "deletes">> => {
    const deletes = choose(reservationsOn(context, id).filter(idleOn(context, id)));
    keys.push(...deletes.map(reservationKey));
    for (const key of keys) takenOf(context).add(key);
    return { deletes };
  };
  const { deletes } = await changeReservations(context, plan).finally(() => {
    for (const key of keys) takenOf(context).delete(key);
  });
  const network = context.state.networks.get(id);
  if (network !== undefined && isClaimed(context, network)) {
    await Promise.all(deletes.map((one) => context.ipam.releaseAddresses(id, { ipv4: null, ipv6: null, [familyOf(one)]: one.address })));
  }
  return deletes.length;
}
