// The cluster's rows are in etcd, and two managers serve them at the same time. Each may die, and etcd may be away for a while.

import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, it } from "vitest";
import type { RingRow } from "../../src/cluster/rows.ts";
import { type Daemon, eventually } from "../support/daemon.ts";
import { hostsWithEtcd } from "../support/etcd/cluster-etcd.ts";
import type { EtcdServer } from "../support/etcd/etcd.ts";
import { Lab } from "../support/hosts.ts";
import { addressOf, placeOf } from "../support/topologies/cluster-hosts.ts";

let lab: Lab;
let etcd: EtcdServer;
let [a, b, c]: Daemon[] = [];
let store: string[];

beforeAll(async () => {
  lab = new Lab();
  const hosts = await hostsWithEtcd(lab, 3);
  [a, b, c] = hosts.daemons;
  etcd = hosts.etcd;
  store = ["--store", etcd.url, ...hosts.files];
});
afterAll(() => lab.dispose());

const managersBy = async (daemon: Daemon): Promise<string> =>
  (await daemon.json("node", "ls"))
    .map(({ Hostname, ManagerStatus }: Record<string, string>) => `${Hostname} ${ManagerStatus}`.trim())
    .join(", ");
const statusOf = (daemon: Daemon) => daemon.json("cluster", "status");
const hasNetwork = (daemon: Daemon, name: string) =>
  eventually(`${name} is known`, async () => (await daemon.json("network", "ls")).some((one: { Name: string }) => one.Name === name));
const reaches = async (daemon: Daemon, from: string, name: string): Promise<void> => {
  const { code, stdout, stderr } = await daemon.cli(["sandbox", "exec", from, "--", "ping", "-n", "-c", "1", "-w", "5", name]);
  expect(code, `${from} pings ${name}: ${stdout}${stderr}`).toBe(0);
};

it("is made with the overlays that the host has, and refuses what can't work", async () => {
  // As for static peers: only such a host has overlays before it has a cluster.
  await a!.sigterm();
  await a!.start(["--underlay-address", addressOf(0)]);
  const wrong = await a!.cli(["cluster", "init", ...store.with(-1, "/none.key")]);
  expect(wrong.stderr).toMatch(/cannot read a file for etcd .*\/none\.key/);
  expect((await statusOf(a!)).State).toBe("alone");
  await a!.must("network", "create", "-d", "overlay", "--subnet", "10.50.0.0/24", "shop");
  await a!.must("sandbox", "create", "--network", "shop", "shop0");
  await a!.must("cluster", "init", ...store);
  expect(await statusOf(a!)).toMatchObject({ State: "following", Role: "manager", Follows: "a" });
  const logs = etcd.files().filter((path) => path.endsWith(".wal"));
  const written = logs.map((path) => readFileSync(path, "latin1")).join("");
  expect(written).toContain("rows/ring/gossip");
  expect(written).not.toContain(JSON.stringify("turnedAt" satisfies keyof RingRow)); // which stands beside the gossip keys
});

it("is served by both managers at the same time", async () => {
  const [manager, worker] = await Promise.all(["manager", "worker"].map((role) => a!.must("cluster", "token", role, "-q")));
  await b!.must("cluster", "join", "--token", manager!.trim(), addressOf(0));
  await eventually("host b serves", async () => (await statusOf(b!)).Follows === "b" || b!.log.includes("this host serves the cluster"));
  await c!.must("cluster", "join", "--token", worker!.trim(), addressOf(1));
  expect(await managersBy(c!)).toBe("a Leader, b Leader, c");
  expect((await b!.cli(["cluster", "recover"])).stderr).toMatch(/all managers serve it: none has to take over/);
  // Both give addresses away at the same time, and none twice.
  await Promise.all(
    [a!, b!, c!].flatMap((daemon, host) => [1, 2, 3].map((n) => daemon.must("sandbox", "create", "--network", "shop", `s${host}${n}`))),
  );
  await Promise.all([reaches(c!, "s21", "shop0"), reaches(b!, "s11", "s22"), reaches(a!, "s01", "s12")]);
});

it("goes on when a manager dies, and has it back later", async () => {
  await a!.killWeft();
  await b!.must("network", "create", "-d", "overlay", "later");
  await hasNetwork(c!, "later");
  await c!.must("sandbox", "create", "--network", "later", "later2");
  await a!.start();
  await hasNetwork(a!, "later");
  await a!.must("sandbox", "create", "--network", "later", "later0");
  await reaches(a!, "later0", "later2");
});

it("keeps what it has while etcd is away", async () => {
  await etcd.stop();
  const warned = await eventually("the managers say so", async () => {
    const { Warnings } = await statusOf(a!);
    return Warnings.find((one: string) => one.includes("doesn't serve the cluster"));
  });
  expect(warned).toMatch(/etcd at https:.* can't be reached/);
  expect(warned).toContain(`https://${placeOf(49)}:`);
  await reaches(c!, "later2", "later0");
  const refused = a!.cli(["network", "create", "-d", "overlay", "refused"]);
  await b!.replace();
  await reaches(b!, "s11", "shop0");
  // A manager may still serve when the command comes, and then says itself what is away.
  expect((await refused).stderr).toMatch(/no manager of the cluster can be reached|etcd at .* can.t be reached/);
  etcd.copyData("data", "snapshot");
  await etcd.run();
  await eventually("all hosts follow", async () =>
    (await Promise.all([a!, b!, c!].map(statusOf))).every(({ State }) => State === "following"),
  );
  await a!.must("network", "create", "-d", "overlay", "after");
  await hasNetwork(c!, "after");
});

it("doesn't believe an older snapshot, and writes to it what it lacks when an operator says so", async () => {
  await etcd.stop();
  await etcd.run("snapshot");
  for (const manager of [a!, b!]) {
    await eventually("the managers say so", async () =>
      (await statusOf(manager)).Warnings.join().includes("restored from an older snapshot"),
    );
  }
  await hasNetwork(c!, "after");
  await b!.must("cluster", "recover");
  await eventually("host a serves again", async () => {
    const { State, Warnings } = await statusOf(a!);
    return State === "following" && !Warnings.join().includes("doesn't serve");
  });
  await c!.must("sandbox", "create", "--network", "after", "after2");
  await a!.must("sandbox", "create", "--network", "after", "after0");
  await reaches(c!, "after2", "after0");
});

it("is left by one manager, demoted from another, and ended by the last", async () => {
  await a!.must("cluster", "leave", "--force");
  await eventually("host a has gone", async () => (await managersBy(c!)) === "b Leader, c");
  expect((await b!.cli(["node", "promote", "c"])).stderr).toMatch(
    /host c will serve the cluster as soon as it has the files for etcd: .*weft\.key/,
  );
  await eventually("host c serves", () => c!.log.includes("this host serves the cluster"));
  await c!.must("node", "demote", "b");
  await eventually("host b is a worker of host c", async () => {
    const { Role, Follows } = await statusOf(b!);
    return Role === "worker" && Follows === "c";
  });
  await b!.must("cluster", "leave", "--force");
  expect((await c!.cli(["cluster", "leave"])).code).not.toBe(0);
  const ended = await c!.cli(["cluster", "leave", "--force"]);
  const onlyWarning = /^weft: warning: these sandboxes have lost the cluster's networks: after2, .*\n$/;
  expect(ended).toMatchObject({ code: 0, stderr: expect.stringMatching(onlyWarning) });
});
