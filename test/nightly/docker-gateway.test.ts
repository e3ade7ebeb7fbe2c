// Docker's containers on a network with the option weft.gateway: they leave by their host's address on the overlay, and Weft publishes their ports.
import { afterAll, beforeAll, expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { formCluster } from "../support/weft-host.ts";

let world: DockerHosts;
let [a, b]: DockerHost[] = [];
const JOIN = ["--ipam-driver", "weft", "--ipam-opt", "weft.network=shop", "--subnet", "10.81.0.0/24", "-o", "weft.network=shop"];

beforeAll(async () => {
  world = await dockerHosts(2);
  [a, b] = world.hosts;
  await Promise.all(world.hosts.map((host) => host.startWeft()));
  await formCluster(a!.address, a!, b!);
  await a!.weft("network", "create", "-d", "overlay", "--subnet", "10.81.0.0/24", "shop");
  await Promise.all(world.hosts.map((host) => host.startDocker()));
}, 120_000);
afterAll(() => world?.end());

const interfaces = async (name: string): Promise<string[]> =>
  [...(await a!.docker("exec", name, "ip", "-o", "link")).matchAll(/^\d+: (\w+)/gm)].map(([, one]) => one!).sort();

it("leave by the overlay alone, and their ports are open", async () => {
  await a!.docker("network", "create", "-d", "weft", ...JOIN, "-o", "weft.gateway=true", "shop");
  await a!.docker("start", "web", "--network", "shop", "-p", "8080:80");
  expect(await interfaces("web")).toEqual(["eth0", "lo"]);
  const [, gateway] = /default via (\S+) dev eth0/.exec(await a!.docker("exec", "web", "ip", "route")) ?? [];
  expect((await a!.machine.do(["ip", "-o", "-4", "addr"])).stdout).toMatch(new RegExp(`ov-\\w+ +inet ${gateway}/24`));
  const { code, stdout } = await a!.try("exec", "web", "ping", "-c", "1", "-W", "5", "192.0.2.2");
  expect(code, stdout).toBe(0);
  await a!.docker("exec", "web", "sh", "-c", "echo hello > /tmp/index.html");
  await a!.docker("serve", "web", "httpd", "-f", "-h", "/tmp");
  const get = ["curl", "-s", "-m", "5", "http://192.0.2.1:8080/index.html"];
  await eventually("the port answers", async () => (await a!.machine.outside(get)).stdout === "hello\n");
  expect(await a!.weft("port", "web")).toContain("80/tcp -> 0.0.0.0:8080");
});

it("keep that when Weft is killed, and give the port and the host's address back", async () => {
  await a!.killWeft();
  await a!.startWeft();
  expect((await a!.try("exec", "web", "ping", "-c", "1", "-W", "5", "192.0.2.2")).code).toBe(0);
  await a!.docker("restart", "web");
  expect(await interfaces("web")).toEqual(["eth0", "lo"]);
  await eventually("the port is published again", async () => (await a!.weft("port", "web").catch(() => "")).includes(":8080"));
  await a!.docker("remove", "web");
  await eventually("the host has left", async () => !(await a!.machine.do(["ip", "-br", "link"])).stdout.includes("ov-"));
  await a!.docker("network", "rm", "shop");
});

it("need a network that leads out", async () => {
  await a!.weft("network", "create", "--internal", "--subnet", "10.83.0.0/24", "shut");
  const options = ["--ipam-driver", "weft", "--ipam-opt", "weft.network=shut", "--subnet", "10.83.0.0/24", "-o", "weft.network=shut"];
  const refused = await a!.try("network", "create", "-d", "weft", "--internal", ...options, "-o", "weft.gateway=true", "shut");
  expect(refused.stderr).toMatch(/network shut is internal, so no traffic can leave through it/);
});
