// Changes the owner of a service with data, and keeps that change through the restore of an older backup.
//
// Each entry has the time of its last decision, and each server remembers the entries that it has seen. If the cluster's row becomes older
// than that, the server says so in its claim, and all hosts use its entry.
import { compareText } from "../../base/text.ts";
import type { OwnerDecision, Ownership } from "../data-records.ts";
import { overlap } from "./hosts.ts";

/** Before version 0.8.0, an owner could also change without a command, which only set `moved`. */
const compareAge = (a: OwnerDecision, b: OwnerDecision): number =>
  compareText(a.since ?? "", b.since ?? "") || compareText(a.moved?.at ?? "", b.moved?.at ?? "");

export const decisionOf = ({ name, owner, since, moved }: OwnerDecision): OwnerDecision => ({
  name,
  owner,
  ...(since !== undefined && { since }),
  ...(moved !== undefined && { moved }),
});

/** The entry after `weft project move`. It is newer than the last one, even if another manager's clock was ahead. */
export function movedTo(entry: Ownership, owner: string, now: string): Ownership {
  const lastMs = Date.parse(entry.since ?? "");
  const since = lastMs >= Date.parse(now) ? new Date(lastMs + 1).toISOString() : now;
  return { ...entry, owner, since, moved: { from: entry.owner, at: now } };
}

/** Those of `seen` that are newer than the stored entry. One without an entry may have been removed on purpose. */
export const newerThan = (stored: readonly OwnerDecision[], seen: readonly OwnerDecision[]): OwnerDecision[] =>
  seen.filter((one) => stored.some((entry) => entry.name === one.name && compareAge(one, entry) > 0));

/** The stored entries, with the newest decisions that servers have seen. */
export function withNewest(stored: readonly Ownership[], seen: readonly OwnerDecision[]): Ownership[] {
  const newer = newerThan(stored, seen).sort(compareAge);
  return stored.map((entry) => {
    const newest = newer.findLast(({ name }) => name === entry.name);
    const { moved: _, ...rest } = entry;
    return newest === undefined ? entry : { ...rest, ...decisionOf(newest) };
  });
}

/** Gives the time to the entries that have just got their first owner. */
export const withFirstDecisions = (stored: readonly Ownership[], next: readonly Ownership[], now: string): Ownership[] =>
  next.map((entry) => (stored.some(({ name }) => name === entry.name) ? entry : { ...entry, since: now }));

/** The other services that have some of this one's volumes and folders, and only one copy in use. */
export const sharersOf = (owners: readonly Ownership[], { name, sources = [] }: Ownership): Ownership[] =>
  owners.filter((other) => other.name !== name && other.copies !== "true" && overlap(other.sources ?? [], sources));

/** Those of them whose data is all a part of this one's, as under a former name. They have to move with it. */
export const dependentsOf = (owners: readonly Ownership[], entry: Ownership): Ownership[] =>
  sharersOf(owners, entry).filter(({ sources = [] }) => sources.every((source) => entry.sources?.includes(source)));
