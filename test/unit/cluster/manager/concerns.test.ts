// Which workers get a change immediately, which later, and which never.

import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { concernedBy } from "../../../../src/cluster/manager/concerns.ts";
import { type Batch, BEAT_MS, type ManagerLink, newsMs } from "../../../../src/cluster/protocol.ts";
import { PROTOCOL_WORDS } from "../../../../src/cluster/protocol-number.ts";
import type { NodeRow } from "../../../../src/cluster/rows.ts";
import { endpointRow, idOf, nothingKnown, overlayRecord, TestCluster } from "../../../support/fakes/cluster.ts";

const [web, db] = [overlayRecord("web", ["10.1.0.0/24"]), overlayRecord("db", ["10.2.0.0/24"], 4097)];
const HOSTS = 30;

interface Worker {
  readonly node: NodeRow;
  readonly link: ManagerLink;
  readonly batches: Batch[];
}

let cluster: TestCluster;
let workers: Worker[];
let over: AbortController;

async function pass(ms: number): Promise<void> {
  cluster.clock.ms += ms;
  await vi.advanceTimersByTimeAsync(ms);
}

/** The numbers of the workers that got something since the last call. */
const told = (): number[] => workers.flatMap(({ batches }, number) => (batches.splice(0).length > 0 ? number : []));

const publish = ({ node, link }: Worker, name: string, network = web, more = {}): Promise<void> =>
  link.publish({ endpoints: [{ ...endpointRow(node, network, name, null, null), ...more }], removed: [], complete: false, addresses: [] });

beforeEach(async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  cluster = await TestCluster.found([web, db]);
  [workers, over] = [[], new AbortController()];
  for (let number = 0; number < HOSTS; number++) workers.push({ ...(await cluster.join(`h${number}`, number + 2)), batches: [] });
  for (const worker of workers.slice(0, 2)) await publish(worker, "first");
  for (const { node, link, batches } of workers) {
    void (async () => {
      for await (const batch of link.follow({ ...nothingKnown(node), wantsPart: true }, over.signal)) batches.push(batch);
    })();
  }
  await pass(1000);
  told();
});
afterEach(async () => {
  over.abort();
  await cluster.manager.close();
  vi.useRealTimers();
});

it("sends an endpoint only to the hosts on its network", async () => {
  await publish(workers[0]!, "second");
  await pass(0);
  expect(told()).toEqual([0, 1]);
  await pass(BEAT_MS - 1000);
  expect(workers.slice(2).flatMap(({ batches }) => batches.map(({ rows }) => rows))).toEqual(Array(HOSTS - 2).fill([]));
});

it("sends a network's endpoints to a host as soon as it claims an address there", async () => {
  await workers[7]!.link.claim({ networkId: web.id, ipv4: null, ipv6: null });
  await pass(0);
  expect(workers[7]!.batches).toMatchObject([{ part: [web.id], rows: [{ value: { name: "first" } }, { value: { name: "first" } }] }]);
  expect(told()).toEqual([7]);
});

it("lets new hosts, labels and the members of other networks' services wait, and sends them together", async () => {
  await cluster.manager.updateNode(workers[3]!.node.id, { labelsAdd: { rack: "7" } });
  await cluster.join("late", 99);
  await publish(workers[5]!, "member", db, { member: { service: idOf("web"), weight: 1, state: "serving", reach: [] } });
  await pass(newsMs(HOSTS) - 1);
  expect(told()).toEqual([3, 5]);
  await pass(1);
  expect(workers[9]!.batches.map(({ rows }) => rows.map(({ key }) => key.split("/")[0]))).toEqual([["node", "node", "endpoint"]]);
});

it("gathers the endpoints of a network with many hosts, but not a change that a user waits for", async () => {
  for (const worker of workers) await publish(worker, "wide", db);
  await pass(1000);
  await pass(1000);
  await publish(workers[0]!, "first", db);
  await pass(0);
  expect(told()).toHaveLength(HOSTS);
  await publish(workers[0]!, "second", db);
  await pass(100);
  expect(told()).toEqual([0]);
  await cluster.manager.linkFor(cluster.first.id).createNetwork(overlayRecord("new", ["10.3.0.0/24"], 4098));
  await pass(20);
  expect(told()).toHaveLength(HOSTS);
});

it.each([
  [{}, "starting", "serving", true],
  [{}, "serving", "asleep", false],
  [{}, "serving", "serving", false],
  [undefined, "starting", "serving", false],
])("with sleep %j, a member that goes from %s to %s is awaited: %s", (sleep, from, to, isAwaited) => {
  const [before, value] = [from, to].map((state) => ({ node: workers[0]!.node.id, member: { service: "wiki", state } }));
  const services = new Map([["wiki", { service: { sleep, ports: [] }, vips: [] }]]);
  expect(concernedBy([{ key: `endpoint/${web.id}/1`, before, value } as never], { services } as never)).toMatchObject({ isAwaited });
});

it("tells all hosts immediately that a host drains or was removed", async () => {
  await cluster.manager.updateNode(workers[3]!.node.id, { availability: "drain" });
  await pass(0);
  expect(told()).toHaveLength(HOSTS);
  const { node } = await cluster.join("late", 99);
  await pass(1000);
  await pass(1000);
  told();
  await cluster.manager.removeNode(node.id);
  await pass(0);
  expect(told()).toHaveLength(HOSTS);
});

it("sends all endpoints to a host whose network has a policy about other networks", async () => {
  await publish(workers[5]!, "store", db);
  const peers = [{ kind: "sandboxes", selector: {}, networks: {} } as const];
  const policies = [{ name: "p", createdAt: web.createdAt, subject: {}, ingress: [{ peers, ports: [] }] }];
  for (const node of cluster.manager.replica.nodes.values())
    await cluster.manager.linkFor(node.id).describe({ ...nothingKnown(node), features: [...PROTOCOL_WORDS, "second-port"] });
  await cluster.manager.linkFor(cluster.first.id).changeNetwork({ before: web, after: { ...web, policies } });
  await pass(1000);
  const got = ({ batches }: Worker): boolean => batches.some(({ rows }) => rows.some(({ key }) => key.startsWith(`endpoint/${db.id}`)));
  expect(workers.flatMap((worker, number) => (got(worker) ? number : []))).toEqual([0, 1, 5]);
});
