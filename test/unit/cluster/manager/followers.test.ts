// What a host's copy gets: the difference, all rows, or a beat, and how fast.
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { systemTimers } from "../../../../src/base/clock.ts";
import { StoredCopy } from "../../../../src/cluster/member/copy.ts";
import { BEAT_MS, type ManagerLink } from "../../../../src/cluster/protocol.ts";
import { Replica } from "../../../../src/cluster/replica.ts";
import type { NodeRow } from "../../../../src/cluster/rows.ts";
import { endpointRow, Following, overlayRecord, TestCluster } from "../../../support/fakes/cluster.ts";
import { MemoryStore } from "../../../support/fakes/memory-store.ts";

const web = overlayRecord("web", ["10.1.0.0/16"]);
const any = { networkId: web.id, ipv4: null, ipv6: null };

let cluster: TestCluster;
beforeEach(async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "setInterval", "clearInterval"] });
  cluster = await TestCluster.found([web]);
});
afterEach(async () => {
  await cluster.manager.close();
  vi.useRealTimers();
});

/** A change of one row that workers get too. */
async function publish({ node, link }: { readonly node: NodeRow; readonly link: ManagerLink }, name: string): Promise<void> {
  await link.publish({ endpoints: [endpointRow(node, web, name, null, null)], removed: [], complete: false, addresses: [] });
}

async function unpublish({ node, link }: { readonly node: NodeRow; readonly link: ManagerLink }, name: string): Promise<void> {
  const { networkId, id } = endpointRow(node, web, name, null, null);
  await link.publish({ endpoints: [], removed: [{ networkId, id }], complete: false, addresses: [] });
}

const sorted = (replica: Replica) => [...replica.rows()].sort((a, b) => (a.key < b.key ? -1 : 1));

it("gives all rows at first, then each change, and only managers get secrets and addresses as rows", async () => {
  const [b, c] = [await cluster.join("b", 2), await cluster.join("c", 3, "manager")];
  const [worker, manager] = [new Following(b.link, b.node), new Following(c.link, c.node)];
  const first = await worker.next();
  expect(first).toMatchObject({ complete: true, ring: { position: 0 } });
  expect(first.rows.some(({ key }) => /^(token|ring|guard|address|meta\/store)/.test(key))).toBe(false);
  const whole = new Replica();
  const all = await manager.next();
  expect(all.rows.some(({ key }) => key.startsWith("token/"))).toBe(true);
  whole.apply(all);
  expect([whole.tokens.size, whole.isWhole]).toEqual([cluster.manager.replica.tokens.size, true]);
  const copy = new Replica();
  copy.apply(first);
  const next = worker.next();
  const { ipv4 } = await b.link.claim(any);
  await publish(b, "one");
  await vi.advanceTimersByTimeAsync(20);
  const change = await next;
  expect(change).toMatchObject({ complete: false, ring: null, rows: [{ value: { node: b.node.id, name: "one" } }] });
  copy.apply(change);
  expect(copy.isWhole).toBe(false);
  expect(sorted(copy)).toEqual(sorted(cluster.manager.replica).filter(({ key }) => !/^(token|ring|address|meta\/store)/.test(key)));
  whole.apply(await manager.next());
  expect(whole.addressesOf(web.id).get(ipv4!.split("/")[0]!)).toBe(b.node.id);
});

it("gives a copy that was away the difference, and all rows if it is of another store or too old", async () => {
  const b = await cluster.join("b", 2);
  const { node, link } = b;
  const first = await new Following(link, node).next();
  await publish(b, "one");
  await unpublish(b, "one");
  const difference = await new Following(link, node, first).next();
  expect(difference).toMatchObject({ complete: false, rows: [{ value: null }, { key: expect.stringMatching(/^former-name\/.*\/one$/) }] });
  expect(await new Following(link, node, { ...first, store: "another" }).next()).toMatchObject({ complete: true });
  // Managers that share a store never have less than a host, unless they hear late or the store was restored.
  const ahead = new Following(link, node, { ...first, revision: first.revision + 1000 });
  await expect(ahead.next()).rejects.toThrow("cluster state is older than the host's copy");
  const endpoints = Array.from({ length: 10_001 }, (_, n) => ({ networkId: web.id, address: `10.1.${(n >> 8) + 1}.${n & 255}` }));
  await link.publish({ endpoints: [], removed: [], complete: true, addresses: endpoints });
  expect(await new Following(link, node, first).next()).toMatchObject({ complete: true });
});

it("gives the difference also after the manager has started again, unless rows were deleted", async () => {
  await cluster.manager.close();
  cluster = await TestCluster.found([web], { isStoreShared: false });
  const { node, link } = await cluster.join("b", 2);
  const first = await new Following(link, node).next();
  await publish({ node, link }, "one");
  await cluster.restart();
  const again = cluster.manager.linkFor(node.id);
  const second = await new Following(again, node, first).next();
  expect(second).toMatchObject({ complete: false, rows: [{ value: { node: node.id } }] });
  await unpublish({ node, link: again }, "one");
  await cluster.restart();
  const third = await new Following(cluster.manager.linkFor(node.id), node, second).next();
  expect(third.complete).toBe(true);
  expect(third.rows.some(({ key }) => key.startsWith("endpoint/"))).toBe(false);
  expect(await new Following(cluster.manager.linkFor(node.id), node, third).next()).toMatchObject({ complete: false, rows: [] });
});

it("gives all rows after a manager that shares its store has started again, since the store may have been restored", async () => {
  const { node, link } = await cluster.join("b", 2);
  const first = await new Following(link, node).next();
  await publish({ node, link }, "one");
  await cluster.restart();
  expect(await new Following(cluster.manager.linkFor(node.id), node, first).next()).toMatchObject({ complete: true });
});

it("gives a host what it lacks while the store can't be written", async () => {
  const { node, link } = await cluster.join("b", 2);
  const { store } = cluster.options;
  const commit = store.commit;
  store.commit = async () => {
    throw new Error("no space left");
  };
  expect(await new Following(link, { ...node, version: "0.2.0" }).next()).toMatchObject({ complete: true });
  await cluster.restart();
  expect(cluster.manager.replica.nodes.size).toBe(2);
  store.commit = commit;
});

it("sends a change of a quiet cluster at once, and gathers those that follow", async () => {
  const { node, link } = await cluster.join("b", 2);
  await vi.advanceTimersByTimeAsync(100);
  const following = new Following(link, node);
  await following.next();
  const next = following.next();
  await link.claim(any); // an address, which workers don't hear of, doesn't delay what follows
  await publish({ node, link }, "first");
  expect((await next).rows).toHaveLength(1); // no timer was advanced
  const gathered = following.next();
  let isSent = false;
  void gathered.then(() => {
    isSent = true;
  });
  for (let n = 0; n < 50; n++) await publish({ node, link }, `${n}`);
  await vi.advanceTimersByTimeAsync(19);
  expect(isSent).toBe(false);
  await vi.advanceTimersByTimeAsync(1);
  expect((await gathered).rows).toHaveLength(50);
});

it("gives a slow follower one batch for all that it missed", async () => {
  const { node, link } = await cluster.join("b", 2);
  const following = new Following(link, node);
  await following.next();
  for (let n = 0; n < 30; n++) {
    await publish({ node, link }, `${n}`);
    if (n % 3 === 0) await unpublish({ node, link }, `${n}`);
    await vi.advanceTimersByTimeAsync(50);
  }
  const { rows } = await following.next();
  const endpoints = rows.filter(({ key }) => key.startsWith("endpoint/"));
  const formerNames = rows.filter(({ key }) => key.startsWith("former-name/"));
  expect(endpoints).toHaveLength(30);
  expect(endpoints.filter(({ value }) => value === null)).toHaveLength(10);
  expect(formerNames).toHaveLength(10);
  expect(rows).toHaveLength(40);
});

it("tells workers nothing of what only managers have, and still beats", async () => {
  const { node, link } = await cluster.join("b", 2);
  const following = new Following(link, node);
  await following.next();
  let isSent = false;
  const next = following.next().finally(() => {
    isSent = true;
  });
  for (let n = 0; n < 4; n++) {
    await cluster.manager.createToken({ role: "worker", ttlS: null, uses: null });
    await link.claim(any);
    cluster.clock.ms += BEAT_MS / 4;
    expect(isSent).toBe(false);
    await vi.advanceTimersByTimeAsync(BEAT_MS / 4);
  }
  expect(await next).toMatchObject({ complete: false, rows: [] });
});

it("beats when nothing changes, and ends when it is asked to", async () => {
  const { node, link } = await cluster.join("b", 2);
  const following = new Following(link, node);
  const { revision } = await following.next();
  await vi.advanceTimersByTimeAsync(100); // what joining has changed is told
  const beat = following.next();
  await vi.advanceTimersByTimeAsync(BEAT_MS);
  expect(await beat).toMatchObject({ complete: false, rows: [], ring: null, revision });
  const last = following.next();
  following.stop();
  await expect(last).rejects.toThrow("the stream has ended");
});

it("gives a host that has become a worker all rows again, without secrets", async () => {
  const { node, link } = await cluster.join("b", 2, "manager");
  const following = new Following(link, node);
  expect((await following.next()).rows.some(({ key }) => key.startsWith("token/"))).toBe(true);
  await cluster.manager.updateNode(node.id, { role: "worker" });
  await vi.advanceTimersByTimeAsync(20);
  const batch = await following.next();
  expect(batch.complete).toBe(true);
  expect(batch.rows.some(({ key }) => key.startsWith("token/"))).toBe(false);
});

it("gives a host that was promoted or demoted while it was away all rows of its role", async () => {
  const { node, link } = await cluster.join("b", 2);
  await link.claim(any);
  const first = await new Following(link, node).next();
  await cluster.manager.updateNode(node.id, { role: "manager" });
  const promoted = await new Following(link, node, { ...first, isWhole: false }).next();
  expect([promoted.complete, promoted.rows.filter(({ key }) => key.startsWith("address/")).length]).toEqual([true, 1]);
  expect(await new Following(link, node, { ...promoted, isWhole: true }).next()).toMatchObject({ complete: false, rows: [] });
  await cluster.manager.updateNode(node.id, { role: "worker" });
  const demoted = await new Following(link, node, { ...promoted, isWhole: true }).next();
  expect([demoted.complete, demoted.rows.some(({ key }) => /^(address|token)/.test(key))]).toEqual([true, false]);
});

it("corrects what the host says of itself", async () => {
  const { node, link } = await cluster.join("b", 2);
  await new Following(link, { ...node, addresses: ["192.0.2.77"], vxlanPort: 4790, version: "0.2.0" }).next();
  expect(cluster.manager.replica.nodes.get(node.id)).toEqual({ ...node, addresses: ["192.0.2.77"], vxlanPort: 4790, version: "0.2.0" });
});

it("ends with an error when the manager closes", async () => {
  const { node, link } = await cluster.join("b", 2);
  const following = new Following(link, node);
  await following.next();
  const next = following.next();
  await cluster.manager.close();
  await expect(next).rejects.toMatchObject({ code: "UNAVAILABLE" });
});

it("has just the rows of the last complete batch on the disk, and those that came after it", async () => {
  const store = new MemoryStore();
  const copy = await StoredCopy.open(store, new Replica(), systemTimers, ({ message }) => expect.unreachable(message));
  const batch = { store: "one", revision: 1, complete: true, ring: null };
  const rows = (...names: string[]) => names.map((key) => ({ key, value: key }));
  copy.add({ ...batch, rows: rows("node/a", "node/b") });
  await copy.write();
  copy.add({ ...batch, rows: rows("node/b", "node/c") });
  copy.add({ ...batch, revision: 2, complete: false, rows: [...rows("node/d"), { key: "node/c", value: null }] });
  await copy.write();
  expect((await store.list("node/")).map(({ key }) => key)).toEqual(["node/b", "node/d"]);
  expect(await store.get("copy")).toMatchObject({ value: { store: "one", revision: 2 } });
  await copy.end();
});
