// A second member of the managers' etcd, while the managers change. Both members are real, and each has its own ports on loopback.
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import pino from "pino";
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from "vitest";
import { systemClock, systemTimers } from "../../../../src/base/clock.ts";
import { EtcdReconciler } from "../../../../src/cluster/managed-etcd/reconciler.ts";
import type { ReconcilerView } from "../../../../src/cluster/managed-etcd/view.ts";
import type { NodeRow, SharedStore } from "../../../../src/cluster/rows.ts";
import { MembersClient } from "../../../../src/store/etcd-server/members.ts";
import { type EtcdPorts, EtcdServer } from "../../../../src/store/etcd-server/server.ts";
import { createAuthority } from "../../../../src/trust/authority.ts";
import { freePorts } from "../../../support/etcd/etcd.ts";
import { withEtcd } from "../../../support/etcd/managed-etcd.ts";

interface Manager {
  readonly id: string;
  readonly ports: EtcdPorts;
  readonly server: EtcdServer;
  readonly reconciler: EtcdReconciler;
}

const WAIT = { timeout: 30_000, interval: 200 };
const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-joining-`));
const authorityKey = createAuthority("weft-cluster").key;
const row = (id: string, number: number): NodeRow => ({ id, number, name: id, role: "manager", addresses: ["127.0.0.1"] }) as NodeRow;
const nodes = [row("a", 1), row("b", 2), row("c", 3)];
const { PATH } = process.env;
let skippedMs = 0;
let place: SharedStore;
let [a, b] = [] as unknown as [Manager, Manager];
let client: MembersClient;

function manager(own: NodeRow, ports: EtcdPorts): Manager {
  const clock = { monotonicMs: (): number => systemClock.monotonicMs() + skippedMs };
  const common = { clock, timers: systemTimers, log: pino({ level: "silent" }) };
  const server = new EtcdServer({ ...common, stateDir: join(folder, own.id) });
  const view = (): ReconcilerView => {
    const store = { ...place, managed: { ...place.managed!, ports } };
    return { self: own.id, addresses: own.addresses, located: own, store, nodes, authorityKey, awaySince: () => null };
  };
  return { id: own.id, ports, server, reconciler: new EtcdReconciler({ ...common, server, ports, view, randomBytes }) };
}

beforeAll(async () => {
  Object.assign(process.env, withEtcd());
  const ports = await freePorts(4);
  a = manager(nodes[0]!, { peer: ports[0]!, client: ports[1]! });
  b = manager(nodes[1]!, { peer: ports[2]!, client: ports[3]! });
  place = await a.reconciler.found({ self: a.id, addresses: ["127.0.0.1"], authorityKey });
  client = new MembersClient(a.server.tls);
  for (const id of ["a", "c"]) await client.put(a.server.loopback!, `${place.prefix}candidates/${id}`);
});
afterAll(async () => {
  await Promise.all([a, b].map(({ reconciler }) => reconciler.abandon()));
  process.env.PATH = PATH;
  rmSync(folder, { recursive: true, force: true });
});

/** Lets the manager take one step, and returns the names of the members that have a vote. */
async function votersAfterStep({ reconciler }: Manager): Promise<string[]> {
  await reconciler.answers();
  return (await client.list(a.server.loopback!)).flatMap(({ name, isLearner }) => (isLearner ? [] : [name])).sort();
}

it("gives a learner its vote although the members changed before its first start", async () => {
  // The learner can't start while its port is taken.
  const holder = createServer((socket) => socket.destroy());
  await once(holder.listen(b.ports.peer, "127.0.0.1"), "listening");
  await expect.poll(() => b.reconciler.answers().then(() => b.server.hasEnded), WAIT).toBe(true);
  const urls = ["127.0.0.1", "127.0.0.2"].map((address) => `https://${address}:${a.ports.peer}`);
  await client.move(a.server.loopback!, a.server.member!.id, urls);
  await once(holder.close(), "close");
  await expect.poll(() => votersAfterStep(b), WAIT).toEqual(["a", "b"]);
});

it("asks each voter for a new member, because one may wrongly count another as disconnected", async () => {
  const [peer, port] = await freePorts(2);
  const c = manager(nodes[2]!, { peer: peer!, client: port! });
  const add = vi.spyOn(MembersClient.prototype, "addLearner").mockRejectedValue(new Error("unhealthy cluster"));
  onTestFinished(() => add.mockRestore());
  const asked = (): Promise<Set<string>> => c.reconciler.answers().then(() => new Set(add.mock.calls.map(([url]) => url)));
  await expect.poll(asked, WAIT).toEqual(new Set([a.server.loopback, b.server.loopback]));
});

it("keeps the votes for a while if a manager is replaced by one that isn't a candidate yet", async () => {
  // etcd itself refuses to remove a member in its first seconds, so the attempts count.
  const remove = vi.spyOn(MembersClient.prototype, "remove").mockResolvedValue();
  const handOver = vi.spyOn(MembersClient.prototype, "moveLeader").mockResolvedValue();
  onTestFinished(() => void vi.restoreAllMocks());
  const attempts = async (): Promise<number> => {
    for (const { reconciler } of [a, b]) await expect.poll(() => reconciler.answers(), WAIT).toBe(true);
    return remove.mock.calls.length + handOver.mock.calls.length;
  };
  nodes[2] = row("d", 4);
  expect(await attempts()).toBe(0);
  skippedMs += 30_000;
  await expect.poll(attempts, WAIT).toBeGreaterThan(0);
});
