// firewalld with `StrictForwardPorts=yes`: `ports:` behave as on Docker's bridge beside them, and views admit that Weft's ports are closed.
// @needs partner:door:newest

import { writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { startStrictFirewalld } from "../support/firewalls/firewalld.ts";
import { adviceFor, answers, fetches, serveOutside, shell } from "../support/firewalls/firewalls.ts";
import { HOST_ADDRESS, OUTSIDE_ADDRESS } from "../support/oracle/machine.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { BLOCKED, diagnosed } from "../support/status.ts";

const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");
const SOON = { timeout: 30_000, interval: 300 };
const PORTS = { bridge: 8080, weft: 8081 } as const;
const LOCAL = { outside: false, outbound: true, loopback: true, loopback6: true, ownAddress: false };

let world: DockerHosts;
let host: DockerHost;

const answersHost = async (address: string, port: number): Promise<boolean> =>
  (await host.machine.do(["curl", "-sf", "-m", "2", "--noproxy", "*", `${address}:${port}/hostname`])).code === 0;

const reach = async (driver: keyof typeof PORTS): Promise<typeof LOCAL> => ({
  outside: await answers(host, PORTS[driver]),
  outbound: await fetches(host, driver, OUTSIDE_ADDRESS),
  loopback: await answersHost("127.0.0.1", PORTS[driver]),
  loopback6: await answersHost("[::1]", PORTS[driver]),
  ownAddress: await answersHost(HOST_ADDRESS, PORTS[driver]),
});
const reachBoth = (): Promise<(typeof LOCAL)[]> => Promise.all([reach("bridge"), reach("weft")]);
const addressOf = async (container: string): Promise<string> =>
  (await host.command("inspect", "-f", `{{(index .NetworkSettings.Networks "on-${container}").IPAddress}}`, container)).trim();

async function hasDomain(): Promise<boolean> {
  const root = join(host.disk, "root.pem");
  writeFileSync(root, await host.weft("domain", "ca").catch(() => ""));
  const curl = ["curl", "-sf", "-m", "2", "--noproxy", "*", "--cacert", root, "--connect-to", `::${HOST_ADDRESS}:`];
  return (await host.machine.outside([...curl, "https://wiki.internal/hostname"])).code === 0;
}

beforeAll(async () => {
  world = await dockerHosts(1);
  host = world.hosts[0]!;
  host.machine.environment = { ...host.machine.environment, PATH: `${dirname(CADDY)}:${host.machine.environment.PATH}` };
  await startStrictFirewalld(host);
  serveOutside(host);
  await Promise.all([host.startWeft(), host.startDocker()]);
  await serverImage(host, "server", 80);
  for (const [driver, port] of Object.entries(PORTS)) {
    await host.command("network", "create", "-d", driver, `on-${driver}`);
    await host.command("run", "-d", "--name", driver, "--network", `on-${driver}`, "-p", `${port}:80`, "server");
  }
}, 180_000);
afterAll(() => world?.end());

it("serves `ports:` only at the host's loopback, without a warning", async () => {
  expect(await reachBoth()).toEqual([LOCAL, LOCAL]);
  expect(await answersHost(await addressOf("weft"), 80)).toBe(true);
  expect(await diagnosed(host, ...BLOCKED)).toEqual([]);
});

it("opens `ports:` with a forward port, until firewalld reloads", async () => {
  for (const [driver, port] of Object.entries(PORTS))
    await shell(host, `firewall-cmd --add-forward-port=port=${port}:proto=tcp:toport=80:toaddr=${await addressOf(driver)}`);
  expect(await reachBoth()).toEqual(Array(2).fill({ ...LOCAL, outside: true }));
  await shell(host, "firewall-cmd --reload");
  await expect.poll(reachBoth, SOON).toEqual([LOCAL, LOCAL]);
});

it("says that a domain and a port of weft.publish are closed, and how to open them for good", { timeout: 120_000 }, async () => {
  await host.command("run", "-d", "--network", "on-weft", "-l", "weft.publish=8090:80", "-l", "weft.domain=wiki.internal", "server");
  const advice = (): Promise<(string | undefined)[]> => Promise.all([80, 443, 8090].map((port) => adviceFor(host, port)));
  await expect.poll(advice, SOON).toEqual(Array(3).fill(expect.stringContaining("--add-forward-port")));
  await expect.poll(() => host.weft("domain", "ls"), SOON).toContain("StrictForwardPorts");
  expect([await hasDomain(), await answers(host, 8090)]).toEqual([false, false]);
  await shell(host, `${(await advice()).join("; ")}; firewall-cmd --reload`);
  await expect.poll(() => Promise.all([hasDomain(), answers(host, 8090)]), SOON).toEqual([true, true]);
  await expect.poll(() => diagnosed(host, ...BLOCKED), SOON).toEqual([]);
});
