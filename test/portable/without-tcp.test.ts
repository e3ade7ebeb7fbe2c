// A build without the TCP module refuses what needs it, and says what to install.
import { beforeEach, expect, it, vi } from "vitest";
import * as tcp from "../../src/tcp/module.ts";
import { expectRemedy } from "../support/diagnostics.ts";
import { temporaryFolder } from "../support/folders.ts";
import { host, machine, warningsOf } from "../support/portable/hosts.ts";

const WHAT_TO_INSTALL = /rustup target add wasm32-unknown-unknown/;
const stateDir = temporaryFolder();
const build = { hasModule: false };

beforeEach(() => {
  build.hasModule = false;
  // The tests open no connection, so they never use the module.
  const spy = vi.spyOn(tcp, "compiledModule").mockImplementation(() => (build.hasModule ? {} : tcp.compileModule("/nowhere/tcp.wasm")));
  return () => spy.mockRestore();
});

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
    () => api.network.create({ name: "new" }),
    () => api.sandbox.create({ machine: {} }),
    () => api.sandbox.create({ machine: {}, attachments: [{ network: "lab" }], publish }),
    () => host({ settings: { egress: true } }),
  ])
    await expect(call(), String(call)).rejects.toThrow(WHAT_TO_INSTALL);
  expect(await state()).toEqual(before);
  await api.cluster.init();
  await api.network.create({ name: "over", driver: "overlay" });
  expect((await machine(api, "vm", "over")).lease.router).toBe("");
  expect(await warningsOf(api)).toEqual([]);
});

it("warns of what a build with the module has stored", async () => {
  build.hasModule = true;
  const earlier = await host({ stateDir });
  await earlier.network.create({ name: "lab" });
  await earlier.sandbox.create({ name: "vm", machine: {}, attachments: [{ network: "lab" }] });
  await earlier.close();

  build.hasModule = false;
  let api = await host({ stateDir });
  const restartWithModule = async (): Promise<void> => {
    await api.close();
    build.hasModule = true;
    api = await host({ stateDir });
  };
  const { text } = await expectRemedy("portable-without-tcp", async () => (await api.node.status()).diagnostics, restartWithModule);
  expect(text).toMatch(WHAT_TO_INSTALL);
});
