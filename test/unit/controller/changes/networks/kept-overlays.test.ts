// A host joins a cluster while its projects run on overlays.
import { expect, it } from "vitest";
import type { CreateNetworkRequest } from "../../../../../src/controller/types.ts";
import { sentences } from "../../../../support/diagnostics.ts";
import { countingBytes } from "../../../../support/fakes/controller.ts";
import { ControlledCluster, type ControlledHost, startControlled } from "../../../../support/sim/cluster-controllers.ts";
import { SimHost } from "../../../../support/sim/cluster-world.ts";

const OF_DOCKER = { "com.docker.network.id": "1" };
const OF_PROJECT = { "weft.project-network": "" };
type Overlay = Omit<CreateNetworkRequest, "driver">;

/** Both overlays have the first VNI and the same subnet. */
async function joined(theirs: Overlay, own: Overlay): Promise<[ControlledCluster, ControlledHost["controller"]]> {
  const cluster = await ControlledCluster.of(1);
  const [first] = cluster.hosts as [ControlledHost];
  const counting = countingBytes();
  const second = await cluster.finish(
    startControlled(new SimHost(cluster.world, 2), (count) => counting(count).map((byte) => byte ^ 0x55)),
  );
  const overlay = { driver: "overlay", ipam: [{ subnet: "10.70.0.0/24" }] };
  await cluster.finish(first.controller.networks.create({ ...overlay, ...theirs }));
  await cluster.finish(second.controller.networks.create({ ...overlay, ...own }));
  await cluster.finish(second.controller.sandboxes.create({ name: "web", networks: [{ network: own.name }] }));
  const { token } = await cluster.finish(first.host.cluster!.createToken({ role: "worker", ttlS: null, uses: 1 }));
  await cluster.finish(second.host.cluster!.join({ token, managers: [first.host.address], advertiseAddress: "" }));
  await cluster.compare();
  return [cluster, second.controller];
}

const overlays = ({ clusterHost }: ControlledHost["controller"]): string[] =>
  clusterHost.overlays().map(({ name, cluster, driverState }) => `${name} ${cluster ? "cluster" : "local"} ${driverState.vnis}`);

it.each([OF_DOCKER, OF_PROJECT])("keeps the overlay with the labels %j, under another VNI", async (labels) => {
  const [, host] = await joined({ name: "shop" }, { name: "wiki", labels });
  expect([overlays(host), host.warnings()]).toEqual([["wiki local 4097", "shop cluster 4096"], []]);
  expect(host.sandboxes.inspect("web").endpoints.map(({ network }) => network.name)).toEqual(["wiki"]);
});

it("does without the cluster's network of the same name until the project is down", async () => {
  const project = { name: "shop_default", labels: OF_PROJECT };
  const [cluster, host] = await joined(project, project);
  expect([overlays(host), host.warnings()]).toMatchObject([["shop_default local 4096"], [{ code: "project-not-joined" }]]);
  await cluster.finish(host.sandboxes.remove("web", true));
  await cluster.finish(host.networks.remove("shop_default"));
  await cluster.compare();
  expect([overlays(host), host.warnings()]).toEqual([["shop_default cluster 4096"], []]);
});

it("keeps its subnet from the ingress network, and says so", async () => {
  const [, host] = await joined({ name: "ingress", ingress: true }, { name: "wiki", labels: OF_PROJECT });
  expect([overlays(host), sentences(host.warnings())]).toEqual([
    ["wiki local 4096"],
    [expect.stringMatching(/ports aren't open here: .*wiki has the same subnet\. Run `weft project apply --network wiki --new-subnet`/)],
  ]);
});

it.each([{ name: "wiki" }, { name: "wiki", labels: OF_DOCKER, options: { "com.docker.network.driver.overlay.vxlanid_list": "4096" } }])(
  "is refused with an overlay that may be meant for other hosts: %j",
  async (own) => {
    await expect(joined({ name: "shop" }, own)).rejects.toThrow("VNI 4096 of network wiki already belongs to network shop");
  },
);
