// A host joins a cluster whose list of hosts comes in several pages. Most of these hosts are only rows, which the test writes into the
// manager's store.
import { join } from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import { ROWS } from "../../src/cluster/member/options.ts";
import { CLUSTER_KEY, NODE_PREFIX, nodeKey, readCluster, readNode } from "../../src/cluster/rows.ts";
import { openLmdbStore, STORE_FILE } from "../../src/store/lmdb.ts";
import { partOf } from "../../src/store/part.ts";
import type { Json } from "../../src/store/store.ts";
import { type Daemon, eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { addressOf, clusterHosts, init } from "../support/topologies/cluster-hosts.ts";

/** They fill two pages and a part of a third. */
const ABSENT = 450;

let lab: Lab;
beforeEach(() => {
  lab = new Lab();
});
afterEach(() => lab.dispose());

/** Adds workers to the store of a manager that isn't running. No route leads to their addresses. */
async function addAbsentHosts({ stateDir }: Daemon): Promise<void> {
  const store = await openLmdbStore(join(stateDir, STORE_FILE));
  const rows = partOf(store, ROWS);
  const cluster = readCluster((await rows.get(CLUSTER_KEY))!.value);
  const { relays: _, ...manager } = readNode((await rows.list(NODE_PREFIX))[0]!.value);
  const puts = Array.from({ length: ABSENT }, (_, n) => {
    const number = cluster.nextNumber + n;
    const id = number.toString(16).padStart(32, "0");
    const own = { id, number, name: `absent-${n}`, addresses: [`198.18.${n >> 7}.${1 + (n & 127)}`] };
    return { key: nodeKey(id), value: { ...manager, ...own, role: "worker", fingerprints: [] } as Json };
  });
  await rows.commit({ puts: [...puts, { key: CLUSTER_KEY, value: { ...cluster, nextNumber: cluster.nextNumber + ABSENT } as Json }] });
  await store.close();
}

it("a host gets all hosts, and then one that joins later", async () => {
  const [manager, early, late] = (await clusterHosts(lab, 3)).daemons as [Daemon, Daemon, Daemon];
  await init(manager);
  await manager.must("network", "create", "-d", "overlay", "shop");
  await manager.sigterm();
  await addAbsentHosts(manager);
  await manager.start();
  const token = await manager.must("cluster", "token", "worker", "-q");
  await early.must("cluster", "join", "--token", token, addressOf(0));
  expect(await early.json("node", "ls")).toHaveLength(ABSENT + 2);

  await late.must("cluster", "join", "--token", token, addressOf(0));
  await late.must("sandbox", "create", "--network", "shop", "web");
  await early.must("sandbox", "create", "--network", "shop", "client");
  await eventually(
    "the sandbox of the late host answers",
    async () => (await early.cli(["exec", "client", "ping", "-c1", "web"])).code === 0,
  );
  expect(await early.json("node", "ls")).toHaveLength(ABSENT + 3);
});
