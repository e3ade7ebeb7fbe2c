// A real Docker whose starts of containers fail because Weft is down. Docker needs 15 s to give up on each request, so crashes, reboots and
// Compose are in test/nightly/docker-outages.test.ts.
import { mkdirSync, rmdirSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { BUSYBOX } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { failedStarts, followAdvice, running, SOON } from "../support/docker/docker-outage.ts";

const FAILING = ["wanted", "broken", "stopped", "plain", "new"];

let world: DockerHosts;
let host: DockerHost;
const volume = (): string => join(host.disk, "volume");

beforeAll(async () => {
  world = await dockerHosts(1);
  host = world.hosts[0]!;
  await Promise.all([host.startWeft(), host.startDocker()]);
  // Docker handles the endpoints of a network one after another.
  for (const name of FAILING) await host.command("network", "create", "-d", "weft", name);
  mkdirSync(volume());
  const options = {
    wanted: ["--restart", "unless-stopped"],
    broken: ["--restart", "always", "--mount", `type=bind,source=${volume()},target=/data`],
    stopped: ["--restart", "always"],
    plain: [],
    resting: ["--restart", "always"],
  };
  await Promise.all(
    Object.entries(options).map(([name, more]) => host.docker("start", name, "--network", name === "resting" ? "plain" : name, ...more)),
  );
  await host.command("create", "--name", "new", "--network", "new", "--restart", "always", BUSYBOX, "/bin/busybox", "sleep", "1000");
  await Promise.all([host.command("stop", "-t", "0", "stopped"), host.command("kill", "wanted", "broken", "plain", "resting")]);
  await host.killWeft();
  const starts = await Promise.all(FAILING.map((name) => host.machine.do(["docker", "start", name])));
  expect(starts.map(({ code }) => code)).toEqual([1, 1, 1, 1, 1]);
  rmdirSync(volume());
  await host.startWeft();
});
afterAll(() => world?.end());

const named = async (): Promise<string[]> => Object.keys(await failedStarts(host)).sort();

it("starts what Docker would have kept running, and names the others", async () => {
  await expect.poll(named, SOON).toEqual(["broken", "new", "plain"]);
  await expect.poll(() => host.log, SOON).toMatch(/started a container that Docker couldn't start while Weft was down container=wanted/);
  // The user's last word on "stopped" was to start it.
  await expect.poll(() => running(host), SOON).toEqual(["stopped", "wanted"]);
  await expect
    .poll(async () => (await failedStarts(host)).broken, SOON)
    .toMatch(/its next start failed too \(.*volume.*\): fix that, and run `docker start broken`/);
  expect(await host.weft("status")).toContain("container plain didn't start because Weft was down: start it with `docker start plain`");
});

it("names them until they run or are removed, and starts none twice", async () => {
  mkdirSync(volume());
  await host.command("stop", "-t", "0", "stopped");
  await host.killWeft();
  await host.command("rm", "new");
  await host.startWeft();
  await expect.poll(named, SOON).toEqual(["broken", "plain"]);
  await host.command("rename", "plain", "renamed");
  await expect.poll(named, SOON).toEqual(["broken", "renamed"]);
  expect(await running(host)).toEqual(["wanted"]);
  for (const name of ["broken", "renamed"]) await followAdvice(host, name);
  await expect.poll(named, SOON).toEqual([]);
  expect(await running(host)).toEqual(["broken", "renamed", "wanted"]);
});
