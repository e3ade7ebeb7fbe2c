// What may happen to an etcd that the managers run: it is full, its leader dies while changes run, most managers are lost, and managers leave or move.

import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { askEtcd, cutPower, endEtcd, etcdOf, voters, withSmallEtcd } from "../support/etcd/managed-etcd.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { diagnosed } from "../support/status.ts";
import { addressOf, clusterHosts } from "../support/topologies/cluster-hosts.ts";

const FULL_BYTES = 16 * 1024 * 1024;
let lab: Lab;
let hosts: readonly Host[];
let [a, b, c]: Daemon[] = [];
beforeAll(async () => {
  lab = new Lab();
  lab.defer(() => endEtcd([a, b, c]));
  const programs = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-etcd-`));
  lab.defer(() => rmSync(programs, { recursive: true }));
  const cluster = await clusterHosts(lab, 3, [], () => withSmallEtcd(programs, FULL_BYTES));
  ({ hosts } = cluster);
  [a, b, c] = cluster.daemons;
  await a!.must("cluster", "init", "--store", "managed-etcd", "--advertise-address", addressOf(0));
  const token = await a!.must("cluster", "token", "manager", "-q");
  for (const daemon of [b!, c!]) await daemon.must("cluster", "join", "--token", token, addressOf(0));
  await a!.must("network", "create", "-d", "overlay", "shop");
  await eventually("three members have a vote", async () => (await voters(a!)) === 3);
});
afterAll(() => lab.dispose());

const statusOf = (daemon: Daemon) => daemon.json("cluster", "status");
const storeOf = (daemon: Daemon) => daemon.json("cluster", "store", "status");
const hasNetwork = (daemon: Daemon, name: string) =>
  eventually(`${name} is known`, async () => (await daemon.json("network", "ls")).some((one: { Name: string }) => one.Name === name));

/** The host whose member leads. */
async function leader(): Promise<Daemon> {
  const { Members } = await storeOf(a!);
  const { Endpoint } = Members.find(({ Leader }: { Leader: boolean }) => Leader);
  return [a!, b!, c!][[0, 1, 2].findIndex((index) => Endpoint.includes(`//${addressOf(index)}:`))]!;
}

it("names the port that is closed for a manager that can't join", async () => {
  await a!.must("node", "demote", "c");
  await eventually("one member has a vote", async () => Math.max(await voters(a!), await voters(b!)) === 1);
  const host = hosts[2]!;
  const chain = "add chain inet wall out { type filter hook output priority 0; }";
  const wall = `add table inet wall\n${chain}\nadd rule inet wall out oifname != lo tcp dport 7947 drop\n`;
  await host.must(["nft", "-f", "-"], { input: wall });
  await a!.must("node", "promote", "c");
  const warned = async () => /can't reach the other members: allow TCP to 10\.79/.test((await statusOf(c!)).Warnings.join());
  await eventually("host c says why", warned).finally(() => host.must(["nft", "delete", "table", "inet", "wall"]));
  await eventually("three members have a vote", async () => (await voters(a!)) === 3);
});

it("makes room by itself when it is full", async () => {
  const value = Buffer.alloc(1_000_000, "x").toString("base64");
  const refusal = async (): Promise<string> => JSON.stringify(await askEtcd(a!, "kv/put", { key: "anVuaw==", value }));
  let answer = await refusal();
  for (let puts = 1; puts < 100 && !/space exceeded/.test(answer); puts++) answer = await refusal();
  expect(answer).toMatch(/database space exceeded/);
  const { code, stderr } = await a!.cli(["network", "create", "-d", "overlay", "refused-or-not"]);
  if (code !== 0) expect(stderr).toMatch(/it is full: the managers free some space within seconds, so try again/);
  await eventually("changes are taken again", async () => (await b!.cli(["network", "create", "-d", "overlay", "roomy"])).code === 0);
  for (const { DbSize } of (await storeOf(a!)).Members) expect(Number(DbSize)).toBeLessThan(FULL_BYTES / 4);
  await eventually("no host calls it full", async () => (await diagnosed(a!, "etcd-full")).length === 0);
});

it("loses no change when the leader dies", async () => {
  const lost = await leader();
  const [one, other] = [a!, b!, c!].filter((daemon) => daemon !== lost);
  const names = Array.from({ length: 12 }, (_, at) => `n${at}`);
  for (const name of names) {
    if (name === "n3") await cutPower(lost);
    await (name.endsWith("1") ? other! : one!).must("sandbox", "create", "--network", "shop", name);
  }
  await lost.start();
  const [{ Containers }] = await other!.json("network", "inspect", "shop");
  const own = Object.values(Containers as Record<string, { IPv4Address: string }>).map(({ IPv4Address }) => IPv4Address);
  const [{ Containers: others }] = await one!.json("network", "inspect", "shop");
  const all = [...own, ...Object.values(others as Record<string, { IPv4Address: string }>).map(({ IPv4Address }) => IPv4Address)];
  expect([all.length, new Set(all).size]).toEqual([names.length, names.length]);
  await eventually("its etcd is back", async () => (await voters(lost)) === 3);
});

/** The daemon is killed and leaves its etcd behind, which has the former address. */
async function move(daemon: Daemon, from: string, to: string): Promise<void> {
  await daemon.killWeft();
  await hosts[[a, b, c].indexOf(daemon)]!.ip(`address del ${from}/24 dev up0\naddress add ${to}/24 dev up0`);
  await daemon.start(["--underlay-address", to]);
}

it("follows a manager to another address", async () => {
  await move(c!, addressOf(2), "10.79.0.23");
  const isThere = ({ Endpoint, Trouble }: Record<string, string>): boolean => Endpoint === "https://10.79.0.23:7948" && Trouble === "";
  await eventually("host a reaches its member there", async () => (await storeOf(a!)).Members.some(isThere));
  await cutPower(b!);
  await a!.must("network", "create", "-d", "overlay", "moved");
  await hasNetwork(c!, "moved");
  await b!.start();
});

it("names the managers that are missing, and goes on with the copy of one", async () => {
  await Promise.all([b!, c!].map(cutPower));
  await eventually("host a knows that they are down", async () => {
    const { stderr } = await a!.cli(["network", "create", "-d", "overlay", "refused"]);
    return /etcd needs 2 of the 3 voting managers.*, and these are down: b \(since 2.*\), c \(since 2.*\)\. .*weft cluster recover/.test(
      stderr,
    );
  });
  expect((await statusOf(a!)).Warnings.join()).toMatch(/these are down: b/);
  const recovered = await a!.cli(["cluster", "recover"]);
  expect(recovered.stderr).toMatch(/weft cluster store move managed-etcd/);
  expect(recovered.code).toBe(0);
  await a!.must("network", "create", "-d", "overlay", "recovered");
  await Promise.all([b!.start(), c!.start()]);
  for (const daemon of [b!, c!]) {
    await hasNetwork(daemon, "recovered");
    await eventually("it has no data of etcd", () => !existsSync(join(daemon.stateDir, "etcd")));
    expect(await statusOf(daemon)).toMatchObject({ State: "following", Role: "manager", Follows: "a" });
  }
  await a!.must("cluster", "store", "move", "managed-etcd");
  await eventually("three members have a vote again", async () => (await voters(a!)) === 3);
  await b!.must("network", "create", "-d", "overlay", "again");
});

it("hands its only member over when that manager leaves", async () => {
  await b!.must("node", "demote", "c");
  await eventually("one member has a vote", async () => Math.max(await voters(a!), await voters(b!)) === 1);
  const [holder, other] = (await voters(a!)) === 1 ? [a!, b!] : [b!, a!];
  await move(holder, addressOf([a, b].indexOf(holder)), "10.79.0.24");
  const movedMs = performance.now();
  // A request that has timed out may still be written, so each has its own name.
  let requests = 0;
  await eventually("the other manager finds it", async () => {
    return (await other.cli(["network", "create", "-d", "overlay", `alone-${++requests}`])).code === 0;
  });
  // The connection to its former address breaks after 15 s.
  expect(performance.now() - movedMs).toBeLessThan(14_000);
  await holder.must("cluster", "leave", "--force");
  expect([etcdOf(holder), existsSync(join(holder.stateDir, "etcd"))]).toEqual([undefined, false]);
  await other.must("network", "create", "-d", "overlay", "left");
  await hasNetwork(c!, "left");
  await c!.must("cluster", "leave", "--force");
  await other.must("cluster", "leave", "--force");
  expect([etcdOf(other), existsSync(join(other.stateDir, "etcd"))]).toEqual([undefined, false]);
});
