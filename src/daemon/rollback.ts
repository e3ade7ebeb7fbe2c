// `weft daemon --rollback`: puts back the copy of the store from before the last upgrade, so that the previous release can start again.
//
//   unpack the copy ─> name what would be lost, and ask ─> carry over what other hosts rely on ─> rename it to the store
//
// The sequence numbers of manual keys don't go back, because the peer would drop the packets as replays. Nor do the leader's rows, because
// hosts don't follow a manager with older rows than their own. The previous release can read those rows until the upgrade is finished.
//
// Only the rename changes the store, so the command can be interrupted and repeated. The caller has the lock on the state directory.
import { existsSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { forbidden, notFound, WeftError } from "../base/errors.ts";
import { upgradeStateOf } from "../cluster/upgrade-status.ts";
import type { ConfirmRollback } from "../config/defaults.ts";
import { CLUSTER_ROWS_PREFIX, ESP_HAND_PREFIX } from "../store/keys.ts";
import { askOnce, openLmdbStore, readAhead, STORE_FILE } from "../store/lmdb.ts";
import { copyPathOf, deleteCopy, FILE_MODE, trySyncFolder } from "../store/lmdb-copy.ts";
import type { Entries } from "../store/migrations/migration.ts";
import { hasSameMembership, lossesOf } from "./rollback-losses.ts";

/** EX_TEMPFAIL of sysexits(3). bin/check-downgrade only stops apt for this code. */
const EXIT_UNREADABLE = 75;

async function entriesIn(path: string): Promise<Entries> {
  const store = await openLmdbStore(path);
  try {
    return new Map((await store.survey("")).entries.map(({ key, value }) => [key, value]));
  } finally {
    await store.close();
  }
}

function upgradeStateIn(entries: Entries): ReturnType<typeof upgradeStateOf> {
  const rows = [...entries].filter(([key]) => key.startsWith(CLUSTER_ROWS_PREFIX));
  return upgradeStateOf(rows.map(([key, value]) => ({ key: key.slice(CLUSTER_ROWS_PREFIX.length), value })));
}

/** Reports whether the host is the manager that has the cluster's state in its store. */
const leadsCluster = (entries: Entries): boolean =>
  entries.has(`${CLUSTER_ROWS_PREFIX}meta/store`) && !entries.has(`${CLUSTER_ROWS_PREFIX}copy`);

/** Returns why the host with this store can't go back, and null if it can. */
function obstacle(path: string, now: Entries): WeftError | null {
  const { isFinished, hasOtherHosts } = upgradeStateIn(now);
  if (isFinished && hasOtherHosts)
    return forbidden(
      "this host can't go back, because all hosts of its cluster are upgraded, and they refuse the previous release: keep this version",
    );
  if (existsSync(copyPathOf(path))) return null;
  return notFound(
    `there is no copy ${copyPathOf(path)}: Weft makes it when an upgrade changes the store, and deletes it when secrets are replaced. Unless this host has gone back already, restore a backup from before the upgrade`,
  );
}

function unpack(copy: string, draft: string): void {
  try {
    writeFileSync(draft, gunzipSync(readFileSync(copy)), { mode: FILE_MODE, flush: true });
  } catch (error) {
    throw new WeftError("DATA_LOSS", `cannot unpack ${copy} (${(error as Error).message}): free some space, or restore a backup instead`);
  }
}

/** Call this before taking the lock, which would create files in a mistyped folder. The store itself may have been moved away. */
export function requireState(stateDir: string): void {
  const path = join(stateDir, STORE_FILE);
  if (existsSync(path) || existsSync(copyPathOf(path))) return;
  throw notFound(`found no state of Weft in ${stateDir}: run this as the daemon's user, and name its directory with --state-dir`);
}

/** Changes nothing if `confirm` throws. */
export async function rollBack(stateDir: string, confirm: ConfirmRollback): Promise<void> {
  const path = join(stateDir, STORE_FILE);
  const copy = copyPathOf(path);
  const draft = `${path}.rollback`;
  const now: Entries = existsSync(path) ? await entriesIn(path) : new Map();
  const refusal = obstacle(path, now);
  if (refusal !== null) throw refusal;
  const removeDraft = (): void => {
    for (const file of [draft, `${draft}-lock`]) rmSync(file, { force: true });
  };
  try {
    removeDraft();
    unpack(copy, draft);
    const then = await entriesIn(draft);
    const keepsCluster = !upgradeStateIn(now).isFinished && hasSameMembership({ now, then });
    await confirm({ since: statSync(copy).mtime.toISOString(), losses: lossesOf({ now, then, keepsCluster }) });
    const prefixes = [ESP_HAND_PREFIX, ...(keepsCluster && leadsCluster(now) ? [CLUSTER_ROWS_PREFIX] : [])];
    if (existsSync(path)) await askOnce({ kind: "carryOver", from: path, path: draft, prefixes });
    renameSync(draft, path);
    trySyncFolder(stateDir);
    deleteCopy(path);
  } finally {
    removeDraft();
  }
}

/** Returns the exit code, which isn't 0 if a package that reads stores up to this format couldn't start. A daemon may be running. */
export async function checkFormat(stateDir: string, readable: number, say: (line: string) => void): Promise<number> {
  const path = join(stateDir, STORE_FILE);
  const format = existsSync(path) ? await askOnce({ kind: "storedFormat", path }) : undefined;
  if (format === undefined || format <= readable) return 0;
  say(`weft: that version can't start here, because it reads stores up to format ${readable}, and ${path} has format ${format}.`);
  const ahead = await readAhead(path);
  await ahead?.thread.end();
  const refusal = obstacle(path, new Map(ahead?.survey.entries.map(({ key, value }) => [key, value])));
  if (refusal !== null) {
    say(`weft: ${refusal.message}`);
    return EXIT_UNREADABLE;
  }
  say("To go back, first restore the store from before the upgrade:");
  say("  systemctl stop weft.service weft.socket weft-docker.socket");
  say("  weft daemon --rollback");
  say("Then repeat the installation, and run `systemctl start weft`.");
  return EXIT_UNREADABLE;
}
