// A build without the TCP module refuses what needs it, and says what to install.
import { expect, it, vi } from "vitest";
import { host } from "../support/portable/hosts.ts";

vi.mock("../../src/tcp/module.ts", async (original) => {
  const real = await original<typeof import("../../src/tcp/module.ts")>();
  return { ...real, compiledModule: () => real.compileModule("/nowhere/tcp.wasm") };
});

const WHAT_TO_INSTALL = /rustup target add wasm32-unknown-unknown/;

it("refuses what needs TCP, and changes nothing", async () => {
  const api = await host();
  await api.network.create({ name: "lab", internal: true });
  const service = { name: "new", networks: [{ network: "lab" }] };
  await api.service.create({ ...service, name: "web" });
  const health = { protocol: "tcp", port: 80 };
  const state = async () => await Promise.all([api.network.list(), api.sandbox.list(), api.service.list()]);
  const before = await state();
  for (const call of [() => api.service.create({ ...service, health }), () => api.service.update({ service: "web", health })])
    await expect(call(), String(call)).rejects.toThrow(WHAT_TO_INSTALL);
  expect(await state()).toEqual(before);
});
