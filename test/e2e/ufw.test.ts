// A real ufw treats a published port as it treats the port of a program on the host, which is the oracle.

import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, it } from "vitest";
import { expectRemedy, fromStatus } from "../support/diagnostics.ts";
import { serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { adviceFor, answers, fetches, installUfw, serveOutside, shell } from "../support/firewalls/firewalls.ts";
import { OUTSIDE_ADDRESS, OUTSIDE_ADDRESS6 } from "../support/oracle/machine.ts";
import { BLOCKED, diagnosed } from "../support/status.ts";

const SOON = { timeout: 20_000, interval: 100 };
const [PUBLISHED, OF_HOST] = [8090, 8091];
const BOTH = `port ${PUBLISHED},${OF_HOST} proto tcp`;
const STRANGER = "192.0.2.3";
const server = (port: number): string[] => ["busybox", "httpd", "-f", "-p", String(port), "-h", "/etc"];

let world: DockerHosts;
let host: DockerHost;

/** Which clients get an answer. */
async function clientsOf(port: number): Promise<string[]> {
  const clients = [OUTSIDE_ADDRESS, STRANGER, OUTSIDE_ADDRESS6];
  const found = await Promise.all(clients.map((from) => answers(host, port, from.includes(":") ? 6 : 4, "--interface", from)));
  return clients.filter((_, at) => found[at]);
}

const expectClients = (clients: readonly string[]): Promise<void> =>
  expect.poll(() => Promise.all([clientsOf(OF_HOST), clientsOf(PUBLISHED)]), SOON).toEqual([clients, clients]);

beforeAll(async () => {
  world = await dockerHosts(1);
  host = world.hosts[0]!;
  await installUfw(host, "nft");
  await host.machine.outside(["ip", "address", "add", `${STRANGER}/24`, "dev", "eth0"]);
  host.machine.serve(server(OF_HOST), "server");
  serveOutside(host);
  // Rejected clients don't have to wait.
  await Promise.all([host.startWeft(), shell(host, "ufw default reject incoming; ufw default reject routed; ufw --force enable")]);
  await host.weft("network", "create", "--ipv6", "--subnet", "10.9.0.0/24", "--subnet", "fd00:9::/64", "web");
  await host.weft("run", "-d", "--network", "web", "-p", `${PUBLISHED}:80`, "--", ...server(80));
});
afterAll(() => world?.end());

it("opens a port with the command that `weft status` shows, and closes it with that rule", async () => {
  await expectClients([]);
  expect(await adviceFor(host, PUBLISHED)).toBe(`ufw allow ${PUBLISHED}/tcp`);
  const status = async () => fromStatus(await host.weft("status", "--format", "json"));
  await expectRemedy("firewall-blocks-port", status, ({ steps }) => shell(host, steps[0]!.text));
  await expect.poll(() => clientsOf(PUBLISHED), SOON).toHaveLength(3);
  // 80 is the sandbox's port.
  await shell(host, `ufw delete allow ${PUBLISHED}/tcp; ufw allow 80`);
  await expectClients([]);
});

it("doesn't advise opening a port to all that is limited to an IPv4 source, although no IPv6 client can reach it", async () => {
  await expect.poll(() => adviceFor(host, PUBLISHED), SOON).toBeDefined();
  await shell(host, `ufw allow from ${STRANGER} to any ${BOTH}`);
  await expectClients([STRANGER]);
  await expect.poll(() => adviceFor(host, PUBLISHED), SOON).toBeUndefined();
  await shell(host, `ufw delete allow from ${STRANGER} to any ${BOTH}`);
});

it("obeys limits to sources, interfaces and addresses, and bans", async () => {
  await shell(host, `ufw allow in on other0 to any ${BOTH}; ufw allow to 192.0.2.9 ${BOTH}; ufw allow from ${STRANGER} to any ${BOTH}`);
  await expectClients([STRANGER]);
  await shell(host, `ufw allow in on uplink to 192.0.2.1 ${BOTH}; ufw insert 1 reject from ${STRANGER}`);
  await expectClients([OUTSIDE_ADDRESS]);
  await shell(host, `ufw delete allow in on uplink to 192.0.2.1 ${BOTH}`);
  await expectClients([]);
});

it("puts rules for routed traffic first", async () => {
  await shell(host, `ufw allow ${PUBLISHED}; ufw route reject from ${OUTSIDE_ADDRESS}; ufw route allow from ${STRANGER} to any port 80`);
  await expect.poll(() => clientsOf(PUBLISHED), SOON).toEqual([STRANGER, OUTSIDE_ADDRESS6]);
  await shell(host, `ufw route delete reject from ${OUTSIDE_ADDRESS}`);
});

it("stays closed behind a rule that it can't check, and names a command that works", async () => {
  const rule = "INPUT -m ttl --ttl-lt 5 -j REJECT";
  await shell(host, `iptables -I ${rule}`);
  await expect.poll(() => answers(host, PUBLISHED), SOON).toBe(false);
  await shell(host, `ufw route delete allow from ${STRANGER} to any port 80`);
  await expect.poll(() => adviceFor(host, PUBLISHED), SOON).toBe("ufw route allow to 10.9.0.2 port 80 proto tcp");
  await shell(host, "ufw route allow to 10.9.0.2 port 80 proto tcp");
  expect(await answers(host, PUBLISHED)).toBe(true);
  await shell(host, `iptables -D ${rule}; ufw route delete allow to 10.9.0.2 port 80 proto tcp`);
});

it("rejects the sixth connection under `ufw limit`", async () => {
  await shell(host, `ufw limit ${PUBLISHED}`);
  await expect.poll(() => shell(host, "iptables-save"), SOON).toMatch(/^-A WEFT-.* -m recent --update/m);
  const found: boolean[] = [];
  while (found.length < 6) found.push(await answers(host, PUBLISHED));
  expect(found).toEqual([true, true, true, true, true, false]);
});

it("lets a container's own port and its outbound traffic pass, as Docker's bridge does", async () => {
  await host.startDocker();
  await serverImage(host, "server", 80);
  await host.command("network", "create", "-d", "weft", "shop");
  await host.command("run", "-d", "--name", "app", "--network", "shop", "-p", "8080:80", "server");
  await expect.poll(() => Promise.all([answers(host, 8080), fetches(host, "app", OUTSIDE_ADDRESS)]), SOON).toEqual([true, true]);
  expect(await diagnosed(host, ...BLOCKED)).toEqual([]);
});

it("keeps a container from a program on the host, until the rule of docs/troubleshooting.md allows its subnet", async () => {
  const rule = /^ufw allow from .*$/m.exec(readFileSync("docs/troubleshooting.md", "utf8"))![0];
  const subnet = await host.command("network", "inspect", "-f", "{{(index .IPAM.Config 0).Subnet}}", "shop");
  await host.command("run", "-d", "--name", "client", "--network", "shop", "--add-host", "host.docker.internal:host-gateway", "server");
  const program = `host.docker.internal:${OF_HOST}`;
  await expect.poll(() => fetches(host, "client", OUTSIDE_ADDRESS), SOON).toBe(true);
  expect(await fetches(host, "client", program)).toBe(false);
  await shell(host, rule.replace("172.18.0.0/16", subnet.trim()).replace("9900", String(OF_HOST)));
  expect(await fetches(host, "client", program)).toBe(true);
  expect(await clientsOf(OF_HOST)).not.toContain(OUTSIDE_ADDRESS);
});
