// Leases of clients on portable hosts, alone and in a cluster.
import { expect, it, onTestFinished } from "vitest";
import { connect } from "../../src/api/library.ts";
import { type Api, cluster, host, machine } from "../support/portable/hosts.ts";

const LONG = { timeout: 30_000 };

async function objects(api: Api): Promise<string[]> {
  const { networks } = await api.network.list({ filters: ["type=custom"] });
  const { sandboxes } = await api.sandbox.list();
  return [...networks, ...sandboxes].map(({ name }) => name);
}

it("removes what names the lease when its client has left, and nothing else", async () => {
  const api = await host();
  await api.network.create({ name: "stays", internal: true });
  const client = await connect({ socket: api.socket });
  onTestFinished(() => client.close());
  const { id, lost } = await client.lease.acquire({ graceMs: 50 });
  const { network } = await client.network.create({ name: "goes", internal: true, lease: id });
  const { sandbox } = await client.sandbox.create({ name: "vm", machine: {}, attachments: [{ network: "stays" }], lease: id });
  expect([network!.lease, sandbox!.lease, lost.aborted]).toEqual([id, id, false]);
  client.close();
  await expect.poll(() => objects(api), LONG).toEqual(["stays"]);
  await expect(api.network.create({ name: "late", internal: true, lease: id })).rejects.toThrow(/lease \w+ not found: it has ended/);
  expect(await objects(api)).toEqual(["stays"]);
});

it("tells the holder when somebody else releases the lease", async () => {
  const api = await host();
  const lease = await api.lease.acquire();
  await api.lease.release({ lease: lease.id });
  await expect.poll(() => String(lease.lost.reason), LONG).toContain("it was released");
  await lease.release();
});

it("keeps an overlay while another host's sandbox uses it, and then removes it everywhere", async () => {
  const [manager, worker] = await cluster("manager", "worker");
  const lease = await manager.lease.acquire();
  await manager.network.create({ name: "lab", driver: "overlay", internal: true, lease: lease.id });
  await machine(manager, "mine", "lab", { lease: lease.id });
  await machine(worker, "theirs", "lab");
  await expect(machine(worker, "other", "lab", { lease: lease.id })).rejects.toThrow("belongs to another host");
  expect(await manager.lease.release({ lease: lease.id })).toEqual({ networksInUse: ["lab"] });
  expect([await objects(manager), await objects(worker)]).toEqual([["lab"], ["lab", "theirs"]]);
  await worker.sandbox.remove({ sandbox: "theirs" });
  await expect.poll(async () => [await objects(manager), await objects(worker)], LONG).toEqual([[], []]);
});
