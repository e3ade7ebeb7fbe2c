// The cluster's port with real certificates: a manager and workers on loopback, who is let in, and what ends a stream.

import { createHash, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { Client } from "@grpc/grpc-js";
import { pino } from "pino";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { connectManager, connectPeer, enrol, findShut, type ManagerConnection } from "../../../../src/api/hosts/client.ts";
import { refusal } from "../../../../src/api/hosts/guard.ts";
import { sendProbe, whatIsShut } from "../../../../src/api/hosts/port-probe.ts";
// @needs ipv6
import { findReach } from "../../../../src/api/hosts/reach.ts";
import { type Listening, type ListenOptions, listenBetween } from "../../../../src/api/hosts/server.ts";
import { ACCESS, BETWEEN } from "../../../../src/api/hosts/services.ts";
import { SERVICES } from "../../../../src/api/proto.ts";
import { forbidden, type WeftError } from "../../../../src/base/errors.ts";
import { phraseOf, render } from "../../../../src/base/phrase.ts";
import { type NodeRow, nodeKey } from "../../../../src/cluster/rows.ts";
import { ANY_PORTS } from "../../../../src/faults/request.ts";
import type { Json } from "../../../../src/store/store.ts";
import { createAuthority, createNodeKey, fingerprint, issueCertificate } from "../../../../src/trust/authority.ts";
import { channelCredentials, type Identity } from "../../../../src/trust/credentials.ts";
import { fetchAuthority } from "../../../../src/trust/fetch-authority.ts";
import { endpointRow, Following, hostRequest, nothingKnown, overlayRecord, TestCluster } from "../../../support/fakes/cluster.ts";

const web = overlayRecord("web", ["10.1.0.0/16", "fd00:1::/64"]);
const any = { networkId: web.id, ipv4: null, ipv6: null };
const log = pino({ level: "silent" });
const authority = createAuthority("weft");

interface Host {
  readonly node: NodeRow;
  identity: Identity;
  readonly link: ManagerConnection;
}

let cluster: TestCluster;
let managerIdentity: Identity;
let port: number;
const closers: (() => unknown)[] = [];
/** The ids that the hosts were sent. */
const endedFaults: string[] = [];
afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

function newIdentity(node: string, isManager = false, by = authority): Identity {
  const { privateKey, publicKey } = createNodeKey();
  return { authority: authority.certificate, certificate: issueCertificate(by, { publicKey, node, isManager }), key: privateKey };
}

async function listen(options: Partial<ListenOptions>): Promise<Listening> {
  const listening = await listenBetween(
    {
      addresses: ["127.0.0.1", "::1"],
      port: 0,
      identity: () => managerIdentity,
      manager: () => cluster.manager,
      whyIdle: () => null,
      isMember: () => false,
      answers: {
        sync: (_, states) => states.map((byte) => byte + 1),
        callerAt: () => ({ addresses: ["127.0.0.1"], vxlanPort: 4789 }),
        standing: () => ({ store: "1-a", revision: 7, serves: false, managers: ["192.0.2.1:7946"] }),
        takeOver: async (print, last) => {
          throw forbidden(`${print} ${last.store} ${last.revision}`);
        },
        refusedPorts: async (service, ports) => ({
          reasons: Object.fromEntries(ports.map(({ hostPort, protocol }) => [`${hostPort}/${protocol}`, `${service} has it`])),
          addresses: ["192.0.2.1"],
        }),
        wake: async () => {},
        usedSubnets: async (subnets) => subnets.map((prefix) => ({ prefix, what: ", which host a is attached to" })),
        uses: async (endpoints) => endpoints.map(({ id, since }) => ({ takesNew: id === "new", open: since })),
        announce: (print, places) => {
          throw forbidden(`${print} ${places.join(" ")}`);
        },
      },
      faults: {
        find: (selectors) => selectors.map(({ labels }) => Object.values(labels ?? {})),
        begin: async ({ id, home, request }, isTrial) => {
          throw forbidden(`${id} ${home} ${JSON.stringify(request.from)} ${request.loss} ${isTrial}`);
        },
        renew: async (id) => BigInt(id.length),
        end: async (id) => void endedFaults.push(id),
      },
      ...options,
    },
    log,
  );
  closers.push(() => listening.close());
  return listening;
}

beforeEach(async () => {
  const { privateKey: key, publicKey } = createNodeKey();
  let founder: Identity | null = null;
  cluster = await TestCluster.found([web], {
    first: { ...hostRequest("a", 1), publicKey },
    authority: authority.certificate,
    issue: async (publicKey, node, role) => {
      const certificate = issueCertificate(authority, { publicKey, node, isManager: role === "manager" });
      founder ??= { authority: authority.certificate, certificate, key };
      return { certificate, fingerprint: fingerprint(certificate) };
    },
  });
  managerIdentity = founder!;
  closers.push(() => cluster.manager.close());
  ({ port } = await listen({}));
});

/** Joins as a real host does: by the authority's hash and a secret. */
async function join(name: string, number: number, at = `127.0.0.1:${port}`): Promise<Host> {
  const { secret } = await cluster.manager.createToken({ role: "worker", ttlS: 60, uses: 1 });
  const hash = createHash("sha256").update(new X509Certificate(authority.certificate).raw).digest();
  const greeting = { host: "127.0.0.1", port, authority: hash, signal: AbortSignal.timeout(5000) };
  const { privateKey, publicKey } = createNodeKey();
  const { node, certificate, authorities } = await enrol(at, await fetchAuthority(greeting), {
    ...hostRequest(name, number, secret),
    publicKey,
  });
  const identity = { authority: authorities.join("\n"), certificate, key: privateKey };
  const host: Host = { node, identity, link: connectManager(at, () => host.identity, name) };
  closers.push(() => host.link.close());
  return host;
}

it("refuses to join a manager that is too old to describe itself, before it tests any port", async () => {
  const { secret } = await cluster.manager.createToken({ role: "worker", ttlS: 60, uses: 1 });
  const manager = `127.0.0.1:${port}`;
  const own = { addresses: ["127.0.0.1"], port: 0, isRoaming: true, hasFreePorts: true, version: "0.8.0" };
  const probing = { probeUdpPorts: () => expect.unreachable(), vxlanPort: 0, espPort: 0 };
  await expect(findReach({ ...own, manager, authority: authority.certificate, secret }, probing)).rejects.toMatchObject({
    code: "FORBIDDEN",
    message: `manager ${manager} has a version of Weft before 0.7.0 with protocol 0, but this host has Weft 0.8.0 with protocol 2, and only works with protocol 1 or later: upgrade Weft on manager ${manager}`,
  });
});

describe("hosts of a cluster", () => {
  it("join, claim, publish and follow over IPv4 and IPv6, and leave", async () => {
    const [b, c] = [await join("b", 2), await join("c", 3, `[::1]:${port}`)];
    const following = new Following(c.link, c.node);
    expect(await following.next()).toMatchObject({ complete: true, ring: { position: 0 } });
    const { ipv4, ipv6 } = await b.link.claim(any);
    const row = endpointRow(b.node, web, "one", ipv4, ipv6);
    await b.link.publish({ endpoints: [row], removed: [], complete: false, addresses: [] });
    const seen = new Map<string, unknown>();
    while (seen.size < 1) for (const { key, value } of (await following.next()).rows) seen.set(key, value);
    expect([...seen.values()]).toContainEqual(row);
    await b.link.publish({ endpoints: [], removed: [row], complete: false, addresses: [] });
    await b.link.release([{ networkId: web.id, address: ipv4!.split("/")[0]! }]);
    expect(cluster.manager.replica.addressesOf(web.id).size).toBe(1);
    // A complete publication removes what the host's copy knows and the host hasn't got.
    const all = { endpoints: [], removed: [], complete: true, addresses: [] };
    await b.link.publish(all);
    expect(cluster.manager.replica.addressesOf(web.id).size).toBe(1);
    await new Following(b.link, b.node).next();
    await b.link.publish(all);
    expect(cluster.manager.replica.addressesOf(web.id).size).toBe(0);
    await b.link.claim(any);
    await b.link.leave();
    expect(cluster.manager.replica.nodes.has(b.node.id)).toBe(false);
    expect(cluster.manager.replica.addressesOf(web.id).size).toBe(0);
  });

  it("are told to repeat a claim that comes when the manager has just ended", async () => {
    let isServing = true;
    const { port: at } = await listen({ manager: () => (isServing ? cluster.manager : null) });
    const { link } = await join("b", 2, `127.0.0.1:${at}`);
    await link.claim(any);
    isServing = false;
    await expect(link.claim(any)).rejects.toMatchObject({ code: "ABORTED" });
  });

  it("tell how they use each other's endpoints", async () => {
    const peer = connectPeer(`[::1]:${port}`, () => managerIdentity);
    closers.push(() => peer.close());
    const published = { protocol: "tcp", hostAddress: null, hostPort: 8000, port: 80, count: 1 } as const;
    expect(await peer.refusedPorts("web", [published])).toEqual({ reasons: { "8000/tcp": "web has it" }, addresses: ["192.0.2.1"] });
    expect(await peer.usedSubnets(["10.2.0.0/24"])).toEqual([{ prefix: "10.2.0.0/24", what: ", which host a is attached to" }]);
    const uses = await peer.uses(["one", "new"].map((id, since) => ({ networkId: web.id, id, since })));
    expect(uses).toEqual([
      { takesNew: false, open: 0 },
      { takesNew: true, open: 1 },
    ]);
  });

  it("are refused on a connection that they have replaced", async () => {
    const b = await join("b", 2);
    await new Following(b.link, b.node).next();
    await b.link.claim(any);
    const later = connectManager(`127.0.0.1:${port}`, () => b.identity, "later");
    closers.push(() => later.close());
    await new Following(later, b.node).next();
    await later.claim(any);
    await expect(b.link.claim(any)).rejects.toMatchObject({ code: "UNAVAILABLE", message: expect.stringContaining("connected again") });
  });

  it("get thousands of rows as one batch", async () => {
    const b = await join("b", 2);
    const endpoints = Array.from({ length: 5000 }, (_, n) => endpointRow(b.node, web, `${n}`, null, null));
    await b.link.publish({ endpoints, removed: [], complete: true, addresses: [] });
    const { complete, rows } = await new Following(b.link, b.node).next();
    expect(complete).toBe(true);
    expect(rows.filter(({ key }) => key.startsWith("endpoint/"))).toHaveLength(5000);
  });

  it("hear the manager's own errors", async () => {
    const [b, c] = [await join("b", 2), await join("c", 3)];
    const { ipv6 } = await b.link.claim(any);
    await expect(c.link.claim({ ...any, ipv6: ipv6!.split("/")[0]! })).rejects.toMatchObject({
      code: "ADDRESS_IN_USE",
      message: expect.stringContaining("host b has fd00:1::"),
    });
    await expect(b.link.createNetwork(overlayRecord("x", ["10.9.0.0/24"], 9))).rejects.toMatchObject({ code: "FORBIDDEN" });
    await expect(b.link.removeNetwork(web.id)).rejects.toMatchObject({ code: "FORBIDDEN" });
    expect(cluster.manager.replica.networks.size).toBe(1);
  });

  it("get each claim's own answer, also those that are under way when the host closes the connection", async () => {
    const b = await join("b", 2);
    const { ipv4: taken } = await b.link.claim(any);
    const wanted = [any, { ...any, ipv4: taken!.split("/")[0]! }, { ...any, ipv4: "10.1.0.77" }, any];
    const claims = wanted.map((claim) =>
      b.link.claim(claim).then(
        ({ ipv4 }) => ipv4,
        (error: WeftError) => error.code,
      ),
    );
    b.link.close();
    const [first, refused, chosen, last] = await Promise.all(claims);
    expect([refused, chosen]).toEqual(["ADDRESS_IN_USE", "10.1.0.77/16"]);
    expect(new Set([taken, first, last]).size).toBe(3);
  });

  it("hear that nothing was sent if the connection was closed before", async () => {
    const b = await join("b", 2);
    await b.link.claim(any);
    b.link.close();
    const isLost = { code: "UNAVAILABLE", isSent: false, message: expect.stringContaining("the connection was closed") };
    await expect(b.link.claim(any)).rejects.toMatchObject(isLost);
    await expect(b.link.release([])).rejects.toMatchObject(isLost);
    await expect(b.link.follow(nothingKnown(b.node), AbortSignal.timeout(1000))[Symbol.asyncIterator]().next()).rejects.toMatchObject(
      isLost,
    );
  });

  it("manage networks if they are managers", async () => {
    const b = await join("b", 2);
    await cluster.manager.updateNode(b.node.id, { role: "manager" });
    const network = overlayRecord("x", ["10.9.0.0/24"], 9);
    await b.link.createNetwork(network);
    expect(cluster.manager.replica.networks.get(network.id)).toEqual(network);
    await b.link.removeNetwork(network.id);
    expect(cluster.manager.replica.networks.size).toBe(1);
  });
});

describe("a host whose certificate no row has, since the manager that issued it is lost", () => {
  it("is known by its key, and nobody else is", async () => {
    const b = await join("b", 2);
    const [print] = b.node.fingerprints;
    await cluster.options.store.commit({ puts: [{ key: nodeKey(b.node.id), value: { ...b.node, fingerprints: [] } as unknown as Json }] });
    const thief = connectManager(`127.0.0.1:${port}`, () => newIdentity(b.node.id), "thief");
    closers.push(() => thief.close());
    await expect(new Following(thief, b.node).next()).rejects.toMatchObject({ message: expect.stringContaining("doesn't know this host") });
    await new Following(b.link, b.node).next();
    expect(cluster.manager.replica.nodes.get(b.node.id)!.fingerprints).toEqual([print]);
    await b.link.claim(any);
  });
});

describe("a manager that stands by", () => {
  const asManager = async (): Promise<Host> => {
    const b = await join("b", 2);
    await cluster.manager.updateNode(b.node.id, { role: "manager" });
    return b;
  };

  it("gets a certificate and the secrets for its role, and keeps the certificate that it has", async () => {
    const b = await asManager();
    const [present] = b.node.fingerprints;
    const renewal = await b.link.renew(present!);
    expect(renewal.managerSecrets).toEqual({ authorityKey: "key of the authority" });
    expect(new X509Certificate(renewal.certificate).subjectAltName).toContain("manager.weft");
    const { fingerprints } = cluster.manager.replica.nodes.get(b.node.id)!;
    expect(fingerprints).toEqual([present, fingerprint(renewal.certificate)]);
    await cluster.manager.updateNode(b.node.id, { role: "worker" });
    const demoted = await b.link.renew(fingerprint(renewal.certificate));
    expect(demoted.managerSecrets).toBeNull();
    expect(new X509Certificate(demoted.certificate).subjectAltName).not.toContain("manager.weft");
    // The connection goes by the certificate that it began with, however often the role changes.
    await cluster.manager.updateNode(b.node.id, { role: "manager" });
    const last = fingerprint((await b.link.renew(fingerprint(demoted.certificate))).certificate);
    await b.link.claim(any);
    const valid = [present, fingerprint(demoted.certificate), last];
    expect(cluster.manager.replica.nodes.get(b.node.id)!.fingerprints).toEqual(valid);
    expect(cluster.manager.nodeOf(fingerprint(renewal.certificate))).toBeNull();
  });

  it("changes tokens and hosts, which workers can't", async () => {
    const [b, c] = [await asManager(), await join("c", 3)];
    const request = { role: "worker", ttlS: 60, uses: 2 } as const;
    const { secret, row } = await b.link.createToken(request);
    expect(row).toMatchObject({ role: "worker", usesLeft: 2, hash: createHash("sha256").update(secret).digest("hex") });
    expect(await b.link.removeToken(row.id)).toEqual(row);
    expect(await b.link.updateNode(c.node.id, { labelsAdd: { rack: "7" }, availability: "pause" })).toMatchObject({
      labels: { rack: "7" },
      availability: "pause",
    });
    const refused = { code: "FORBIDDEN", message: expect.stringContaining("managers") };
    await expect(c.link.createToken(request)).rejects.toMatchObject(refused);
    await expect(c.link.removeNode(b.node.id)).rejects.toMatchObject(refused);
    expect((await b.link.removeNode(c.node.id)).name).toBe("c");
    expect(cluster.manager.replica.nodes.has(c.node.id)).toBe(false);
  });

  it("tells a removed host where managers are, and takes over for managers only", async () => {
    const b = await join("b", 2);
    await cluster.manager.removeNode(b.node.id);
    const peer = connectPeer(`127.0.0.1:${port}`, () => b.identity, "manager");
    closers.push(() => peer.close());
    expect(await peer.standing()).toEqual({ store: "1-a", revision: 7, serves: false, managers: ["192.0.2.1:7946"] });
    await expect(peer.takeOver({ store: "1-a", revision: 7 })).rejects.toMatchObject({ code: "PERMISSION_DENIED" });
    const manager = connectPeer(`127.0.0.1:${port}`, () => managerIdentity);
    closers.push(() => manager.close());
    const { certificate } = managerIdentity;
    await expect(manager.takeOver({ store: "1-a", revision: 7 })).rejects.toMatchObject({ message: `${fingerprint(certificate)} 1-a 7` });
    await expect(manager.announce(["192.0.2.9:7946"])).rejects.toMatchObject({ message: `${fingerprint(certificate)} 192.0.2.9:7946` });
  });
});

describe("the cluster's port refuses", () => {
  it("hosts without a certificate of the cluster, for everything but joining", async () => {
    const anonymous = { authority: authority.certificate } as Identity;
    const stranger = newIdentity("b", true, createAuthority("weft"));
    for (const identity of [anonymous, stranger]) {
      const link = connectManager(`127.0.0.1:${port}`, () => identity, "");
      closers.push(() => link.close());
      const refused = { code: "PERMISSION_DENIED", message: expect.stringContaining("no certificate") };
      await expect(link.claim(any)).rejects.toMatchObject(refused);
      await expect(new Following(link, cluster.first).next()).rejects.toMatchObject(refused);
    }
    const joining = enrol(`127.0.0.1:${port}`, authority.certificate, hostRequest("b", 2, Uint8Array.of(1)));
    await expect(joining).rejects.toMatchObject({ code: "PERMISSION_DENIED", message: expect.stringContaining("token") });
  });

  it("large requests of those without a certificate before they are read whole, and unknown tokens before anything else", async () => {
    const { secret } = await cluster.manager.createToken({ role: "worker", ttlS: 60, uses: 1 });
    const long = { ...hostRequest("b", 2, secret), version: "0.1.0".padEnd(1024 * 1024, " ") };
    await expect(enrol(`127.0.0.1:${port}`, authority.certificate, long)).rejects.toThrow(
      /RESOURCE_EXHAUSTED: .*larger than max \(\d+ vs 65536\)/,
    );
    const unknown = { ...hostRequest("b", 2, Uint8Array.of(1)), name: "" };
    await expect(enrol(`127.0.0.1:${port}`, authority.certificate, unknown)).rejects.toThrow("doesn't know this token");
    const b = await join("b", 2);
    const endpoints = Array.from({ length: 500 }, (_, n) => endpointRow(b.node, web, `${n}`, null, null));
    await b.link.publish({ endpoints, removed: [], complete: true, addresses: [] });
  });

  it("a worker that says where managers are, though it was removed", async () => {
    const b = await join("b", 2);
    await cluster.manager.removeNode(b.node.id);
    const peer = connectPeer(`127.0.0.1:${port}`, () => b.identity);
    closers.push(() => peer.close());
    await expect(peer.announce(["192.0.2.9:7946"])).rejects.toMatchObject({
      code: "PERMISSION_DENIED",
      message: expect.stringContaining("only managers"),
    });
  });

  it("a removed host, whose stream ends", async () => {
    const b = await join("b", 2);
    const following = new Following(b.link, b.node);
    await following.next();
    await cluster.manager.removeNode(b.node.id);
    const removed = { code: "PERMISSION_DENIED", message: expect.stringContaining("weft cluster leave` on it") };
    await expect(following.next().then(() => following.next())).rejects.toMatchObject(removed);
    await expect(b.link.claim(any)).rejects.toMatchObject(removed);
  });

  it("what can't be read", async () => {
    const b = await join("b", 2);
    const row = { ...endpointRow(b.node, web, "one", null, null), id: "short" };
    await expect(b.link.publish({ endpoints: [row], removed: [], complete: false, addresses: [] })).rejects.toMatchObject({
      code: "INVALID_ARGUMENT",
      message: expect.stringMatching(/endpoint one can't be read \(id: 64/),
    });
    await expect(b.link.claim({ ...any, ipv4: "nonsense" })).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
    await expect(b.link.release([{ networkId: web.id, address: "nonsense" }])).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
  });

  it("the API of this host's clients, and methods that the table doesn't have", async () => {
    const client = new Client(`127.0.0.1:${port}`, channelCredentials(managerIdentity, "manager"));
    closers.push(() => client.close());
    // Not even a manager may read another host's history, or start a session as root there.
    for (const { path } of [SERVICES.node.Status, SERVICES.node.StartSession, SERVICES.diagnostics.ListHistory]) {
      const same = (bytes: Buffer): Buffer => bytes;
      const error = await new Promise((done) => client.makeUnaryRequest(path, same, same, Buffer.alloc(0), done));
      expect(error, path).toMatchObject({ message: expect.stringContaining("UNIMPLEMENTED") });
    }
    const membership = { manager: () => cluster.manager, whyIdle: () => null, isMember: () => true };
    expect(refusal("/weft.v1.ManagerService/New", cluster.first.fingerprints[0]!, membership)?.code).toBe("PERMISSION_DENIED");
    const served = Object.values(BETWEEN).flatMap((service) => Object.values(service).map((method) => method.path));
    expect(Object.keys(ACCESS).sort()).toEqual(served.sort());
    expect(
      Object.values(SERVICES)
        .flatMap((service) => Object.values(service))
        .some((method) => served.includes(method.path)),
    ).toBe(false);
  });
});

it("answers for peers only on a host that doesn't serve the cluster", async () => {
  const b = await join("b", 2);
  const worker = await listen({
    identity: () => b.identity,
    manager: () => null,
    isMember: (print, role) => {
      const node = cluster.manager.nodeOf(print);
      return node !== null && (role === undefined || node.role === role);
    },
  });
  const peer = connectPeer(`[::1]:${worker.port}`, () => managerIdentity);
  closers.push(() => peer.close());
  await peer.ping();
  expect([...(await peer.sync(Uint8Array.of(1, 2)))]).toEqual([2, 3]);
  const link = connectManager(`127.0.0.1:${worker.port}`, () => managerIdentity, "");
  closers.push(() => link.close());
  await expect(link.claim(any)).rejects.toMatchObject({
    code: "UNAVAILABLE",
    message: expect.stringContaining("isn't that of a manager"),
  });
  const former = await listen({ manager: () => null });
  const other = connectManager(`127.0.0.1:${former.port}`, () => managerIdentity, "");
  closers.push(() => other.close());
  await expect(other.claim(any)).rejects.toMatchObject({
    code: "UNAVAILABLE",
    message: expect.stringContaining("doesn't serve the cluster: use the leader"),
  });
  const idle = await listen({ manager: () => null, whyIdle: () => "etcd is away" });
  const third = connectManager(`127.0.0.1:${idle.port}`, () => managerIdentity, "");
  closers.push(() => third.close());
  await expect(third.claim(any)).rejects.toThrow("this manager can't serve the cluster at the moment: etcd is away");
  const stranger = connectPeer(`127.0.0.1:${worker.port}`, () => newIdentity("z"));
  closers.push(() => stranger.close());
  await expect(stranger.ping()).rejects.toMatchObject({ code: "PERMISSION_DENIED" });
});

it("lets managers alone set faults, on hosts that serve the cluster and on others", async () => {
  const b = await join("b", 2);
  const worker = await listen({
    manager: () => null,
    isMember: (print, role) => {
      const node = cluster.manager.nodeOf(print);
      return node !== null && (role === undefined || node.role === role);
    },
  });
  const ends = { from: [{ name: "api" }], to: [{ name: "db" }], both: false };
  const effect = { cut: false, reject: false, loss: 0.25, delayMs: 0, seed: 7, ports: ANY_PORTS, durationMs: null, by: "anna" };
  const order = { id: "a/1", home: "a", request: { ...ends, ...effect } };
  for (const at of [port, worker.port]) {
    const manager = connectPeer(`127.0.0.1:${at}`, () => managerIdentity);
    const other = connectPeer(`127.0.0.1:${at}`, () => b.identity);
    closers.push(
      () => manager.close(),
      () => other.close(),
    );
    await expect(manager.faults.begin(order, true)).rejects.toThrow('a/1 a [{"name":"api"}] 0.25 true');
    expect(await manager.faults.renew("a/1")).toBe(3n);
    await manager.faults.end("a/1");
    expect(endedFaults.pop()).toBe("a/1");
    const refused = { code: "FORBIDDEN", message: expect.stringContaining("only managers") };
    await expect(other.faults.begin(order, false)).rejects.toMatchObject(refused);
    await expect(other.faults.end("a/1")).rejects.toMatchObject(refused);
  }
});

describe("a stream", () => {
  it("lives on while certificates of both sides are renewed", async () => {
    const b = await join("b", 2);
    const following = new Following(b.link, b.node);
    await following.next();
    [b.identity, managerIdentity] = [newIdentity(b.node.id), newIdentity(cluster.first.id, true)];
    const next = following.next();
    await b.link.publish({ endpoints: [endpointRow(b.node, web, "one", null, null)], removed: [], complete: false, addresses: [] });
    expect((await next).rows.length).toBeGreaterThan(0);
    // A new connection shows the new certificate, which the row doesn't have yet.
    const again = connectManager(`127.0.0.1:${port}`, () => b.identity, "again");
    closers.push(() => again.close());
    await expect(again.claim(any)).rejects.toMatchObject({ code: "UNAVAILABLE" });
  });

  it("ends with UNAVAILABLE when the manager stops, and when its connection breaks", async () => {
    const sockets = new Set<Socket>();
    const relay = createServer((near) => {
      const far = connect({ host: "127.0.0.1", port });
      for (const socket of [near, far]) sockets.add(socket.on("error", () => {}));
      near.pipe(far).pipe(near);
    });
    await new Promise<void>((done) => relay.listen(0, "127.0.0.1", done));
    closers.push(() => relay.close());
    const [b, c] = [await join("b", 2, `127.0.0.1:${(relay.address() as AddressInfo).port}`), await join("c", 3)];
    const [broken, stopped] = [new Following(b.link, b.node), new Following(c.link, c.node)];
    await Promise.all([broken.next(), stopped.next()]);
    const lost = broken.next();
    for (const socket of sockets) socket.destroy();
    await expect(lost).rejects.toMatchObject({ code: "UNAVAILABLE" });
    const ended = stopped.next().then(() => stopped.next());
    await Promise.all(closers.splice(1, 1).map((close) => close()));
    await expect(ended).rejects.toMatchObject({ code: "UNAVAILABLE" });
    await expect(c.link.claim(any)).rejects.toMatchObject({ code: "UNAVAILABLE", message: expect.stringContaining("ECONNREFUSED") });
  });

  it("ends when the host wants it", async () => {
    const b = await join("b", 2);
    const following = new Following(b.link, b.node);
    await following.next();
    const next = following.next();
    following.stop();
    await expect(next).rejects.toThrow("the stream has ended");
  });
});

/** A port of loopback at which nobody listens. */
async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port: free } = server.address() as AddressInfo;
  server.close();
  await once(server, "close");
  return free;
}

it("probes a port that is closed, and names it", async () => {
  const word = Buffer.from("word");
  await expect(sendProbe("127.0.0.1", await freePort(), word)).resolves.toBeUndefined();
  const { shut } = await whatIsShut({ addresses: ["127.0.0.1"], port: await freePort(), word, manager: "m", ask: async () => "127.0.0.1" });
  expect(shut.map((text) => text.replace(/ port.*/, ""))).toEqual(["TCP", "UDP"]);
});

it("finds out between members whether the port for VXLAN is closed", async () => {
  const heard = new Set([4500]);
  const probing = (hears: ReadonlySet<number>) => ({
    probeUdpPorts: async ({ ownPorts }: { readonly ownPorts: readonly number[] }) => ownPorts.filter((one) => hears.has(one)),
    ...{ vxlanPort: 4789, espPort: 4500 },
  });
  const { port: open } = await listen({ probing: probing(heard), isMember: () => true, manager: () => null });
  const host = { id: cluster.first.id, name: "c", addresses: ["127.0.0.1"], vxlanPort: 4789, clusterPort: open };
  const request = { place: `127.0.0.1:${open}`, host, addresses: ["127.0.0.1"], identity: () => managerIdentity };
  const all = probing(new Set([4500, 4789]));
  const shut = async () => (await findShut(request, all))?.map((one) => render(phraseOf(one)));
  expect(await shut()).toEqual([
    "UDP port 4789 of host c (127.0.0.1) is closed to this host, but unencrypted networks need it: allow UDP to 127.0.0.1:4789",
  ]);
  heard.clear();
  heard.add(4789);
  expect(await shut()).toEqual([]);
  // Neither a host that can't listen nor one that is away shows that a port is open.
  expect(await findShut(request, { ...all, probeUdpPorts: () => Promise.reject(new Error("EPERM")) })).toBeNull();
  expect(await findShut({ ...request, place: `127.0.0.1:${await freePort()}` }, all)).toBeNull();
});

it("says in few words why a host can't be reached", async () => {
  const place = `127.0.0.1:${await freePort()}`;
  const peer = connectPeer(place, () => managerIdentity, "node");
  closers.push(() => peer.close());
  await expect(peer.standing()).rejects.toThrow(new RegExp(`can't be reached: connect ECONNREFUSED ${place}$`));
});

it("says whose fault it is if the port can't be opened", async () => {
  await expect(listen({ port })).rejects.toMatchObject({ code: "ADDRESS_IN_USE", message: expect.stringContaining(`127.0.0.1:${port}`) });
  await expect(listen({ addresses: ["192.0.2.1"] })).rejects.toMatchObject({
    code: "UNAVAILABLE",
    message: expect.stringMatching(/^the other hosts of the cluster reach this one at 192\.0\.2\.1, but it no longer has that address: /),
  });
});
