// A Compose project on a VPS with ufw: `ufw allow` opens its domain and its port for good. e2e/ufw.test.ts has the kinds of rules.
// @needs partner:door:newest

import { writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ComposeProject, serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { adviceFor, answers, fetches, installUfw, shell } from "../support/firewalls/firewalls.ts";
import { UFW_DOCKER, ufwDockerBlock } from "../support/firewalls/ufw-docker.ts";
import { HOST_ADDRESS, OUTSIDE_ADDRESS } from "../support/oracle/machine.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { BLOCKED, diagnosed } from "../support/status.ts";

const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");
const SOON = { timeout: 40_000, interval: 300 };
const STRANGER = "192.0.2.3";
const file = (options = ""): string => `
services:
  app: { image: server, restart: unless-stopped, labels: { weft.domain: wiki.internal, weft.publish: "8090:80" } }
networks:
  default: { driver: weft, driver_opts: { ${options} } }
`;

let world: DockerHosts;
let host: DockerHost;
let project: ComposeProject;

async function hasDomain(name = "wiki.internal", from = OUTSIDE_ADDRESS): Promise<boolean> {
  const root = join(host.disk, "root.pem");
  writeFileSync(root, await host.weft("domain", "ca").catch(() => ""));
  const curl = ["curl", "-sf", "-m", "2", "--noproxy", "*", "--cacert", root, "--connect-to", `::${HOST_ADDRESS}:`];
  return (await host.machine.outside([...curl, "--interface", from, `https://${name}/hostname`])).code === 0;
}

const expectOpen = (isOpen: boolean): Promise<void> =>
  expect.poll(() => Promise.all([hasDomain(), answers(host, 8090)]), SOON).toEqual([isOpen, isOpen]);

beforeAll(async () => {
  world = await dockerHosts(1);
  host = world.hosts[0]!;
  host.machine.environment = { ...host.machine.environment, PATH: `${dirname(CADDY)}:${host.machine.environment.PATH}` };
  await installUfw(host, "nft");
  await host.machine.outside(["ip", "address", "add", `${STRANGER}/24`, "dev", "eth0"]);
  await Promise.all([host.startWeft(), host.startDocker()]);
  await serverImage(host, "server", 80);
  project = new ComposeProject(host, "home", file());
  await project.run("up", "-d");
}, 180_000);
afterAll(() => world?.end());

it("closes Weft's ports when ufw starts, and opens them with the commands of `weft status`", { timeout: 90_000 }, async () => {
  await expectOpen(true);
  await shell(host, "ufw --force enable");
  await expectOpen(false);
  const commands = await Promise.all([80, 443, 8090].map((port) => adviceFor(host, port)));
  expect(commands).toEqual(["ufw allow 80/tcp", "ufw allow 443/tcp", "ufw allow 8090/tcp"]);
  const isListedOpen = (): Promise<string> => host.weft("domain", "ls", "--format", "{{.Open}}");
  expect(await isListedOpen()).toBe("false");
  await shell(host, "ufw allow 443/tcp");
  await expect.poll(() => Promise.all([hasDomain(), isListedOpen()]), SOON).toEqual([true, "true"]);
  await shell(host, `${commands.join("; ")}; ufw allow 443/udp`);
  await expectOpen(true);
  expect(await diagnosed(host, ...BLOCKED)).toEqual([]);
});

it("applies ufw to `ports:` with weft.gateway, although Docker binds them on a shared bridge", { timeout: 90_000 }, async () => {
  await host.command("network", "create", "proxy");
  const shop = new ComposeProject(
    host,
    "shop",
    `
services:
  app: { image: server, ports: ["8032:80"], networks: [default, proxy] }
networks:
  default: { driver: weft, driver_opts: { weft.gateway: "true" } }
  proxy: { external: true }
`,
  );
  await shop.run("up", "-d");
  expect(await host.command("ps", "--format", "{{.Ports}}")).toContain("0.0.0.0:8032");
  const command = await adviceFor(host, 8032);
  expect([command, await answers(host, 8032)]).toEqual(["ufw allow 8032/tcp", false]);
  await shell(host, command!);
  await expect.poll(() => answers(host, 8032), SOON).toBe(true);
  await shop.run("down", "-t", "0");
});

it("advises a rule that opens a program on the host to the front door alone", { timeout: 90_000 }, async () => {
  host.machine.serve(["busybox", "httpd", "-f", "-p", "5000", "-h", "/etc"], "program");
  await host.weft("service", "create", "--domain", "ha.internal,to=host:5000", "ha");
  const advice = async (): Promise<string | undefined> => /answer the front door: [^`]*`([^`]*)`/.exec(await host.weft("status"))?.[1];
  await expect.poll(advice, SOON).toBeDefined();
  await shell(host, (await advice())!);
  await expect.poll(() => hasDomain("ha.internal"), SOON).toBe(true);

  const gateway = /inet ([\d.]+)/.exec(await shell(host, "ip -4 address show br-weft-doors"))![1]!;
  await host.machine.outside(["ip", "route", "add", gateway, "via", HOST_ADDRESS]);
  await host.command("run", "-d", "--name", "neighbour", "--network", "home_default", "server");
  const others = async (): Promise<boolean[]> => [
    (await host.machine.outside(["curl", "-sf", "-m", "2", "--noproxy", "*", `${gateway}:5000/hostname`])).code === 0,
    await fetches(host, "neighbour", `${gateway}:5000`),
  ];
  // Only the firewall keeps them out.
  await shell(host, "ufw allow 5000/tcp");
  await expect.poll(others, SOON).toEqual([true, true]);
  await shell(host, "ufw delete allow 5000/tcp");
  expect(await others()).toEqual([false, false]);
  await host.command("rm", "-f", "neighbour");
  await host.weft("service", "rm", "ha");
});

it.each(["flags", "state"] as const)("gets past ufw-docker's rules by %s, and opens no more", { timeout: 120_000 }, async (kind) => {
  await host.command("run", "-d", "--name", "private", "-p", "8040:80", "server");
  await shell(host, `ufw delete allow 8090/tcp; ufw allow from ${OUTSIDE_ADDRESS} to any port 8090 proto tcp`);
  await shell(host, `ufw insert 1 deny from ${STRANGER} to any port 443`);
  expect(await answers(host, 8040)).toBe(true);
  await shell(host, 'cp /etc/ufw/after.rules /run; echo "$1" >> /etc/ufw/after.rules; ufw reload', ufwDockerBlock(UFW_DOCKER[kind]));
  await expectOpen(false);
  await expect.poll(() => host.weft("domain", "ls", "--format", "{{.Open}}"), SOON).toBe("false");

  const followStatus = async (...ports: readonly string[]): Promise<void> => {
    const blocks = (await host.weft("status")).matchAll(/ufw-docker blocks the published port (\S+) [^`]*`([^`]*)`/g);
    const commands = new Map(Array.from(blocks, ([, port, command]) => [port, command]));
    expect([...commands.keys()].sort()).toEqual(ports);
    await shell(host, [...commands.values()].join("\n"));
  };
  await followStatus("443/tcp", "80/tcp", "8090/tcp");
  await expectOpen(true);
  await expect.poll(() => diagnosed(host, ...BLOCKED), SOON).toEqual([]);
  expect(await diagnosed(host, "door-http3-closed")).toEqual([expect.stringContaining("sites work")]);
  await followStatus("443/udp");
  await expect.poll(() => diagnosed(host, "door-http3-closed"), SOON).toEqual([]);
  expect(await host.weft("domain", "ls", "--format", "{{.Open}}")).toBe("true");
  const others = [answers(host, 8040), answers(host, 8090, 4, "--interface", STRANGER), hasDomain("wiki.internal", STRANGER)];
  expect(await Promise.all(others)).toEqual([false, false, false]);

  await shell(host, "cp /run/after.rules /etc/ufw; iptables -F DOCKER-USER; ufw allow 8090/tcp");
  await shell(
    host,
    `ufw delete deny from ${STRANGER} to any port 443; ufw delete allow from ${OUTSIDE_ADDRESS} to any port 8090 proto tcp`,
  );
  await host.command("rm", "-f", "private");
});

it("gets past a rule in DOCKER-USER that drops all from the uplink", { timeout: 90_000 }, async () => {
  await shell(host, "iptables -I DOCKER-USER -i uplink -j DROP");
  await expectOpen(false);
  for (const port of [443, 8090]) await shell(host, (await adviceFor(host, port))!);
  await expectOpen(true);
  await shell(host, "iptables -F DOCKER-USER");
});

it("keeps them open after `down` and `up`", { timeout: 90_000 }, async () => {
  await project.run("down", "-t", "0");
  await project.run("up", "-d");
  await expectOpen(true);
});

it("keeps them open after a reboot, where ufw starts first", { timeout: 120_000 }, async () => {
  await shell(host, 'cp -a /etc/ufw "$1"', host.disk);
  await host.reboot();
  await installUfw(host, "nft");
  await shell(host, 'cp -a "$1/ufw" /etc; /lib/ufw/ufw-init start', host.disk);
  await host.startWeft();
  await host.startDocker();
  await expectOpen(true);
});

it("keeps them open when the front door moves to a cluster's network", { timeout: 120_000 }, async () => {
  await project.run("down", "-t", "0");
  await host.weft("cluster", "init", "--advertise-address", HOST_ADDRESS);
  project.write(file("weft.driver: overlay"));
  await project.run("up", "-d");
  await expectOpen(true);
  expect(await shell(host, "iptables -S WEFT-FORWARD")).toMatch(/-o weft_ingress .*--ctorigdstport 443 /);
  await shell(host, "ufw delete allow 443/tcp; ufw delete allow 8090/tcp");
  await expectOpen(false);
});
