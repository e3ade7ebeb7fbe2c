// The Testcontainers recipe of docs/api.md, with the real package, Docker and the packed weft-cli.
// @needs testcontainers
import { copyFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { Lab } from "../support/hosts.ts";
import { installClient } from "../support/packages/client-package.ts";
import { testcontainersFolder } from "../support/programs/api-clients.ts";

const lab = new Lab();
let world: DockerHosts | undefined;
afterAll(() => Promise.all([world?.end(), lab.dispose()]));

test("the recipe passes, and leaves no fault, container or network", async () => {
  world = await dockerHosts(1);
  const host = world.hosts[0]!;
  const [{ folder }] = await Promise.all([installClient(lab), host.startWeft(), host.startDocker()]);
  await host.command("tag", "weft-oracle:busybox", "busybox");
  copyFileSync(join(ROOT, "examples/api/testcontainers/partition.test.ts"), join(folder, "partition.test.ts"));
  symlinkSync(join(ROOT, "node_modules/vitest"), join(folder, "node_modules/vitest"));
  symlinkSync(await testcontainersFolder(), join(folder, "node_modules/testcontainers"));
  // There is no registry for the image of Testcontainers' reaper.
  const env = ["env", "-C", folder, "NO_COLOR=1", "TESTCONTAINERS_RYUK_DISABLED=true"];
  const { stdout, stderr } = await host.machine.do([...env, process.execPath, "node_modules/vitest/vitest.mjs", "run"], {
    timeoutMs: 200_000,
  });
  expect(stdout + stderr).toMatch(/Tests +1 passed \(1\)/);
  expect([await host.weft("fault", "ls", "-q"), await host.command("ps", "-aq")]).toEqual(["", ""]);
  expect(await host.command("network", "ls", "-q", "--filter", "driver=weft")).toBe("");
}, 400_000);
