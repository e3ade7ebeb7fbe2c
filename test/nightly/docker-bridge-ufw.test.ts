// Under ufw, containers on Weft's networks have what those on Docker's bridge have when Docker changes how it sets its rules: at once,
// although Docker leaves rules behind, and after a reboot. Only Docker 29 has the nftables backend.
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { fromStatus } from "../support/diagnostics.ts";
import { serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { answers, fetches, installUfw, serveOutside, shell } from "../support/firewalls/firewalls.ts";
import { HOST_ADDRESS, OUTSIDE_ADDRESS, OUTSIDE_ADDRESS6 } from "../support/oracle/machine.ts";

vi.setConfig({ testTimeout: 240_000, hookTimeout: 240_000 });

const SOON = { timeout: 40_000, interval: 300 };
const ON_IPTABLES = ["--experimental", "--ip6tables"];
const OFF = ["--iptables=false", "--ip6tables=false"];
const ON_NFTABLES = ["--firewall-backend=nftables"];
const HAS_NFTABLES = process.env.WEFT_TEST_DOCKER === "moby";
const PORTS = { bridge: 8080, weft: 8081 } as const;
/** On a network with its own default address, Docker asks Weft to publish the port (src/docker/gateway/path.ts). */
const UNLISTED_PORT = 8082;
const OPEN = { in4: true, in6: true, out4: true, out6: true };
const CLOSED = { in4: false, in6: false, out4: false, out6: false };

let world: DockerHosts;
let host: DockerHost;

async function reach(driver: keyof typeof PORTS): Promise<typeof OPEN> {
  const [in4, in6, out4, out6] = await Promise.all([
    answers(host, PORTS[driver]),
    answers(host, PORTS[driver], 6),
    fetches(host, driver, OUTSIDE_ADDRESS),
    fetches(host, driver, `[${OUTSIDE_ADDRESS6}]`),
  ]);
  return { in4, in6, out4, out6 };
}

/** `expected`: on both drivers. The containers answer the host first, so only the firewall can close their ports. */
async function expectReach(expected: typeof OPEN): Promise<void> {
  for (const port of [...Object.values(PORTS), UNLISTED_PORT]) {
    const curl = ["curl", "-sf", "-m", "2", "--noproxy", "*", `${HOST_ADDRESS}:${port}/hostname`];
    await expect.poll(async () => (await host.machine.do(curl)).code, SOON).toBe(0);
  }
  const all = (): Promise<unknown> => Promise.all([reach("bridge"), reach("weft"), answers(host, UNLISTED_PORT)]);
  await expect.poll(all, SOON).toEqual([expected, expected, expected.in4]);
}

async function restartDocker(options: readonly string[]): Promise<void> {
  await host.stopDocker();
  await host.startDocker(...options);
}

async function boot(options: readonly string[]): Promise<void> {
  await installUfw(host, "nft");
  serveOutside(host);
  // With its nftables backend, Docker leaves that to the administrator.
  await shell(host, "sysctl net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1; ufw --force enable");
  await host.startWeft();
  await host.startDocker(...options);
}

/** Runs the commands of `weft status`, which open everything on Weft's networks, and takes them back. */
async function expectRemediesWork(): Promise<void> {
  const commands = async (): Promise<string[]> =>
    fromStatus(await host.weft("status", "--format", "json"))
      .filter(({ code }) => code.startsWith("firewall-blocks-"))
      .map(({ steps }) => steps[0]!.text);
  await expect.poll(commands, SOON).toEqual(expect.arrayContaining([PORTS.weft, UNLISTED_PORT].map((port) => `ufw allow ${port}/tcp`)));
  await shell(host, `cp /etc/ufw/user*.rules /run\n${(await commands()).join("\n")}`);
  await expect.poll(() => Promise.all([reach("weft"), answers(host, UNLISTED_PORT)]), SOON).toEqual([OPEN, true]);
  await expect.poll(commands, SOON).toEqual([]);
  await shell(host, "cp /run/user*.rules /etc/ufw; ufw reload");
}

beforeAll(async () => {
  world = await dockerHosts(1);
  host = world.hosts[0]!;
  await boot(ON_IPTABLES);
  await serverImage(host, "server", 80);
  const run = (name: string, port: number): Promise<string> =>
    host.command(
      "run",
      "-d",
      "--restart",
      "always",
      "--stop-timeout",
      "0",
      "--name",
      name,
      "--network",
      `on-${name}`,
      "-p",
      `${port}:80`,
      "server",
    );
  for (const [at, [driver, port]] of Object.entries(PORTS).entries()) {
    await host.command("network", "create", "-d", driver, "--ipv6", "--subnet", `fd00:${at + 1}::/64`, `on-${driver}`);
    await run(driver, port);
  }
  await host.command("network", "create", "-d", "weft", "-o", `com.docker.network.bridge.host_binding_ipv4=${HOST_ADDRESS}`, "on-unlisted");
  await run("unlisted", UNLISTED_PORT);
});
afterAll(() => world?.end());

it('closes the ports after a switch to `"iptables": false`, and opens them after a switch back', async () => {
  await expectReach(OPEN);
  await restartDocker(OFF);
  await expectReach({ ...OPEN, in4: false, in6: false });
  await expectRemediesWork();
  await restartDocker(ON_IPTABLES);
  await expectReach(OPEN);
});

if (HAS_NFTABLES)
  describe("after a switch to the nftables backend", () => {
    it("closes ports and outbound traffic, and says how to open them", async () => {
      await shell(host, "iptables-save -t filter >/run/saved4; ip6tables-save -t filter >/run/saved6");
      await restartDocker(ON_NFTABLES);
      expect(await shell(host, "iptables -S FORWARD")).toContain("-j DOCKER-USER");
      await expectReach(CLOSED);
      await expectRemediesWork();
      await expectReach(CLOSED);
    });

    it("keeps them closed when rules from before are loaded", async () => {
      await shell(host, "iptables-restore /run/saved4; ip6tables-restore /run/saved6");
      await expect.poll(() => reach("weft"), SOON).toEqual(CLOSED);
    });

    it("opens them after a switch back", async () => {
      await restartDocker(ON_IPTABLES);
      await expectReach(OPEN);
    });
  });

it("closes ports and outbound traffic after a reboot without Docker's rules in iptables, and says how to open them", async () => {
  await host.reboot();
  await boot(HAS_NFTABLES ? ON_NFTABLES : OFF);
  await expectReach(CLOSED);
  await expectRemediesWork();
});
