// The ids of a cluster's stores: "2-7f0c…" is of the second generation. A copy that becomes the store gets the next generation, so every
// host can tell by the ids which of two stores has replaced the other. Of two copies that became the store at the same time, the one with
// the greater id wins.
//
// A manager adds a slash and a random part each time that it opens its store: "2-7f0c…/03ab…". Revisions are comparable within one opening,
// because a state directory may have been put back in between.
import { newHexId, type RandomBytes } from "./random-id.ts";

const REVISIONS = 2 ** 40;
const GENERATIONS = 2 ** 13;

/** The first store of a cluster has no number in front, and generation 0. */
export function generationOf(store: string): number {
  const [, generation = "0"] = /^(\d{1,15})-/.exec(store) ?? [];
  return Number(generation);
}

/** Returns an id that is newer than those of all these stores. */
export const nextStoreId = (stores: readonly string[], randomBytes: RandomBytes): string =>
  `${Math.max(0, ...stores.map(generationOf)) + 1}-${newHexId(randomBytes)}`;

/** After a backup, the store may have moved this often. Hosts would take a restored store of their own generation for an older one. */
const GENERATIONS_SKIPPED = 16;

/** Returns an id for the rows of a backup from this store. */
export const restoredStoreId = (store: string, randomBytes: RandomBytes): string =>
  `${generationOf(store) + GENERATIONS_SKIPPED}-${newHexId(randomBytes)}`;

/** Gossip carries a single number, which must show which rows are newer even across stores. A revision has 40 bits, and a generation 13. */
export const stampOf = (store: string, revision: number): number =>
  Math.min(generationOf(store), GENERATIONS - 1) * REVISIONS + Math.min(revision, REVISIONS - 1);

const withoutOpening = (store: string): string => store.split("/", 1)[0]!;

/** The generation of the store that gossip reported. */
export const generationIn = (stamp: number): number => Math.floor(stamp / REVISIONS);

/** Reports whether `store` has replaced `other`. */
export function isNewerStore(store: string, other: string): boolean {
  const [generation, before] = [generationOf(store), generationOf(other)];
  return generation === before ? generation > 0 && withoutOpening(store) > withoutOpening(other) : generation > before;
}
