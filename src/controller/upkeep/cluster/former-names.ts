// Stores the names that other hosts' sandboxes lose, if an allowlist on this host has them. The cluster's rows may lack them, because
// managers forget the oldest without knowing which ones a list needs.
import type { ReplicaChanges } from "../../../cluster/replica.ts";
import { type EndpointRow, holderOf } from "../../../cluster/rows.ts";
import { lostNameKeys, type NameHolder, nameIn } from "../../../records/former-names.ts";
import { attempt } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";
import { formerNameChanges, namesInLists } from "../../state/former-names.ts";

/** Failures are logged. Null: there is nothing to store. */
export function rememberListedNames(context: Context, endpoints: ReplicaChanges["endpoints"]): Promise<unknown> | null {
  const { state, store, cluster } = context;
  // Only for the network, because `weft project rm` on a manager couldn't make this host forget a project's names.
  const holders = (row: EndpointRow | null): NameHolder[] => (row === null ? [] : [{ ...holderOf(row), project: undefined }]);
  const isNear = (row: EndpointRow | null): boolean =>
    row !== null && row.node !== cluster?.self?.id && state.endpointsOfNetwork(row.networkId).length > 0;
  const lost = endpoints.flatMap(({ before, after }) => (isNear(before) ? lostNameKeys(holders(before), holders(after)) : []));
  const unstored = lost.filter((key) => !state.formerNames.has(key));
  if (unstored.length === 0) return null;
  const listed = namesInLists(state);
  const needed = unstored.filter((key) => listed.has(nameIn(key)));
  if (needed.length === 0) return null;
  const changes = formerNameChanges(state, needed);
  // Lookups can't wait for the disk.
  for (const key of needed) state.formerNames.note(key, true);
  return attempt(context, "storing the names that other hosts' sandboxes have had", () => store.commit(changes));
}
