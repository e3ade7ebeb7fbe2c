// What two hosts of a cluster choose at the same time: each has asked the other before, and the manager decides.
import { beforeEach, expect, it } from "vitest";
import { parsePortSpec } from "../../../src/net/port-spec.ts";
import { ControlledCluster, type ControlledHost } from "../../support/sim/cluster-controllers.ts";

let cluster: ControlledCluster;
let [a, b]: ControlledHost[] = [];

beforeEach(async () => {
  cluster = await ControlledCluster.of(2);
  [a, b] = cluster.hosts;
});

/** What both requests have come to. */
const both = (work: (host: ControlledHost, name: string) => Promise<unknown>) =>
  cluster.finish(Promise.allSettled([work(a!, "a"), work(b!, "b")]));

const portsOf = async (host: ControlledHost): Promise<(number | undefined)[]> =>
  (await host.controller.services.list()).map(({ service }) => service.ports[0]?.hostPort);

it("gives networks VNIs and subnets of their own", async () => {
  for (let round = 0; round < 4; round++) {
    const made = await both(({ controller }, name) => controller.networks.create({ name: `${name}${round}`, driver: "overlay" }));
    expect(made.map(({ status }) => status)).toEqual(["fulfilled", "fulfilled"]);
  }
  await cluster.settle();
  for (const { controller } of [a!, b!]) {
    const networks = controller.networks.list().filter((network) => network.cluster);
    expect(new Set(networks.map((network) => JSON.stringify(network.driverState.vnis))).size).toBe(8);
    expect(new Set(networks.map((network) => network.ipam[0]!.subnet)).size).toBe(8);
  }
});

it("refuses a VNI or a subnet that the user has chosen, and names the network that has it", async () => {
  const vni = { "com.docker.network.driver.overlay.vxlanid_list": "5000" };
  const twice = await both(({ controller }, name) => controller.networks.create({ name, driver: "overlay", options: vni }));
  expect(twice.filter(({ status }) => status === "fulfilled")).toHaveLength(1);
  expect(twice).toContainEqual(expect.objectContaining({ reason: expect.objectContaining({ message: expect.stringMatching(/5000/) }) }));
  const ipam = [{ subnet: "10.77.0.0/24" }];
  const overlapping = await both(({ controller }, name) => controller.networks.create({ name: `${name}2`, driver: "overlay", ipam }));
  expect(overlapping.filter(({ status }) => status === "fulfilled")).toHaveLength(1);
});

it("has one ingress network, whatever its name", async () => {
  const made = await both(({ controller }, name) => controller.networks.create({ name, driver: "overlay", ingress: true }));
  expect(made.filter(({ status }) => status === "fulfilled")).toHaveLength(1);
  expect(made).toContainEqual(
    expect.objectContaining({ reason: expect.objectContaining({ message: expect.stringContaining("is already present") }) }),
  );
});

it("gives one published port to one service, and chosen ports differ", async () => {
  await cluster.finish(a!.controller.networks.create({ name: "shop", driver: "overlay" }));
  await cluster.settle();
  const networks = [{ network: "shop" }];
  const publish = (text: string) =>
    both(({ controller }, name) =>
      controller.services.create({ name: `${name}-${text.replace(/\W/g, "-")}`, networks, publish: [parsePortSpec(text)] }),
    );
  const same = await publish("8001:80");
  expect(same.filter(({ status }) => status === "fulfilled")).toHaveLength(1);
  expect(same).toContainEqual(expect.objectContaining({ reason: expect.objectContaining({ code: "ADDRESS_IN_USE" }) }));
  for (const text of ["80", "9000-9010:80"]) {
    const made = await publish(text);
    expect(made.map(({ status }) => status)).toEqual(["fulfilled", "fulfilled"]);
  }
  await cluster.settle();
  for (const host of [a!, b!]) expect(new Set(await portsOf(host)).size).toBe(5);
  // An update publishes by the same rules.
  const added = await both(({ controller }, name) => controller.services.update(`${name}-80`, { publishAdd: [parsePortSpec("7000:81")] }));
  expect(added.filter(({ status }) => status === "fulfilled")).toHaveLength(1);
});
