// A sandbox that leaves a network and joins it again.
import { expect, it } from "vitest";
import { startController } from "../../../support/fakes/controller.ts";

const setUp = async () => {
  const { controller } = await startController();
  await controller.networks.create({ name: "net", enableIpv6: true, ipam: [{ subnet: "10.1.0.0/29" }, { subnet: "fd01::/64" }] });
  for (const name of ["a", "b"]) await controller.sandboxes.create({ name, networks: [{ network: "net" }] });
  return controller;
};

it("gets its addresses again", async () => {
  const controller = await setUp();
  await controller.sandboxes.disconnect("a", "net", false);
  expect(await controller.sandboxes.connect("a", { network: "net" })).toMatchObject({ ipv4: "10.1.0.2/29", ipv6: "fd01::2/64" });
});

it("gets others if another sandbox has them meanwhile, or if it requests others", async () => {
  const controller = await setUp();
  await controller.sandboxes.disconnect("a", "net", false);
  await controller.sandboxes.create({ name: "c", networks: [{ network: "net", ipv4: "10.1.0.2" }] });
  expect((await controller.sandboxes.connect("a", { network: "net" })).ipv4).toBe("10.1.0.4/29");
  await controller.sandboxes.disconnect("b", "net", false);
  expect((await controller.sandboxes.connect("b", { network: "net", ipv4: "10.1.0.6" })).ipv4).toBe("10.1.0.6/29");
});

it("doesn't reserve them: the pool gives them to others when it has no more", async () => {
  const controller = await setUp();
  await controller.sandboxes.disconnect("a", "net", false);
  for (const name of ["c", "d", "e"]) await controller.sandboxes.create({ name, networks: [{ network: "net" }] });
  const { endpoints } = await controller.sandboxes.create({ name: "f", networks: [{ network: "net" }] });
  expect(endpoints[0]!.endpoint.ipv4).toBe("10.1.0.2/29");
});
