// A routed network on hosts where Docker starts, before the network on one and after it on the other. Docker's firewall then forwards for its own bridges
// alone. `weft status` names the commands that open it.

import { afterAll, beforeAll, expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { BLOCKED, diagnosed } from "../support/status.ts";
import { formCluster } from "../support/weft-host.ts";

let world: DockerHosts;
let [a, b]: DockerHost[] = [];

beforeAll(async () => {
  world = await dockerHosts(2);
  [a, b] = world.hosts;
  await b!.startDocker();
  await Promise.all(world.hosts.map((host) => host.startWeft()));
  await formCluster(a!.address, a!, b!);
  await a!.weft("network", "create", "-d", "routed", "--subnet", "10.244.0.0/16", "pods");
  await eventually("the network is there", async () => (await b!.weft("network", "ls")).includes("pods"));
  for (const host of world.hosts) await host.weft("sandbox", "create", "--network", "pods", "box");
}, 120_000);
afterAll(() => world?.end());

const addressOf = async (host: DockerHost): Promise<string> =>
  JSON.parse(await host.weft("sandbox", "inspect", "box"))[0].NetworkSettings.Networks.pods.IPAddress;

const reach = async (from: DockerHost, to: DockerHost): Promise<boolean> =>
  (await from.weft("exec", "box", "ping", "-c", "1", "-W", "1", await addressOf(to)).catch(() => "")).includes(" 0% packet loss");

async function reachEachOther(): Promise<void> {
  await eventually("a reaches b", () => reach(a!, b!));
  await eventually("b reaches a", () => reach(b!, a!));
}

it("goes on when Docker was there before", reachEachOther);

it("goes on when Docker comes afterwards", async () => {
  await a!.startDocker();
  await reachEachOther();
  for (const host of [a!, b!]) expect(await diagnosed(host, ...BLOCKED)).toEqual([]);
});
