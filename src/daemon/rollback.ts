// `weft daemon --rollback`: puts back the copy of the store from before the last upgrade, so that the previous release can start again.
//
//   unpack the copy ─> name what would be lost, and ask ─> carry over what other hosts rely on ─> rename it to the store
//
// Two things are carried over. A peer with manual keys would drop datagrams whose sequence numbers it has seen. And hosts don't follow a
// manager whose rows are older than theirs; until the upgrade is finished, the previous release can read those rows.
//
// Only the rename changes the store, so the command can be interrupted and repeated. The caller has the lock on the state directory.

import { readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { gunzipSync } from "node:zlib";
import { forbidden, notFound, WeftError } from "../base/errors.ts";
import { shellWord } from "../base/shell-word.ts";
import { upgradeStateOf } from "../cluster/upgrade-status.ts";
import type { ConfirmRollback } from "../config/defaults.ts";
import { DOCKER_NETWORK_LABEL } from "../records/roles.ts";
import { CLUSTER_ROWS_PREFIX, DOCKER_PREFIX, ESP_HAND_PREFIX, NETWORK_PREFIX } from "../store/keys.ts";
import { askOnce, openLmdbStore, STORE_FILE } from "../store/lmdb.ts";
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

/** Returns whether the cluster's state stays as it is. Throws if the cluster refuses the previous release. */
function keepsClusterState(now: Entries): boolean {
  const rows = [...now].filter(([key]) => key.startsWith(CLUSTER_ROWS_PREFIX));
  const { isFinished, hasOtherHosts } = upgradeStateOf(rows.map(([key, value]) => ({ key: key.slice(CLUSTER_ROWS_PREFIX.length), value })));
  if (!isFinished) return true;
  if (!hasOtherHosts) return false;
  throw forbidden(
    "this host can't go back, because all hosts of its cluster are upgraded, and now refuse the previous release: keep this version, and start the daemon again",
  );
}

/** Reports whether the host is the manager that has the cluster's state in its store. */
const leadsCluster = (entries: Entries): boolean =>
  entries.has(`${CLUSTER_ROWS_PREFIX}meta/store`) && !entries.has(`${CLUSTER_ROWS_PREFIX}copy`);

/** Docker keeps its own networks, and the previous release won't know those that it has created since. */
function lostDockerNetworks(now: Entries, then: Entries): string[] {
  return [...now].flatMap(([key, record]) => {
    if (!key.startsWith(`${DOCKER_PREFIX}network/`) || then.has(key) || !isObject(record) || record.isRemoved) return [];
    const network = now.get(`${NETWORK_PREFIX}${record.network}`);
    if (!isObject(network)) return [];
    const name = String(network.composeName ?? network.name);
    const remedy = network.composeName
      ? `afterwards, run \`weft project apply --network ${shellWord(name)}\` and \`docker compose up -d\` in its project's folder`
      : "afterwards, remove it, and create it again";
    return `Docker's network ${name} stops working: ${remedy}`;
  });
}

function changedObjects(now: Entries, then: Entries, keepsCluster: boolean): string[] {
  const objectAt = (entries: Entries, key: string): JsonObject | undefined => [entries.get(key)].find(isObject);
  const lossAt = (kind: keyof typeof OBJECTS, key: string): string | [] => {
    const [current, old] = [objectAt(now, key), objectAt(then, key)];
    const { name, address, cluster, engine, labels } = current ?? old ?? {};
    if ((cluster === true && keepsCluster) || (kind === "network" && isObject(labels) && DOCKER_NETWORK_LABEL in labels && !old)) return [];
    if (engine !== undefined) return old === undefined ? `container ${name} has no network until you restart it` : [];
    const object = `${kind} ${(current ?? old)?.composeName ?? name ?? address}`;
    if (old === undefined) return `${object} is removed`;
    if (current === undefined) return `${object} comes back`;
    const changed = OBJECTS[kind].filter((field) => !isDeepStrictEqual(current[field], old[field]));
    return changed.length === 0 ? [] : `${object} gets its earlier ${changed.join(", ")}`;
  };
  const keys = [...new Set([...now.keys(), ...then.keys()])];
  return (Object.keys(OBJECTS) as (keyof typeof OBJECTS)[]).flatMap((kind) =>
    keys.flatMap((key) => (key.startsWith(`${kind}/`) ? lossAt(kind, key) : [])).sort(),
  );
}

function unpack(copy: string, draft: string): void {
  try {
    writeFileSync(draft, gunzipSync(readFileSync(copy)), { mode: FILE_MODE, flush: true });
  } catch (error) {
    throw new WeftError("DATA_LOSS", `cannot unpack ${copy} (${(error as Error).message}): free some space, or restore a backup instead`);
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
  const keepsCluster = keepsClusterState(now);
  const removeDraft = (): void => [draft, `${draft}-lock`].forEach((file) => void rmSync(file, { force: true }));
  try {
    removeDraft();
    unpack(copy, draft);
    const then = await entriesIn(draft);
    await confirm({ since: made.toISOString(), losses: [...lostDockerNetworks(now, then), ...changedObjects(now, then, keepsCluster)] });
    const prefixes = [ESP_HAND_PREFIX, ...(keepsCluster && leadsCluster(now) ? [CLUSTER_ROWS_PREFIX] : [])];
    await askOnce({ kind: "carryOver", from: path, path: draft, prefixes });
    renameDurably(draft, path);
    deleteCopy(path);
  } finally {
    removeDraft();
  }
}
