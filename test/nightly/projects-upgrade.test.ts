// A Compose project that got its password and its policy under 0.3.0 keeps both through the upgrade and the next `down` and `up`.
// @needs release:16d71a77 partner:door:newest
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { killServed } from "../support/containers/engine-hosts.ts";
import { eventually } from "../support/daemon.ts";
import { ComposeProject, serverImage } from "../support/docker/compose-project.ts";
import { dockerHosts } from "../support/docker/docker-hosts.ts";
import { earlierWeft } from "../support/packages/earlier.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { succeeded } from "../support/weft-host.ts";

const RELEASED = earlierWeft("16d71a77");
const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");
const SOON = { timeout: 60_000, interval: 500 };

const file = (driver: string): string => `services:
  web: { image: server, container_name: web, labels: { weft.domain: shop.test } }
  db: { image: server, container_name: db }
  guest: { image: server, container_name: guest }
networks:
  default: { driver: weft, driver_opts: { weft.driver: ${driver} } }`;

it.each(["bridge", "overlay"])("keeps the password and the policy of a project on its %s", { timeout: 300_000 }, async (driver) => {
  const world = await dockerHosts(1);
  onTestFinished(() => world.end());
  const host = world.hosts[0]!;
  const { machine } = host;
  machine.environment = { ...machine.environment, PATH: `/opt/bin:${machine.environment.PATH}` };
  await machine.do(["install", "-D", CADDY, "/opt/bin/caddy"]);
  const released = async (words: string): Promise<string> => succeeded("weft", [words], await machine.do([RELEASED, ...words.split(" ")]));
  const settings = ["--state-dir", join(host.disk, "weft"), "--set", "docker.plugin=/run/docker/plugins/weft.sock"];
  const daemon = machine.serve([RELEASED, "daemon", "--socket", "/run/weft/weft.sock", "--node-name", machine.short, ...settings], "weft");
  await Promise.all([released("status --wait 60s"), host.startDocker()]);
  await serverImage(host, "server", 80);
  if (driver === "overlay") await released(`cluster init --advertise-address ${host.address}`);

  const shop = new ComposeProject(host, "shop", file(driver));
  await shop.run("up", "-d");
  await expect.poll(() => released("service ls"), SOON).toContain("shop-web");
  const password = join(host.disk, "password");
  writeFileSync(password, "secret\n", { mode: 0o600 });
  await released(`service update --password-add ann=@${password} shop-web`);
  const [network] = /^docker-\w+/m.exec(await released("network ls --format {{.Name}}"))!;
  await released(`policy allow -y --network ${network} --from web --to db:80`);

  const pid = killServed(daemon, "SIGTERM");
  await eventually("the daemon has ended", () => !existsSync(`/proc/${pid}`));
  await host.startWeft();
  await shop.run("down");
  await expect.poll(() => host.weft("project", "ls"), SOON).toMatch(/^shop +dormant .* 1 password, 1 policy$/m);
  await shop.run("up", "-d");

  const curl = ["curl", "-sk", "-m", "3", "-o", "/dev/null", "-w", "%{http_code}", "--noproxy", "*", "--connect-to", `::${host.address}:`];
  const visit = async (...more: string[]): Promise<string> => (await machine.do([...curl, ...more, "https://shop.test/hostname"])).stdout;
  const reachesDb = async (name: string): Promise<boolean> =>
    (await host.try("exec", name, "nc", "-w", "2", "db", "80", "-e", "/bin/busybox", "true")).code === 0;
  await expect.poll(() => visit("--user", "ann:secret"), SOON).toBe("200");
  expect([await visit(), await reachesDb("web"), await reachesDb("guest")]).toEqual(["401", true, false]);
});
