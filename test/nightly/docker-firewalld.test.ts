// With a real firewalld, containers have what they would have on Docker's bridge, which runs beside them.

import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { startFirewalld } from "../support/firewalls/firewalld.ts";
import { answers, fetches, serveOutside, shell } from "../support/firewalls/firewalls.ts";
import { HOST_ADDRESS, OUTSIDE_ADDRESS } from "../support/oracle/machine.ts";
import { BLOCKED, diagnosed } from "../support/status.ts";

const SOON = { timeout: 30_000, interval: 300 };
const PORTS = { bridge: 8080, weft: 8081 } as const;
const OPEN = { inbound: true, outbound: true, toHost: true };

let world: DockerHosts;
let host: DockerHost;

async function reach(driver: keyof typeof PORTS): Promise<typeof OPEN> {
  const all = [
    answers(host, PORTS[driver]),
    fetches(host, driver, OUTSIDE_ADDRESS),
    fetches(host, driver, `${HOST_ADDRESS}:9000`),
  ] as const;
  const [inbound, outbound, toHost] = await Promise.all(all);
  return { inbound, outbound, toHost };
}
const reachBoth = (): Promise<(typeof OPEN)[]> => Promise.all([reach("bridge"), reach("weft")]);
const inZone = async (zone = "docker"): Promise<string[]> =>
  (await shell(host, `firewall-cmd --zone=${zone} --list-interfaces`)).split(/\s+/);
const create = (name: string): Promise<string> =>
  host.command("network", "create", "-d", "weft", "-o", `com.docker.network.bridge.name=br-${name}`, name);

beforeAll(async () => {
  world = await dockerHosts(1);
  host = world.hosts[0]!;
  await startFirewalld(host);
  serveOutside(host);
  host.machine.serve(["busybox", "httpd", "-f", "-p", "9000", "-h", "/etc"], "server");
  await Promise.all([host.startWeft(), host.startDocker()]);
  await serverImage(host, "server", 80);
  for (const [driver, port] of Object.entries(PORTS)) {
    await host.command("network", "create", "-d", driver, `on-${driver}`);
    await host.command("run", "-d", "--name", driver, "--network", `on-${driver}`, "-p", `${port}:80`, "server");
  }
}, 180_000);
afterAll(() => world?.end());

it("has outbound traffic, ports and access to the host, which is closed to others", async () => {
  expect(await reachBoth()).toEqual([OPEN, OPEN]);
  expect(await answers(host, 9000)).toBe(false);
  expect(await diagnosed(host, ...BLOCKED)).toEqual([]);
});

it("has them again after a reload", async () => {
  await shell(host, "firewall-cmd --reload");
  await expect.poll(reachBoth, SOON).toEqual([OPEN, OPEN]);
});

it("serves a port of weft.publish that firewalld allows", async () => {
  await shell(host, "firewall-cmd --add-port=8090/tcp");
  await host.command("run", "-d", "--network", "on-weft", "-l", "weft.publish=8090:80", "server");
  await expect.poll(() => answers(host, 8090), SOON).toBe(true);
});

it("leaves a gateway in the zone that the administrator has chosen, and Weft's own networks in none", async () => {
  await shell(host, "firewall-cmd --zone=drop --add-interface=br-closed");
  await create("closed");
  await host.weft("network", "create", "-o", "com.docker.network.bridge.name=br-own", "own");
  await create("open");
  expect((await inZone()).filter((name) => /^br-(closed|own|open)$/.test(name))).toEqual(["br-open"]);
  expect(await inZone("drop")).toContain("br-closed");
});

it("takes a gateway out of the zone with its network, and with a purge", async () => {
  await host.command("network", "rm", "open");
  await expect.poll(() => inZone(), SOON).not.toContain("br-open");
  await create("last");
  expect(await inZone()).toContain("br-last");
  await host.killWeft();
  const purge = [join(ROOT, "bin/weft"), "daemon", "--purge", "--yes", "--state-dir", join(host.disk, "weft")];
  await expect.poll(async () => (await host.machine.do(purge)).stdout, SOON).toContain("removed the interfaces in firewalld's zone docker");
  expect(await inZone()).toEqual(expect.arrayContaining(["docker0"]));
  expect(await inZone()).not.toContain("br-last");
  expect(await shell(host, "iptables-save")).not.toContain("WEFT");
});
