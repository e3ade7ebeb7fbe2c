// Three managers at three providers run the cluster's etcd. All are behind 1:1 NATs and have the same private address.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import { askEtcd, cutPower, endEtcd, logsOf, voters, withEtcd } from "../support/etcd/managed-etcd.ts";
import { Lab } from "../support/hosts.ts";
import { CLUSTER_PORTS, Clouds, ETCD_PORTS, type Machine } from "../support/topologies/clouds.ts";

const PUBLIC = { aws: "198.51.100.7", gcp: "198.51.100.130", gcp2: "198.51.100.131", azure: "198.51.100.194", moved: "198.51.100.195" };
const MINUTE_MS = 60_000;

let lab: Lab;
let clouds: Clouds;
const machines: Machine[] = [];
let aws: Machine;
let gcp: Machine;
let gcp2: Machine;
let azure: Machine;

async function vm(site: "aws" | "gcp" | "azure", name: string, number: number, address: string): Promise<Machine> {
  const machine = await clouds.machine(site, name, number, { public: address, open: [...CLUSTER_PORTS, ...ETCD_PORTS], env: withEtcd() });
  machines.push(machine);
  return machine;
}

beforeAll(async () => {
  lab = new Lab();
  clouds = await Clouds.create(lab);
  lab.defer(() => endEtcd(machines.map(({ daemon }) => daemon)));
  aws = await vm("aws", "aws", 5, PUBLIC.aws);
  gcp = await vm("gcp", "gcp", 5, PUBLIC.gcp);
  gcp2 = await vm("gcp", "gcp2", 6, PUBLIC.gcp2);
  azure = await vm("azure", "azure", 5, PUBLIC.azure);
});
afterAll(() => lab.dispose());
beforeEach(({ onTestFailed }) => onTestFailed(() => console.log(machines.map(({ name, daemon }) => logsOf(name, daemon)).join("\n\n"))));

/** Creates a network on one manager, and waits for it on the others. */
async function changes(at: Machine, name: string, ...others: readonly Machine[]): Promise<void> {
  await at.daemon.must("network", "create", "-d", "overlay", "--opt", "encrypted", name);
  for (const { daemon } of others)
    await eventually(`${name} is known`, async () =>
      (await daemon.json("network", "ls")).some((one: { Name: string }) => one.Name === name),
    );
}

const reaches = (from: Machine, sandbox: string, target: string) =>
  eventually(
    `${sandbox} reaches ${target}`,
    async () => (await from.daemon.cli(["sandbox", "exec", sandbox, "--", "ping", "-c1", "-W1", target])).code === 0,
    MINUTE_MS,
  );

async function peerUrls({ daemon }: Machine): Promise<string[]> {
  const answer = (await askEtcd(daemon, "cluster/member/list", {})) as { members?: { peerURLs: string[] }[] } | null;
  return (answer?.members ?? [])
    .map(({ peerURLs }) =>
      peerURLs
        .map((url) => new URL(url).hostname)
        .sort()
        .join(" "),
    )
    .sort();
}

/** Debian's etcd gets a warning because of its age. */
const warningsOf = async ({ name, daemon }: Machine): Promise<string[]> =>
  (await daemon.json("cluster", "status")).Warnings.flatMap((text: string) =>
    text.startsWith("etcd has version") ? [] : `${name}: ${text}`,
  );

const isQuiet = (...all: readonly Machine[]) =>
  expect.poll(async () => (await Promise.all(all.map(warningsOf))).flat(), { timeout: MINUTE_MS }).toEqual([]);

it("gives a vote to a manager that joins and to one that is promoted, with no address specified", async () => {
  await aws.daemon.must("cluster", "init", "--store", "managed-etcd");
  await gcp.daemon.must("cluster", "join", "--token", await aws.daemon.must("cluster", "token", "manager", "-q"), PUBLIC.aws);
  const token = await aws.daemon.must("cluster", "token", "worker", "-q");
  await azure.daemon.must("cluster", "join", "--token", token, PUBLIC.aws);
  await aws.daemon.must("node", "promote", "azure");
  await eventually("three members have a vote", async () => (await voters(aws.daemon)) === 3, MINUTE_MS);
  expect(await peerUrls(aws)).toEqual([PUBLIC.gcp, PUBLIC.azure, PUBLIC.aws]);
  await gcp2.daemon.must("cluster", "join", "--token", token, PUBLIC.azure);
  await changes(azure, "shop", aws, gcp, gcp2);
  for (const { name, daemon } of machines) await daemon.must("sandbox", "create", "--network", "shop", `at-${name}`);
  for (const { name } of [aws, gcp, azure]) await reaches(gcp2, "at-gcp2", `at-${name}`);
  await isQuiet(...machines);
  for (const { daemon } of [aws, gcp])
    expect((await daemon.json("cluster", "store", "status")).Members).toMatchObject([{ Trouble: "" }, { Trouble: "" }, { Trouble: "" }]);
});

it("goes on when a provider fails", async () => {
  const site = await clouds.site("aws");
  await site.cut();
  await eventually("aws is down", async () => (await gcp.daemon.must("node", "inspect", "-f", "{{.Status.State}}", "aws")) === "down");
  await changes(gcp, "without-aws", azure, gcp2);
  await site.cut(false);
  await changes(azure, "with-aws", aws);
});

it("is whole again after a manager has started with another public address", async () => {
  await cutPower(azure.daemon);
  await (await clouds.site("azure")).renumber(azure, PUBLIC.moved);
  await azure.daemon.start();
  await expect.poll(() => peerUrls(aws), { timeout: MINUTE_MS }).toEqual([PUBLIC.gcp, PUBLIC.moved, PUBLIC.aws]);
  await reaches(aws, "at-aws", "at-azure");
  await isQuiet(...machines);
  // Its vote counts.
  await cutPower(gcp.daemon);
  await changes(aws, "without-gcp", azure);
  await gcp.daemon.start();
  await changes(azure, "with-gcp", gcp);
});

it("lets two managers of one provider use their private addresses, without hairpin NAT", async () => {
  await aws.daemon.must("node", "promote", "gcp2");
  await aws.daemon.must("node", "demote", "azure");
  await eventually("azure has no member", () => !existsSync(join(azure.daemon.stateDir, "etcd")), MINUTE_MS);
  const both = [`172.31.0.5 ${PUBLIC.gcp}`, `172.31.0.6 ${PUBLIC.gcp2}`, PUBLIC.aws];
  await expect.poll(() => peerUrls(gcp), { timeout: MINUTE_MS }).toEqual(both);
  await eventually("three members have a vote", async () => (await voters(gcp.daemon)) === 3, MINUTE_MS);
  await changes(aws, "all-three", gcp, gcp2);
  await cutPower(aws.daemon);
  await changes(gcp2, "only-gcp", gcp, azure);
});

it("restores a backup at another provider, where the remaining host finds it", { timeout: 5 * MINUTE_MS }, async () => {
  const backup = join(gcp.daemon.stateDir, "backup.json");
  await gcp.daemon.must("cluster", "store", "backup", backup);
  for (const { daemon } of [gcp, gcp2]) await cutPower(daemon);
  const fresh = await vm("gcp", "fresh", 9, "198.51.100.140");
  await fresh.daemon.must("cluster", "store", "restore", "--advertise-address", "198.51.100.140", backup);
  await expect.poll(async () => (await azure.daemon.json("cluster", "status")).Follows, { timeout: MINUTE_MS }).toBe("fresh");
  await fresh.daemon.must("sandbox", "create", "--network", "shop", "at-fresh");
  await reaches(fresh, "at-fresh", "at-azure");
  // The old managers can only be cleaned up outside the cluster. Each may wait a minute in vain for another to take over its vote.
  // The last one then has no quorum, and several of its requests time out, one after another.
  const leave = async ({ daemon }: Machine): Promise<void> => {
    await daemon.start();
    expect(await daemon.cli(["cluster", "leave", "--force"], { timeoutMs: 3 * MINUTE_MS })).toMatchObject({ code: 0 });
  };
  await Promise.all([aws, gcp, gcp2].map(leave));
});
