// Containers that 0.4.0 has left open despite their labels, after an upgrade and a downgrade.
// @needs release:6a45e6b1
import { existsSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { killServed } from "../support/containers/engine-hosts.ts";
import { eventually } from "../support/daemon.ts";
import { expectRemedy, fromStatus, type Shown } from "../support/diagnostics.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { CLOSED, DockerPaths, OUTSIDE, OUTSIDE_ADDRESS } from "../support/docker/docker-paths.ts";
import { earlierWeft } from "../support/packages/earlier.ts";

const RELEASED = earlierWeft("6a45e6b1");
const CURRENT = join(ROOT, "bin/weft");
const SOON = { timeout: 60_000, interval: 250 };

let world: DockerHosts;
let host: DockerHost;
let paths: DockerPaths;
let daemon = 0;

async function switchTo(program: string): Promise<void> {
  if (daemon !== 0) {
    const pid = killServed(daemon, "SIGTERM");
    await eventually("the daemon has ended", () => !existsSync(`/proc/${pid}`));
  }
  const settings = ["--state-dir", join(host.disk, "weft"), "--set", "docker.plugin=/run/docker/plugins/weft.sock"];
  daemon = host.machine.serve([program, "daemon", "--socket", "/run/weft/weft.sock", ...settings], "weft");
  await host.weft("status", "--wait", "60s");
}

const isOpen = async (name: string): Promise<boolean> => (await paths.call(name, OUTSIDE_ADDRESS)) !== CLOSED;
const status = async (): Promise<Shown[]> => fromStatus(await host.weft("status", "--format", "json"));

beforeAll(async () => {
  world = await dockerHosts(1);
  host = world.hosts[0]!;
  paths = new DockerPaths(host);
  await host.machine.do(["sh", "-c", `cd ${host.disk}; mkdir -p docker other/volumes; ln -s ${host.disk}/other/volumes docker/volumes`]);
  await switchTo(RELEASED);
  await host.startDocker();
  await host.command("network", "create", "-d", "weft", "shop");
  await paths.serve(OUTSIDE);
  await paths.start("plain", ["shop"]);
  await paths.start("listed", ["shop"], "--label", "weft.egress=none");
  await paths.start("typo", ["shop"], "--label", "weft.egres=none");
  await paths.named("plain", "listed", "typo");
  expect(await Promise.all(["plain", "listed", "typo"].map(isOpen))).toEqual([true, true, true]);
  await switchTo(CURRENT);
}, 600_000);
afterAll(() => world?.end(), 120_000);

it("restricts a running container whose list had no effect, and leaves the others", { timeout: 120_000 }, async () => {
  await expect.poll(() => isOpen("listed"), SOON).toBe(false);
  expect([await isOpen("plain"), await isOpen("typo")]).toEqual([true, true]);
});

it("keeps starting a container with a misspelt list, and refuses a new one", { timeout: 120_000 }, async () => {
  await host.command("restart", "-t", "0", "typo");
  await paths.serve("typo");
  expect(await isOpen("typo")).toBe(true);
  await expect(paths.start("again", ["shop"], "--label", "weft.egres=none")).rejects.toThrow("looks like weft.egress");
  await expectRemedy("container-refused", status, () => host.command("rm", "again"));
  await expectRemedy("label-misspelt", status, async ({ steps }) => {
    const { Diagnostics } = JSON.parse(await host.weft("status", "--format", "json"));
    expect(Diagnostics).toMatchObject([{ Code: "label-misspelt", Severity: "error" }]);
    await host.command("rm", "-f", "typo");
    await paths.start("typo", ["shop"], ...steps[0]!.text.split(" "));
  });
  expect(await isOpen("typo")).toBe(false);
});

it("keeps those lists after a downgrade", { timeout: 120_000 }, async () => {
  await switchTo(RELEASED);
  await expect.poll(() => Promise.all(["plain", "listed", "typo"].map(isOpen)), SOON).toEqual([true, false, false]);
});
