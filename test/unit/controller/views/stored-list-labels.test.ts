// Sandboxes and networks that version 0.7.0 has stored with an allowlist as their label.
import { expect, it } from "vitest";
import { isUrgent } from "../../../../src/diagnostics/diagnostic.ts";
import { networkKey, sandboxKey } from "../../../../src/store/keys.ts";
import { expectRemedy } from "../../../support/diagnostics.ts";
import { type Bench, startController } from "../../../support/fakes/controller.ts";

const labels = { "weft.egress": "none" };

/** Adds the label to a stored record, and starts the next daemon. */
async function upgraded({ store, namespaces }: Bench, key: string): Promise<Bench["controller"]> {
  await store.commit({ puts: [{ key, value: { ...((await store.get(key))!.value as object), labels } }] });
  const { controller } = await startController({ store, namespaces });
  await controller.restore();
  return controller;
}

it("keeps such a sandbox, and warns urgently until it has the list", async () => {
  const bench = await startController();
  const { sandbox } = await bench.controller.sandboxes.create({ name: "job" });
  const controller = await upgraded(bench, sandboxKey(sandbox.id));
  const urgent = () => controller.warnings().filter(isUrgent);
  const { steps } = await expectRemedy("label-idle", urgent, () => controller.sandboxes.update("job", { egress: ["none"] }));
  expect(steps.map(({ text }) => text)).toEqual(["weft sandbox update --egress none job"]);
});

it("keeps such a network, and warns urgently until it is created again", async () => {
  const bench = await startController();
  const { id } = await bench.controller.networks.create({ name: "lab" });
  const controller = await upgraded(bench, networkKey(id));
  const recreate = () => controller.networks.remove("lab").then(() => controller.networks.create({ name: "lab", labels }));
  await expectRemedy("network-label-idle", () => controller.warnings().filter(isUrgent), recreate);
});
