// Who creates a network or a sandbox hears of a firewall that drops its packets.
import { expect, it } from "vitest";
import { diagnostic } from "../../../../src/diagnostics/diagnostic.ts";
import { startController } from "../../../support/fakes/controller.ts";
import { MemoryNat } from "../../../support/fakes/memory-nat.ts";

it("tells what another firewall does to the network, and to sandboxes on it", async () => {
  const nat = new MemoryNat();
  const { controller } = await startController({ options: { nat } });
  const named = { options: { "com.docker.network.bridge.name": "br-lab" } };
  await controller.networks.create({ name: "lab", ipam: [{ subnet: "10.1.0.0/24" }], ...named });
  await controller.networks.create({ name: "other", ipam: [{ subnet: "10.2.0.0/24" }] });
  const warning = diagnostic("firewall-blocks-network")`another firewall blocks it`;
  nat.blocked = [{ interfaceNames: ["br-gone", "br-lab"], warning }];
  nat.warnings = [warning, diagnostic("conntrack-failed")`the kernel has no conntrack`];
  const told = async (network: string) => {
    const { sandbox } = await controller.sandboxes.create({ networks: [{ network }] });
    return [controller.networks.inspect(network).warnings, controller.sandboxes.warnings(sandbox)];
  };
  expect([await told("lab"), await told("other")]).toEqual([
    [[warning], [warning]],
    [[], []],
  ]);
});
