// A build without the TCP module refuses what needs it, and says what to install.
import { expect, it, onTestFinished, vi } from "vitest";
import { temporaryFolder } from "../support/folders.ts";
import { machine, warningsOf } from "../support/portable/hosts.ts";
import { installWithoutTcp, WHAT_TO_INSTALL } from "../support/portable/without-tcp.ts";

const host = installWithoutTcp(temporaryFolder());

it("refuses what needs TCP, and changes nothing", async () => {
  const api = await host();
  await api.network.create({ name: "lab", internal: true });
  const service = { name: "new", networks: [{ network: "lab" }] };
  await api.service.create({ ...service, name: "web" });
  const health = { protocol: "tcp", port: 80 };
  const publish = [{ hostAddress: "127.0.0.1", portFirst: 80 }];
  const state = async () => await Promise.all([api.network.list(), api.sandbox.list(), api.service.list()]);
  const before = await state();
  for (const call of [
    () => api.service.create({ ...service, health }),
    () => api.service.create({ ...service, publish }),
    () => api.service.update({ service: "web", health }),
    () => api.sandbox.create({ machine: {} }),
    () => api.sandbox.create({ machine: {}, attachments: [{ network: "lab" }], publish }),
    () => api.createProgram({ network: "lab" }),
    () => host({ settings: { egress: true } }),
  ])
    await expect(call(), String(call)).rejects.toThrow(WHAT_TO_INSTALL);
  expect(await state()).toEqual(before);
  await api.cluster.init();
  await api.network.create({ name: "over", driver: "overlay" });
  expect((await machine(api, "vm", "over")).lease.router).toBe("");
  expect(await warningsOf(api)).toEqual([]);
});

it("creates a network that isn't internal, and warns that it leads nowhere", async () => {
  const printed = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  onTestFinished(() => printed.mockRestore());
  const api = await host();
  expect((await api.network.create({ name: "inner", internal: true })).warnings).toEqual([]);
  const { warnings } = await api.network.create({ name: "lab" });
  expect(warnings).toEqual([expect.stringMatching(/^network lab has no internet, /)]);
  expect(warnings[0]).toMatch(WHAT_TO_INSTALL);
  expect(printed.mock.calls).toEqual([[warnings[0], "WeftWarning"]]);
  expect((await machine(api, "vm", "lab")).lease.router).not.toBe("");
  expect(await warningsOf(api)).toEqual([expect.stringContaining("sandboxes don't reach the internet")]);
});
