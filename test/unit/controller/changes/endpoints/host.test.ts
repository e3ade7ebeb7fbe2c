// When a host leaves an overlay.
import { expect, it, vi } from "vitest";
import { ControlledCluster, type ControlledHost } from "../../../../support/cluster-controllers.ts";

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
