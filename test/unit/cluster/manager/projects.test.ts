// Who may write the rows of projects, owners and claims, and when they go.
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { type Backup, bringBack } from "../../../../src/cluster/backup.ts";
import type { ManagerLink } from "../../../../src/cluster/protocol.ts";
import type { NodeRow } from "../../../../src/cluster/rows.ts";
import { CLAIM_LIMITS } from "../../../../src/projects/records.ts";
import type { Json } from "../../../../src/store/store.ts";
import { TestCluster } from "../../../support/fakes/cluster.ts";

const PROJECT = { networks: [{ name: "shop_default", createdAt: "2026-01-01T00:00:00.000Z", policies: [] }], services: [] };

let cluster: TestCluster;
let manager: ManagerLink;
let worker: { readonly node: NodeRow; readonly link: ManagerLink };

const keys = (): string[] => [...cluster.manager.replica.projectRows.keys()].sort();
const claim = (key: string, node: string, more: object = {}): Promise<void> =>
  worker.link.changeProject({ key, before: null, after: { node, names: [], networks: [], services: [], ...more } });

beforeEach(async () => {
  cluster = await TestCluster.found([]);
  [manager, worker] = [cluster.manager.linkFor(cluster.first.id), await cluster.join("b", 2)];
});
afterEach(() => cluster.manager.close());

it("stores only a host's own claims, which go with the host", async () => {
  const [own, other] = [worker.node.id, cluster.first.id];
  await expect(claim(`claim/shop/${other}`, other)).rejects.toThrow("can only write its own claims");
  await expect(claim(`claim/shop/${own}`, other)).rejects.toThrow("can only write its own claims");
  await expect(claim(`claim/shop/${own}`, own, { services: 7 })).rejects.toThrow("invalid row");
  await expect(claim(`claim/shop/${own}`, own, { networks: ["x".repeat(70_000)] })).rejects.toThrow("more than 65536 bytes");
  await claim(`claim/shop/${own}`, own);
  await worker.link.publish({ endpoints: [], removed: [], complete: true, addresses: [] });
  expect(keys()).toEqual([`claim/shop/${own}`]);
  await cluster.manager.removeNode(own);
  expect(keys()).toEqual([]);
});

it("lets only managers change a project, and only from its present row", async () => {
  const change = { key: "project/shop", before: null, after: PROJECT };
  await expect(worker.link.changeProject(change)).rejects.toThrow("only on managers");
  await expect(manager.changeProject({ ...change, key: `node/${worker.node.id}` })).rejects.toThrow("neither a project nor a claim");
  await manager.changeProject(change);
  await manager.changeProject(change);
  await expect(manager.changeProject({ ...change, after: null })).rejects.toThrow("has just changed");
  expect(keys()).toEqual(["project/shop"]);
});

describe("a worker's first start of a project", () => {
  const KEY = "owner/shop";
  const first = (more: object = {}): Json => ({ host: worker.node.id, services: [], ...more });
  const start = (key = KEY, after = first()): Promise<void> => worker.link.changeProject({ key, before: null, after });
  const stored = (): unknown => cluster.manager.replica.projectRows.get(KEY);

  it("creates the row, which no later start changes, and which stays without the host", async () => {
    await start(KEY, first({ id: "one" }));
    await start();
    await manager.changeProject({ key: KEY, before: null, after: { host: cluster.first.id, services: [] } });
    await cluster.manager.removeNode(worker.node.id);
    expect(stored()).toEqual(first({ id: "one" }));
  });

  it("can't name another host, an owner, an invalid id or other fields", async () => {
    const services = [{ name: "db", owner: worker.node.id }];
    for (const more of [{ host: cluster.first.id }, { services }, { id: "not valid" }, { id: "x".repeat(1000) }, { other: true }])
      await expect(start(KEY, first(more))).rejects.toThrow("only on managers");
    await expect(start(KEY, first({ services: 7 }))).rejects.toThrow("invalid row");
    expect(keys()).toEqual([]);
  });

  it("needs the key of a project", async () => {
    for (const key of ["owner/", "owner/shop/db", "owner/%73hop", "owner/%", `owner/${"s".repeat(256)}`])
      await expect(start(key), key).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
    expect(keys()).toEqual([]);
  });

  it("gives it no right to change or delete the row", async () => {
    await start();
    for (const after of [first({ id: "one" }), null])
      await expect(worker.link.changeProject({ key: KEY, before: first(), after })).rejects.toThrow("only on managers");
    expect(stored()).toEqual(first());
  });

  it("is limited without the permission to deploy, until a manager removes a project", async () => {
    await start();
    for (let count = 1; count < CLAIM_LIMITS.projects; count++) await start(`owner/job-${count}`);
    await expect(start("owner/blog")).rejects.toThrow(`has already started ${CLAIM_LIMITS.projects} projects`);
    await start();
    await manager.changeProject({ key: KEY, before: first(), after: null });
    await start("owner/blog");
    expect(keys()).toHaveLength(CLAIM_LIMITS.projects);
  });
});

it("gets a lost project back from a backup", async () => {
  const backup = { store: "earlier", rows: { "project/shop": PROJECT } } as unknown as Backup;
  await bringBack(cluster.manager.replica, (request) => request(manager), backup);
  expect(cluster.manager.replica.projectRows.get("project/shop")).toEqual(PROJECT);
});
