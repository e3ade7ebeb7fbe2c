// Who may write the rows of projects and claims, and when they go.
import { afterEach, beforeEach, expect, it } from "vitest";
import { type Backup, bringBack } from "../../../../src/cluster/backup.ts";
import type { ManagerLink } from "../../../../src/cluster/protocol.ts";
import type { NodeRow } from "../../../../src/cluster/rows.ts";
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

it("gets a lost project back from a backup", async () => {
  const backup = { store: "earlier", rows: { "project/shop": PROJECT } } as unknown as Backup;
  await bringBack(cluster.manager.replica, (request) => request(manager), backup);
  expect(cluster.manager.replica.projectRows.get("project/shop")).toEqual(PROJECT);
});
