// A name in an allowlist whose container is gone, across a cluster.
import { expect, it } from "vitest";
import { FORMER_NAME_PREFIX } from "../../src/records/former-names.ts";
import { lookUp, NOWHERE } from "../support/dns/bench-resolver.ts";
import { ControlledCluster, type ControlledHost, startControlled } from "../support/sim/cluster-controllers.ts";
import { SimHost } from "../support/sim/cluster-world.ts";
import { SimCompose, SPANNING } from "../support/sim/sim-compose.ts";

async function scene() {
  const cluster = await ControlledCluster.of(1, true);
  const manager = cluster.hosts[0]!;
  const run = async <T>(work: Promise<T>): Promise<T> => {
    const result = await cluster.finish(work);
    await cluster.settle();
    return result;
  };
  await run(manager.controller.networks.create({ name: "lab", driver: "overlay" }));
  return {
    cluster,
    manager,
    run,
    create: (on: ControlledHost, name: string, network = "lab") =>
      run(on.controller.sandboxes.create({ name, networks: [{ network }], ...(name.startsWith("app") && { egress: ["db", "nas"] }) })),
    remove: (on: ControlledHost, name: string) => run(on.controller.sandboxes.remove(name, false)),
    /** Crashes the host, and starts it with its state. */
    reboot(on: ControlledHost): Promise<ControlledHost> {
      const { host } = on;
      host.crash();
      const next = new SimHost(cluster.world, Number(host.name.slice("host".length)));
      return run(startControlled(next, cluster.world.random.bytes, host.store, true));
    },
  };
}

const keysOn = async ({ store }: ControlledHost): Promise<string[]> =>
  (await store.list("")).flatMap(({ key }) => (key.includes(FORMER_NAME_PREFIX) ? key : []));

async function expectOnlyNasOutside(on: ControlledHost, client = "app"): Promise<void> {
  expect(await lookUp(on, client, "db")).toEqual(NOWHERE);
  expect((await lookUp(on, client, "nas")).asked).toEqual(["nas"]);
}

it("tells a host that joins later, which still knows after a reboot without a manager", async () => {
  const { cluster, manager, create, remove, reboot } = await scene();
  const server = await cluster.joinWorker();
  await create(server, "db");
  await remove(server, "db");
  const late = await cluster.joinWorker();
  await create(late, "app");
  await expectOnlyNasOutside(late);
  manager.host.crash();
  await expectOnlyNasOutside(await reboot(late));
});

it("remembers the names on a host that is removed, and forgets them with the network", async () => {
  const { cluster, manager, run, create, remove } = await scene();
  const server = await cluster.joinWorker();
  await create(server, "db");
  server.host.crash();
  await run(manager.host.cluster!.removeNode(server.host.nodeId, true));
  const late = await cluster.joinWorker();
  await create(late, "app");
  await expectOnlyNasOutside(late);
  await remove(late, "app");
  await run(manager.controller.networks.remove("lab"));
  for (const host of [manager, late]) expect(await keysOn(host)).toEqual([]);
});

it("keeps a project's names through `down` on all hosts, until a manager removes the project", async () => {
  const { cluster, manager, run, create } = await scene();
  const first = new SimCompose(await cluster.joinWorker());
  await run(first.up("shop", { db: {} }, SPANNING));
  await run(first.down("shop"));
  const late = await cluster.joinWorker();
  const second = new SimCompose(late);
  await run(late.controller.projects.choose("shop", "shared"));
  await run(second.up("shop", { web: {} }, SPANNING));
  await create(late, "app", second.containersOf("shop")[0]!.network);
  await expectOnlyNasOutside(late);
  await expect(run(late.controller.projects.remove("shop/db", false))).rejects.toThrow("can't be removed here");
  await run(manager.controller.projects.remove("shop/db", false));
  await cluster.compare();
  expect((await lookUp(late, "app", "db")).asked).toEqual(["db"]);
});

it("asks no server for a short name while the host has lost its copy of the cluster's rows", async () => {
  const { cluster, manager, run, create, reboot } = await scene();
  const worker = await cluster.joinWorker();
  await create(worker, "app");
  manager.host.crash();
  const copy = await worker.store.list("cluster/rows/");
  await run(worker.store.commit({ deletes: copy.map(({ key }) => key) }));
  const blank = await reboot(worker);
  expect(await lookUp(blank, "app", "nas")).toEqual({ addresses: null, asked: [] });
  await reboot(manager);
  await cluster.compare();
  expect((await lookUp(blank, "app", "nas")).asked).toEqual(["nas"]);
});
