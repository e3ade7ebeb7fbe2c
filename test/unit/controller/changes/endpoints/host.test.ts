// When a host joins and leaves an overlay.

import { setImmediate } from "node:timers/promises";
import { expect, it, vi } from "vitest";
import { PORTABLE } from "../../../../../src/cluster/host-traits.ts";
import type { Code } from "../../../../../src/diagnostics/diagnostic.ts";
import { NETWORK_PREFIX } from "../../../../../src/store/keys.ts";
import { expectRemedy, sentences } from "../../../../support/diagnostics.ts";
import { ControlledCluster, type ControlledHost } from "../../../../support/sim/cluster-controllers.ts";

it("has left with its last sandbox, even if the periodic upkeep began to take it off", async () => {
  const cluster = await ControlledCluster.of(1, true);
  const [manager, worker] = [cluster.hosts[0] as ControlledHost, await cluster.joinWorker()];
  await cluster.finish(manager.controller.networks.create({ name: "shop", driver: "overlay" }));
  await cluster.settle();
  await cluster.finish(worker.controller.sandboxes.create({ name: "web", networks: [{ network: "shop" }] }));

  // The upkeep runs while the removal releases the sandbox's address, and is still releasing the host's when the removal could end.
  const { pools } = worker.host.cluster!;
  const release = pools.releaseAddresses.bind(pools);
  let upkeep: Promise<unknown> | undefined;
  let reached = (): void => {};
  vi.spyOn(pools, "releaseAddresses")
    .mockImplementationOnce(async (...lease) => {
      await release(...lease);
      await new Promise<void>((resolve) => {
        reached = resolve;
        upkeep = worker.controller.services.followReturnPaths();
      });
    })
    .mockImplementationOnce(async (...lease) => {
      reached();
      await new Promise<void>((resolve) => worker.host.world.time.after(500, resolve));
      await release(...lease);
    });
  await cluster.finish(worker.controller.sandboxes.remove("web", false));
  await expect(cluster.finish(manager.controller.networks.remove("shop"))).resolves.toMatchObject({ name: "shop" });
  await cluster.finish(upkeep!);
});

it("keeps no address on a network whose subnet becomes free while its last sandbox is leaving", async () => {
  const cluster = await ControlledCluster.of(1, true);
  const { controller, namespaces } = cluster.hosts[0] as ControlledHost;
  await cluster.finish(controller.networks.create({ name: "shop", driver: "overlay", ipam: [{ subnet: "10.1.0.0/24" }] }));
  await cluster.settle();
  // The removal starts a few more microtasks before the audit each time, to try different interleavings.
  for (let headStart = 0; headStart < 60; headStart++) {
    namespaces.routing.attached = ["10.1.0.0/16"];
    await cluster.finish(controller.sandboxes.create({ name: "web", networks: [{ network: "shop" }] }));
    expect(sentences(controller.warnings()).join()).toContain("no address on network shop");
    namespaces.routing.attached = [];
    const removal = controller.sandboxes.remove("web", false);
    for (let step = 0; step < headStart; step++) await Promise.resolve();
    await cluster.finish(Promise.all([removal, controller.auditHost()]));
    expect(
      controller.warnings().map(({ code }) => code),
      `head start ${headStart}`,
    ).not.toContain("host-without-address" satisfies Code);
    expect(controller.networks.inspect("shop").network.host, `head start ${headStart}`).toBeUndefined();
  }
});

it("has an address on a network that is created again with a subnet that it doesn't need", async () => {
  const cluster = await ControlledCluster.of(1, true);
  const { controller, namespaces } = cluster.hosts[0] as ControlledHost;
  const create = (subnet: string) => cluster.finish(controller.networks.create({ name: "shop", driver: "overlay", ipam: [{ subnet }] }));
  const attach = () => cluster.finish(controller.sandboxes.create({ name: "web", networks: [{ network: "shop" }] }));
  await create("10.1.0.0/24");
  namespaces.routing.attached = ["10.1.0.0/16"];
  await attach();
  const { remedy } = await expectRemedy(
    "host-without-address",
    () => controller.warnings(),
    async () => {
      await cluster.finish(controller.sandboxes.remove("web", false));
      await cluster.finish(controller.networks.remove("shop"));
      await create("10.2.0.0/24").then(attach);
    },
  );
  expect(remedy).toBe("create the network again with another --subnet");
  expect(controller.networks.inspect("shop").network.host).toBeDefined();
});

it("joins two overlays at once, although one change opens the other's interface", async () => {
  const cluster = await ControlledCluster.of(1, true);
  const { controller, datapath, store } = cluster.hosts[0] as ControlledHost;
  const names = ["shop", "blog"];
  for (const name of names) await cluster.finish(controller.networks.create({ name, driver: "overlay" }));
  await cluster.settle();
  // Each commit returns only once the other one is stored too.
  const commit = store.commit.bind(store);
  const waiting: (() => void)[] = [];
  vi.spyOn(store, "commit").mockImplementation(async (change) => {
    const result = await commit(change);
    if (waiting.length < 2 && change.puts?.some(({ key }) => key.startsWith(NETWORK_PREFIX)))
      await new Promise<void>((resolve) => waiting.push(resolve) === 2 && waiting.map((go) => go()));
    return result;
  });
  datapath.onChange = () => setImmediate();
  await cluster.finish(Promise.all(names.map((name) => controller.sandboxes.create({ name, networks: [{ network: name }] }))));
  expect(names.map((name) => controller.networks.inspect(name).network.host?.ipv4)).toEqual([expect.any(String), expect.any(String)]);
});

it("doesn't warn on a portable host, whose programs need no address of the host", async () => {
  const cluster = await ControlledCluster.of(1, true);
  const { controller, namespaces, host } = cluster.hosts[0] as ControlledHost;
  await cluster.finish(controller.networks.create({ name: "shop", driver: "overlay", ipam: [{ subnet: "10.1.0.0/24" }] }));
  const row = host.cluster!.node(host.nodeId)!;
  vi.spyOn(host.cluster!, "node").mockReturnValue({ ...row, features: [...row.features!, PORTABLE] });
  namespaces.routing.attached = ["10.1.0.0/16"];
  await cluster.finish(controller.sandboxes.create({ name: "web", networks: [{ network: "shop" }] }));
  expect(controller.networks.inspect("shop").network.host).toBeUndefined();
  expect(controller.warnings().map(({ code }) => code)).not.toContain("host-without-address" satisfies Code);
});
