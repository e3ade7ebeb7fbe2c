// Which addresses count as sandboxes, which may wake a service without --wake-by. test/e2e/sleep.test.ts has real clients.
import { expect, it } from "vitest";
import { startController } from "../../../support/fakes/controller.ts";

const SLEEP = { afterMs: 60_000, way: "stop", wakeTimeoutMs: 30_000, wakeBy: [] } as const;

it.each(["macvlan", "ipvlan"])("the sandboxes of a %s network may, and other machines in its subnets may not", async (driver) => {
  const { controller } = await startController();
  const ipam = [{ subnet: "198.51.100.0/24" }, { subnet: "2001:db8:7::/64" }];
  await controller.networks.create({ name: "lan", driver, ipam, enableIpv6: true });
  await controller.networks.create({ name: "shop", ipam: [{ subnet: "10.1.0.0/24" }] });
  await controller.networks.create({ name: "settings", configOnly: true, ipam: [{ subnet: "203.0.113.0/24" }] });
  await controller.sandboxes.create({ networks: [{ network: "lan", ipv4: "198.51.100.7", ipv6: "2001:db8:7::7" }] });
  const clients = ["198.51.100.7", "2001:db8:7::7", "10.1.0.9", "198.51.100.8", "2001:db8:7::8", "203.0.113.8"];
  expect(clients.filter((client) => controller.sleep.mayWake(SLEEP, client))).toEqual(clients.slice(0, 3));
});
