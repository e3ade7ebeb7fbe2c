// A program's allowlist has the name of another program, which is gone. These hosts have no DNS server, so the error shows that the name
// is known. test/e2e/former-names.test.ts has a server that answers every name.
// @needs tcp
import { expect, it } from "vitest";
import type { Program } from "../../src/portable/library/program.ts";
import { temporaryFolder } from "../support/folders.ts";
import { host } from "../support/portable/hosts.ts";
import { errorOf } from "../support/tcp/wire.ts";

const APP = { name: "app", network: "lab", egress: ["db:5432", "nas:5432"] };

async function expectExplained(app: Program): Promise<void> {
  const [db, nas] = await Promise.all(["db", "nas"].map((name) => errorOf(app.connect(5432, name))));
  const explanation = "A container or program has had it";
  expect(db).toMatchObject({ code: "ENOTFOUND", message: expect.stringContaining(explanation) });
  expect(nas).toMatchObject({ code: "ENOTFOUND", message: expect.not.stringContaining(explanation) });
}

it("says why the name doesn't resolve, also after a restart", async () => {
  const stateDir = temporaryFolder();
  const first = await host({ stateDir });
  await first.network.create({ name: "lab", internal: true });
  await first.createProgram({ name: "db", network: "lab" });
  await first.close();
  const second = await host({ stateDir });
  await expectExplained(await second.createProgram(APP));
  expect((await second.sandbox.listRefused({ sandbox: "app" })).warnings).toEqual([expect.stringContaining(`egress "db" doesn't resolve`)]);
});

it("knows it on a short-lived host that joins after the other program's host has left", async () => {
  const manager = await host({ name: "manager" });
  const { token, status } = await manager.cluster.init();
  await manager.network.create({ name: "lab", driver: "overlay", internal: true, options: { encrypted: "" } });
  const server = await host({ name: "server" });
  await server.cluster.join({ token, managers: status!.managerAddresses });
  await server.createProgram({ name: "db", network: "lab" });
  await server.close();
  const job = await host({ name: "job" });
  await job.cluster.join({ token, managers: status!.managerAddresses });
  await expectExplained(await job.createProgram(APP));
});
