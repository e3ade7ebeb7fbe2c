// Compose's names replace Weft's in finished messages, where nothing quotes them any more.
import { expect, it } from "vitest";
import { withComposeNames } from "../../../../src/controller/views/compose-names.ts";

const OWN_NAME = "docker-0123456789ab";

it.each([
  ["shop_default", "shop_default"],
  ["my net `id`", OWN_NAME],
])("calls Docker's network %j %s in a command", (composeName, expected) => {
  const network = { id: "1", name: OWN_NAME, project: "shop", composeName, labels: {} };
  const state = {
    networks: new Map([[network.id, network]]),
    networkByName: (name: string) => (name === OWN_NAME ? network : undefined),
    serviceByName: () => undefined,
  };
  const context = { state } as unknown as Parameters<typeof withComposeNames>[0];
  expect(withComposeNames(context, `run \`weft network hide ${OWN_NAME}\``)).toBe(`run \`weft network hide ${expected}\``);
});
