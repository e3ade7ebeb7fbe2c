// `weft daemon --rollback`: puts back the copy of the store from before the last upgrade, so that the previous release can start again.
//
//   unpack the copy ─> name what would be lost, and ask ─> carry over how far manual keys were used ─> rename it to the store
//
// Only the rename changes the store, so the command can be interrupted and repeated. The caller has the lock on the state directory.

import { readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { gunzipSync } from "node:zlib";
import { forbidden, notFound, WeftError } from "../base/errors.ts";
import { upgradeStateOf } from "../cluster/upgrade-status.ts";
import type { ConfirmRollback } from "../config/defaults.ts";
import { CLUSTER_ROWS_PREFIX, ESP_HAND_PREFIX } from "../store/keys.ts";
import { openLmdbStore, STORE_FILE } from "../store/lmdb.ts";
import { copyPathOf, deleteCopy, FILE_MODE, renameDurably } from "../store/lmdb-copy.ts";
import { type Entries, isObject, type JsonObject } from "../store/migrations/migration.ts";

/** The objects that users know by name, with the fields that they set. */
const OBJECTS = {
  network: ["options", "policies"],
  service: ["domains", "passwords", "auth", "ports", "labels"],
  sandbox: ["ports", "egress", "ingress"],
  peer: [],
} as const;

async function entriesIn(path: string): Promise<Entries> {
  const store = await openLmdbStore(path);
  try {
    return new Map((await store.survey("")).entries.map(({ key, value }) => [key, value]));
  } finally {
    await store.close();
  }
}

function refuseUpgradedCluster(now: Entries): void {
  const rows = [...now].filter(([key]) => key.startsWith(CLUSTER_ROWS_PREFIX));
  const { isFinished, hasOtherHosts } = upgradeStateOf(rows.map(([key, value]) => ({ key: key.slice(CLUSTER_ROWS_PREFIX.length), value })));
  if (!isFinished || !hasOtherHosts) return;
  throw forbidden(
    "this host can't go back, because all hosts of its cluster are upgraded, and now refuse the previous release: keep this version, and start the daemon again",
  );
}

function lossesBetween(now: Entries, then: Entries): string[] {
  // Other hosts get the cluster's objects again from the manager that has them.
  const hasClusterState = now.has(`${CLUSTER_ROWS_PREFIX}meta/store`) && !now.has(`${CLUSTER_ROWS_PREFIX}copy`);
  const objectAt = (entries: Entries, key: string): JsonObject | undefined => [entries.get(key)].find(isObject);
  return Object.entries(OBJECTS).flatMap(([kind, fields]) =>
    [...new Set([...now.keys(), ...then.keys()])]
      .filter((key) => key.startsWith(`${kind}/`))
      .flatMap((key) => {
        const [current, old] = [objectAt(now, key), objectAt(then, key)];
        const { name, address, cluster, engine } = current ?? old ?? {};
        if (cluster === true && !hasClusterState) return [];
        const object = `${kind} ${name ?? address}`;
        if (engine !== undefined) return old === undefined ? `container ${name} has no network until you restart it` : [];
        if (old === undefined) return `${object} is removed`;
        if (current === undefined) return `${object} comes back`;
        const changed = fields.filter((field) => !isDeepStrictEqual(current[field], old[field]));
        return changed.length === 0 ? [] : `${object} gets its earlier ${changed.join(", ")}`;
      })
      .sort(),
  );
}

function unpack(copy: string, draft: string): void {
  try {
    writeFileSync(draft, gunzipSync(readFileSync(copy)), { mode: FILE_MODE, flush: true });
  } catch (error) {
    throw new WeftError("DATA_LOSS", `cannot unpack ${copy} (${(error as Error).message}): free some space, or restore a backup instead`);
  }
}

/** A peer would drop the datagrams whose numbers it has already seen. */
async function carrySequenceNumbers(now: Entries, draft: string): Promise<void> {
  const store = await openLmdbStore(draft, { keepsFormat: true });
  try {
    await store.commit({ puts: [...now].filter(([key]) => key.startsWith(ESP_HAND_PREFIX)).map(([key, value]) => ({ key, value })) });
  } finally {
    await store.close();
  }
}

/** Changes nothing if `confirm` throws. */
export async function rollBack(stateDir: string, confirm: ConfirmRollback): Promise<void> {
  const path = join(stateDir, STORE_FILE);
  const [copy, draft] = [copyPathOf(path), `${path}.rollback`];
  const made = statSync(copy, { throwIfNoEntry: false })?.mtime;
  if (made === undefined) {
    throw notFound(
      `there is no copy ${copy}: Weft makes it when an upgrade changes the store, and deletes it when secrets are replaced. If this version has never run, or has gone back already, just install the previous one. Otherwise restore a backup from before the upgrade`,
    );
  }
  const now = await entriesIn(path);
  refuseUpgradedCluster(now);
  const removeDraft = (): void => [draft, `${draft}-lock`].forEach((file) => void rmSync(file, { force: true }));
  try {
    removeDraft();
    unpack(copy, draft);
    await confirm({ since: made.toISOString(), losses: lossesBetween(now, await entriesIn(draft)) });
    await carrySequenceNumbers(now, draft);
    renameDurably(draft, path);
    deleteCopy(path);
  } finally {
    removeDraft();
  }
}
