// Rows that only src/doors reads. The manager compares and stores them. Secrets arrive sealed, and it only opens them for workers that run
// a door, and to seal them for a new authority.
import { isDeepStrictEqual } from "node:util";
import { forbidden, invalidArgument, unavailable } from "../../base/errors.ts";
import { mayBeDoor } from "../../records/doors.ts";
import type { Json } from "../../store/store.ts";
import type { Authority } from "../../trust/authority.ts";
import { DoorSecrets, isSealedFor } from "../door-secrets.ts";
import type { DoorRowChange } from "../protocol.ts";
import { CERTIFICATE_PREFIX, CLUSTER_KEY, DOOR_KEY_PREFIX, type NodeRow, nodeKey, SECRET_PREFIX } from "../rows.ts";
import type { Ledger } from "./ledger.ts";

/** `member` returns the calling host's row, and throws if it was removed. */
export async function changeRows(ledger: Ledger, member: () => NodeRow, changes: readonly DoorRowChange[]): Promise<void> {
  const stray = changes.find(({ key }) => ![CERTIFICATE_PREFIX, SECRET_PREFIX].some((prefix) => key.startsWith(prefix)));
  if (stray !== undefined) {
    throw invalidArgument(
      `row ${stray.key} can't be changed in this way: use a key that starts with ${CERTIFICATE_PREFIX} or ${SECRET_PREFIX}`,
    );
  }
  await ledger.change(() => {
    const isAt = (which: "before" | "after") => (change: DoorRowChange) => isDeepStrictEqual(ledger.valueOf(change.key), change[which]);
    const checks = [CLUSTER_KEY, nodeKey(member().id), ...changes.map(({ key }) => key)];
    // A client repeats the call if the answer was lost.
    if (changes.every(isAt("after"))) return { checks, puts: [], deletes: [], result: undefined };
    const changed = changes.find((change) => !isAt("before")(change));
    if (changed !== undefined) throw changedElsewhere(changed.key);
    const newest = ledger.replica.cluster!.authorities.at(-1)!;
    if (changes.some(({ key, after }) => key.startsWith(SECRET_PREFIX) && after !== null && !isSealedFor(after, newest)))
      throw unavailable("this host doesn't have the key of the cluster's new authority yet: try again");
    return {
      checks,
      puts: changes.flatMap(({ key, after }) => (after === null ? [] : [[key, after] as const])),
      deletes: changes.flatMap(({ key, after }) => (after === null ? [key] : [])),
      result: undefined,
    };
  });
}

export function doorKeys({ replica }: Ledger, caller: NodeRow, authorityKey: string, keys: readonly string[]): Json[] {
  if (!mayBeDoor(caller))
    throw forbidden(
      `host ${caller.name} runs no front door, so it gets no private keys: run \`weft node update --door on ${caller.name}\` on a manager`,
    );
  const secrets = new DoorSecrets([authorityKey], []);
  return keys.map((key) => (key.startsWith(DOOR_KEY_PREFIX) ? secrets.open(key, replica.doorRows.get(key) ?? null) : null));
}

/** The secrets, sealed for the present authority and for the one that replaces it. */
export function sealedForBoth({ replica }: Ledger, presentKey: string, next: Authority): [string, Json][] {
  const secrets = new DoorSecrets([next.key, presentKey], [...replica.cluster!.authorities, next.certificate]);
  return [...replica.doorRows].flatMap(([key, row]): [string, Json][] => {
    const secret = key.startsWith(SECRET_PREFIX) ? secrets.open(key, row) : null;
    return secret === null ? [] : [[key, secrets.seal(key, secret)]];
  });
}

export const changedElsewhere = (key: string) => unavailable(`${key} has just changed on another host: try again`);
