// Networks of a cluster that can't be removed, because a host that is down has sandboxes there.
import { expect, it } from "vitest";
import type { ClusterView } from "../../../../../src/cluster/view.ts";
import { startController } from "../../../../support/fakes/controller.ts";

it("names the hosts that are down, and the way on if they are gone for good", async () => {
  const others = ["b", "c", "d"].map((name, at) => ({ id: name, name, number: at + 2, addresses: [`192.0.2.${at + 2}`] }));
  const down = new Set(["c"]);
  let isRemoved = false;
  const cluster = {
    ...{ self: { id: "a", isManager: true }, generation: 0, pools: { isClusters: () => false }, services: () => [], node: () => undefined },
    ...{ otherNodes: () => others, networks: () => null, whyNoManager: () => null, createNetwork: async () => {}, hostChanged: () => {} },
    endpointsOf: () => ["b", "c", "d"].map((node) => ({ id: `of-${node}`, node, ipv4: null, ipv6: null })),
    distances: () => new Map([...down].map((name) => [name, Number.POSITIVE_INFINITY])),
    inUseBy: () => null,
    removeNetwork: async () => {
      isRemoved = true;
    },
  } as unknown as ClusterView;
  const { controller } = await startController({ options: { cluster } });
  await controller.restore();
  await controller.networks.create({ name: "shop", driver: "overlay" });
  await expect(controller.networks.remove("shop")).rejects.toThrow(
    "network shop has active endpoints on c, which is down: start it and remove the sandboxes there. If it is gone for good, run `weft node rm --force c`, and then repeat this command",
  );
  down.add("d");
  await expect(controller.networks.remove("shop")).rejects.toThrow(
    "on c, d, which are down: start them and remove the sandboxes there. If one is",
  );
  expect(isRemoved).toBe(false);
  down.clear();
  await controller.networks.remove("shop");
  expect(isRemoved).toBe(true);
});
