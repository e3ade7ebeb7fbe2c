// Programs that start while their sandbox is being removed, on in-memory twins.
import { expect, it } from "vitest";
import { unavailable } from "../../../../../src/base/errors.ts";
import { DOOR_LABELS } from "../../../../../src/records/doors.ts";
import { startController } from "../../../../support/fakes/controller.ts";
import { MemoryPrograms } from "../../../../support/fakes/memory-programs.ts";

const LATE = 12;

async function started(labels: Readonly<Record<string, string>>) {
  const programs = new MemoryPrograms();
  programs.kill = async () => programs.living.clear();
  const { controller, namespaces } = await startController({ options: { programs } });
  const { sandbox } = await controller.sandboxes.create({ name: "a", networks: [], labels });
  return { controller, namespaces, programs, sandbox };
}

it.each([
  ["a door", DOOR_LABELS, false],
  ["any sandbox, with force", {}, true],
  ["any sandbox, without force", {}, false],
])("ends a program that starts at the last moment in %s", async (_, labels, force) => {
  const { controller, namespaces, programs, sandbox } = await started(labels);
  namespaces.onChange = (what) => void (what === `delete ${sandbox.namespacePath}` && programs.living.add(LATE));
  await controller.sandboxes.remove("a", force);
  expect(programs.living.has(LATE)).toBe(false);
});

it("starts no Caddy in a door that is being removed", async () => {
  const { controller, programs, sandbox } = await started(DOOR_LABELS);
  let hasStarted = false;
  const removal = controller.sandboxes.remove("a", true);
  await controller.doors.whileHeld(sandbox.id, async () => {
    hasStarted = true;
  });
  await removal;
  expect([hasStarted, programs.living.size]).toEqual([false, 0]);
});

it("ends a sleeping member whose shim answers a call only during the removal", async () => {
  const { controller, programs } = await started({});
  const { networks, services, sandboxes, sleep } = controller;
  sleep.attach("program", {
    ...{ whyNoSleep: () => null, ports: async () => [], sleep: async () => programs.living.clear() },
    wake: () => Promise.reject(unavailable("its weft-shim doesn't answer")),
    release: async () => void programs.living.add(LATE),
  });
  await networks.create({ name: "shop" });
  await services.create({ name: "wiki", networks: [{ network: "shop" }], sleep: { afterMs: 60_000 }, drainMs: 0 });
  const { id } = (await sandboxes.create({ name: "wiki-1", service: "wiki" })).sandbox;
  programs.living.add(11);
  await sandboxes.programStarted(id, { process: { pid: 11, start: 1 }, supervisor: null });
  await sleep.beginSleep(id);
  await sleep.fallAsleep(id);
  await Promise.all([sleep.wake(id, { by: "a client", ports: [] }), sandboxes.remove(id, true)]);
  expect(programs.living.size).toBe(0);
});
