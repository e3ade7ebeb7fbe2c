// A store's file of format 1 is migrated once, after a copy of it was made.
// @needs bundle
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { open } from "lmdb";
import { expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { LMDB_OPTIONS, openLmdbStore, readAhead } from "../../../src/store/lmdb.ts";
import { copyPathOf } from "../../../src/store/lmdb-copy.ts";
import { FORMAT } from "../../../src/store/migrations/index.ts";
import type { Json, Transaction } from "../../../src/store/store.ts";
import { temporaryFolder } from "../../support/folders.ts";
import { readStoreFile, writeStoreFile } from "../../support/store-files.ts";

const BEFORE = { "kubernetes/nodes/b": { name: "b" }, "docker/engine/spelling": { sinceMs: 1 }, "other/a": 1 };
const NODE = { name: "b", createdAt: "" };
const CHANGE = { puts: [{ key: "other/b", value: 2 }] };

async function oldStore(entries: Readonly<Record<string, Json>> = BEFORE): Promise<string> {
  const path = join(temporaryFolder(), "store.lmdb");
  await writeStoreFile(path, 1, entries);
  return path;
}

async function change(path: string, ...transactions: readonly Transaction[]): Promise<void> {
  const store = await openLmdbStore(path);
  for (const transaction of transactions) await store.commit(transaction);
  await store.close();
}

function copyOf(path: string): ReturnType<typeof readStoreFile> {
  const unpacked = join(temporaryFolder(), "copy.lmdb");
  writeFileSync(unpacked, gunzipSync(readFileSync(copyPathOf(path))));
  return readStoreFile(unpacked);
}

it("shows today's shapes with their old revisions, and leaves the file alone until something changes", async () => {
  const path = await oldStore();
  const store = await openLmdbStore(path);
  expect(await store.list("kubernetes/")).toEqual([{ key: "kubernetes/nodes/b", value: NODE, revision: 1 }]);
  expect(await store.get("docker/engine/spelling")).toBeNull();
  await store.close();
  expect(await readStoreFile(path)).toEqual({ format: 1, entries: BEFORE });
  expect(existsSync(copyPathOf(path))).toBe(false);
});

it("stores the migration with the first change, and keeps a private copy that later changes don't touch", async () => {
  const path = await oldStore();
  await change(path, { ...CHANGE, checks: [{ key: "kubernetes/nodes/b", revision: 1 }] });
  await change(path, { deletes: ["other/a"] });
  const { format, entries } = await readStoreFile(path);
  expect(format).toBe(FORMAT);
  expect(entries).toMatchObject({ "kubernetes/nodes/b": NODE, "other/b": 2 });
  expect(Object.keys(entries)).not.toContain("docker/engine/spelling");
  expect(await copyOf(path)).toEqual({ format: 1, entries: BEFORE });
  expect(statSync(copyPathOf(path)).mode & 0o777).toBe(0o600);
});

it("passes a damaged entry unchanged", async () => {
  const path = await oldStore();
  const db = open<string, string>({ path, ...LMDB_OPTIONS });
  db.putSync("sandbox/a", "torn");
  await db.close();
  await change(path, CHANGE);
  const store = await openLmdbStore(path);
  expect((await store.survey("")).damaged).toEqual([{ key: "sandbox/a", text: "torn" }]);
  await store.close();
});

it("migrates what the replaced daemon has written after the store was read ahead", async () => {
  const path = await oldStore();
  const ahead = await readAhead(path);
  await writeStoreFile(path, 1, { ...BEFORE, "kubernetes/nodes/c": { name: "c" } });
  const store = await openLmdbStore(path, { ahead });
  const nodes = (await store.survey("")).entries.filter(({ key }) => key.startsWith("kubernetes/"));
  expect(nodes.map(({ value }) => value)).toEqual([NODE, { name: "c", createdAt: "" }]);
  await store.close();
});

it.each([FORMAT + 1, 0, "2"])("refuses format %j, and changes nothing", async (format) => {
  const path = join(temporaryFolder(), "store.lmdb");
  await writeStoreFile(path, format, BEFORE);
  await expect(openLmdbStore(path)).rejects.toMatchObject({
    code: "UNAVAILABLE",
    message: expect.stringContaining(`format version ${JSON.stringify(format)}, but this version of Weft only reads up to ${FORMAT}`),
  });
  expect(await readStoreFile(path)).toEqual({ format, entries: BEFORE });
});

/** Kills itself before the given call of a function that changes a file or LMDB. */
const KILLED_MIGRATION = `
  import fs from "node:fs";
  import { syncBuiltinESMExports } from "node:module";
  import { LmdbFile } from "./src/store/lmdb-file.ts";
  const [path, step] = process.argv.slice(1);
  const file = new LmdbFile(path);
  let left = Number(step);
  const kill = () => left-- === 0 && process.kill(process.pid, "SIGKILL");
  for (const name of ["writeFileSync", "renameSync", "fsyncSync", "rmSync"]) {
    const real = fs[name];
    fs[name] = (...values) => (kill(), real(...values));
  }
  syncBuiltinESMExports();
  // The first read of the checks comes within the transaction, after the migration's writes.
  file.commit([{ get checks() { kill(); return []; }, puts: [{ key: "other/b", json: "2" }] }]);
  kill();
`;

it("loses nothing when it is killed at any step", async () => {
  const formats: Json[] = [];
  for (let step = 0; ; step++) {
    const path = await oldStore();
    const child = spawn(process.execPath, ["--input-type=module", "-e", KILLED_MIGRATION, path, String(step)], { cwd: ROOT });
    const [code, signal] = await once(child, "exit");
    if (code === 0) break;
    expect(signal).toBe("SIGKILL");
    formats.push((await readStoreFile(path)).format);
    await change(path, CHANGE);
    expect((await readStoreFile(path)).entries).toMatchObject({ "kubernetes/nodes/b": NODE, "other/a": 1, "other/b": 2 });
    expect(await copyOf(path)).toEqual({ format: 1, entries: BEFORE });
  }
  expect(new Set(formats)).toEqual(new Set([1, FORMAT]));
}, 60_000);

const seed = (text: string): Json => ({ vxlanPort: 4789, secret: { kind: "handshake", seed: text } });
const OWN = { key: "k", exchangeKey: "x", authorityKey: null };
const SECRETS = {
  "cluster/self": { authorities: ["old"], certificate: "worker", life: 1 },
  "secret/cluster": OWN,
  "cluster/peer/192.0.2.1": "key",
  "secret/peer/192.0.2.1": seed("pair"),
  "peer/all/192.0.2.2": {},
  "secret/peer/192.0.2.2": seed("static"),
  "peer/all/192.0.2.3": {},
};
const put = (key: string, value: Json): Transaction[] => [{ puts: [{ key, value }] }];

it.each([
  ["the cluster's CA is rotated", put("cluster/self", { authorities: ["old", "new"], certificate: "worker", life: 1 })],
  ["the host gets a certificate for another role", put("cluster/self", { authorities: ["old"], certificate: "manager", life: 1 })],
  ["the host's key is replaced", put("secret/cluster", { ...OWN, key: "other" })],
  ["the host leaves its cluster", [{ deletes: ["cluster/self", "secret/cluster"] }]],
  ["a static peer gets another key", put("secret/peer/192.0.2.2", seed("other"))],
  ["a static peer with a key is removed", [{ deletes: ["peer/all/192.0.2.2"] }]],
])("deletes the copy when %s", async (_what, transactions) => {
  const path = await oldStore(SECRETS);
  await change(path, CHANGE);
  expect(existsSync(copyPathOf(path))).toBe(true);
  await change(path, ...transactions);
  expect(existsSync(copyPathOf(path))).toBe(false);
});

it.each([
  [
    "the host starts again",
    [...put("cluster/self", { authorities: ["old"], certificate: "worker", life: 2 }), ...put("secret/cluster", OWN)],
  ],
  ["a pair of the cluster needs no keys any more", [{ deletes: ["cluster/peer/192.0.2.1"] }, { deletes: ["secret/peer/192.0.2.1"] }]],
  ["a static peer is added again with its key", put("secret/peer/192.0.2.2", seed("static"))],
  ["a static peer without a key is removed", [{ deletes: ["peer/all/192.0.2.3"] }]],
])("keeps the copy when %s", async (_what, transactions) => {
  const path = await oldStore(SECRETS);
  await change(path, ...transactions);
  expect(await copyOf(path)).toEqual({ format: 1, entries: SECRETS });
});
