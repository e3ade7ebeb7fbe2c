// Converting a project whose bridge a user's firewall rule keeps from a server. Each test continues where the last one ended.
// @needs partner:docker26:newest
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { projectOn } from "../support/docker/docker-user.ts";
import { OUTSIDE_ADDRESS } from "../support/oracle/machine.ts";
import { unpackPartner } from "../support/packages/partners.ts";

vi.setConfig({ testTimeout: 200_000 });

const DOCKER = await unpackPartner("docker26", "newest");
const FILE = "services: { app: { image: server, init: true } }";

let world: DockerHosts;
let host: DockerHost;
let inFolder: (script: string) => Promise<string>;
let bridge: string;

const isReached = async (): Promise<boolean> =>
  (await host.try("exec", "shop-app-1", "/bin/busybox", "ping", "-c", "1", "-W", "2", OUTSIDE_ADDRESS)).code === 0;
const driver = (): Promise<string> => host.command("network", "inspect", "-f", "{{.Driver}}", "shop_default");
const convert = (...options: readonly string[]): Promise<string> => host.weft("project", "convert", "shop", "--yes", ...options);

beforeAll(async () => {
  world = await dockerHosts(1, [], DOCKER);
  host = world.hosts[0]!;
  await Promise.all([host.startWeft(), host.startDocker()]);
  await serverImage(host, "server", 80);
  inFolder = await projectOn(host, "shop", FILE);
  await inFolder("docker compose up -d");
  bridge = `br-${(await host.command("network", "inspect", "-f", "{{.Id}}", "shop_default")).slice(0, 12)}`;
});
afterAll(() => world?.end());

it("doesn't take Docker's own rules for a user's", async () => {
  expect(await convert("--dry-run")).toContain("shop_default");
  expect(await isReached()).toBe(true);
});

it("refuses while a rule names an address that Docker has chosen, and not after the advice", async () => {
  const address = await host.command("inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", "shop-app-1");
  const rule = `DOCKER-USER -d ${address} -p tcp --dport 80 -j ACCEPT`;
  await host.shell(`iptables -I ${rule}`);
  await expect(convert()).rejects.toThrow(new RegExp(`shop-app-1 may lose its address ${address}.*chain DOCKER-USER`));
  expect(await driver()).toBe("bridge");
  await host.shell(`iptables -D ${rule}`);
  expect(await convert("--dry-run")).toContain("shop_default");
});

it("refuses while the rule would stop matching, and keeps it with the printed line", async () => {
  await host.shell(`iptables -I DOCKER-USER -i ${bridge} -d ${OUTSIDE_ADDRESS} -j DROP`);
  expect(await isReached()).toBe(false);
  const refusal = await convert().catch((error: Error) => error.message);
  expect(refusal).toMatch(new RegExp(`would lose its interface ${bridge}.*chain DOCKER-USER`));
  expect(await driver()).toBe("bridge");

  await projectOn(host, "shop", `${FILE}\nnetworks:\n  default:\n    ${/driver_opts: .*/.exec(refusal)![0]}\n`);
  await convert();
  expect(await driver()).toBe("weft");
  expect(await isReached()).toBe(false);
});

it("keeps it on the way back too", async () => {
  await convert("--undo");
  expect(await driver()).toBe("bridge");
  expect(await isReached()).toBe(false);
});

it("also finds a rule for Weft's interface", async () => {
  await projectOn(host, "shop", FILE);
  await host.shell(`iptables -D DOCKER-USER -i ${bridge} -d ${OUTSIDE_ADDRESS} -j DROP`);
  await convert();
  expect(await isReached()).toBe(true);
  expect(await convert("--undo", "--dry-run")).toContain("shop_default");
  const id = await host.command("network", "inspect", "-f", "{{.Id}}", "shop_default");
  await host.shell(`iptables -I INPUT -i br-${id.slice(0, 12)} -p tcp --dport 11434 -j ACCEPT`);
  await expect(convert("--undo")).rejects.toThrow("chain INPUT");
});

it("keeps a name that was only just added, if `weft project apply` has to go back", async () => {
  const refusal = await host.weft("project", "apply", "--network", "shop_default", "--yes").catch((error: Error) => error.message);
  const [, option, name] = /driver_opts: { (\S+: (\S+)) }/.exec(refusal)!;
  const id = await host.command("network", "inspect", "-f", "{{.Id}}", "shop_default");
  await projectOn(host, "shop", `${FILE}\nnetworks: { default: { driver: weft, driver_opts: { ${option}, weft.fdb.limit: many } } }`);
  await expect(host.weft("project", "apply", "shop", "--yes")).rejects.toThrow("is back in its previous state");
  expect(await host.command("network", "inspect", "-f", "{{.Id}}", "shop_default")).not.toBe(id);
  expect(await host.shell("ip -brief link")).toContain(name);
});
