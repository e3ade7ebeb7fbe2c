// The member of an etcd that a manager founds: who gets in, and what remains of it.
// @needs ipv6
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import pino from "pino";
import { afterAll, beforeAll, expect, it } from "vitest";
import { systemClock, systemTimers } from "../../../../src/base/clock.ts";
import { EtcdReconciler } from "../../../../src/cluster/managed-etcd/reconciler.ts";
import type { ReconcilerView } from "../../../../src/cluster/managed-etcd/view.ts";
import type { NodeRow, SharedStore } from "../../../../src/cluster/rows.ts";
import { openEtcdStore } from "../../../../src/store/etcd/etcd.ts";
import { MembersClient } from "../../../../src/store/etcd-server/members.ts";
import { EtcdServer, endLeftMember } from "../../../../src/store/etcd-server/server.ts";
import { unreachedMembers } from "../../../../src/store/etcd-server/shut-ports.ts";
import { createAuthority, createNodeKey, issueCertificate } from "../../../../src/trust/authority.ts";
import { expectRemedy, sentence } from "../../../support/diagnostics.ts";
import { freePorts } from "../../../support/etcd/etcd.ts";
import { withEtcd } from "../../../support/etcd/managed-etcd.ts";

const stateDir = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-managed-`));
const common = {
  clock: systemClock,
  timers: systemTimers,
  log: pino({ level: "silent" }),
  randomBytes: (count: number) => randomBytes(count),
};
const self = "a".repeat(32);
const authorityKey = createAuthority("weft-cluster").key;
const { PATH } = process.env;
let server: EtcdServer;
let reconciler: EtcdReconciler;
let place: SharedStore;

beforeAll(async () => {
  Object.assign(process.env, withEtcd());
  const [peer, client] = await freePorts(2);
  server = new EtcdServer({ ...common, stateDir });
  reconciler = new EtcdReconciler({ ...common, server, ports: { peer: peer!, client: client! }, view: () => null });
  place = await reconciler.found({ self, addresses: ["127.0.0.1"], authorityKey });
});
afterAll(async () => {
  await reconciler.abandon();
  process.env.PATH = PATH;
  rmSync(stateDir, { recursive: true, force: true });
});

it("has one member, which is named by the host's id", async () => {
  const { members, leader } = await new MembersClient(server.tls).survey(place.endpoints[0]!, place.prefix);
  expect(members).toMatchObject([{ id: leader, name: self, isLearner: false }]);
});

it("warns while other managers have no vote, until they are removed", async () => {
  const row = (id: string, number: number) =>
    ({ id, number, name: `m${number}`, role: "manager", addresses: [`127.0.0.${number}`] }) as NodeRow;
  const own = row(self, 1);
  // These managers are in another site, and have no members.
  const nodes = [own, ...[2, 3].map((number): NodeRow => ({ ...row(String(number).repeat(32), number), isRoaming: true }))];
  const seen = { self, addresses: own.addresses, located: own, store: place, authorityKey, awaySince: () => null };
  const running = new EtcdReconciler({
    ...common,
    server,
    ports: place.managed!.ports,
    view: () => ({ ...seen, nodes }) as ReconcilerView,
  });
  const read = () => running.answers().then(() => [running.lastError]);
  const { text } = await expectRemedy("etcd-degraded", read, () => nodes.splice(1));
  expect(text).toMatch(/^only 1 of the 3 managers can vote/);
});

it("takes changes that are too large for an etcd without settings", async () => {
  const store = await openEtcdStore({ endpoints: place.endpoints, tls: server.tls, prefix: place.prefix, owner: "a" });
  const keys = Array.from({ length: 30 }, (_, at) => `large/${at}`);
  expect(await store.commit({ puts: keys.map((key) => ({ key, value: "x".repeat(100_000) })) })).toMatchObject({ committed: true });
  await store.close();
});

it("refuses certificates of the cluster, which workers have too", async () => {
  const cluster = createAuthority("weft-cluster");
  const { privateKey, publicKey } = createNodeKey();
  const certificate = issueCertificate(cluster, { publicKey, node: self, isManager: true, addresses: ["127.0.0.1"] });
  const worker = new MembersClient(() => ({
    authority: server.tls().authority,
    certificate: Buffer.from(certificate),
    key: Buffer.from(privateKey),
  }));
  await expect(worker.list(place.endpoints[0]!)).rejects.toMatchObject({ code: "UNAVAILABLE" });
});

it("is ended by the next daemon if the last one was killed, and leaves nothing", async () => {
  const next = new EtcdServer({ ...common, stateDir });
  expect(next.member).toEqual(server.member);
  expect(await endLeftMember(stateDir)).toBe(true);
  expect(await endLeftMember(stateDir)).toBe(false);
  await next.run(["127.0.0.1"]);
  const client = new MembersClient(next.tls);
  await expect
    .poll(() =>
      client.identityOf(next.loopback!).then(
        ({ id }) => id,
        () => "",
      ),
    )
    .toBe(next.member!.id);
  await next.remove();
  expect(existsSync(join(stateDir, "etcd"))).toBe(false);
});

it("isn't started by a program that can't follow the version of its data", async () => {
  const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-program-`));
  const other = new EtcdServer({ ...common, stateDir: folder });
  const { prefix, managed } = place;
  const known = { prefix, id: "", name: self, state: "new", initialCluster: "", ports: managed!.ports } as const;
  other.remember({ ...known, version: "3.5.16" });
  mkdirSync(join(folder, "bin"));
  writeFileSync(join(folder, "bin/etcd"), '#!/bin/sh\necho "etcd Version: 3.6.4"\n', { mode: 0o755 });
  const before = process.env.PATH;
  process.env.PATH = `${join(folder, "bin")}:${before}`;
  try {
    await other.run(["127.0.0.1"]);
    expect(sentence(other.lastError)).toBe(
      "etcd 3.6.4 can't directly follow 3.5.16: install 3.5.26 or a later 3.5 on all managers first, and start it there",
    );
  } finally {
    process.env.PATH = before;
    rmSync(folder, { recursive: true });
  }
});

const member = (name: string, ...peerUrls: string[]) => ({ id: name, name, isLearner: false, peerUrls, clientUrls: [] });

it("names the members that accept no connection at any address", async () => {
  const [open, shut] = [createServer((socket) => socket.end()), createServer()];
  for (const server of [open, shut]) await once(server.listen(0, "::"), "listening");
  const [at, none] = [open, shut].map((server) => (server.address() as AddressInfo).port);
  await new Promise((done) => shut.close(done));
  const members = [
    member("a", `https://[::1]:${at}`),
    member("b", `https://127.0.0.1:${none}`, `https://[::1]:${none}`),
    member("c", `https://127.0.0.1:${none}`, `https://127.0.0.1:${at}`),
  ];
  expect((await unreachedMembers(members)).map(({ name }) => name)).toEqual(["b"]);
  open.close();
});
