// Converting and applying refuse a change after which a real firewall would stop a client on another machine, and the printed commands
// keep the ports open. Within each group, a test continues where the last one ended.
// @needs partner:docker26:newest
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { eventually } from "../support/daemon.ts";
import { serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { projectOn } from "../support/docker/docker-user.ts";
import { startFirewalld } from "../support/firewalls/firewalld.ts";
import { answers, fetches, installUfw, shell } from "../support/firewalls/firewalls.ts";
import { HOST_ADDRESS, OUTSIDE_ADDRESS } from "../support/oracle/machine.ts";
import { unpackPartner } from "../support/packages/partners.ts";

vi.setConfig({ testTimeout: 400_000, hookTimeout: 300_000 });

const DOCKER = await unpackPartner("docker26", "newest");
const SOON = { timeout: 40_000, interval: 300 };
const SERVICES = 'services: { app: { image: server, init: true, ports: ["8080:80", "51820-51821:51820-51821/udp"] } }';
const IPV6 = 'enable_ipv6: true, ipam: { config: [{ subnet: "fd00:7::/64" }] }';
const GATEWAY = 'driver_opts: { weft.gateway: "true" }';

let world: DockerHosts;
let host: DockerHost;

const write = (...settings: string[]): ReturnType<typeof projectOn> =>
  projectOn(host, "shop", `${SERVICES}\nnetworks: { default: { ${settings.join(", ")} } }\n`);
const project = (...words: string[]): Promise<string> => host.weft("project", ...words, "shop", "--yes");
const reach = (): Promise<boolean[]> => Promise.all([answers(host, 8080), answers(host, 8080, 6)]);
const identity = (): Promise<string> => host.command("inspect", "-f", "{{.Id}} {{.State.StartedAt}}", "shop-app-1");

async function boot(firewall: () => Promise<unknown>, ...settings: string[]): Promise<void> {
  world = await dockerHosts(1, [], DOCKER);
  host = world.hosts[0]!;
  await firewall();
  await Promise.all([host.startWeft(), host.startDocker("--experimental", "--ip6tables")]);
  await serverImage(host, "server", 80);
  await (await write(...settings))("docker compose up -d");
  await eventually("the port answers", () => answers(host, 8080), SOON.timeout);
}

/** Returns the commands in the refusal, which must leave the container as it is. */
async function refused(...words: string[]): Promise<string[]> {
  const before = await identity();
  const message = await project(...words).catch((error: Error) => error.message);
  expect(message).toContain("project shop stays as it is");
  expect(await identity()).toBe(before);
  return Array.from(message.matchAll(/^ {2}((?:ufw (?!would)|ip6?tables |nft |firewall-cmd ).*)$/gm), ([, line]) => line!);
}

describe("without a firewall", () => {
  beforeAll(() => boot(async () => {}));
  afterAll(() => world?.end());

  it("says which port a domain in the file will restrict, and not one with an address", async () => {
    const app = '{ image: server, init: true, ports: ["8081:80", "0.0.0.0:8082:80"]';
    const file = (labels: string): string => `services: { app: ${app}, labels: { ${labels} } } }\n`;
    await (await projectOn(host, "wiki", file("")))("docker compose up -d");
    await projectOn(host, "wiki", file('weft.domain: "wiki.example.com,from=203.0.113.0/24"'));
    const said = await host.weft("project", "convert", "wiki", "--yes");
    expect(new Set(said.match(/port \d+\/tcp of .*?from=/g))).toEqual(
      new Set(["port 8081/tcp of wiki-app-1 only admits this host and 203.0.113.0/24, because wiki.example.com has from="]),
    );
    expect(said).toContain("and works, with that difference");
    expect([await answers(host, 8081), await answers(host, 8082)]).toEqual([false, true]);
  });
});

describe("with ufw", () => {
  const enable = async (): Promise<void> => {
    await installUfw(host, "nft");
    await shell(host, "ufw --force enable");
  };
  beforeAll(() => boot(enable, IPV6));
  afterAll(() => world?.end());

  it("converts without a question, because the ports still bypass it", async () => {
    expect(await project("convert")).toContain("works as before");
    expect(await reach()).toEqual([true, true]);
  });

  it("refuses an allowlist in the network's options, unless that closes the ports itself", async () => {
    await write(IPV6, "driver: weft", "driver_opts: { weft.egress: none }");
    expect(await refused("apply")).toEqual(["ufw allow 8080/tcp", "ufw allow 51820:51821/udp"]);
    await write(IPV6, "driver: weft", 'driver_opts: { weft.ingress: "0.0.0.0/0:80/tcp" }');
    expect(await refused("apply")).toEqual(["ufw allow 8080/tcp"]);
    await write(IPV6, "driver: weft", "driver_opts: { weft.ingress: app }");
    expect(await project("apply", "--dry-run")).toContain("shop_default");
  });

  it("refuses weft.gateway, and applies it after the printed commands", async () => {
    await write(IPV6, "driver: weft", GATEWAY);
    await shell(host, (await refused("apply")).join("\n"));
    expect(await project("apply")).toContain("works as before");
    expect(await reach()).toEqual([true, true]);
  });

  it("goes on if the port was closed before", async () => {
    await shell(host, "ufw delete allow 8080/tcp");
    await expect.poll(reach, SOON).toEqual([false, false]);
    expect(await project("apply", "--network", "shop_default", "--dry-run")).toContain("shop_default");
  });

  it("puts its rule before one that denies all ports", async () => {
    await project("convert", "--undo");
    await expect.poll(reach, SOON).toEqual([true, true]);
    await write(IPV6, GATEWAY);
    await shell(host, `ufw deny to ${HOST_ADDRESS}`);
    await shell(host, (await refused("convert")).join("\n"));
    expect(await project("convert", "--dry-run")).toContain("shop_default");
    await shell(host, `ufw delete deny to ${HOST_ADDRESS}; ufw delete allow 8080/tcp`);
  });

  it("names a port that the user's own rule closes", async () => {
    await shell(host, `ufw allow from ${OUTSIDE_ADDRESS} to any port 8080 proto tcp`);
    expect(await project("convert")).toMatch(/Port 8080\/tcp of shop-app-1 closes to the machines that your rule in ufw excludes/);
    expect(await reach()).toEqual([true, false]);
  });
});

describe("with ufw, and a VPN that has an allowlist", () => {
  const LIST = 'labels: { weft.egress: "internet:51820/udp" }';
  const media = (vpn: string, network: string): ReturnType<typeof projectOn> =>
    projectOn(
      host,
      "shop",
      `services:
  app: { image: server, init: true, ports: ["8080:80"] }
  vpn: { image: server, init: true, cap_add: [NET_ADMIN], ports: ["8085:80", "6881:6881/udp"], ${vpn} }
  client: { image: server, init: true, network_mode: "service:vpn", entrypoint: [/bin/busybox, sh, -c, "exec /bin/busybox sleep $$(/bin/busybox cat /time)"], volumes: ["./time:/time"] }
networks: { default: { ${network} } }
`,
    );
  const running = async (): Promise<string[]> => (await host.command("ps", "--format", "{{.Names}}")).trim().split("\n").sort();
  const setTime = (text: string): Promise<string> => host.shell(`echo ${text} >${host.disk}/shop/time`);
  beforeAll(async () => {
    world = await dockerHosts(1, [], DOCKER);
    host = world.hosts[0]!;
    await installUfw(host, "nft");
    await shell(host, "ufw --force enable");
    await Promise.all([host.startWeft(), host.startDocker()]);
    await serverImage(host, "server", 80);
    const run = await media("", "");
    await setTime("9999");
    await run("docker compose up -d");
  });
  afterAll(() => world?.end());

  it("refuses to convert before anything stops, and converts with the printed line", async () => {
    await media(LIST, "");
    await refused("convert");
    const [, line] = /^ {2}(driver_opts: .*)$/m.exec(await project("convert").catch((error: Error) => error.message))!;
    await media(LIST, line!);
    await shell(host, (await refused("convert")).join("\n"));
    expect(await project("convert")).toContain("works as before");
    expect(await answers(host, 8085)).toBe(true);
  });

  it("starts the refused VPN and its sidecar with `apply`, also after a first attempt has gone back", async () => {
    await shell(host, "ufw delete allow 8080/tcp; ufw delete allow 8085/tcp; ufw delete allow 6881/udp");
    await (await media("", "driver: weft"))("docker compose down && docker compose up -d");
    await expect((await media(LIST, "driver: weft"))("docker compose up -d")).rejects.toThrow("weft project apply");
    await media(LIST, `driver: weft, ${GATEWAY}`);
    const commands = await refused("apply");
    expect(commands.toSorted()).toEqual(["ufw allow 6881/udp", "ufw allow 8080/tcp", "ufw allow 8085/tcp"]);
    await shell(host, commands.join("\n"));

    await setTime("never");
    await expect(project("apply")).rejects.toThrow(/is back in its previous state.*shop-client-1 has ended/s);
    expect(await running()).toEqual(["shop-app-1"]);

    await setTime("9999");
    expect(await project("apply")).toContain("which it had kept from starting");
    expect(await running()).toEqual(["shop-app-1", "shop-client-1", "shop-vpn-1"]);
    expect(await answers(host, 8085)).toBe(true);
  });
});

describe("with a final REJECT", () => {
  const RULES =
    "for t in iptables ip6tables; do $t -A INPUT -i lo -j ACCEPT; $t -A INPUT -m conntrack --ctstate ESTABLISHED -j ACCEPT; done";
  const reject = (chain: string): Promise<string> => shell(host, `iptables -A ${chain} -j REJECT; ip6tables -A ${chain} -p tcp -j REJECT`);
  beforeAll(() => boot(() => shell(host, RULES), IPV6));
  afterAll(() => world?.end());

  it("refuses only if FORWARD has one too, and converts after the printed commands", async () => {
    await write(IPV6, GATEWAY);
    await reject("INPUT");
    expect(await project("convert", "--dry-run")).toContain("shop_default");
    await reject("FORWARD");
    expect(await reach()).toEqual([true, true]);
    const commands = await refused("convert");
    expect(commands).toContain("iptables -I INPUT -p udp --dport 51820:51821 -j ACCEPT");
    await shell(host, commands.join("\n"));
    expect(await project("convert")).toContain("works as before");
    expect(await reach()).toEqual([true, true]);
  });
});

describe("with firewalld", () => {
  const reachesHost = (): Promise<boolean> => fetches(host, "shop-app-1", `${HOST_ADDRESS}:9000`);
  beforeAll(async () => {
    await boot(() => startFirewalld(host));
    host.machine.serve(["busybox", "httpd", "-f", "-p", "9000", "-h", "/etc"], "server");
  });
  afterAll(() => world?.end());

  it("refuses while the bridge is in a zone of the user's, whose rules still apply after the printed commands", async () => {
    expect(await project("convert", "--dry-run")).toContain("shop_default");
    await expect.poll(reachesHost, SOON).toBe(true);
    const id = await host.command("network", "inspect", "-f", "{{.Id}}", "shop_default");
    await shell(host, `firewall-cmd --zone=work --change-interface=br-${id.slice(0, 12)}`);
    expect(await reachesHost()).toBe(false);
    await shell(host, (await refused("convert")).join("\n"));
    expect(await project("convert")).toContain("works as before");
    expect([await answers(host, 8080), await reachesHost()]).toEqual([true, false]);
  });

  it("refuses a new subnet while the zone has the old one", async () => {
    await shell(host, (await refused("apply", "--new-subnet")).join("\n"));
    expect(await project("apply", "--new-subnet", "--dry-run")).toContain("shop_default");
  });

  it("refuses to go back while it closes docker-proxy, which then serves IPv6", async () => {
    await host.stopDocker();
    await host.startDocker("--ip6tables=false");
    await (await write("driver: weft"))("docker compose up -d");
    await write(IPV6, "driver: weft", GATEWAY);
    await project("apply");
    expect(await reach()).toEqual([true, true]);
    await write(IPV6, "driver: weft");
    await shell(host, (await refused("convert", "--undo")).join("\n"));
    await project("convert", "--undo");
    await expect.poll(reach, SOON).toEqual([true, true]);
  });
});
