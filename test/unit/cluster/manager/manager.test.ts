// A manager's rules for addresses, endpoints and networks, as the hosts see them.
import { afterEach, describe, expect, it } from "vitest";
import { exhausted } from "../../../../src/base/errors.ts";
import { Manager } from "../../../../src/cluster/manager/manager.ts";
import type { ManagerLink } from "../../../../src/cluster/protocol.ts";
import type { NodeRow } from "../../../../src/cluster/rows.ts";
import { endpointRow, idOf, overlayRecord, TestCluster } from "../../../support/fakes/cluster.ts";

const web = overlayRecord("web");
const small = overlayRecord("small", ["10.2.0.0/29"], 5000);

let cluster: TestCluster;
afterEach(() => cluster.manager.close());

async function founded(): Promise<{ a: ManagerLink; b: ManagerLink; nodeB: NodeRow }> {
  cluster = await TestCluster.found([web, small]);
  const { node, link } = await cluster.join("b", 2);
  return { a: cluster.manager.linkFor(cluster.first.id), b: link, nodeB: node };
}

const any = (networkId: string) => ({ networkId, ipv4: null, ipv6: null });
const publication = { endpoints: [], removed: [], complete: false, addresses: [] };

describe("addresses", () => {
  it("are given once, of both families, however many hosts ask at the same time", async () => {
    const { a, b } = await founded();
    const claimed = await Promise.all(Array.from({ length: 100 }, (_, n) => (n % 2 ? a : b).claim(any(web.id))));
    expect(new Set(claimed.map(({ ipv4 }) => ipv4)).size).toBe(100);
    expect(new Set(claimed.map(({ ipv6 }) => ipv6)).size).toBe(100);
    expect(claimed.every(({ ipv4, ipv6 }) => ipv4!.endsWith("/24") && ipv6!.endsWith("/64"))).toBe(true);
    expect(cluster.manager.replica.addressesOf(web.id).size).toBe(200);
  });

  it("are given once by two managers of one store", async () => {
    const { a } = await founded();
    const second = await Manager.open(cluster.options);
    const other = second.linkFor(cluster.first.id);
    const claimed = await Promise.all(Array.from({ length: 60 }, (_, n) => (n % 2 ? a : other).claim(any(web.id))));
    expect(new Set(claimed.map(({ ipv4 }) => ipv4)).size).toBe(60);
    expect(new Set(claimed.map(({ ipv6 }) => ipv6)).size).toBe(60);
    await second.close();
  });

  it("name the host that has a taken one, in whatever spelling it is wanted", async () => {
    const { a, b } = await founded();
    await b.claim({ networkId: web.id, ipv4: "10.1.0.9", ipv6: "fd00:1::9" });
    await expect(a.claim({ networkId: web.id, ipv4: "10.1.0.9", ipv6: null })).rejects.toMatchObject({
      code: "ADDRESS_IN_USE",
      message: expect.stringMatching(/host b has 10\.1\.0\.9 on network web;.* To move it, .*`weft node rm --force b`/),
    });
    await expect(a.claim({ networkId: web.id, ipv4: null, ipv6: "FD00:1:0::9" })).rejects.toMatchObject({ code: "ADDRESS_IN_USE" });
    await expect(a.claim({ networkId: web.id, ipv4: "10.9.0.1", ipv6: null })).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
  });

  it("run out, and are there again once they are released", async () => {
    const { a, b } = await founded();
    const claimed = await Promise.all(Array.from({ length: 6 }, () => b.claim(any(small.id))));
    await expect(a.claim(any(small.id))).rejects.toMatchObject({ code: "RESOURCE_EXHAUSTED" });
    const address = claimed[3]!.ipv4!.split("/")[0]!;
    await a.release([{ networkId: small.id, address }]); // not a's
    await expect(a.claim(any(small.id))).rejects.toMatchObject({ code: "RESOURCE_EXHAUSTED" });
    await b.release([{ networkId: small.id, address }]);
    await b.release([{ networkId: small.id, address }]);
    expect(await a.claim(any(small.id))).toEqual({ ipv4: `${address}/29`, ipv6: null });
  });

  it("are reused late, also by a manager that has started again", async () => {
    const { b, nodeB } = await founded();
    const [first, second] = [await b.claim(any(small.id)), await b.claim(any(small.id))];
    await b.release([{ networkId: small.id, address: first.ipv4!.split("/")[0]! }]);
    await cluster.restart();
    const third = await cluster.manager.linkFor(nodeB.id).claim(any(small.id));
    expect([first.ipv4, second.ipv4, third.ipv4]).toEqual(["10.2.0.1/29", "10.2.0.2/29", "10.2.0.3/29"]);
  });

  it("aren't given while the manager's disk is full, and other hosts hear whose it is", async () => {
    const { nodeB } = await founded();
    cluster.manager.self = cluster.first.id;
    const { store } = cluster.options;
    const { commit } = store;
    store.commit = async () => {
      throw exhausted("no space left on device");
    };
    const full = (session: string | null, message: string) =>
      expect(cluster.manager.linkFor(nodeB.id, session).claim(any(web.id))).rejects.toMatchObject({ code: "RESOURCE_EXHAUSTED", message });
    await full("of b", "manager a: no space left on device");
    await full(null, "no space left on device");
    store.commit = commit;
  });

  it("aren't given to a host that is paused", async () => {
    const { b, nodeB } = await founded();
    await cluster.manager.updateNode(nodeB.id, { availability: "pause" });
    await expect(b.claim(any(web.id))).rejects.toMatchObject({ code: "FORBIDDEN", message: expect.stringContaining('"pause"') });
  });
});

describe("publications", () => {
  it("add, change and remove endpoints", async () => {
    const { b, nodeB } = await founded();
    const { ipv4, ipv6 } = await b.claim(any(web.id));
    const row = endpointRow(nodeB, web, "one", ipv4, ipv6);
    const { replica } = cluster.manager;
    await b.publish({ ...publication, endpoints: [row] });
    expect([...replica.endpointsOf(web.id).values()]).toEqual([row]);
    const { revision } = replica;
    await b.publish({ ...publication, endpoints: [row] });
    expect(replica.revision).toBe(revision);
    await b.publish({ ...publication, endpoints: [{ ...row, aliases: ["db"] }] });
    expect(replica.endpointsOf(web.id).get(row.id)?.aliases).toEqual(["db"]);
    await b.publish({ ...publication, removed: [row] });
    expect(replica.endpointsOf(web.id).size).toBe(0);
    expect(replica.addressesOf(web.id).size).toBe(2);
  });

  it("that are complete remove what the host hasn't got, take back what is free and leave others' rows", async () => {
    const { a, b, nodeB } = await founded();
    const { replica } = cluster.manager;
    const [lost, kept, others] = [await b.claim(any(web.id)), await b.claim(any(web.id)), await a.claim(any(web.id))];
    await b.publish({ ...publication, endpoints: [endpointRow(nodeB, web, "lost", lost.ipv4, lost.ipv6)] });
    const mine = endpointRow(nodeB, web, "mine", kept.ipv4, "fd00:1::77/64");
    const stolen = endpointRow(nodeB, web, "stolen", others.ipv4, null);
    const complete = { endpoints: [mine, stolen], removed: [], complete: true, addresses: [{ networkId: web.id, address: "10.1.0.200" }] };
    await expect(b.publish(complete)).rejects.toMatchObject({
      code: "ADDRESS_IN_USE",
      message: expect.stringContaining(`endpoint stolen has ${others.ipv4!.split("/")[0]} on network web, which belongs to host a`),
    });
    expect([...replica.endpointsOf(web.id).values()]).toEqual([mine]);
    const ofB = [...replica.addressesOf(web.id)].filter(([, node]) => node === nodeB.id).map(([address]) => address);
    expect(ofB.sort()).toEqual([kept.ipv4!.split("/")[0], "10.1.0.200", "fd00:1::77"].sort());
    expect([...replica.addressesOf(web.id).values()].filter((node) => node === cluster.first.id)).toHaveLength(2);
    // What was taken back isn't given to others.
    const claimed = await Promise.all(Array.from({ length: 251 }, () => a.claim(any(web.id))));
    expect(claimed.map(({ ipv4 }) => ipv4)).not.toContain("10.1.0.200/24");
    await expect(a.claim(any(web.id))).rejects.toMatchObject({ code: "RESOURCE_EXHAUSTED" });
  });

  it("that come late remove nothing that the host has taken since", async () => {
    const { b } = await founded();
    const { replica } = cluster.manager;
    const [before] = [await b.claim(any(web.id)), await b.claim(any(web.id))];
    const late = { ...publication, complete: true, revision: replica.revision };
    const after = await b.claim(any(web.id));
    await b.publish(late);
    expect([...replica.addressesOf(web.id).keys()].sort()).toEqual([after.ipv4, after.ipv6].map((text) => text!.split("/")[0]).sort());
    expect(await b.claim({ networkId: web.id, ipv4: before.ipv4!.split("/")[0]!, ipv6: null })).toMatchObject({ ipv4: before.ipv4 });
  });

  it("refuse endpoints of other hosts, and addresses that are no network's", async () => {
    const { b, nodeB } = await founded();
    const foreign = endpointRow(cluster.first, web, "x", null, null);
    await expect(b.publish({ ...publication, endpoints: [foreign] })).rejects.toMatchObject({ code: "PERMISSION_DENIED" });
    const outside = endpointRow(nodeB, web, "y", "10.7.0.1/24", null);
    await expect(b.publish({ ...publication, endpoints: [outside] })).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
    expect(cluster.manager.replica.endpointsOf(web.id).size).toBe(0);
  });

  it("neither replace nor remove an endpoint of another host", async () => {
    const { a, b, nodeB } = await founded();
    const row = endpointRow(cluster.first, web, "db", "10.1.0.9/24", null);
    await a.publish({ ...publication, endpoints: [row] });
    const taken = { ...row, node: nodeB.id, ipv4: "10.1.0.10/24" };
    await expect(b.publish({ ...publication, endpoints: [taken] })).rejects.toMatchObject({ code: "PERMISSION_DENIED" });
    await b.publish({ ...publication, removed: [row] });
    expect([...cluster.manager.replica.endpointsOf(web.id).values()]).toEqual([row]);
  });

  it("have thousands of endpoints", async () => {
    const large = overlayRecord("large", ["10.64.0.0/16"], 6000);
    cluster = await TestCluster.found([large]);
    const { node, link } = await cluster.join("b", 2);
    const endpoints = Array.from({ length: 5000 }, (_, n) =>
      endpointRow(node, large, `e${n}`, `10.64.${(n >> 8) + 1}.${n & 255}/16`, null),
    );
    await link.publish({ endpoints, removed: [], complete: true, addresses: [] });
    expect(cluster.manager.replica.endpointsOf(large.id).size).toBe(5000);
    await cluster.manager.removeNode(node.id);
    expect(cluster.manager.replica.endpointsOf(large.id).size).toBe(0);
    expect(cluster.manager.replica.addressesOf(large.id).size).toBe(0);
  });
});

describe("networks", () => {
  it("are created once, with a name, VNIs and subnets of their own", async () => {
    const { a } = await founded();
    const db = overlayRecord("db", ["10.3.0.0/24"], 7000);
    await a.createNetwork(db);
    await a.createNetwork(db); // the first answer was lost
    const refused = (record: typeof db) => a.createNetwork({ ...record, id: idOf(Math.random().toString()) });
    await expect(refused(db)).rejects.toMatchObject({ code: "ALREADY_EXISTS" });
    await expect(refused(overlayRecord("x", ["10.4.0.0/24"], 7000))).rejects.toMatchObject({
      message: expect.stringMatching(/VNI 7000.*db/),
    });
    await expect(refused(overlayRecord("x", ["10.3.0.0/16"], 7001))).rejects.toMatchObject({
      message: expect.stringMatching(/overlaps.*db/),
    });
    const both = [overlayRecord("x", ["10.5.0.0/24"], 8000), overlayRecord("y", ["10.5.0.0/25"], 8001)];
    const results = await Promise.allSettled(both.map((record) => a.createNetwork(record)));
    expect(results.map(({ status }) => status).sort()).toEqual(["fulfilled", "rejected"]);
  });

  it("aren't removed while hosts use them, which the error names", async () => {
    const { a, b } = await founded();
    const { ipv4 } = await b.claim(any(small.id));
    await expect(a.removeNetwork(small.id)).rejects.toMatchObject({
      code: "FORBIDDEN",
      message: expect.stringMatching(/^network small .*on b: /),
    });
    await b.release([{ networkId: small.id, address: ipv4!.split("/")[0]! }]);
    await a.removeNetwork(small.id);
    await expect(a.removeNetwork(small.id)).rejects.toMatchObject({ code: "NOT_FOUND" });
    await expect(b.claim(any(small.id))).rejects.toMatchObject({ code: "NOT_FOUND" });
  });

  it("are either removed or have the address that was claimed at the same time", async () => {
    const { a, b } = await founded();
    for (let round = 0; round < 20; round++) {
      const network = overlayRecord(`n${round}`, [`10.9.${round}.0/24`], 9000 + round);
      await a.createNetwork(network);
      const calls: Promise<unknown>[] = [b.claim(any(network.id)), a.removeNetwork(network.id)];
      const [claim, removal] = await Promise.allSettled(round % 2 ? calls : calls.reverse());
      expect([claim!.status, removal!.status].sort()).toEqual(["fulfilled", "rejected"]);
      const isThere = cluster.manager.replica.networks.has(network.id);
      expect(cluster.manager.replica.addressesOf(network.id).size).toBe(isThere ? 1 : 0);
    }
  });

  it("are managers' business", async () => {
    const { b } = await founded();
    await expect(b.createNetwork(overlayRecord("x", ["10.4.0.0/24"]))).rejects.toMatchObject({
      code: "FORBIDDEN",
      message: expect.stringMatching(/host b is a worker.*use a$/),
    });
    await expect(b.removeNetwork(web.id)).rejects.toMatchObject({ code: "FORBIDDEN" });
  });
});
