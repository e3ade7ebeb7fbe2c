// Embedded hosts with temporary state leave their cluster when they are closed. test/sim/short-lived.test.ts has those that crash.
import { once } from "node:events";
import { expect, it } from "vitest";
import { temporaryFolder } from "../support/folders.ts";
import { type Api, cluster, host, machine, warningsOf } from "../support/portable/hosts.ts";

const namesOn = async (api: Api): Promise<string[]> => (await api.cluster.listNodes()).nodes.map(({ name }) => name);

/** The cluster's rows, from a backup. */
async function rowsOf(manager: Api): Promise<string> {
  return Buffer.from((await manager.cluster.backupStore()).document).toString();
}

it("leaves nothing behind when it is closed, while a host with a state directory stays", async () => {
  const [a, b] = await cluster("a", "b");
  const kept = await host({ name: "kept", stateDir: temporaryFolder() });
  const { token, managerAddresses } = await a.cluster.createToken();
  await kept.cluster.join({ token, managers: managerAddresses });
  await a.network.create({ name: "lab", driver: "overlay", options: { encrypted: "" } });
  await a.service.create({ name: "web", networks: [{ network: "lab" }] });
  const client = await machine(a, "client", "lab");
  const { address } = await machine(b, "member", "lab", { service: "web" });
  expect(await client.ping(address)).not.toBeNull();
  const { id } = (await b.cluster.inspectNode({ node: "self" })).node!;
  expect(await rowsOf(a)).toContain(id);

  await Promise.all([b.close(), kept.close()]);
  expect(await namesOn(a)).toEqual(["a", "kept"]);
  expect(await rowsOf(a)).not.toContain(id);
  expect((await a.service.inspect({ service: "web" })).service!.members).toEqual([]);
  await expect.poll(() => client.resolve("member")).toEqual([]);
  await expect.poll(async () => (await a.key.associations()).associations).toEqual([]);
  expect(await warningsOf(a)).toEqual([]);
  await a.sandbox.create({ machine: {}, attachments: [{ network: "lab", ipv4: address }] });
});

it("hands over to another manager, and closes together with all others", async () => {
  const [a, b, c, d] = await cluster("a", "b", "c", "d");
  const promote = async (manager: Api, other: Api, node: string): Promise<void> => {
    await manager.cluster.updateNode({ node, role: "manager" });
    await expect.poll(async () => (await other.cluster.status()).role).toBe("manager");
  };
  await promote(a, b, "b");
  await a.close();
  expect(await namesOn(b)).toEqual(["b", "c", "d"]);
  await promote(b, c, "c");
  await Promise.all([b.close(), c.close(), d.close()]);
});

it("tells its program that it was removed", async () => {
  const [a, b] = await cluster("a", "b");
  await a.network.create({ name: "lab", driver: "overlay" });
  const [[warning]] = await Promise.all([once(process, "warning"), a.cluster.removeNode({ node: "b", force: true })]);
  expect(warning.message).toMatch(/^host b was removed from the cluster.*call cluster.leave\(\) and cluster.join\(\)/);
  await expect.poll(async () => (await b.network.list()).networks.map(({ name }) => name)).not.toContain("lab");
  await expect(b.sandbox.create({ machine: {}, attachments: [{ network: "lab" }] })).rejects.toThrow("removed from the cluster");
  const { token, managerAddresses } = await a.cluster.createToken();
  await b.cluster.leave();
  await b.cluster.join({ token, managers: managerAddresses });
  expect(await namesOn(a)).toEqual(["a", "b"]);
});

it("numbers parallel jobs that have the same name, without a warning", async () => {
  const hosts = await cluster("a", "job", "job", "job");
  expect(await namesOn(hosts[0])).toEqual(["a", "job", "job-2", "job-3"]);
  for (const one of hosts) expect(await warningsOf(one)).toEqual([]);
});

it("names a missing value, and the option that lets a kept host join again", async () => {
  const [a] = await cluster("a");
  const kept = await host({ name: "kept", stateDir: temporaryFolder() });
  const { token, managerAddresses: managers } = await a.cluster.createToken();
  await expect(kept.cluster.join({ token, managers: [undefined as never] })).rejects.toThrow("managers[0] is undefined: write a string");
  await kept.cluster.join({ token, managers });
  await expect(kept.cluster.join({ token, managers })).rejects.toThrow("ifMissing");
  await kept.cluster.join({ token, managers, ifMissing: true });
});
