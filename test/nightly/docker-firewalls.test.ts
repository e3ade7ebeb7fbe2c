// Containers behind the host's firewall have what they would have on Docker's bridge, which runs beside them, and no more.
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { adviceFor, answers, fetches, installUfw, serveOutside, shell } from "../support/firewalls/firewalls.ts";
import { OUTSIDE_ADDRESS, OUTSIDE_ADDRESS6 } from "../support/oracle/machine.ts";

/** The kernel doesn't report changes of legacy tables, so Weft needs up to ten seconds there. */
const SOON = { timeout: 40_000, interval: 300 };
const IPV6 = ["--experimental", "--ip6tables"];
const PORTS = { bridge: 8080, weft: 8081 } as const;
const OPEN = { in4: true, in6: true, out4: true, out6: true };

describe.each(["nft", "legacy"] as const)("with iptables-%s", { timeout: 120_000 }, (backend) => {
  let world: DockerHosts;
  let host: DockerHost;

  const forward = (): Promise<string> => shell(host, "iptables -S FORWARD");
  const both = (rule: string): Promise<string> => shell(host, `iptables ${rule}; ip6tables ${rule}`);

  async function reach(driver: keyof typeof PORTS): Promise<typeof OPEN> {
    const port = PORTS[driver];
    const all = [
      answers(host, port),
      answers(host, port, 6),
      fetches(host, driver, OUTSIDE_ADDRESS),
      fetches(host, driver, `[${OUTSIDE_ADDRESS6}]`),
    ] as const;
    const [in4, in6, out4, out6] = await Promise.all(all);
    return { in4, in6, out4, out6 };
  }

  /** `expected`: on both drivers. */
  const expectReach = (expected: typeof OPEN): Promise<void> =>
    expect.poll(() => Promise.all([reach("bridge"), reach("weft")]), SOON).toEqual([expected, expected]);

  beforeAll(async () => {
    world = await dockerHosts(1);
    host = world.hosts[0]!;
    await installUfw(host, backend);
    serveOutside(host);
    // As on Oracle Cloud's images.
    await both("-A FORWARD -j REJECT");
    await Promise.all([host.startWeft(), host.startDocker(...IPV6)]);
    await serverImage(host, "server", 80);
    for (const [at, [driver, port]] of Object.entries(PORTS).entries()) {
      await host.command("network", "create", "-d", driver, "--ipv6", "--subnet", `fd00:${at + 1}::/64`, `on-${driver}`);
      await host.command("run", "-d", "--restart", "always", "--name", driver, "--network", `on-${driver}`, "-p", `${port}:80`, "server");
    }
    await host.command("network", "create", "-d", "weft", "-o", "weft.gateway=true", "own");
    await host.command("run", "-d", "--restart", "always", "--name", "own", "--network", "own", "-p", "8082:80", "server");
  }, 180_000);
  afterAll(() => world?.end());

  it("passes a final REJECT at once, except with weft.gateway", async () => {
    expect(await Promise.all([reach("bridge"), reach("weft")])).toEqual([OPEN, OPEN]);
    expect(await answers(host, 8082)).toBe(false);
  });

  it("opens another port with the rule for INPUT that `weft status` shows", async () => {
    await shell(host, "iptables -A INPUT -i uplink -m state --state RELATED,ESTABLISHED -j ACCEPT; iptables -A INPUT -i uplink -j REJECT");
    const command = await adviceFor(host, 8082);
    expect(command).toMatch(/^iptables(-legacy)? -I INPUT -p tcp --dport 8082 -j ACCEPT$/);
    await shell(host, command!);
    expect(await adviceFor(host, 8082)).toBeUndefined();
    expect(await answers(host, 8082)).toBe(true);
    await shell(host, "iptables -F INPUT");
    await expect.poll(() => answers(host, 8082), SOON).toBe(false);
  });

  it("obeys DOCKER-USER, also after Docker has restarted", async () => {
    await host.stopDocker();
    await host.startDocker(...IPV6);
    await expectReach(OPEN);
    await shell(host, `iptables -I DOCKER-USER -s ${OUTSIDE_ADDRESS} -j DROP`);
    await expectReach({ ...OPEN, in4: false, out4: false });
    await shell(host, "iptables -D DOCKER-USER 1");
  });

  it("needs no rules for ports on a host that only has Docker's rules", async () => {
    await both("-D FORWARD -j REJECT");
    await expect.poll(forward, SOON).not.toContain("WEFT-DOCKER");
    await expectReach(OPEN);
  });

  it("passes ufw, also if that rejects routed traffic and reloads", async () => {
    await shell(host, "ufw default reject routed; ufw --force enable; ufw reload");
    await expect.poll(forward, SOON).toMatch(/-j WEFT-DOCKER\n.*-j WEFT-FORWARD\n-A FORWARD -j ufw-after-logging-forward/s);
    await expectReach(OPEN);
    expect(await answers(host, 8082)).toBe(false);
  });

  it("keeps unpublished ports on Docker's bridge closed", async () => {
    await host.command("run", "-d", "--name", "hidden", "--network", "on-bridge", "server");
    const address = (await host.command("inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", "hidden")).trim();
    await expect.poll(() => fetches(host, "bridge", address), SOON).toBe(true);
    expect(await fetches(host, "weft", address)).toBe(false);
  });

  it("wakes a container by its own port", async () => {
    const labels = ["-l", "weft.sleep=1s", "-l", "weft.wake-by=all"];
    await host.command("run", "-d", "--name", "app", "--network", "on-weft", "-p", "8083:80", ...labels, "server");
    await expect.poll(() => host.command("inspect", "-f", "{{.State.Status}}", "app"), SOON).toBe("exited");
    expect(await host.weft("status")).not.toContain("8083");
    expect(await answers(host, 8083, 4, "-m", "20")).toBe(true);
  });
});
