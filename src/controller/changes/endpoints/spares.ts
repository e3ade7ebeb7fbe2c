// Looks after reservations (state/reservations.ts) while a manager answers: claims spares, and releases what no container will need.
//
// Spares and the addresses of removed containers only take this host's share of a subnet's free addresses. Otherwise a job that runs under
// a new name every minute would use up a /24 within hours.

import { WeftError } from "../../../base/errors.ts";
import { SerialQueue } from "../../../base/serial-queue.ts";
import type { Id, NetworkRecord } from "../../../records/records.ts";
import type { Context } from "../../state/context.ts";
import { featureState } from "../../state/features.ts";
import type { Family } from "../../state/leases.ts";
import {
  changeReservations,
  familyOf,
  idleOn,
  isClaimed,
  nowMs,
  type Reservation,
  releaseReservations,
  reservationsOn,
} from "../../state/reservations.ts";
import { announce } from "../networks/kept-claims.ts";
import { requestBesideDoors } from "./beside-doors.ts";
import { claimUnchosen, hostReservations, refusalsOf, storeClaimed } from "./kept.ts";

export const REVIEW_RESERVATIONS_MS = 5000;
/** For containers with new names. */
const SPARES = 4;
const MINUTE_MS = 60_000;
const KEPT_MS = 24 * 60 * MINUTE_MS;
/** After a boot, engines get this long to start their containers. */
const START_MS = 10 * MINUTE_MS;
const WARNING_MS = 60 * MINUTE_MS;
/** Of removed containers, in each family. */
const GONE_MAX = 256;
const FAMILIES = ["ipv4", "ipv6"] as const;
/** The only engine that lists its stopped containers. Those of others count as removed, as Quadlets are. */
const LISTING = "docker";

const reviewsOf = featureState((context: Pick<Context, "clock">) => ({
  queue: new SerialQueue(),
  next: null as Promise<void> | null,
  startedMs: nowMs(context),
  /** When a claim of a spare was last refused, by network. */
  failedMs: new Map<Id, number>(),
}));

/** Call this every REVIEW_RESERVATIONS_MS, and when a container has got an address. Never rejects: the next call tries again. */
export function reviewReservations(context: Context): Promise<void> {
  const reviews = reviewsOf(context);
  reviews.next ??= reviews.queue.run(async () => {
    reviews.next = null;
    for (const [key, atMs] of refusalsOf(context)) {
      if (nowMs(context) - atMs >= WARNING_MS && refusalsOf(context).delete(key)) context.warnings.delete(key);
    }
    for (const { id, name } of [...context.state.networks.values()]) {
      if (reservationsOn(context, id).length === 0) continue;
      await review(context, id).catch((error: Error) => {
        if (!(error instanceof WeftError) || error.code !== "UNAVAILABLE") reviews.failedMs.set(id, nowMs(context));
        context.log("info", "cannot claim spare addresses yet", { network: name, reason: error.message });
      });
    }
  });
  return reviews.next;
}

/** Notes which of Docker's containers exist. `exists` must come from a complete list, with the stopped ones. */
export async function noteContainers(context: Context, exists: (network: Id, name: string) => boolean): Promise<void> {
  for (const id of [...context.state.networks.keys()]) {
    await noteGone(context, id, ({ owner }) => (owner?.engine === LISTING ? !exists(id, owner.name) : null));
  }
  await reviewReservations(context);
}

/** `isGone` returns null if it doesn't know. */
async function noteGone(context: Context, id: Id, isGone: (one: Reservation) => boolean | null): Promise<void> {
  await changeReservations(context, () => {
    const isIdle = idleOn(context, id);
    const puts = reservationsOn(context, id).flatMap((one): Reservation[] => {
      const { goneMs, ...present } = one;
      const gone = isIdle(one) && isGone(one);
      if (one.use !== "kept" || gone === null || gone === (goneMs !== undefined)) return [];
      return [gone ? { ...present, goneMs: nowMs(context) } : present];
    });
    return { puts };
  });
}

async function review(context: Context, id: Id): Promise<void> {
  const { state, cluster } = context;
  await noteGone(context, id, ({ owner }) => (owner?.engine === LISTING ? null : true));
  const network = state.networks.get(id);
  if (network === undefined) return;
  if (!isClaimed(context, network)) {
    await releaseReservations(context, id, (idle) => [...idle.filter(({ use }) => use !== "kept"), ...expired(context, idle, GONE_MAX)]);
    return;
  }
  await changeReservations(context, () => ({ puts: hostReservations(context, state.networks.get(id) ?? network) }));
  if (!cluster?.isConnected) return;
  const shares = sharesOf(context, network);
  // A claim takes an address of each family.
  const share = Math.min(shares.ipv4, shares.ipv6);
  const wanted = (family: Family): number => Math.min(share, sparesNeeded(reservationsOn(context, id), family));
  await releaseReservations(context, id, (idle) => {
    const kept = reservationsOn(context, id).filter(({ use }) => use === "kept");
    const isRemoved = (one: Reservation): boolean => idle.includes(one) && isRemovedForSure(context, one);
    const present = kept.filter(({ goneMs }) => goneMs === undefined);
    // Each may need a spare too.
    const room = Math.min(GONE_MAX, Math.floor((share - Math.max(...FAMILIES.map((family) => sparesNeeded(present, family)))) / 3));
    // The user may give a fixed address to a container on another host.
    return [...new Set([...expired(context, idle, room), ...kept.filter((one) => one.isChosen && isRemoved(one))])];
  });
  const spares = (family: Family): Reservation[] =>
    reservationsOn(context, id).filter((one) => one.use === "spare" && familyOf(one) === family);
  const isShort = (): boolean => FAMILIES.some((family) => spares(family).length < wanted(family));
  const mayClaim = nowMs(context) - (reviewsOf(context).failedMs.get(id) ?? Number.NEGATIVE_INFINITY) >= MINUTE_MS;
  try {
    while (mayClaim && isShort()) {
      const claim = () => requestBesideDoors(context, id, { ipv4: null, ipv6: null, despiteDrain: true });
      await storeClaimed(context, id, await claimUnchosen(context, id, claim), () => "spare");
    }
  } finally {
    await releaseReservations(context, id, (idle) => {
      if (!reservationsOn(context, id).some(({ use }) => use === "kept")) return idle;
      // While IPv4 addresses are scarce, IPv6 addresses can't be claimed again either.
      const useful = (family: Family): number => Math.min(shares[family], sparesNeeded(reservationsOn(context, id), family));
      const surplus = FAMILIES.flatMap((family) => spares(family).slice(useful(family)));
      // Retired addresses stand in for missing spares.
      return idle.filter(
        (one) => surplus.includes(one) || (one.use === "retired" && spares(familyOf(one)).length >= useful(familyOf(one))),
      );
    });
    await announce(context, cluster, id);
  }
}

function sparesNeeded(all: readonly Reservation[], family: Family): number {
  const assigned = all.filter((one) => one.use === "kept" && !one.isChosen && familyOf(one) === family);
  const unnamed = assigned.filter(({ needsSpare }) => needsSpare).length;
  // A new container of such an engine takes one spare, and needs another for its next start.
  return assigned.length === 0 ? 0 : unnamed === 0 ? SPARES : 2 * SPARES + unnamed;
}

/** Reports whether all containers that need a spare, and one more, could start at the same time without a manager. */
export function hasSpareForAnother(context: Context, id: Id, family: Family): boolean {
  const all = reservationsOn(context, id).filter((one) => familyOf(one) === family);
  const isIdle = idleOn(context, id);
  const free = all.filter((one) => (one.use === "spare" || one.use === "retired") && isIdle(one));
  return free.length > all.filter(({ needsSpare }) => needsSpare).length;
}

/** How many addresses of a family this host may hold beyond those of its containers. One share is left for a host that comes later. */
function sharesOf(context: Context, { id, ipam }: NetworkRecord): Readonly<Record<Family, number>> {
  const usage = context.ipam.usage(id);
  const extra = reservationsOn(context, id).filter(({ use, goneMs }) => use === "spare" || use === "retired" || goneMs !== undefined);
  const others = context.cluster!.nodesOn([id]).length;
  const shareOf = (family: Family): number => {
    const subnets = ipam.filter(({ subnet }) => familyOf({ address: subnet }) === family);
    const own = extra.filter((one) => familyOf(one) === family).length;
    const free = subnets.reduce((sum, { subnet }) => sum + (usage[subnet]?.dynamicIpsAvailable ?? 0), own);
    return subnets.length === 0 ? Number.POSITIVE_INFINITY : Math.floor(free / (others + 2));
  };
  return { ipv4: shareOf("ipv4"), ipv6: shareOf("ipv6") };
}

/** The addresses of containers that were removed a day ago, and all but the newest `room` of each family. */
function expired(context: Context, idle: readonly Reservation[], room: number): Reservation[] {
  const now = nowMs(context);
  const isStarting = now - reviewsOf(context).startedMs < START_MS;
  const gone = idle.filter((one) => one.goneMs !== undefined && (one.owner?.engine === LISTING || !isStarting));
  return FAMILIES.flatMap((family) =>
    gone
      .filter((one) => familyOf(one) === family)
      .sort((a, b) => b.goneMs! - a.goneMs!)
      .filter((one, at) => now - one.goneMs! >= KEPT_MS || (at >= room && isRemovedForSure(context, one))),
  );
}

/** A container of podman that has just stopped may be restarting, or its host shutting down. */
const isRemovedForSure = (context: Context, { owner, goneMs }: Reservation): boolean =>
  goneMs !== undefined && (owner?.engine === LISTING || nowMs(context) - goneMs >= MINUTE_MS);
