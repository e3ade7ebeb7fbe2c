// A row that a manager can't read isn't a row that was deleted: what depends on it stays, and other hosts learn that it is damaged.

import { afterEach, beforeEach, expect, it } from "vitest";
import { Replica } from "../../../../src/cluster/replica.ts";
import { addressKey, DEPLOY_KEY, NEEDS_KEY, networkClaimsKey, nodeKey, serviceKey } from "../../../../src/cluster/rows.ts";
import { FEATURES_OF_PREVIOUS_RELEASE } from "../../../../src/previous-release/hosts.ts";
import { PROJECT_NETWORK_LABEL } from "../../../../src/records/network-claims.ts";
import { Following, hostRequest, idOf, overlayRecord, TestCluster } from "../../../support/fakes/cluster.ts";
import { DamagedStore } from "../../../support/fakes/damaged-store.ts";

const NETWORK = { ...overlayRecord("shop_default"), composeName: "shop_default", labels: { [PROJECT_NETWORK_LABEL]: "true" } };
const PROJECT = { networks: [{ name: "shop_default", createdAt: "2026-01-01T00:00:00.000Z", policies: [] }], services: [] };

let store: DamagedStore;
let cluster: TestCluster;

beforeEach(async () => {
  store = new DamagedStore();
  cluster = await TestCluster.found([NETWORK], { store });
});
afterEach(() => cluster.manager.close());

async function damage(key: string): Promise<void> {
  store.broken.add(key);
  await cluster.restart();
}

it("keeps the addresses of a host and of a service whose rows are damaged, and frees those without an owner", async () => {
  const { node } = await cluster.join("b", 2);
  const service = idOf("web");
  const owners = { "10.1.0.5": node.id, "10.1.0.6": service, "10.1.0.7": idOf("removed") };
  const addresses = Object.entries(owners).map(([address, owner]) => ({ key: addressKey(NETWORK.id, address), value: { node: owner } }));
  await cluster.manager.close();
  await store.commit({ puts: [...addresses, { key: serviceKey(service), value: "not a service" }] });
  await damage(nodeKey(node.id));
  expect([...cluster.manager.replica.addressesOf(NETWORK.id).keys()]).toEqual(["10.1.0.5", "10.1.0.6"]);
});

it("removes no project's network while a host's claims are damaged", async () => {
  const { node } = await cluster.join("b", 2);
  const key = networkClaimsKey(node.id);
  await store.commit({ puts: [{ key, value: { node: node.id, names: [NETWORK.name] } }], deletes: [networkClaimsKey(cluster.first.id)] });
  await damage(key);
  const retired: string[] = [];
  const { networkClaims } = cluster.manager;
  networkClaims.hostAt = async () => ({ grantNetwork: async () => "", retireNetwork: async (id) => void retired.push(id) });
  await networkClaims.sweep();
  expect(retired).toEqual([]);

  const link = cluster.manager.linkFor(node.id);
  await link.keepNetworks([NETWORK.name]);
  await link.keepNetworks([]);
  expect(retired).toEqual([NETWORK.id]);
});

it("still refuses a host of the previous release while the cluster's needs are damaged", async () => {
  await damage(NEEDS_KEY);
  const { secret } = await cluster.manager.createToken({ role: "worker", ttlS: 3600, uses: 1 });
  await expect(cluster.manager.admit({ ...hostRequest("old", 2, secret), features: FEATURES_OF_PREVIOUS_RELEASE })).rejects.toThrow(
    "the cluster needs protocol 2",
  );
});

it("doesn't begin the deploy rule again, which would admit all members, while its row is damaged", async () => {
  await cluster.manager.close();
  store = new DamagedStore();
  cluster = await TestCluster.found([NETWORK], { store, isStoreShared: false });
  const before = await store.get(DEPLOY_KEY);
  await damage(DEPLOY_KEY);
  expect([before?.value, await store.get(DEPLOY_KEY)]).toEqual([{}, before]);
});

it.each(["worker", "manager"] as const)("tells a %s that a project's row is damaged, until a user deletes it", async (role) => {
  const key = "project/shop";
  const { node } = await cluster.join("b", 2, role);
  await store.commit({ puts: [{ key, value: PROJECT }] });
  await damage(key);
  const following = new Following(cluster.manager.linkFor(node.id), node);
  const copy = new Replica();
  copy.apply(await following.next());
  expect([...copy.unreadable.keys()]).toEqual([key]);

  await cluster.manager.linkFor(cluster.first.id).changeProject({ key, before: null, after: null });
  copy.apply(await following.next());
  following.stop();
  expect([copy.unreadable.size, await store.get(key)]).toEqual([0, null]);
});
