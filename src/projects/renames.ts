// Finds out which service of a project has replaced which, so that a rename doesn't take a service out of its policies.
//
// To Compose, a rename is a service that goes and another one that comes. So a host remembers when each did, and where it has data:
//
//   a new service has the volume of one that is gone     it is the same service, and gets its policies
//   none has, but some appear as the old one goes        any of them may be it, so its policies close them, and admit nobody
//
// A service is gone when it has no container, or when the files of a new service lack it: a plain `up` leaves its container running.
import type { FormerService } from "../records/compose-outline.ts";
import { overlap } from "./data/hosts.ts";
import { CLAIM_LIMITS, type SeenService } from "./records.ts";

/** A service that has containers on this host. */
export interface PresentService {
  readonly name: string;
  /** As in `DataFound`. Absent: it has no data, or Docker hasn't told yet. */
  readonly sources?: readonly string[] | undefined;
  /** The paths of its Compose files. Absent: it doesn't run. */
  readonly files?: string | undefined;
  /** The services in these files. Absent: they are unknown. */
  readonly siblings?: readonly string[] | undefined;
}

/** A deploy may pull images between the removal of a service and the start of the next. */
const AFTER_MS = 600_000;
/** Docker may report the removal after that start. */
const BEFORE_MS = 30_000;

const isNewerThan = ({ sinceMs = 0 }: SeenService, other: SeenService): boolean => sinceMs > (other.sinceMs ?? 0);

/** The first record of a project. Nothing says when its services came, so none of them replaces another. */
export const firstSeen = (present: readonly PresentService[]): SeenService[] => present.map(({ name }) => ({ name }));

/** Brings the record up to date. */
export function seenNow(before: readonly SeenService[], present: readonly PresentService[], nowMs: number): SeenService[] {
  const presence = (name: string): PresentService | undefined => present.find((one) => one.name === name);
  const added = present.filter(({ name }) => !before.some((one) => one.name === name));
  const all = [...before, ...added.map(({ name }): SeenService => ({ name, sinceMs: nowMs }))].map((seen): SeenService => {
    const { sources, files, siblings } = presence(seen.name) ?? {};
    // Other files of the same project may have further services.
    const isDropped = (other: SeenService): boolean => !siblings?.includes(other.name) && (other.files === files || !presence(other.name));
    const isFirstStart = seen.sinceMs !== undefined && seen.dropped === undefined && siblings !== undefined;
    return {
      ...seen,
      ...(sources !== undefined && { sources: [...sources] }),
      ...(files !== undefined && { files }),
      ...(isFirstStart && { dropped: before.filter(isDropped).map(({ name }) => name) }),
    };
  });
  const updated = all.map(({ leftMs, ...seen }): SeenService => {
    // Services that have just gone with all others are only down.
    if (present.length === 0) return leftMs === undefined || nowMs - leftMs < AFTER_MS ? seen : { ...seen, leftMs };
    const isOrphan = all.some((other) => presence(other.name) && other.dropped?.includes(seen.name));
    return presence(seen.name) && !isOrphan ? seen : { ...seen, leftMs: leftMs ?? nowMs };
  });
  const excess = updated.filter(({ name }) => !presence(name)).slice(0, Math.max(updated.length - CLAIM_LIMITS.services, 0));
  return updated.filter((one) => !excess.includes(one));
}

/** The services that may have replaced this one. */
function successorsOf(all: readonly SeenService[], old: SeenService): { readonly names: string[]; readonly hasItsData: boolean } {
  const { leftMs, sources = [] } = old;
  if (leftMs === undefined) return { names: [], hasItsData: false };
  const later = all.filter((one) => isNewerThan(one, old) && (one.dropped?.includes(old.name) ?? true));
  const sharers = later.filter((one) => overlap(one.sources ?? [], sources));
  // Beside a service that has all of its data, one that only shares a folder is unrelated.
  const complete = sharers.filter((one) => sources.every((source) => one.sources!.includes(source)));
  const heirs = complete.length > 0 ? complete : sharers;
  const hasFollowed = ({ sinceMs = 0 }: SeenService): boolean => sinceMs >= leftMs - BEFORE_MS;
  // A backup job may have had the volume for long.
  if (heirs.length > 0)
    return { names: (heirs.some(hasFollowed) ? heirs.filter(hasFollowed) : heirs).map(({ name }) => name), hasItsData: true };
  return { names: later.filter((one) => hasFollowed(one) && one.sinceMs! <= leftMs + AFTER_MS).map(({ name }) => name), hasItsData: false };
}

/** The services that this one has replaced, also through several renames. */
export function formerServices(all: readonly SeenService[], name: string): FormerService[] {
  const found = new Map([[name, true]]);
  // A successor is always newer, so it comes first.
  for (const old of all.toSorted((a, b) => (b.sinceMs ?? 0) - (a.sinceMs ?? 0))) {
    const { names, hasItsData } = successorsOf(all, old);
    const known = names.filter((one) => found.has(one));
    if (known.length > 0) found.set(old.name, hasItsData && known.some((one) => found.get(one)));
  }
  found.delete(name);
  return Array.from(found, ([former, hasItsData]) => ({ name: former, hasItsData }));
}
