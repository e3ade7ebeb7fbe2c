// A worker's containers on a cluster network need a manager to start. Docker tries only once, so Weft has to start them when one is back.
import { afterAll, beforeAll, expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker-hosts.ts";
import { crash, failedStarts, followAdvice, running, SOON } from "../support/docker-outage.ts";

let world: DockerHosts;

beforeAll(async () => {
  world = await dockerHosts(2);
}, 300_000);
afterAll(() => world?.end());

it("names the containers that wait for a manager, and starts those with a restart policy when it is back", {
  timeout: 300_000,
}, async () => {
  const [manager, worker] = world.hosts as [DockerHost, DockerHost];
  await Promise.all([manager.startWeft(), worker.startWeft(), worker.startDocker()]);
  await manager.weft("cluster", "init", "--advertise-address", manager.address);
  await worker.weft("cluster", "join", "--token", await manager.weft("cluster", "token", "worker", "-q"), manager.address);
  await manager.weft("network", "create", "-d", "overlay", "--docker", "shop");
  await eventually("Docker has the network", async () => (await worker.command("network", "ls")).includes("shop"));
  await worker.docker("start", "crashed", "--network", "shop", "--restart", "unless-stopped");
  await worker.docker("start", "plain", "--network", "shop");

  manager.killWeft();
  await crash(worker, "crashed");
  expect((await worker.machine.do(["docker", "restart", "-t", "0", "plain"])).code).toBe(1);
  const waiting = async (): Promise<string[]> =>
    Array.from((await worker.weft("status")).matchAll(/container (\S+) can't start until a manager/g), ([, name]) => name!).sort();
  await expect.poll(waiting, SOON).toEqual(["crashed", "plain"]);

  await manager.startWeft();
  await expect.poll(() => running(worker), SOON).toEqual(["crashed"]);
  await expect.poll(async () => Object.keys(await failedStarts(worker)), SOON).toEqual(["plain"]);
  expect(await waiting()).toEqual([]);
  expect((await failedStarts(worker)).plain).toContain("because no manager of the cluster answered");
  await followAdvice(worker, "plain");
  expect(await running(worker)).toEqual(["crashed", "plain"]);
});
