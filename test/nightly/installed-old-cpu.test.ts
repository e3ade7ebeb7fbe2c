// The Debian package on a CPU without SSE4.1. installed-image.test.ts and installed-tarball.test.ts have the other installations.
// @needs debian-package

import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { OLD_CPU, wrapNode } from "../support/failures/old-cpu.ts";
import { debianPackage } from "../support/packages/debian-package.ts";
import { diagnosed } from "../support/status.ts";
import { SystemdHost } from "../support/stock/systemd-host.ts";

vi.setConfig({ testTimeout: 400_000, hookTimeout: 400_000 });

const NODE = "/usr/lib/weft/bin/node";
const GAVE_UP = ["ActiveState=failed", "ExecMainStatus=78", "NRestarts=0"];

let host: SystemdHost;

const service = async (): Promise<string[]> =>
  (await host.must("systemctl", "show", "--property=ActiveState,ExecMainStatus,NRestarts", "weft.service")).split("\n").sort();

beforeAll(async () => {
  host = await SystemdHost.boot();
  await host.must("rm", "-f", "/usr/sbin/policy-rc.d");
  await host.must("dpkg-divert", "--no-rename", "--divert", `${NODE}.real`, NODE);
  await host.must("sh", "-ec", `mkdir -p /usr/lib/weft/bin; ${wrapNode(`${NODE}.real`, NODE)}`);
});
afterAll(() => host?.end());

it("names the CPU during the installation, in the status and in the doctor, and isn't restarted", async () => {
  expect(await host.must("dpkg", "--install", host.give(await debianPackage()))).toMatch(OLD_CPU);
  await expect.poll(service, { timeout: 60_000 }).toEqual(GAVE_UP);
  for (const words of [["status"], ["status", "--wait", "1h"], ["doctor"]])
    expect(await host.run("weft", ...words), words.join(" ")).toEqual({ code: 1, output: expect.stringMatching(OLD_CPU) });
});

it("works after a boot with another CPU", async () => {
  await host.must("ln", "-sf", `${NODE}.real`, NODE);
  await host.reboot();
  expect(await host.must("weft", "status", "--wait", "90s")).toMatch(/^state +serving/);
});

it("doesn't blame new settings if the CPU has changed too", async () => {
  await host.must("sh", "-ec", `echo '{"vxlanPort":4790}' >/etc/weft/weft.json; rm ${NODE}; ${wrapNode(`${NODE}.real`, NODE)}`);
  await host.reboot();
  await expect.poll(service, { timeout: 60_000 }).toEqual(GAVE_UP);
  expect((await host.run("systemctl", "status", "--full", "weft.service")).output).toMatch(OLD_CPU);
  await host.must("sh", "-ec", `ln -sf ${NODE}.real ${NODE}; systemctl start weft`);
  expect(await diagnosed(host, "settings-refused")).toEqual([]);
});
