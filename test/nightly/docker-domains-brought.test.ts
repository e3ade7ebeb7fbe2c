// A server joins a cluster with a Compose project, whose site then moves to the cluster's network. With a real Docker and Caddy.
// @needs partner:door:newest
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { connectMachines } from "../support/containers/engine-hosts.ts";
import { ComposeProject, serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import type { OracleLab } from "../support/oracle/world.ts";
import { unpackPartner } from "../support/packages/partners.ts";

const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");
const SOON = { timeout: 60_000, interval: 500 };
const FILE = `services:
  web: { image: server, hostname: shop, restart: unless-stopped, labels: { weft.domain: shop.internal } }
networks:
  default: { driver: weft, ipam: { driver: weft } }
`;

let world: DockerHosts;
let manager: DockerHost;
let server: DockerHost;

beforeAll(async () => {
  world = await dockerHosts(2);
  [manager, server] = world.hosts as [DockerHost, DockerHost];
  for (const { machine } of world.hosts) {
    machine.environment = { ...machine.environment, PATH: `/opt/bin:${machine.environment.PATH}` };
    await machine.do(["install", "-D", CADDY, "/opt/bin/caddy"]);
  }
  await Promise.all([manager.startWeft(), server.startWeft(), server.startDocker()]);
  await serverImage(server, "server", 80);
}, 180_000);
afterAll(() => world?.end());

it("keeps its site and its CA after down and up, and after a reboot without the manager", { timeout: 300_000 }, async () => {
  const project = new ComposeProject(server, "shop", FILE);
  await project.run("up", "-d");
  const root = join(server.disk, "root.pem");
  writeFileSync(root, await server.weft("domain", "ca"));
  const curl = ["curl", "-sf", "-m", "3", "--noproxy", "*", "--cacert", root, "--connect-to", `::${server.address}:`];
  const visit = async (): Promise<string> => (await manager.machine.do([...curl, "https://shop.internal/hostname"])).stdout.trim();
  await expect.poll(visit, SOON).toBe("shop");

  await manager.weft("cluster", "init", "--advertise-address", manager.address);
  await server.weft("cluster", "join", "--token", await manager.weft("cluster", "token", "worker", "--deploy", "-q"), manager.address);
  for (let round = 0; round < 2; round++) {
    await project.run("down");
    await project.run("up", "-d");
    await expect.poll(() => manager.weft("domain", "ls"), SOON).toContain("shop.internal");
    await expect.poll(visit, SOON).toBe("shop");
  }

  await manager.killWeft();
  await server.reboot();
  // The veth between the hosts goes with the server's namespace, which the kernel may still be removing.
  await manager.machine.do(["ip", "link", "delete", "peer"]);
  await connectMachines(server.machine.lab as OracleLab);
  await server.machine.do(["install", "-D", CADDY, "/opt/bin/caddy"]);
  await server.startWeft();
  await server.startDocker();
  await expect.poll(visit, SOON).toBe("shop");
});
