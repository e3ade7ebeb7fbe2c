// What a newcomer types: networks of Docker alone, what Docker's user reads if that fails, and containers as members of services.

import { afterAll, beforeAll, expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { diagnosed } from "../support/status.ts";
import { formCluster } from "../support/weft-host.ts";

let world: DockerHosts;
let [a, b]: DockerHost[] = [];
beforeAll(async () => {
  world = await dockerHosts(2);
  [a, b] = world.hosts;
  await Promise.all(world.hosts.map((host) => host.startWeft()));
  await formCluster(a!.address, a!, b!);
  await a!.startDocker();
}, 180_000);
afterAll(() => world?.end());

const create = (...options: string[]) => a!.try("network", "create", "-d", "weft", ...options, "app");

it.each([
  [],
  ["--subnet", "10.77.0.0/24"],
  ["--subnet", "10.77.0.0/24", "--gateway", "10.77.0.9"],
  ["--ipv6", "--subnet", "10.77.0.0/24", "--subnet", "fd77::/64"],
  ["-o", "weft.driver=bridge"],
  ["-o", "weft.driver=macvlan"],
])("starts containers on a new network with %j", async (...options) => {
  expect(await create(...options)).toMatchObject({ code: 0 });
  for (const name of ["first", "second"]) await a!.docker("start", name, "--network", "app");
  const { code, stdout, stderr } = await a!.try("exec", "second", "ping", "-c", "1", "-W", "5", "first");
  expect(code, `${stdout}${stderr}`).toBe(0);
  await a!.docker("remove", "first", "second");
  await a!.docker("network", "rm", "app");
});

it("advises what Docker's command can do", async () => {
  // Another host has the subnet that Docker chooses here.
  expect(await create()).toMatchObject({ code: 0 });
  const subnet = await a!.command("network", "inspect", "-f", "{{(index .IPAM.Config 0).Subnet}}", "app");
  await a!.docker("network", "rm", "app");
  const own = subnet.replace(/0\.0\//, "0.1/");
  await b!.machine.do(["sh", "-c", `ip link add blog type bridge && ip addr add ${own} dev blog && ip link set blog up`]);
  // Without weft.driver, the network starts anyway.
  expect(await create("--subnet", subnet)).toMatchObject({ code: 0 });
  await a!.docker("start", "first", "--network", "app");
  expect(await diagnosed(a!, "overlay-refused")).toEqual([]);
  await a!.docker("remove", "first");
  await a!.docker("network", "rm", "app");
  await a!.weft("network", "create", "-d", "overlay", "--subnet", "10.79.0.0/24", "taken");
  for (const [options, refused, advice] of [
    [["-o", "weft.driver=overlay"], ["--subnet", "10.79.0.0/24"], /as in (--subnet \S+)/],
    [["--subnet", "10.78.0.0/24"], ["-o", "macvlan_mode=bridge"], /add (-o weft\.driver=macvlan), or leave it out/],
  ] as const) {
    const { stderr } = await create(...options, ...refused);
    const [, flags] = advice.exec(stderr) ?? [];
    expect(flags, stderr).toBeDefined();
    const kept = refused[0] === "--subnet" ? [] : refused;
    expect(await create(...options, ...kept, ...flags!.split(" "))).toMatchObject({ code: 0 });
    await a!.docker("network", "rm", "app");
  }
});

it("gives members of services connections while Docker calls them healthy", async () => {
  await a!.weft("network", "create", "-d", "overlay", "--subnet", "10.81.0.0/24", "shop");
  await a!.weft("service", "create", "--network", "shop", "web");
  const join = ["--ipam-driver", "weft", "--ipam-opt", "weft.network=shop", "--subnet", "10.81.0.0/24", "-o", "weft.network=shop"];
  await a!.docker("network", "create", "-d", "weft", ...join, "shop");
  const check = ["--health-cmd", "test -e /tmp/well", "--health-interval", "1s", "--health-retries", "1"];
  await a!.docker("start", "web-1", "--network", "shop", "--label", "weft.service=web", ...check);
  const becomes = (state: string) =>
    eventually(`the member is ${state}`, async () => (await a!.weft("service", "ps", "--format", "{{.State}}", "web")) === state);
  await becomes("unhealthy");
  await a!.docker("exec", "web-1", "touch", "/tmp/well");
  await becomes("serving");
  await a!.command("pause", "web-1");
  await becomes("unhealthy");
  await a!.command("unpause", "web-1");
  await becomes("serving");
});

it("leaves labels out that a container has from its image", async () => {
  await a!.command("commit", "--change", "LABEL app=web", "web-1", "stranger");
  await a!.command("run", "-d", "--name", "guest", "--network", "shop", "stranger");
  await eventually("the container has its name", async () => (await a!.weft("ps")).includes(" guest "));
  expect(await a!.weft("inspect", "--format", "{{json .Labels}}", "guest")).not.toContain("web");
});
