// Which targets of published ports see other networks' clients as their gateway. test/nightly/publish-masquerade.test.ts has the traffic.
import { beforeEach, expect, it } from "vitest";
import type { CnmController } from "../../../../src/controller/controller.ts";
import { parsePortSpec } from "../../../../src/net/port-spec.ts";
import { startController } from "../../../support/fakes/controller.ts";
import { MemoryNat } from "../../../support/fakes/memory-nat.ts";

let nat: MemoryNat;
let controller: CnmController;

const publishing = (name: string, network: string, port: number): Promise<unknown> =>
  controller.sandboxes.create({ name, publish: [parsePortSpec(`${port}:80`)], networks: [{ network }] });

beforeEach(async () => {
  nat = new MemoryNat();
  ({ controller } = await startController({ options: { nat } }));
  await controller.restore();
  const ipam = [{ subnet: "10.1.0.0/24" }, { subnet: "fd01::/64" }];
  await controller.networks.create({ name: "vpn", ipam, enableIpv6: true, options: { "weft.ports.masquerade": "true" } });
  await publishing("server", "vpn", 8080);
});

it("has the sandboxes with ports on networks with the option, in both families", async () => {
  await controller.networks.create({ name: "plain" });
  await publishing("other", "plain", 8081);
  await controller.sandboxes.create({ name: "unpublished", networks: [{ network: "vpn" }] });
  expect(nat.plan.masqueraded).toEqual(["10.1.0.2", "fd01::2"]);
});

it.each([{ ingress: ["10.2.0.0/24"] }, { audit: { ingress: ["10.2.0.0/24"] } }])("leaves a server out while it has %j", async (lists) => {
  const { id } = controller.sandboxes.inspect("server").sandbox;
  await controller.containers.changeLists(id, () => lists);
  expect(nat.plan.masqueraded).toBeUndefined();
  await controller.containers.changeLists(id, () => ({}));
  expect(nat.plan.masqueraded).toEqual(["10.1.0.2", "fd01::2"]);
});
