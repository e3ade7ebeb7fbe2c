// Gives a reading's attempts the names that their container has looked up. The kernel counts by address, which several names may share.
import type { ObservedEdge } from "../ports/observed.ts";
import { type Lookups, NAMES_MAX, type Named } from "./lookups.ts";

const TCP = 6;
const DNS_PORT = 53;

export const UNNAMED: Named = { names: [], isGuess: false };

export interface Attempted {
  readonly group: { readonly id: number; readonly lookups: Lookups };
  readonly seen: ObservedEdge;
  /** Of the latest attempts. */
  named: Named;
  /** Whether these names have been passed on. */
  areNamesTold: boolean;
}

/** Datagrams have no attempts, and neither has a connection that is older than the programs. */
const attemptsOf = ({ seen, named }: Attempted): number =>
  seen.attempts || Number(named === UNNAMED || (seen.protocol !== TCP && seen.sentBytes > 0));

/** The attempts to one address may have been for any of its new names, whatever their ports. */
export function nameAttempts(edges: readonly Attempted[], nowMs: number): void {
  const attempted = edges.filter((edge) => !edge.seen.isInbound && edge.seen.port !== DNS_PORT && attemptsOf(edge) !== 0);
  const byAddress = Map.groupBy(attempted, ({ group, seen }) => `${group.id} ${seen.peer}`);
  for (const same of byAddress.values()) {
    const { group, seen } = same[0]!;
    const attempts = same.reduce((sum, edge) => sum + attemptsOf(edge), 0);
    const named = group.lookups.use(seen.peer, attempts, nowMs);
    for (const edge of same) {
      const names = [...new Set([...named.names, ...(edge.areNamesTold ? [] : edge.named.names)])].slice(0, NAMES_MAX);
      [edge.named, edge.areNamesTold] = [{ names, isGuess: named.isGuess }, false];
    }
  }
}
