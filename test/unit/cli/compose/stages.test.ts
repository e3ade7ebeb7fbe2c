// The order in which Compose must create services that name another's container.
import { expect, it } from "vitest";
import type { Config } from "../../../../src/cli/compose/config.ts";
import { stagesOf } from "../../../../src/cli/compose/stages.ts";

const SIDECAR = { network_mode: "container:the-vpn" };

it.each<[Config["services"], string]>([
  [{ app: { network_mode: "service:vpn" }, vpn: {} }, "app vpn"],
  [{ app: SIDECAR, vpn: {}, web: {} }, "vpn web | app"],
  [{ app: SIDECAR, vpn: {}, web: { depends_on: { app: {} } } }, "vpn | app web"],
  [{ app: SIDECAR, backup: { volumes_from: ["container:the-app:ro"] }, vpn: {} }, "vpn | app | backup"],
  [{ app: { pid: "container:elsewhere" }, vpn: {} }, "app vpn"],
  [{ app: SIDECAR, vpn: { depends_on: { app: {} } } }, "vpn | app"],
])("%j: %s", (services, expected) => {
  const containers = Object.keys(services).map((service) => ({ name: `the-${service}`, service }));
  expect(
    stagesOf({ services }, containers)
      .map((stage) => stage.join(" "))
      .join(" | "),
  ).toBe(expected);
});
