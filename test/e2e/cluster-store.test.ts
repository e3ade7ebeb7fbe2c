// The cluster state moves from a manager's file to an etcd and back, while sandboxes come and go. It comes back from a backup as well.
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { type EtcdHosts, hostsWithEtcd } from "../support/etcd/cluster-etcd.ts";
import type { EtcdServer } from "../support/etcd/etcd.ts";
import { Lab } from "../support/hosts.ts";
import { addressOf, init } from "../support/topologies/cluster-hosts.ts";

let lab: Lab;
let etcd: EtcdServer;
let [a, b, c]: Daemon[] = [];
let toEtcd: string[];
let folder: string;
let hosts: EtcdHosts;
let created: string[];

beforeAll(async () => {
  lab = new Lab();
  folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-backup-`));
  lab.defer(() => rmSync(folder, { recursive: true }));
  hosts = await hostsWithEtcd(lab, 3);
  [a, b, c] = hosts.daemons;
  etcd = hosts.etcd;
  toEtcd = [etcd.url, ...hosts.files];
  await init(a!);
  const [manager, worker] = await Promise.all(["manager", "worker"].map((role) => a!.must("cluster", "token", role, "-q")));
  await b!.must("cluster", "join", "--token", manager!.trim(), addressOf(0));
  await c!.must("cluster", "join", "--token", worker!.trim(), addressOf(0));
  await a!.must("network", "create", "-d", "overlay", "--subnet", "10.60.0.0/24", "shop");
  await a!.must("sandbox", "create", "--network", "shop", "shop0");
});
afterAll(() => lab.dispose());

const storeOf = (daemon: Daemon) => daemon.json("cluster", "store", "status");
const reaches = async (daemon: Daemon, from: string, name: string): Promise<void> => {
  const { code, stdout, stderr } = await daemon.cli(["sandbox", "exec", from, "--", "ping", "-n", "-c", "1", "-w", "5", name]);
  expect(code, `${from} pings ${name}: ${stdout}${stderr}`).toBe(0);
};

/** Creates sandboxes on a host until `work` has ended, and returns their names. None of the commands may fail. */
async function during(daemon: Daemon, prefix: string, work: () => Promise<unknown>): Promise<string[]> {
  let isOver = false;
  const names: string[] = [];
  const creating = (async () => {
    while (!isOver) {
      const name = `${prefix}${names.length}`;
      await daemon.must("sandbox", "create", "--network", "shop", name);
      names.push(name);
    }
  })();
  const working = work().finally(() => {
    isOver = true;
  });
  await Promise.all([working, creating]);
  return names;
}

/** `count`: of the sandboxes on the network. */
async function haveOwnAddresses(count: number): Promise<void> {
  const inspected = await Promise.all([a!, b!, c!].map((daemon) => daemon.json("network", "inspect", "shop")));
  const addresses = inspected.flatMap(([{ Containers }]) =>
    Object.values(Containers as Record<string, { IPv4Address: string }>).map(({ IPv4Address }) => IPv4Address),
  );
  expect([addresses.length, new Set(addresses).size]).toEqual([count, count]);
}

it("moves to etcd while sandboxes are created, and all managers serve it", async () => {
  expect(await storeOf(c!)).toMatchObject({ Kind: "file", Node: "a", Serves: false });
  expect((await b!.cli(["cluster", "store", "move", ...toEtcd])).stderr).toMatch(/run the command on a/);
  created = await during(c!, "up", () => a!.must("cluster", "store", "move", ...toEtcd));
  expect(created.length).toBeGreaterThan(0);
  await eventually("both managers serve", async () => (await Promise.all([a!, b!].map(storeOf))).every(({ Serves }) => Serves));
  const { Kind, Members } = await storeOf(b!);
  expect([Kind, Members]).toEqual(["etcd", [expect.objectContaining({ Endpoint: etcd.url, Leader: true, Trouble: "" })]]);
  await a!.killWeft();
  await b!.must("network", "create", "-d", "overlay", "later");
  await a!.start();
  await reaches(c!, created.at(-1)!, "shop0");
  await haveOwnAddresses(created.length + 1);
});

it("moves into the file of another manager, which serves alone then", async () => {
  expect((await b!.cli(["cluster", "store", "move", ...toEtcd])).stderr).toMatch(/is already in etcd at .*/);
  const later = await during(c!, "down", () => b!.must("cluster", "store", "move", "file"));
  await eventually("host a stands by", async () => {
    const { Kind, Node, Serves } = await storeOf(a!);
    return Kind === "file" && Node === "b" && !Serves;
  });
  await c!.must("sandbox", "create", "--network", "later", "later2");
  await reaches(a!, "shop0", later.at(-1)!);
  await haveOwnAddresses(created.length + later.length + 1);
  // Nothing but the mark of the move remains in etcd.
  expect((await b!.cli(["cluster", "store", "move", "file"])).stderr).toMatch(/is already in a file, on b/);
});

it("is backed up, and brings back what was removed", async () => {
  const path = join(folder, "weft.json");
  await b!.must("cluster", "store", "backup", path);
  expect(statSync(path).mode & 0o777).toBe(0o600);
  await c!.must("sandbox", "rm", "-f", "later2");
  await b!.must("network", "rm", "later");
  expect(await b!.must("cluster", "store", "restore", path)).toBe("Restored networks: later");
  expect(await b!.must("cluster", "store", "restore", path)).toBe("Nothing to restore: the cluster has everything that is in the backup.");
  await eventually("host c knows it", async () => (await c!.json("network", "ls")).some(({ Name }: { Name: string }) => Name === "later"));
  await c!.must("sandbox", "create", "--network", "later", "again2");
  const cut = join(folder, "cut.json");
  writeFileSync(cut, readFileSync(path).subarray(0, 1000));
  expect((await b!.cli(["cluster", "store", "restore", cut])).stderr).toMatch(/isn't a complete backup of a cluster/);
  expect((await c!.cli(["cluster", "store", "backup", cut])).stderr).toMatch(/run the command on a manager/);
});

it("makes the cluster again on a new host when all managers are lost", async () => {
  const path = join(folder, "whole.json");
  await b!.must("cluster", "store", "backup", path);
  const address = "10.79.0.60";
  const host = await lab.host("fresh");
  await lab.wire([host, "up0", `${address}/24`], [hosts.link, "port8"]);
  await hosts.link.ip("link set port8 master br0");
  const fresh = await Daemon.start(lab, host, { nodeName: "fresh" });
  const restore = ["cluster", "store", "restore", "--advertise-address", address, path];
  expect((await fresh.cli(restore)).stderr).toMatch(/a manager of this cluster answers at 10\.79\.0\.\d:7946/);
  await Promise.all([a!.killWeft(), b!.killWeft()]);
  expect(await fresh.must(...restore)).toMatch(/^Restored networks: .*shop/);
  await eventually("host c follows it", async () => (await c!.json("cluster", "status")).Follows === "fresh");
  await fresh.must("sandbox", "create", "--network", "shop", "new0");
  await reaches(c!, created[0]!, "new0");
  await fresh.must("node", "rm", "--force", "a", "b");
});
