// A host's store keeps nothing of the short-lived hosts with which it had keys.
import { join } from "node:path";
import { expect, it } from "vitest";
import { openLmdbStore, STORE_FILE } from "../../src/store/lmdb.ts";
import { temporaryFolder } from "../support/folders.ts";
import { type Api, host } from "../support/portable/hosts.ts";

it("forgets the keys of hosts that are closed at the same time", async () => {
  const stateDir = temporaryFolder();
  const [manager, ...workers] = await Promise.all([host({ stateDir }), host(), host()]);
  const { token, status } = await manager.cluster.init();
  await manager.network.create({ name: "lab", driver: "overlay", options: { encrypted: "" } });
  const attach = (api: Api) => api.sandbox.create({ machine: {}, attachments: [{ network: "lab" }] });
  await attach(manager);
  for (const worker of workers) {
    await worker.cluster.join({ token, managers: status!.managerAddresses });
    await attach(worker);
  }
  await expect.poll(async () => (await manager.key.list()).peers.map(({ heard }) => heard)).toEqual([true, true]);
  await Promise.all(workers.map((worker) => worker.close()));
  await expect.poll(async () => (await manager.key.associations()).associations).toEqual([]);
  await manager.close();
  const store = await openLmdbStore(join(stateDir, STORE_FILE));
  const keys = (await store.list("")).map(({ key }) => key);
  await store.close();
  expect(keys).toContainEqual(expect.stringMatching(/^sandbox\//));
  expect(keys.filter((key) => key.includes("127.77."))).toEqual([]);
});
