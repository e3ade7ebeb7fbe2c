// Hosts of a cluster that get another address or another name: the others follow, and their sandboxes stay connected.

import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { diagnosed } from "../support/status.ts";
import { addressOf, clusterHosts } from "../support/topologies/cluster-hosts.ts";

let lab: Lab;
let hosts: readonly Host[];
let [a, b, c]: Daemon[] = [];

beforeAll(async () => {
  lab = new Lab();
  const cluster = await clusterHosts(lab, 3);
  ({ hosts } = cluster);
  [a, b, c] = cluster.daemons;
  await a!.must("cluster", "init", "--advertise-address", addressOf(0));
  const token = (await a!.must("cluster", "token", "worker", "-q")).trim();
  await Promise.all([b!, c!].map((daemon) => daemon.must("cluster", "join", "--token", token, addressOf(0))));
  await a!.must("network", "create", "-d", "overlay", "--opt", "encrypted", "shop");
  for (const [n, daemon] of [a!, b!, c!].entries()) await daemon.must("sandbox", "create", "--network", "shop", `s${n}`);
});
afterAll(() => lab.dispose());

const reaches = (daemon: Daemon, from: string, name: string): Promise<string> =>
  daemon.must("sandbox", "exec", from, "--", "ping", "-n", "-c", "1", "-w", "10", "-i", "0.2", name);

const namesOn = async (daemon: Daemon): Promise<string[]> =>
  (await daemon.json("node", "ls")).map(({ Hostname }: { Hostname: string }) => Hostname).sort();

describe("the only manager", () => {
  it.each([
    ["finds one by itself", "10.79.0.1/24", "10.79.0.21/24", []],
    ["has one by its settings", "10.79.0.21/24", "10.79.0.31/24", ["--underlay-address", "10.79.0.31"]],
  ])("is found by its workers when it has another address and %s", async (_, before, after, settings) => {
    await a!.killWeft();
    await hosts[0]!.ip(`address del ${before} dev up0\naddress add ${after} dev up0`);
    await a!.start(settings);
    for (const daemon of [b!, c!]) {
      const status = () => daemon.json("cluster", "status");
      await eventually("the worker follows the manager at its new address", async () => (await status()).State === "following", 20_000);
    }
    await reaches(b!, "s1", "s0");
    await reaches(a!, "s0", "s2");
    await c!.must("sandbox", "create", "--network", "shop", `late${after.length}${settings.length}`);
  });
});

it("is found by its settings when both hosts have other addresses", async () => {
  await Promise.all([a!.killWeft(), b!.killWeft()]);
  await hosts[0]!.ip("address del 10.79.0.31/24 dev up0\naddress add 10.79.0.41/24 dev up0");
  await hosts[1]!.ip("address del 10.79.0.2/24 dev up0\naddress add 10.79.0.42/24 dev up0");
  // The third host would tell them of each other.
  await c!.killWeft();
  await a!.start(["--underlay-address", "10.79.0.41"]);
  await b!.start(["--set", 'cluster.managers=["10.79.0.41"]']);
  const status = () => b!.json("cluster", "status");
  await eventually("the worker follows the manager", async () => (await status()).State === "following", 30_000);
  await c!.start();
  await reaches(b!, "s1", "s0");
});

it("is found when both hosts have swapped their addresses", async () => {
  await Promise.all([a!, b!, c!].map((daemon) => daemon.killWeft()));
  await hosts[0]!.ip("address del 10.79.0.41/24 dev up0\naddress add 10.79.0.42/24 dev up0");
  await hosts[1]!.ip("address del 10.79.0.42/24 dev up0\naddress add 10.79.0.41/24 dev up0");
  await a!.start(["--underlay-address", "10.79.0.42"]);
  await b!.start();
  const status = () => b!.json("cluster", "status");
  await eventually("the worker follows the manager", async () => (await status()).State === "following", 30_000);
  await reaches(b!, "s1", "s0");
  await c!.start();
});

describe("a host with another name", () => {
  it("has it in the cluster too, unless another host has it", async () => {
    await b!.killWeft();
    await b!.start(["--node-name", "db"]);
    await eventually("the manager knows the new name", async () => (await namesOn(a!)).join() === "a,c,db");
    await c!.killWeft();
    await c!.start(["--node-name", "db"]);
    const status = () => c!.must("cluster", "status");
    await eventually("host c has heard the manager", async () => (await status()).includes("following"));
    expect(await status()).toMatch(/this host is named c in the cluster, because another host is named db: set another name/);
    expect(await namesOn(c!)).toEqual(["a", "c", "db"]);
    // The name is free from here on.
    await b!.killWeft();
    await b!.start(["--node-name", "b"]);
    await eventually("host c has got its name", async () => (await namesOn(a!)).join() === "a,b,db");
    expect(await diagnosed(c!, "host-duplicate")).toEqual([]);
  });
});
