// Deletes the secrets that no peer uses any more.
import type { Context } from "../state/context.ts";

/**
 * Deletes the secrets of addresses that have no peer record and don't belong to the cluster. `removed`: addresses whose record was just
 * deleted. They are passed in because the key service doesn't list secrets that it can't read.
 */
export async function forgetKeys({ keys, state }: Pick<Context, "keys" | "state">, removed: readonly string[] = []): Promise<void> {
  const known = new Set([
    ...[...state.peers.values()].map(({ address }) => address),
    ...state.clusterPeers.keys(),
    ...state.setAside.of("peer").map(({ name: address }) => address),
  ]);
  const keyed = keys?.peers().map(({ address }) => address) ?? [];
  for (const address of new Set([...keyed, ...removed])) if (!known.has(address)) await keys?.removePeer(address);
}
