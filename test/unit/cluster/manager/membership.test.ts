// Who is in the cluster: tokens, joining, changes of hosts, removal, and the keys of gossip that follow from it.
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { Manager } from "../../../../src/cluster/manager/manager.ts";
import { type JoinRequest, signedPart } from "../../../../src/cluster/protocol.ts";
import { addressKey } from "../../../../src/cluster/rows.ts";
import { createNodeKey, signText } from "../../../../src/trust/authority.ts";
import { endpointRow, Following, hostRequest, overlayRecord, TestCluster } from "../../../support/fakes/cluster.ts";

const web = overlayRecord("web");
const HOUR_MS = 3600_000;

let cluster: TestCluster;
beforeEach(async () => {
  cluster = await TestCluster.found([web]);
});
afterEach(() => cluster.manager.close());

const worker = { role: "worker", ttlS: 3600, uses: null } as const;

describe("a new cluster", () => {
  it("has its first manager, and refuses to be founded over another one", async () => {
    const { replica } = cluster.manager;
    expect([...replica.nodes.values()]).toMatchObject([{ name: "a", number: 1, role: "manager", availability: "active" }]);
    expect(cluster.manager.managerAddresses).toEqual(["192.0.2.1:7946", "[2001:db8::1]:7946"]);
    const first = { node: hostRequest("z", 9), authority: "x", networks: [], addresses: [], endpoints: [] };
    await expect(Manager.found(cluster.options, first)).rejects.toMatchObject({ code: "ALREADY_EXISTS" });
  });

  it("takes over what its host has", async () => {
    const { options } = await TestCluster.found();
    const store = new (await import("../../../support/fakes/memory-store.ts")).MemoryStore();
    const { node: _, ...row } = endpointRow(cluster.first, web, "one", "10.1.0.1/24", null);
    const first = { node: hostRequest("a", 1), authority: "x", networks: [web], addresses: [{ networkId: web.id, address: "10.1.0.1" }] };
    const { manager, node } = await Manager.found({ ...options, store }, { ...first, endpoints: [row] });
    expect([...manager.replica.endpointsOf(web.id).values()]).toEqual([{ ...row, node: node.id }]);
    expect(await manager.linkFor(node.id).claim({ networkId: web.id, ipv4: null, ipv6: null })).toMatchObject({ ipv4: "10.1.0.2/24" });
    await manager.close();
  });
});

describe("joining", () => {
  it("gives a number, a certificate and the way to the managers", async () => {
    const { node, certificate, managers, managerSecrets, authorities, clusterId } = await cluster.admit("b", 2);
    expect(node).toMatchObject({ name: "b", number: 2, role: "worker", addresses: ["192.0.2.2", "2001:db8::2"] });
    expect(certificate).toContain(node.fingerprints[0]);
    expect(cluster.manager.nodeOf(node.fingerprints[0]!)).toEqual(node);
    expect([managers[0], managerSecrets, authorities]).toEqual(["192.0.2.1:7946", null, ["certificate of the authority"]]);
    expect(clusterId).toBe(cluster.manager.replica.cluster?.id);
    expect(await cluster.admit("c", 3, "manager")).toMatchObject({
      node: { role: "manager", number: 3 },
      managerSecrets: { authorityKey: "key of the authority" },
    });
  });

  it("gives each of many hosts a number of its own, and never one that was used", async () => {
    const { secret } = await cluster.manager.createToken(worker);
    const join = (n: number) => cluster.manager.admit(hostRequest(`host${n}`, n, secret));
    const joined = await Promise.all(Array.from({ length: 20 }, (_, n) => join(n + 10)));
    expect(new Set(joined.map(({ node }) => node.number)).size).toBe(20);
    const last = joined.reduce((a, b) => (a.node.number > b.node.number ? a : b)).node;
    await cluster.manager.removeNode(last.id);
    expect((await join(99)).node.number).toBe(last.number + 1);
  });

  it("can be repeated by the same host, whose answer was lost", async () => {
    const { secret } = await cluster.manager.createToken({ ...worker, uses: 1 });
    const first = await cluster.manager.admit(hostRequest("b", 2, secret));
    const second = await cluster.manager.admit(hostRequest("b", 2, secret));
    expect([second.node.id, second.node.number]).toEqual([first.node.id, first.node.number]);
    expect(second.node.fingerprints).toHaveLength(2);
    await expect(cluster.manager.admit(hostRequest("c", 3, secret))).rejects.toMatchObject({ code: "PERMISSION_DENIED" });
  });

  it("is repeated only by the host itself, and not once it has followed", async () => {
    const { privateKey, publicKey } = createNodeKey();
    const { secret } = await cluster.manager.createToken({ ...worker, role: "manager", uses: 1 });
    const signed = (request: JoinRequest): JoinRequest => ({ ...request, signature: signText(signedPart(request), privateKey) });
    const asking = { ...hostRequest("b", 2, secret), publicKey };
    const first = await cluster.manager.admit(signed(asking));
    cluster.manager.checkToken(secret);
    const refused = {
      code: "PERMISSION_DENIED",
      message: expect.stringContaining("this token has reached its maximum number of uses"),
    };
    // What others know of it isn't enough, and what was signed for one request is worth nothing for another.
    await expect(cluster.manager.admit(asking)).rejects.toMatchObject(refused);
    await expect(cluster.manager.admit({ ...signed(asking), exchangeKey: "another" })).rejects.toMatchObject(refused);
    const second = await cluster.manager.admit(signed(asking));
    expect(second).toMatchObject({ node: { id: first.node.id }, managerSecrets: { authorityKey: "key of the authority" } });
    await new Following(cluster.manager.linkFor(second.node.id), second.node).next();
    const row = cluster.manager.replica.nodes.get(second.node.id);
    await expect(cluster.manager.admit(signed(asking))).rejects.toMatchObject(refused);
    expect(() => cluster.manager.checkToken(secret)).toThrow("maximum number of uses");
    // Nor does another token change a member.
    const other = await cluster.manager.createToken(worker);
    const again = { ...hostRequest("a", 9, other.secret), publicKey: cluster.first.publicKey };
    await expect(cluster.manager.admit(again)).rejects.toMatchObject({ code: "ALREADY_EXISTS" });
    expect([cluster.manager.replica.nodes.get(second.node.id), cluster.first.role]).toEqual([row, "manager"]);
  });

  it("can be tried again by a host that has failed before it followed, with a new key", async () => {
    const { secret } = await cluster.manager.createToken({ ...worker, uses: 3 });
    const first = await cluster.manager.admit(hostRequest("b", 2, secret));
    const again = { ...hostRequest("b", 2, secret), publicKey: "another" };
    const second = await cluster.manager.admit(again);
    expect(second.node).toMatchObject({ id: first.node.id, number: first.node.number, publicKey: "another" });
    expect(cluster.manager.nodeOf(first.node.fingerprints[0]!)).toBeNull();
    expect(cluster.manager.tokens()[0]?.usesLeft).toBe(1);
    // Another host with this name has other addresses, and one that follows keeps its place.
    await expect(cluster.manager.admit(hostRequest("b", 3, secret))).rejects.toMatchObject({ code: "ALREADY_EXISTS" });
    await new Following(cluster.manager.linkFor(second.node.id), second.node).next();
    await expect(cluster.manager.admit(hostRequest("b", 2, secret))).rejects.toMatchObject({ code: "ALREADY_EXISTS" });
  });

  it("needs a valid token", async () => {
    const refused = (secret: Uint8Array, reason: RegExp) =>
      expect(cluster.manager.admit(hostRequest("b", 2, secret))).rejects.toMatchObject({
        code: "PERMISSION_DENIED",
        message: expect.stringMatching(reason),
      });
    await refused(Uint8Array.of(1, 2, 3), /doesn't know this token/);
    const { secret, row } = await cluster.manager.createToken(worker);
    expect(cluster.manager.tokens()).toEqual([row]);
    cluster.clock.ms += HOUR_MS;
    await refused(secret, /expired at 2026-01-01T01/);
    expect(cluster.manager.tokens()).toEqual([]);
    const other = await cluster.manager.createToken({ ...worker, ttlS: null });
    cluster.clock.ms += 1000 * HOUR_MS;
    expect(await cluster.manager.removeToken(other.row.hash)).toEqual(other.row);
    await refused(other.secret, /doesn't know/);
    await expect(cluster.manager.removeToken(other.row.id)).rejects.toMatchObject({ code: "NOT_FOUND" });
    expect(cluster.manager.replica.nodes.size).toBe(1);
  });

  it("lets hosts in that others can't call, which may all have one address, as workers", async () => {
    const { secret } = await cluster.manager.createToken(worker);
    const roaming = (name: string) => ({ ...hostRequest(name, 1, secret), isRoaming: true }) as const;
    for (const name of ["b", "c"]) expect((await cluster.manager.admit(roaming(name))).node).toMatchObject({ name, isRoaming: true });
    const { node } = await cluster.manager.admit(roaming("d"));
    const refusal = {
      code: "FORBIDDEN",
      message: expect.stringMatching(/^host \w can't be a manager, because other hosts can't connect to it/),
    };
    await expect(cluster.manager.updateNode(node.id, { role: "manager" })).rejects.toMatchObject(refusal);
    const ofManager = await cluster.manager.createToken({ ...worker, role: "manager" });
    await expect(cluster.manager.admit({ ...roaming("e"), secret: ofManager.secret })).rejects.toMatchObject(refusal);
    // Its address isn't taken.
    await cluster.manager.removeNode(node.id);
    await cluster.join("f", 9);
  });

  it("is refused with everything that is in the way, and then leaves no trace", async () => {
    const { secret } = await cluster.manager.createToken({ ...worker, uses: 1 });
    const { revision } = cluster.manager.replica;
    const request = hostRequest("b", 2, secret);
    const refused = (change: object, code: string, message: RegExp) =>
      expect(cluster.manager.admit({ ...request, ...change })).rejects.toMatchObject({ code, message: expect.stringMatching(message) });
    const networks = [
      { name: "web", vnis: [1], subnets: [] },
      { name: "mine", vnis: [2], subnets: ["10.0.0.0/8"] },
      { name: "other", vnis: [4097], subnets: [] },
    ];
    await refused({ networks }, "FORBIDDEN", /name web.*10\.0\.0\.0\/8 of network mine.*VNI 4097 of network other/);
    await refused({ name: "a" }, "ALREADY_EXISTS", /host named a.*weft node rm --force a/);
    await refused({ addresses: ["2001:DB8::1"] }, "ADDRESS_IN_USE", /address of host a/);
    await refused({ addresses: [] }, "INVALID_ARGUMENT", /host b can't be stored: .*addresses/);
    await refused({ addresses: ["nonsense"] }, "INVALID_ARGUMENT", /nonsense/);
    expect(cluster.manager.replica.revision).toBe(revision);
    await cluster.manager.admit(request);
  });
});

describe("a host", () => {
  it("is changed by operators", async () => {
    const { node } = await cluster.join("b", 2);
    const { manager } = cluster;
    await manager.updateNode(node.id, { labelsAdd: { zone: "x", rack: "1" } });
    const changed = await manager.updateNode(node.id, {
      availability: "drain",
      labelsAdd: { rack: "2" },
      labelsRemove: ["zone"],
      role: "manager",
    });
    expect(changed).toMatchObject({ availability: "drain", labels: { rack: "2" }, role: "manager" });
    expect(manager.replica.nodes.get(node.id)).toEqual(changed);
    await manager.updateNode(cluster.first.id, { role: "worker" });
    await expect(manager.updateNode(node.id, { role: "worker" })).rejects.toMatchObject({
      code: "FORBIDDEN",
      message: expect.stringContaining("last manager"),
    });
    await expect(manager.removeNode(node.id)).rejects.toMatchObject({ code: "FORBIDDEN" });
    await expect(manager.updateNode("0".repeat(32), {})).rejects.toMatchObject({ code: "NOT_FOUND" });
  });

  it("has the name of its settings, unless another one has it", async () => {
    const [b, c] = [await cluster.join("b", 2), await cluster.join("c", 3)];
    const nameAfter = async ({ node }: typeof b, name: string) => {
      await cluster.manager.linkFor(node.id).describe({ ...hostRequest(node.name, node.number), name });
      return cluster.manager.replica.nodes.get(node.id)!.name;
    };
    expect(await nameAfter(b, "")).toBe("b");
    expect(await nameAfter(b, "a")).toBe("b");
    expect((await Promise.all([nameAfter(b, "d"), nameAfter(c, "d")])).filter((name) => name === "d")).toHaveLength(1);
  });

  it("that is removed loses its rows, its streams and its keys, and is told what to do", async () => {
    const { node, link } = await cluster.join("b", 2);
    const { replica } = cluster.manager;
    const { ipv4, ipv6 } = await link.claim({ networkId: web.id, ipv4: null, ipv6: null });
    await link.publish({ endpoints: [endpointRow(node, web, "one", ipv4, ipv6)], removed: [], complete: false, addresses: [] });
    const following = new Following(link, node);
    await following.next();
    const keys = replica.ring!.keys;
    const claims = Promise.allSettled(Array.from({ length: 20 }, () => link.claim({ networkId: web.id, ipv4: null, ipv6: null })));
    await cluster.manager.removeNode(node.id);
    const removed = { code: "PERMISSION_DENIED", message: expect.stringContaining("`weft cluster leave`") };
    await expect(following.next().then(() => following.next())).rejects.toMatchObject(removed);
    await expect(link.claim({ networkId: web.id, ipv4: null, ipv6: null })).rejects.toMatchObject(removed);
    await expect(link.publish({ endpoints: [], removed: [], complete: true, addresses: [] })).rejects.toMatchObject(removed);
    await claims;
    expect([replica.endpointsOf(web.id).size, replica.addressesOf(web.id).size]).toEqual([0, 0]);
    expect(cluster.manager.nodeOf(node.fingerprints[0]!)).toBeNull();
    expect(replica.ring!.keys.some((key) => keys.includes(key))).toBe(false);
    expect(replica.ring!.position).toBe(3);
  });

  it("that was removed before a crash has no rows after it", async () => {
    const { node } = await cluster.join("b", 2);
    await cluster.options.store.commit({ puts: [{ key: addressKey(web.id, "10.1.0.7"), value: { node: node.id } }] });
    await cluster.options.store.commit({ deletes: [`node/${node.id}`] });
    expect(cluster.manager.replica.addressesOf(web.id).size).toBe(1);
    await cluster.restart();
    expect(cluster.manager.replica.addressesOf(web.id).size).toBe(0);
  });
});

describe("the keys of gossip", () => {
  it("turn every 12 hours, one at a time", async () => {
    const { RingRotator } = await import("../../../../src/cluster/manager/ring.ts");
    const { Ledger } = await import("../../../../src/cluster/manager/ledger.ts");
    const ledger = await Ledger.open(cluster.options.store, "0.8.0");
    const rotator = new RingRotator(ledger, cluster.clock, cluster.options.randomBytes);
    const before = ledger.replica.ring!;
    await rotator.check();
    cluster.clock.ms += 12 * HOUR_MS - 1;
    await rotator.check();
    expect(ledger.replica.ring).toEqual(before);
    cluster.clock.ms += 1;
    await rotator.check();
    const after = ledger.replica.ring!;
    expect(after.position).toBe(1);
    expect(after.keys.slice(0, 2)).toEqual(before.keys.slice(1));
    expect(before.keys).not.toContain(after.keys[2]);
    // A clock that has jumped ahead doesn't turn them again and again.
    cluster.clock.monotonicMs = () => 0;
    cluster.clock.ms += 1000 * HOUR_MS;
    await rotator.check();
    expect(ledger.replica.ring).toEqual(after);
    ledger.close();
  });
});
