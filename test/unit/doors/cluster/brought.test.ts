// When a worker keeps its own door for the sites that it brought, and whose ACME challenges the doors then answer.
import { beforeEach, describe, expect, it } from "vitest";
import type { NodeRow } from "../../../../src/cluster/rows.ts";
import { Certificates } from "../../../../src/doors/certificates/rows.ts";
import { answersOf, guestAccounts, isClustersTurn } from "../../../../src/doors/cluster/accounts.ts";
import { Brought, MOVED_MS } from "../../../../src/doors/cluster/brought.ts";
import { DomainKinds } from "../../../../src/doors/cluster/kinds.ts";
import { HostRows } from "../../../../src/doors/host-rows.ts";
import { sitesOf } from "../../../../src/doors/routes/sites.ts";
import { parseDomains } from "../../../../src/net/domain.ts";
import { MemoryStore } from "../../../support/fakes/memory-store.ts";
import { ControlledCluster, type ControlledHost } from "../../../support/sim/cluster-controllers.ts";

const BLOG = "blog.example.com";
const NOTES = "notes.internal";
const OF_CLUSTER = "c".repeat(43);
const OF_WORKER = "w".repeat(43);

let cluster: ControlledCluster;
let manager: ControlledHost;
let worker: ControlledHost;
let store: MemoryStore;
let own: HostRows;
let shared: HostRows;
let brought: Brought;

const done = <T>(work: Promise<T>): Promise<T> => cluster.finish(work).finally(() => cluster.settle());
const site = ({ controller }: ControlledHost, name: string, network: string, domains: string): Promise<unknown> =>
  done(controller.services.create({ name, networks: [{ network }], domains: parseDomains(domains) }));
const workersRow = (labels: NodeRow["labels"] = {}): NodeRow => ({
  ...worker.host.cluster!.nodes().find(({ isSelf }) => isSelf)!.node,
  labels,
});

function kindsAt(nowMs: number, door?: "on" | "off"): DomainKinds {
  const names = brought.names(workersRow(door && { "weft.door": door }), () => new Certificates(shared), nowMs);
  return new DomainKinds(worker.controller.doors, door === "on", names);
}

async function putSingle(rows: HostRows, which: "account" | "authority", text: string): Promise<void> {
  await rows.change(new Certificates(rows).putSingle(which, text, "key"));
}

beforeEach(async () => {
  cluster = await ControlledCluster.of(1);
  manager = cluster.hosts[0]!;
  worker = await cluster.joinWorker();
  store = new MemoryStore();
  own = await HostRows.open(store);
  shared = await HostRows.open(new MemoryStore());
  await putSingle(own, "authority", "the worker's root");
  await done(worker.controller.networks.create({ name: "before", ipam: [{ subnet: "10.70.0.0/24" }] }));
  await done(manager.controller.networks.create({ name: "apps", driver: "overlay" }));
  await site(worker, "old", "before", `${BLOG} ${NOTES}`);
  await new Brought(own, worker.controller).note();
  // As after a restart.
  brought = new Brought(await HostRows.open(store), worker.controller);
  await site(manager, "new", "apps", `${BLOG} ${NOTES}`);
});

it("serves its own site, and not the cluster's with the same domains", () => {
  const { sites } = sitesOf(kindsAt(0).servedBy(false), new Set(), []);
  expect(sites.map(({ service }) => service)).toEqual(["old", "old"]);
});

describe("after the site has become the cluster's", () => {
  beforeEach(async () => {
    await done(worker.controller.services.remove("old"));
    await done(worker.controller.sandboxes.create({ name: "new-1", service: "new" }));
  });

  it("keeps its door and certificates, until --door off", () => {
    expect([...kindsAt(0).certified(false)]).toEqual([BLOG, NOTES]);
    expect(kindsAt(0, "off").has(false)).toBe(false);
  });

  it("with the cluster's keys, only keeps private names that have another root", async () => {
    expect([...kindsAt(0, "on").certified(false)]).toEqual([NOTES]);
    await putSingle(shared, "authority", "the worker's root");
    expect(kindsAt(0, "on").has(false)).toBe(false);
  });

  it("keeps its door while the containers restart, but not when they have moved, unless they return", async () => {
    await done(worker.controller.doors.openService(false));
    await done(worker.controller.sandboxes.remove("new-1", true));
    expect([0, 2 * MOVED_MS].map((nowMs) => kindsAt(nowMs).has(false))).toEqual([true, true]);
    await done(manager.controller.sandboxes.create({ name: "new-2", service: "new" }));
    expect([2, 2.9, 3].map((times) => kindsAt(times * MOVED_MS).has(false))).toEqual([true, true, false]);
    await done(worker.controller.sandboxes.create({ name: "new-3", service: "new" }));
    expect(kindsAt(4 * MOVED_MS).has(false)).toBe(true);
  });

  it("answers the cluster's challenges too, which go first", async () => {
    await putSingle(own, "account", OF_WORKER);
    await putSingle(shared, "account", OF_CLUSTER);
    const order = (rows: HostRows): Promise<void> =>
      rows.change(new Certificates(rows).putOrder(BLOG, { challenge: "http-01", notBefore: new Date(1000).toISOString() }));
    const answered = (): string[] => {
      const rows = { ofCluster: new Certificates(shared), ofHost: new Certificates(own) };
      const { files } = answersOf({ ...rows, kinds: kindsAt(0), guests: [] });
      return [...files.keys()].filter((path) => path.startsWith("answering/"));
    };
    await order(own);
    expect(answered()).toEqual([`answering/${OF_WORKER}.${BLOG}`]);
    await order(shared);
    expect(answered()).toEqual([`answering/${BLOG}`]);
    expect([0, 2000].map((nowMs) => isClustersTurn(new Certificates(shared), BLOG, true, nowMs))).toEqual([true, false]);
  });

  it("has the manager answer its challenges only if it may deploy, and for root paths that it serves", async () => {
    await site(manager, "api", "apps", "shop.example.com/api");
    await site(manager, "shop", "apps", "shop.example.com");
    await done(worker.controller.sandboxes.create({ name: "api-1", service: "api" }));
    const names = [BLOG, "shop.example.com", "stranger.example.com"];
    const doorReport = JSON.stringify({ lists: [], account: { thumbprint: OF_WORKER, names, ordering: names } });
    expect(guestAccounts(manager.controller, [{ ...workersRow(), doorReport }])).toEqual([]);
    expect(guestAccounts(manager.controller, [{ ...workersRow({ "weft.deploy": "on" }), doorReport }])).toEqual([
      { thumbprint: OF_WORKER, names: [BLOG], ordering: [BLOG] },
    ]);
  });
});
