// The copy of a store from before its last migration, which is the way back to the previous release (src/daemon/rollback.ts). It is
// compressed, so that it fits into the reserve of a full disk.
//
// The copy has the secrets of its time. It is deleted before one of them is replaced, because a thief could otherwise still find it there.
import { closeSync, fsyncSync, openSync, readFileSync, rmSync } from "node:fs";
import { dirname } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { gzipSync } from "node:zlib";
import { orNull } from "../base/errors.ts";
import { replaceFileSync } from "../base/replace-file.ts";
import { withReserve } from "../base/reserve.ts";
import { CLUSTER_SECRETS_KEY, CLUSTER_SELF_KEY, clusterPeerKey, PEER_PREFIX, PEER_SECRET_PREFIX, peerSecretKey } from "./keys.ts";
import { isObject, type JsonObject } from "./migrations/migration.ts";
import type { Json } from "./store.ts";

/** The file contains secrets. */
export const FILE_MODE = 0o600;
/** Traffic pauses meanwhile. */
const FASTEST = 1;

export const copyPathOf = (path: string): string => `${path}.before-upgrade.gz`;

/** Makes new names in the folder survive a power cut, where the system can. Windows can't. */
export function trySyncFolder(path: string): void {
  const folder = orNull(() => openSync(path, "r"));
  if (folder === null) return;
  orNull(() => fsyncSync(folder));
  closeSync(folder);
}

/** Copies the pages that LMDB uses, without the reserve behind them. No write may be in progress. */
export function keepCopy(path: string, usedBytes: number): void {
  const content = gzipSync(readFileSync(path).subarray(0, usedBytes), { level: FASTEST });
  withReserve(dirname(path), () => replaceFileSync(copyPathOf(path), content, { mode: FILE_MODE, flush: true }));
  trySyncFolder(dirname(path));
}

export const deleteCopy = (path: string): void => rmSync(copyPathOf(path), { force: true });

const fieldsOf = (value: Json | undefined): JsonObject => (isObject(value) ? value : {});

/** Reports whether a change replaces or removes a secret. `after` is undefined if the key is deleted. */
export function replacesSecret(stored: (key: string) => Json | undefined, key: string, after: () => Json | undefined): boolean {
  const loses = (before: JsonObject, now: JsonObject, ...fields: readonly string[]): boolean =>
    fields.some((field) => (before[field] ?? null) !== null && !isDeepStrictEqual(before[field], now[field]));
  if (key === CLUSTER_SECRETS_KEY) return loses(fieldsOf(stored(key)), fieldsOf(after()), "key", "exchangeKey", "authorityKey");
  if (key === CLUSTER_SELF_KEY) return loses(fieldsOf(stored(key)), fieldsOf(after()), "authorities", "certificate");
  // A static peer's record is deleted before its secret. The secrets of the cluster's pairs come and go with the networks that they share.
  if (key.startsWith(PEER_PREFIX)) return after() === undefined && stored(peerSecretKey(key.split("/").at(-1)!)) !== undefined;
  if (!key.startsWith(PEER_SECRET_PREFIX) || stored(clusterPeerKey(key.slice(PEER_SECRET_PREFIX.length))) !== undefined) return false;
  return after() !== undefined && loses(fieldsOf(fieldsOf(stored(key)).secret), fieldsOf(fieldsOf(after()).secret), "seed", "in", "out");
}
