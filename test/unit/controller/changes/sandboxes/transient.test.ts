// Sandboxes of `run --rm` whose processes end, or can't be watched, on in-memory twins.
import { setImmediate as turn } from "node:timers/promises";
import { afterEach, expect, it } from "vitest";
import { startController } from "../../../../support/fakes/controller.ts";
import { MemoryPrograms } from "../../../../support/fakes/memory-programs.ts";

const unhandled: unknown[] = [];
const note = (reason: unknown): number => unhandled.push(reason);
process.on("unhandledRejection", note);
afterEach(() => {
  expect(unhandled.splice(0)).toEqual([]);
});

async function started() {
  const programs = new MemoryPrograms();
  const bench = await startController({ options: { programs } });
  const process = { pid: 11, start: 1 };
  const supervisor = { pid: 10, start: 1 };
  for (const { pid } of [process, supervisor]) programs.living.add(pid);
  const create = () =>
    bench.controller.sandboxes.create({ name: "a", removeOnExit: true, networks: [], program: { argv: ["sh"], supervisor } });
  const run = async () => {
    await create();
    await bench.controller.sandboxes.programStarted("a", { process, supervisor });
  };
  return { ...bench, programs, create, run };
}

it("are removed once when both processes have ended, and no failure is logged", async () => {
  const { controller, programs, run, logged } = await started();
  await run();
  programs.end(11);
  await turn();
  expect(controller.sandboxes.list()).toHaveLength(1);
  programs.end(10);
  await expect.poll(() => controller.sandboxes.list()).toEqual([]);
  await turn();
  expect(logged.filter((line) => line.startsWith("error"))).toEqual([]);
});

it("stay while their processes live if these can't be watched, which is logged; the next start removes them", async () => {
  const { controller, programs, run, store, namespaces, logged } = await started();
  programs.failure = new Error("pidfd_open process 11: EMFILE (Too many open files)");
  await run();
  await turn();
  expect(controller.sandboxes.list()).toHaveLength(1);
  expect(logged.filter((line) => line.includes("EMFILE"))).not.toEqual([]);
  const next = await startController({ store, namespaces, options: { programs } });
  await next.controller.restore();
  await next.controller.followPrograms();
  expect(next.controller.sandboxes.list()).toHaveLength(1);
  programs.failure = null;
  for (const pid of [10, 11]) programs.living.delete(pid);
  await next.controller.followPrograms();
  expect(next.controller.sandboxes.list()).toEqual([]);
});

it("stay if the lack of descriptors also makes their processes look ended", async () => {
  const { controller, programs, run } = await started();
  programs.failure = new Error("read /proc/11/stat: EMFILE (Too many open files)");
  programs.alive = () => false;
  await run();
  await turn();
  expect(controller.sandboxes.list()).toHaveLength(1);
});
