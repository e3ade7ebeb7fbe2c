// The managers run the etcd that has the cluster's rows. Three of them have a vote each, so any one may die with its etcd.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { cutPower, endEtcd, voters, withEtcd } from "../support/etcd/managed-etcd.ts";
import { Lab } from "../support/hosts.ts";
import { addressOf, clusterHosts, init } from "../support/topologies/cluster-hosts.ts";

let lab: Lab;
let [a, b, c]: Daemon[] = [];
beforeAll(async () => {
  lab = new Lab();
  lab.defer(() => endEtcd([a, b, c]));
  const { daemons } = await clusterHosts(lab, 3, [], withEtcd);
  [a, b, c] = daemons;
});
afterAll(() => lab.dispose());

const hasNetwork = (daemon: Daemon, name: string) =>
  eventually(`${name} is known`, async () => (await daemon.json("network", "ls")).some((one: { Name: string }) => one.Name === name));

it("begins with one member, and gets three by two promotions", async () => {
  await init(a!, "--store", "managed-etcd");
  expect(await a!.json("cluster", "status")).toMatchObject({ State: "following", Role: "manager", Follows: "a" });
  const token = await a!.must("cluster", "token", "worker", "-q");
  await Promise.all([b!, c!].map((daemon) => daemon.must("cluster", "join", "--token", token, addressOf(0))));
  await a!.must("node", "promote", "b", "c");
  await eventually("three members have a vote", async () => (await voters(a!)) === 3);
});

it("goes on when a manager dies with its etcd, and has both back", async () => {
  await cutPower(a!);
  await b!.must("network", "create", "-d", "overlay", "later");
  await hasNetwork(c!, "later");
  await a!.start();
  await hasNetwork(a!, "later");
});

it("removes the member of a host that isn't a manager any longer", async () => {
  await a!.must("node", "demote", "c");
  await eventually("host c has no data of etcd", () => !existsSync(join(c!.stateDir, "etcd")));
  await b!.must("network", "create", "-d", "overlay", "last");
  await hasNetwork(c!, "last");
});
