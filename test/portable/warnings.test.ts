// A portable host may become a manager of Linux hosts through a backup, and then says so.
import { expect, it } from "vitest";
import { portableWarnings } from "../../src/portable/warnings.ts";
import { expectRemedy } from "../support/diagnostics.ts";

it("tells a portable manager of Linux hosts to be demoted", async () => {
  const self = { id: "1", isManager: true };
  const cluster = { self, node: () => ({ name: "laptop" }), otherNodes: () => [{ name: "server", features: [] }] };
  const controller = { services: { summarize: () => [] }, sandboxes: { list: () => [] } };
  const { steps } = await expectRemedy(
    "portable-manager",
    () => portableWarnings(controller as never, cluster as never, {} as never),
    () => Object.assign(self, { isManager: false }),
  );
  expect(steps.map(({ text }) => text)).toEqual(["weft node demote laptop"]);
});
