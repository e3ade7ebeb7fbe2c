// Ranges of routed networks on hosts that don't hear everything.
import { beforeEach, expect, it } from "vitest";
import { ControlledCluster, type ControlledHost } from "../../../support/sim/cluster-controllers.ts";

const pods = { networks: [{ network: "pods" }] };
let cluster: ControlledCluster;
let [a, b]: ControlledHost[] = [];

const rangesOf = ({ controller }: ControlledHost): string[] =>
  controller.networks.list().flatMap(({ name, ipam }) => (name === "pods" ? ipam.map(({ subnet }) => subnet) : []));

beforeEach(async () => {
  cluster = await ControlledCluster.of(2);
  [a, b] = cluster.hosts;
  await cluster.finish(a!.controller.networks.create({ name: "pods", driver: "routed", ipam: [{ subnet: "10.244.0.0/16" }] }));
  await cluster.settle();
  const { sandbox } = await cluster.finish(b!.controller.sandboxes.create(pods));
  await cluster.finish(b!.controller.sandboxes.remove(sandbox.id, true));
  await cluster.settle();
  expect(rangesOf(b!)).toEqual(["10.244.0.0/24"]);
});

it("gives no address of a range that it gives back, also if the answer is lost", async () => {
  const { network } = cluster.world;
  const answer = b!.controller.routes.remove("10.244.0.0/24");
  const refused = expect(cluster.finish(answer)).rejects.toMatchObject({ code: "UNAVAILABLE" });
  while (a!.host.cluster!.rangesOf(a!.controller.networks.inspect("pods").network.id).size > 0) await cluster.world.time.pass(0.1);
  network.cut(a!.host.address, b!.host.address, 60_000);
  await refused;
  await expect(cluster.finish(b!.controller.sandboxes.create(pods))).rejects.toMatchObject({ code: "UNAVAILABLE" });
  expect(rangesOf(b!)).toEqual([]);
  await cluster.compare();
  await cluster.finish(b!.controller.sandboxes.create(pods));
  expect(rangesOf(b!)).toHaveLength(1);
});

it("keeps its ranges if no manager can take one back", async () => {
  cluster.world.network.cut(a!.host.address, b!.host.address, 60_000);
  await expect(cluster.finish(b!.controller.routes.remove("10.244.0.0/24"))).rejects.toMatchObject({ code: "UNAVAILABLE" });
  await cluster.finish(b!.controller.sandboxes.create(pods));
});

it("uses its range again at once if its own store can't take it back", async () => {
  await cluster.finish(b!.controller.routes.remove("10.244.0.0/24"));
  const { sandbox } = await cluster.finish(a!.controller.sandboxes.create(pods));
  await cluster.finish(a!.controller.sandboxes.remove(sandbox.id, true));
  await cluster.settle();
  const [range] = rangesOf(a!);
  // The disk is full when the row is to be deleted, and then no longer.
  let isRefused = false;
  a!.host.isFull = () => {
    if (isRefused || rangesOf(a!).length > 0) return false;
    isRefused = true;
    return true;
  };
  await expect(cluster.finish(a!.controller.routes.remove(range!))).rejects.toThrow();
  expect(isRefused).toBe(true);
  await cluster.settle();
  expect(rangesOf(a!)).toEqual([range]);
});

it("doesn't bring a network back to a host that leaves while it gets a range", async () => {
  const work = [b!.controller.routes.remove("10.244.0.0/24"), b!.controller.sandboxes.create(pods), b!.host.cluster!.leave(true)];
  await cluster.finish(Promise.allSettled(work));
  await cluster.settle();
  expect(b!.controller.networks.list().filter((network) => network.cluster)).toEqual([]);
});
