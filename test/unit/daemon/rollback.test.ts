// `weft daemon --rollback` on stores' files. test/e2e/way-back.test.ts starts the previous release on its result.
// @needs bundle
import { readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { checkFormat, requireState, rollBack } from "../../../src/daemon/rollback.ts";
import { openLmdbStore, STORE_FILE } from "../../../src/store/lmdb.ts";
import { copyPathOf } from "../../../src/store/lmdb-copy.ts";
import type { Json } from "../../../src/store/store.ts";
import { temporaryFolder } from "../../support/folders.ts";
import { readStoreFile, writeStoreFile } from "../../support/store-files.ts";

type Values = Readonly<Record<string, Json>>;

const BEFORE: Values = {
  "network/1": { name: "kept", options: {} },
  "network/2": { name: "removed" },
  "service/3": { name: "web", domains: [] },
  "sandbox/4": { name: "shop-db-1", engine: "docker" },
  "esp/hand/a": 100,
};

/** Returns the path of a store of format 1 that today's version has changed. */
async function upgraded(values: Values, deletes: readonly string[] = []): Promise<{ folder: string; path: string }> {
  const folder = temporaryFolder();
  const path = join(folder, STORE_FILE);
  await writeStoreFile(path, 1, BEFORE);
  const store = await openLmdbStore(path);
  await store.commit({ puts: Object.entries(values).map(([key, value]) => ({ key, value })), deletes });
  await store.close();
  return { folder, path };
}

async function lossesOf(folder: string): Promise<readonly string[]> {
  const named: string[] = [];
  await rollBack(folder, async ({ losses }) => void named.push(...losses));
  return named;
}

it("restores the earlier format, except for how far manual keys were used, and can't be repeated", async () => {
  const { folder, path } = await upgraded({ "esp/hand/a": 200, "esp/hand/b": 7 });
  expect(await lossesOf(folder)).toEqual([]);
  expect(await readStoreFile(path)).toEqual({ format: 1, entries: { ...BEFORE, "esp/hand/a": 200, "esp/hand/b": 7 } });
  expect(readdirSync(folder).sort()).toEqual([STORE_FILE, `${STORE_FILE}-lock`]);
  await expect(lossesOf(folder)).rejects.toMatchObject({ code: "NOT_FOUND", message: expect.stringContaining(copyPathOf(path)) });
});

it("names what has changed since the upgrade", async () => {
  const changes = {
    "network/5": { name: "lab" },
    "service/3": { name: "web", domains: [], passwords: { anna: "hash" } },
    "sandbox/6": { name: "shop-db-1", engine: "docker" },
    "peer/all/192.0.2.2": { address: "192.0.2.2" },
  };
  expect(await lossesOf((await upgraded(changes, ["network/2", "sandbox/4"])).folder)).toEqual([
    "network lab is removed",
    "network removed comes back",
    "service web becomes OPEN: it loses its passwords",
    "peer 192.0.2.2 is removed",
    "container shop-db-1 has no network until you restart it",
  ]);
});

it("names Docker's new networks as Compose does, with the command that repairs them", async () => {
  const changes = {
    "network/5": { name: "docker-9e9e5fc7122a", project: "blog", composeName: "blog_default", labels: { "com.docker.network.id": "9e9e" } },
    "docker/network/9e9e": { network: "5" },
    "sandbox/6": { name: "blog-web-1", engine: "docker", labels: { "com.docker.compose.project": "blog" } },
    "sandbox/7": { name: "door-a", labels: { "weft.door": "" } },
    "service/8": { name: "blog-web", project: "blog", composeName: "web", auth: { service: "login" } },
    "service/9": { name: "blog-db", project: "blog", composeName: "db" },
  };
  expect(await lossesOf((await upgraded(changes)).folder)).toEqual([
    "service blog/web becomes OPEN: it loses its auth",
    expect.stringMatching(/^Docker's network blog_default stops working: .*`weft project apply --network blog_default`/),
  ]);
});

const IN_CLUSTER = { "network/5": { name: "wide", cluster: true }, "cluster/rows/meta/store": { id: "a" }, "cluster/rows/network/5": 1 };

it("keeps the cluster's rows on the manager that has them, with their revisions", async () => {
  const { folder, path } = await upgraded(IN_CLUSTER);
  expect(await lossesOf(folder)).toEqual([]);
  const store = await openLmdbStore(path);
  const revision = Object.keys(BEFORE).length + 1;
  expect(await store.get("cluster/rows/network/5")).toMatchObject({ value: 1, revision });
  expect(await store.commit({ puts: [{ key: "a", value: 1 }] })).toEqual({ committed: true, revision: revision + 1 });
  await store.close();
});

it("says that a host leaves the cluster that it has joined since, and keeps none of its rows", async () => {
  const { folder, path } = await upgraded({ ...IN_CLUSTER, "cluster/self": { id: "1", name: "c" } });
  expect(await lossesOf(folder)).toEqual([
    expect.stringMatching(/^this host leaves .*`weft node rm --force c`/),
    "network wide is removed",
  ]);
  expect((await readStoreFile(path)).entries).toEqual(BEFORE);
});

it("leaves it to the manager to send other hosts the cluster's rows again", async () => {
  const { folder, path } = await upgraded({ ...IN_CLUSTER, "cluster/rows/copy": {} });
  expect(await lossesOf(folder)).toEqual([]);
  expect((await readStoreFile(path)).entries).toEqual(BEFORE);
});

const FINISHED = { "cluster/rows/meta/needs": { "protocol-2": "" }, "cluster/rows/node/a": {} };

it("lets the only host of a cluster go back", async () => {
  const { folder, path } = await upgraded({ ...IN_CLUSTER, ...FINISHED });
  expect(await lossesOf(folder)).toEqual(["network wide is removed"]);
  expect(await readStoreFile(path)).toEqual({ format: 1, entries: BEFORE });
});

it.each([
  ["the user cancels", {}, "cancelled"],
  ["all hosts of the cluster are upgraded", { ...FINISHED, "cluster/rows/node/b": {} }, "all hosts of its cluster are upgraded"],
  ["the copy is damaged", {}, "cannot unpack"],
])("changes nothing if %s", async (_why, values, message) => {
  const { folder, path } = await upgraded(values);
  if (message === "cannot unpack") writeFileSync(copyPathOf(path), "torn");
  const [stored, files] = [await readStoreFile(path), readdirSync(folder)];
  await expect(rollBack(folder, () => Promise.reject(new Error("cancelled")))).rejects.toThrow(message);
  expect([await readStoreFile(path), readdirSync(folder)]).toEqual([stored, files]);
});

it.each([
  ["can go back", {}, "  weft daemon --rollback"],
  ["can't", { ...FINISHED, "cluster/rows/node/b": {} }, "all hosts of its cluster are upgraded"],
])("refuses a package that can't read the store of a host that %s", async (_what, values, advice) => {
  const { folder } = await upgraded(values);
  const lines: string[] = [];
  expect(await checkFormat(folder, 1000, (line) => lines.push(line))).toBe(0);
  expect(await checkFormat(temporaryFolder(), 1, (line) => lines.push(line))).toBe(0);
  expect(lines).toEqual([]);
  expect(await checkFormat(folder, 1, (line) => lines.push(line))).toBe(75);
  expect(lines.join("\n")).toContain(advice);
});

it("refuses a folder without a state, but restores the copy of a store that was moved away", async () => {
  expect(() => requireState(temporaryFolder())).toThrow("name its directory with --state-dir");
  const { folder, path } = await upgraded({ a: 1 });
  rmSync(path);
  requireState(folder);
  await lossesOf(folder);
  expect(await readStoreFile(path)).toEqual({ format: 1, entries: BEFORE });
});
