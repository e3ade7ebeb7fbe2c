// A host whose address on an overlay belongs to another one by now.
import { expect, it } from "vitest";
import { bareAddress } from "../../../../../src/net/text.ts";
import { countingBytes } from "../../../../support/fakes/controller.ts";
import { MemoryStore } from "../../../../support/fakes/memory-store.ts";
import { ControlledCluster, type ControlledHost, startControlled } from "../../../../support/sim/cluster-controllers.ts";

const addressOf = ({ controller }: ControlledHost): string => bareAddress(controller.networks.inspect("shop").network.host!.ipv4!);

it("takes another address after its state directory was put back, and its sandboxes leave by that", async () => {
  const cluster = await ControlledCluster.of(3, true);
  const [a, b, c] = cluster.hosts as [ControlledHost, ControlledHost, ControlledHost];
  const create = (host: ControlledHost) =>
    cluster.finish(host.controller.sandboxes.create({ name: "web", networks: [{ network: "shop" }] }));
  await cluster.finish(a.controller.networks.create({ name: "shop", driver: "overlay", ipam: [{ subnet: "10.2.0.0/24" }] }));
  await cluster.settle();
  const { sandbox } = await create(b);
  expect(addressOf(b)).toBe("10.2.0.254");
  const directory = new MemoryStore(b.host.store);
  await cluster.finish(b.controller.sandboxes.remove(sandbox.id, true));
  await cluster.settle();
  await create(c);
  expect(addressOf(c)).toBe("10.2.0.254");

  const back = await cluster.finish(startControlled(b.host, countingBytes(), directory, true));
  await cluster.compare();
  expect(addressOf(back)).toBe("10.2.0.253");
  expect(addressOf(c)).toBe("10.2.0.254");
  expect(back.namespaces.at(sandbox.namespacePath).routes.get("0.0.0.0/0")).toBe("10.2.0.253");
  expect([...a.host.cluster!.endpointsOf(a.controller.networks.inspect("shop").network.id)].map(({ ipv4 }) => ipv4)).toContain(
    "10.2.0.253/24",
  );
});
