// Damaged, empty and missing stores, while the host still has the objects that were in them.
import { existsSync, renameSync } from "node:fs";
import { join } from "node:path";
import { open } from "lmdb";
import { afterAll, beforeAll, expect, test } from "vitest";
import { LMDB_OPTIONS } from "../../src/store/lmdb.ts";
import { encode } from "../../src/store/lmdb-record.ts";
import { Daemon, WEFT } from "../support/daemon.ts";
import { type Host, Lab, namespaceMounts } from "../support/hosts.ts";

const lab = new Lab();
let daemon: Daemon;
let box: Host;
let store: string;

beforeAll(async () => {
  daemon = await Daemon.start(lab, await lab.host("h"));
  store = join(daemon.stateDir, "store.lmdb");
  await daemon.must("network", "create", "--subnet", "10.88.0.0/24", "whole");
  await daemon.must("network", "create", "--subnet", "10.89.0.0/24", "torn");
  for (const network of ["whole", "torn"]) await daemon.must("sandbox", "create", "--network", network, `on-${network}`);
  box = await daemon.enter("on-whole");
});
afterAll(() => lab.dispose());

test("one damaged record keeps nothing else from being served", async () => {
  const { Id: id } = (await daemon.json("network", "inspect", "torn"))[0];
  await daemon.killWeft();
  const db = open<string, string>({ path: store, ...LMDB_OPTIONS });
  const text = db.get(`network/${id}`)!;
  const record = JSON.parse(text.slice(text.indexOf("{"))) as object;
  db.putSync(`network/${id}`, encode(1, JSON.stringify({ ...record, driverState: {} })));
  await db.close();
  await daemon.start();
  expect(await box.reaches("10.88.0.1")).toBe(true);
  expect(await daemon.must("status")).toMatch(/network torn was left out, because its stored record is damaged \(interfaceName: /);
  expect((await daemon.cli(["network", "create", "--subnet", "10.89.0.0/24", "new"])).stderr).toContain("torn");
  await daemon.must("network", "rm", "torn");
  expect(await daemon.must("status")).not.toContain("torn");
  await daemon.must("network", "create", "--subnet", "10.89.0.0/24", "torn");
  await daemon.must("network", "connect", "torn", "on-torn");
  expect(await (await daemon.enter("on-torn")).reaches("10.89.0.1")).toBe(true);
});

test("an emptied store is damage, and takes nothing along", async () => {
  expect(await daemon.sigterm()).toBe(0);
  const mounts = namespaceMounts(daemon.stateDir);
  renameSync(store, `${store}.whole`);
  expect(existsSync(store)).toBe(false);
  await daemon.host.must(["touch", store]);
  const { code, stderr } = await daemon.host.execute(daemon.argv());
  expect([code, stderr]).toEqual([
    1,
    expect.stringMatching(/store\.lmdb is corrupt: it is empty; restore it from a backup, or move it away/),
  ]);
  expect(namespaceMounts(daemon.stateDir)).toEqual(mounts);
  renameSync(`${store}.whole`, store);
  await daemon.start();
  expect(await box.reaches("10.88.0.1")).toBe(true);
});

test("a store that was moved away is a beginning: subnets and interfaces of before are free", async () => {
  const ours = async () => (await daemon.host.links()).map(({ ifname }) => ifname).filter((name) => /^(br-|weft)/.test(name));
  expect(await ours()).toHaveLength(2);
  expect(await daemon.sigterm()).toBe(0);
  renameSync(store, `${store}.away`);
  await daemon.start();
  expect(await ours()).toEqual([]);
  expect(namespaceMounts(join(daemon.stateDir, "netns"))).toEqual([]);
  await daemon.must("network", "create", "--subnet", "10.88.0.0/24", "whole");
  expect(await daemon.sigterm()).toBe(0);
  const purge = [WEFT, "daemon", "--purge", "-y", "--state-dir", daemon.stateDir, "--socket", daemon.socket];
  await daemon.host.must(purge);
  expect(await ours()).toEqual([]);
  await daemon.start();
});
