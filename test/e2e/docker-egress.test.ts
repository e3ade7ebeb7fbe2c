// Docker's containers on a network with the option weft.egress: they reach what it names, and nothing else, from their first packet.
import { afterAll, beforeAll, expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";

let world: DockerHosts;
let host: DockerHost;

beforeAll(async () => {
  world = await dockerHosts(1);
  [host] = world.hosts as [DockerHost];
  await host.startWeft();
  await host.startDocker();
}, 120_000);
afterAll(() => world?.end());

const ping = async (name: string, address: string): Promise<number> =>
  (await host.try("exec", name, "ping", "-c", "1", "-W", "2", address)).code;

it("reach what the network's option names, and nothing else", async () => {
  await host.docker("network", "create", "-d", "weft", "-o", "weft.egress=192.0.2.2", "agents");
  await host.docker("start", "agent", "--network", "agents");
  expect(await host.docker("exec", "agent", "ip", "-o", "link")).not.toContain("eth1");
  expect([await ping("agent", "192.0.2.2"), await ping("agent", "192.0.2.1")]).toEqual([0, 1]);
  expect(await host.weft("drops", "agent")).toContain("192.0.2.1");
  await host.docker("remove", "agent");
  await host.docker("network", "rm", "agents");
});

it("are closed by policies of the network, by their names and labels", async () => {
  await host.docker("network", "create", "-d", "weft", "--subnet", "10.88.0.0/24", "shop");
  const shop = (await host.weft("network", "ls", "--format", "{{.Name}}")).split("\n").find((name) => name.startsWith("docker-"))!;
  await host.docker("start", "db", "--network", "shop");
  await host.weft("policy", "allow", "-y", "--network", shop, "--from", "app=web", "--to", "db");
  await host.docker("start", "web", "--network", "shop", "--label", "app=web");
  await host.docker("start", "blog", "--network", "shop");
  const address = await host.docker("inspect", "-f", '{{(index .NetworkSettings.Networks "shop").IPAddress}}', "db");
  await eventually("web's label is known", async () => (await ping("web", address.trim())) === 0);
  expect(await ping("blog", address.trim())).toBe(1);
  // A restarted container is another one to Weft, which is closed before its name is known.
  await host.docker("restart", "-t", "0", "db");
  await eventually("db is back", async () => (await ping("web", address.trim())) === 0);
  expect(await ping("blog", address.trim())).toBe(1);
  for (const name of ["db", "web", "blog"]) await host.docker("remove", name);
  await host.docker("network", "rm", "shop");
});

it("stay closed if their image has the same labels, or is gone", async () => {
  await host.docker("network", "create", "-d", "weft", "--subnet", "10.89.0.0/24", "shop");
  const shop = (await host.weft("network", "ls", "--format", "{{.Name}}")).split("\n").find((name) => name.startsWith("docker-"))!;
  await host.weft("policy", "allow", "-y", "--network", shop, "--from", "app=web", "--to", "app=db");
  await host.docker("start", "guest", "--network", "shop");
  await host.command("commit", "--change", "LABEL app=db", "guest", "db-image");
  await host.command("commit", "--change", "LABEL stage=test", "guest", "web-image");
  await host.command("run", "-d", "--name", "db", "--network", "shop", "--ip", "10.89.0.20", "--label", "app=db", "db-image");
  await host.command("run", "-d", "--name", "web", "--network", "shop", "--label", "app=web", "web-image");
  const isClosed = async (): Promise<void> => {
    await eventually("web's label is known", async () => (await ping("web", "10.89.0.20")) === 0);
    expect(await ping("guest", "10.89.0.20")).toBe(1);
    expect((await host.weft("status")).match(/labels of container \w+ can restrict it/g)).toEqual([
      "labels of container db can restrict it",
    ]);
  };
  await isClosed();
  await host.command("stop", "-t", "0", "db", "web");
  await host.command("rmi", "-f", "db-image", "web-image");
  await host.killWeft();
  await host.startWeft();
  await host.command("start", "db", "web");
  await isClosed();
  for (const name of ["db", "web", "guest"]) await host.docker("remove", name);
  await host.docker("network", "rm", "shop");
});

it("reach what the option names once they have asked for it", async () => {
  await host.weft("network", "create", "--subnet", "10.85.0.0/24", "-o", "weft.egress=web", "cell");
  const options = ["--subnet", "10.85.0.0/24", "--ipam-driver", "weft", "--ipam-opt", "weft.network=cell", "-o", "weft.network=cell"];
  await host.docker("network", "create", "-d", "weft", ...options, "agents");
  for (const name of ["web", "other"]) await host.weft("sandbox", "create", "--network", "cell", name);
  await host.docker("start", "agent", "--network", "agents", "--dns", "127.0.0.12");
  expect([await ping("agent", "web"), await ping("agent", "other")]).toEqual([0, 1]);
  await host.docker("remove", "agent");
  await host.weft("rm", "web", "other");
  await host.docker("network", "rm", "agents");
  await host.weft("network", "rm", "cell");
});

it("reach a container that the option names by its other alias, without asking for the listed name", async () => {
  await host.docker("network", "create", "-d", "weft", "--subnet", "10.85.0.0/24", "-o", "weft.egress=db", "agents");
  await host.docker("start", "store", "--network", "agents", "--network-alias", "db", "--network-alias", "database");
  for (const name of ["other", "agent"]) await host.docker("start", name, "--network", "agents");
  await eventually("the aliases are known", async () => (await ping("agent", "database")) === 0);
  expect(await ping("agent", "other")).toBe(1);
  for (const name of ["agent", "other", "store"]) await host.docker("remove", name);
  await host.docker("network", "rm", "agents");
});

it("don't leave by Docker's bridge", async () => {
  const refused = await host.try("network", "create", "-d", "weft", "-o", "weft.egress=none", "-o", "weft.gateway=false", "agents");
  expect(refused.stderr).toMatch(/conflicting options: weft.egress and weft.gateway=false/);
});
