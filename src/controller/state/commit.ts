// Changes the store and the host together, so the store always includes everything that exists in the kernel and the engine.
//
// Creating commits first and applies afterwards (`commitThenApply`). Removing withdraws first and commits afterwards. A crash between the
// two steps leaves at worst stored objects that aren't applied, and the next start applies them (upkeep/restore.ts).

import { WeftError } from "../../base/errors.ts";
import { endpointLeases, networkLeases } from "../../ipam/leases.ts";
import { readRecord } from "../../records/read.ts";
import type { EndpointRecord, Id } from "../../records/records.ts";
import { ENDPOINT_PREFIX, IPAM_PREFIX, NETWORK_PREFIX } from "../../store/keys.ts";
import type { Json, Put } from "../../store/store.ts";
import type { Context } from "./context.ts";
import { formerNameChanges, namesLostBy } from "./former-names.ts";
import { keptKey } from "./leases.ts";
import type { State, StoredRecord } from "./state.ts";

/** Restores what a commit has changed in the store. */
export type Revert = () => Promise<unknown>;

export interface ReversibleChange {
  /** What changes, for messages: "network web". */
  readonly what: string;
  /** Ids of objects that are hidden until the change is applied. */
  readonly pending?: readonly Id[];
  /** Ids of new objects, which the data path doesn't get before `apply` shows them (`Hidden`). */
  readonly created?: readonly Id[];
  /** Writes the change to the store. */
  readonly commit: () => Promise<Revert>;
  /** Applies the change to the host and the engine. */
  readonly apply: () => Promise<void>;
  /** Undoes `apply`. */
  readonly withdraw?: () => Promise<unknown>;
  /** Takes back what other hosts were told, before the store is reverted. */
  readonly unshare?: () => Promise<void>;
  /** Releases what the stored objects held, such as addresses. Runs after the store was reverted. */
  readonly release?: () => Promise<unknown>;
  /** What users can do if the store can't be reverted. */
  readonly remedy: string;
}

/**
 * Commits a change and applies it. If it can't be applied, withdraws it, reverts the store and throws the reason. If the store can't be
 * reverted either, the error says what remains stored.
 */
export async function commitThenApply(context: Pick<Context, "records" | "pending" | "log">, change: ReversibleChange): Promise<void> {
  const { what, pending = [], withdraw, unshare, release } = change;
  let { created = [] } = change;
  for (const id of pending) context.pending.add(id);
  context.records.hide(created);
  try {
    const revert = await change.commit();
    try {
      await change.apply();
    } catch (reason) {
      context.records.hide(created);
      if (withdraw !== undefined) await attempt(context, `withdrawing ${what}`, withdraw);
      const isReverted = await attempt(context, `reverting ${what} in the store`, async () => {
        await unshare?.();
        await revert();
      });
      if (!isReverted) {
        created = []; // what is still stored stays hidden until it is removed, or until the next start
        const message = `${(reason as Error).message}; it could not be undone either, so ${what} is still stored: ${change.remedy}`;
        throw new WeftError("UNAVAILABLE", message, { cause: reason });
      }
      if (release !== undefined) await attempt(context, `releasing what ${what} had`, release);
      throw reason;
    }
  } finally {
    for (const id of pending) context.pending.delete(id);
    context.records.show(created);
  }
}

export interface Removal {
  /** Ids of the objects whose records are deleted. */
  readonly ids: readonly Id[];
  /** Withdraws from the host and the engine whatever follows from the records. */
  readonly withdraw: () => Promise<unknown>;
  /** Deletes the records. */
  readonly commit: () => Promise<unknown>;
  /** Applies the records again, after a failure. */
  readonly restore: () => Promise<unknown>;
}

/** Withdraws objects and deletes their records. If one of the two fails, restores the objects and throws the reason. */
export async function withdrawThenCommit({ records }: Pick<Context, "records">, removal: Removal): Promise<void> {
  records.hide(removal.ids);
  try {
    await removal.withdraw();
    await removal.commit();
  } catch (error) {
    await removal.restore();
    throw error;
  } finally {
    records.show(removal.ids);
  }
}

export const put = (key: string, record: NonNullable<StoredRecord>): Put => ({ key, value: record as unknown as Json });

/**
 * Writes to the store, unless one of the entries has changed since it was read. Deleting a network or sandbox also deletes its endpoints
 * that are set aside. IPAM entries are written in any case: they are hints, and commits of one pool may overtake each other.
 *
 * The same transaction stores the names that the change takes away. `isRevert`: it undoes a failed change, whose names don't count.
 */
export async function commit(
  context: Pick<Context, "state" | "store">,
  puts: readonly Put[],
  deletes: readonly string[] = [],
  isRevert = false,
): Promise<Revert> {
  const { state, store } = context;
  const allDeletes = [...new Set([...deletes, ...state.setAside.endpointKeysOf(deletes)])];
  const keys = [...puts.map(({ key }) => key), ...allDeletes].filter((key) => !key.startsWith(IPAM_PREFIX));
  const before = keys.map((key) => ({ key, record: state.record(key) }));
  const checks = keys.map((key) => ({ key, revision: state.revision(key) }));
  const leases = leaseChanges(state, puts, allDeletes);
  const names = formerNameChanges(state, isRevert ? [] : namesLostBy(state, puts, allDeletes), allDeletes);
  const result = await store.commit({
    checks,
    puts: [...puts, ...leases.puts, ...names.puts],
    deletes: [...allDeletes, ...leases.deletes, ...names.deletes],
  });
  if (!result.committed) throw new WeftError("UNAVAILABLE", `${result.conflict} has just changed: try again`);
  const former = before.flatMap(({ key, record }) => (record === undefined ? [] : put(key, record)));
  const added = before.flatMap(({ key, record }) => (record === undefined ? key : []));
  return () => commit(context, former, added, true);
}

/**
 * The changes to IPAM plugins' leases (ipam/leases.ts) that belong to a commit. What a plugin has assigned is recorded either in a network
 * or endpoint, or as a lease, and moves from one to the other in the same transaction. What a container engine has requested (leases.ts)
 * moves to its endpoint in the same way.
 */
function leaseChanges(
  state: Pick<State, "networks" | "endpoints" | "ipam">,
  puts: readonly Put[],
  deletes: readonly string[],
): { readonly puts: readonly Put[]; readonly deletes: readonly string[] } {
  const ofEndpoint = (endpoint: EndpointRecord | undefined): Put[] => {
    const network = endpoint && state.networks.get(endpoint.networkId);
    return endpoint && network ? endpointLeases(network, endpoint) : [];
  };
  const endpoints = puts.flatMap(({ key, value }) => (key.startsWith(ENDPOINT_PREFIX) ? readRecord("endpoint", value) : []));
  const networks = puts.flatMap(({ key, value }) => (key.startsWith(NETWORK_PREFIX) ? readRecord("network", value) : []));
  const recorded = [...endpoints.flatMap(ofEndpoint), ...networks.flatMap(networkLeases)].map(({ key }) => key);
  const asked = endpoints.flatMap(({ networkId: network, ipv4, ipv6 }) =>
    [ipv4, ipv6].flatMap((address) => (address === null ? [] : keptKey({ network, address }))),
  );
  const released = deletes.flatMap((key) => {
    if (key.startsWith(ENDPOINT_PREFIX)) return ofEndpoint(state.endpoints.get(key.slice(ENDPOINT_PREFIX.length)));
    const network = key.startsWith(NETWORK_PREFIX) ? state.networks.get(key.slice(NETWORK_PREFIX.length)) : undefined;
    return network === undefined ? [] : networkLeases(network);
  });
  return { puts: released, deletes: [...recorded, ...asked.filter((key) => state.ipam.has(key))] };
}

/** Runs a step whose failure must not hide the caller's error or result: logs it. Reports whether the step succeeded. */
export async function attempt(context: Pick<Context, "log">, what: string, step: () => Promise<unknown>): Promise<boolean> {
  try {
    await step();
    return true;
  } catch (error) {
    context.log("error", `${what} failed`, { error: (error as Error).message });
    return false;
  }
}

/** Throws the first failure once all steps have ended, so undoing one of them can't overtake another. */
export function throwFirstFailure(results: readonly PromiseSettledResult<unknown>[]): void {
  const failed = results.find((result) => result.status === "rejected");
  if (failed !== undefined) throw failed.reason;
}
