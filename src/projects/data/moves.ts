// Changes the owner of a service with data.
import type { Ownership } from "../data-records.ts";

/** The entry after `weft project move`. Until the new owner has a container, no other host takes it away again. */
export function movedTo({ isReplicated: _, apps: _apps, ...entry }: Ownership, node: string, hasCopy: boolean, now: string): Ownership {
  return {
    ...entry,
    owner: node,
    had: entry.had.filter((one) => hasCopy || one.node !== node),
    moved: { from: entry.owner, at: now, isChosen: true },
  };
}
