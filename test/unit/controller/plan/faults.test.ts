// Faults follow sandboxes in the steps that create and remove their interfaces: nobody can send before its faults, and no fault keeps a
// sandbox from leaving.
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { ANY_PORTS } from "../../../../src/faults/request.ts";
import { type Running, startAnew } from "../../../support/fakes/settled.ts";

let running: Running;

beforeEach(async () => {
  running = await startAnew();
  const { networks, sandboxes } = running.controller;
  await networks.create({ name: "web", ipam: [{ subnet: "10.1.0.0/24" }] });
  for (const name of ["a", "b"]) await sandboxes.create({ name, networks: [{ network: "web" }] });
});
afterEach(() => running.faulty.end());

const cut = (to: string): Promise<unknown> => {
  const effect = { both: false, cut: true, reject: false, loss: 0, delayMs: 0, seed: 1 };
  return running.faulty.faults.add({
    from: [{ name: "a" }],
    to: [{ name: to }],
    ...effect,
    ports: ANY_PORTS,
    durationMs: null,
    by: "a test",
  });
};

/** The ports that faults affect after each step that changes this endpoint. */
async function stepsOf(endpoint: () => string, change: () => Promise<unknown>): Promise<(readonly string[] | undefined)[]> {
  const declareAll = vi.spyOn(running.datapath, "declareAll");
  await change();
  const steps = declareAll.mock.calls.map(([step]) => step).filter((step) => step.has(`endpoint/${endpoint()}`));
  declareAll.mockRestore();
  return steps.map((step) => step.get("faults")?.faultSides?.map(({ port }) => port));
}

const endpointOf = (name: string): string => running.controller.sandboxes.inspect(name).endpoints[0]!.endpoint.id;

it("a sandbox leaves its faults when it is removed, and a new one with its name gets them", async () => {
  await cut("b");
  const { sandboxes } = running.controller;
  const [a, b] = ["a", "b"].map(endpointOf);
  expect(running.datapath.all("faultSides").map(({ port }) => port)).toEqual([a, b]);
  expect(
    await stepsOf(
      () => b!,
      () => sandboxes.remove("b", true),
    ),
  ).toEqual([[a]]);
  expect(
    await stepsOf(
      () => endpointOf("b"),
      () => sandboxes.create({ name: "b", networks: [{ network: "web" }] }),
    ),
  ).toEqual([[a, endpointOf("b")]]);
});

it("a fault that the data path refuses doesn't start", async () => {
  running.datapath.onChange = (what) => {
    if (what === "declare faults") throw new Error("there is no room");
  };
  await expect(cut("b")).rejects.toThrow("there is no room");
  expect(await running.faulty.faults.list()).toEqual([]);
  expect(running.datapath.all("faults")).toEqual([]);
});

it("a fault for the host affects networks that are created later", async () => {
  await cut("host");
  const { networks, sandboxes } = running.controller;
  const { id } = await networks.create({ name: "app", ipam: [{ subnet: "10.2.0.0/24" }] });
  expect(running.datapath.all("faultSides").map(({ port }) => port)).toContain(`${id}/gateway`);
  await sandboxes.remove("a", true);
  await networks.remove("app");
  expect(running.datapath.all("faultSides").map(({ port }) => port)).not.toContain(`${id}/gateway`);
});
