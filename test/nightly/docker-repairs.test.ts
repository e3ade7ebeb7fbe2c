// Where Docker and Weft come to differ on one host, Weft repairs that or names the container. Each test continues where the last one ended.
// @needs partner:docker:newest
import { afterAll, beforeAll, expect, it } from "vitest";
import { vethsPath } from "../../src/config/defaults.ts";
import { expectRemedy } from "../support/diagnostics.ts";
import { serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { SOON } from "../support/docker/docker-outage.ts";
import { projectOn, statusOf, visit } from "../support/docker/docker-user.ts";
import { unpackPartner } from "../support/packages/partners.ts";

const DOCKER = await unpackPartner("docker", "newest");
/** Five addresses for containers in each subnet. */
const POOLS = "--default-address-pool=base=10.200.0.0/16,size=29";
const shopWith = (driver: string): string => `services:
  web: { image: server, hostname: web, restart: unless-stopped, ports: ["8080:80"] }
  db: { image: server, hostname: db, restart: unless-stopped }
networks: { default: { driver: ${driver} } }`;

let world: DockerHosts;
let host: DockerHost;
let shop: (script: string) => Promise<string>;

const curl = (port: number): Promise<string> => host.shell(`curl -s -m 3 ${host.address}:${port}/hostname || true`);
const networkId = (): Promise<string> => host.weft("network", "inspect", "-f", "{{.Id}}", "shop_default");

async function expectTraffic(): Promise<void> {
  await expect.poll(() => visit(host, "shop-web-1", "db"), SOON).toBe("db");
  await expect.poll(() => curl(8080), SOON).toBe("web");
}

async function expectWorking(): Promise<void> {
  await expectTraffic();
  await expect.poll(() => statusOf(host), SOON).toEqual([]);
}

async function startWith(driver: string): Promise<void> {
  shop = await projectOn(host, "shop", shopWith(driver));
  await shop("docker compose up -d");
  expect(await host.command("network", "inspect", "-f", "{{.Driver}}", "shop_default")).toBe(driver);
}

/** Reboots with Docker's other data root. */
async function swapDisk(): Promise<void> {
  await host.stopDocker();
  await host.reboot();
  await host.shell(`cd ${host.disk}; mkdir -p other; mv docker swap; mv other docker; mv swap other`);
  await host.startWeft();
  await host.startDocker(POOLS);
}

beforeAll(async () => {
  world = await dockerHosts(1, [], DOCKER);
  host = world.hosts[0]!;
  await Promise.all([host.startWeft(), host.startDocker(POOLS)]);
  await serverImage(host, "server", 80);
});
afterAll(() => world?.end());

it("changes a project's driver without `down`", async () => {
  await startWith("bridge");
  await expectWorking();
  await startWith("weft");
  await expectTraffic();
  // Compose reconnects the old containers without their settings, and Weft can't know whether the file has any.
  await expectRemedy(
    "container-settings-lost",
    () => statusOf(host),
    ({ steps }) => shop(steps[0]!.text),
  );
  await expectWorking();
  await host.weft("policy", "allow", "-y", "--network", "shop_default", "--from", "shop/web", "--to", "shop/db");
});

it("keeps the network through a boot without Docker's disk", async () => {
  const id = await networkId();
  await swapDisk();
  // This warning shows that Weft has seen the empty Docker.
  await host.command("network", "create", "--label", "weft.egress=none", "marker");
  await expectRemedy(
    "network-label-idle",
    () => statusOf(host),
    () => host.command("network", "rm", "marker"),
  );
  await swapDisk();
  await expectWorking();
  expect(await networkId()).toBe(id);
});

it("rebuilds it with its policies, if the project has run with other data in between", async () => {
  await swapDisk();
  await serverImage(host, "server", 80);
  await shop("docker compose up -d");
  await expectWorking();
  await swapDisk();
  await expectWorking();
  await host.docker("start", "guest", "--network", "shop_default");
  expect([await visit(host, "guest", "web"), await visit(host, "guest", "db")]).toEqual(["web", ""]);
  await host.command("rm", "-f", "guest");
});

it("does so for a backup of Docker's data from before the last `down` and `up`", async () => {
  await host.stopDocker();
  await host.shell(`cd ${host.disk}; rm -rf other; cp -a docker other`);
  await host.startDocker(POOLS);
  await shop("docker compose down; docker compose up -d");
  await swapDisk();
  await expectWorking();
});

it("starts more containers than docker_gwbridge has addresses for", async () => {
  const ports = [9001, 9002, 9003, 9004, 9005];
  const services = ports.map((port) => `s${port}: { image: server, hostname: s${port}, ports: ["${port}:80"] }`);
  const many = await projectOn(host, "many", `services: { ${services.join(", ")} }\nnetworks: { default: { driver: weft } }`);
  await many("docker compose up -d");
  for (const port of ports) await expect.poll(() => curl(port), SOON).toBe(`s${port}`);
  const { text } = await expectRemedy(
    "container-gateway",
    () => statusOf(host),
    () => many("docker compose down"),
  );
  expect(text).toContain("docker_gwbridge is full");
});

it("names the sidecar of a container that was replaced", async () => {
  const services = `vpn: { image: server }, side: { image: server, network_mode: "service:vpn", command: [/bin/busybox, sleep, "600"] }`;
  const media = await projectOn(host, "media", `services: { ${services} }\nnetworks: { default: { driver: weft } }`);
  await media("docker compose up -d; docker rm -f media-vpn-1; docker compose up -d vpn");
  const { text } = await expectRemedy(
    "sidecar-disconnected",
    () => statusOf(host),
    ({ steps }) => media(steps[0]!.text),
  );
  expect(text).toBe("container media-side-1 lost the network of container media-vpn-1 when it was replaced");
  await media("docker compose down");
});

it("names the containers whose veths have ended with the last daemon's mounts", async () => {
  await host.killWeft();
  await host.shell(`umount ${vethsPath(`${host.disk}/weft`)}`);
  await expect.poll(() => host.docker("exec", "shop-db-1", "ip", "link"), SOON).not.toContain("eth0");
  await host.startWeft();
  await expect
    .poll(async () => (await statusOf(host)).map(({ remedy }) => remedy), SOON)
    .toContain("run `docker restart shop-db-1 shop-web-1`");
  await expectRemedy(
    "container-disconnected",
    () => statusOf(host),
    ({ steps }) => host.shell(steps[0]!.text),
  );
  await expectWorking();
});

it("doesn't deny the names of a Docker bridge before Docker has told them", async () => {
  await host.shell(`docker network create proxy
    docker run -d --name traefik --network proxy server
    docker run -d --name listed --network shop_default --network proxy --label weft.egress=traefik:80 server`);
  const pid = await host.command("inspect", "-f", "{{.State.Pid}}", "listed");
  const lookUp = (name: string): Promise<string> =>
    host.shell(`nsenter -t ${pid} -n dig +tries=1 +time=10 @127.0.0.11 ${name} | grep -o 'status: [A-Z]*'`);
  await expect.poll(() => lookUp("traefik"), SOON).toBe("status: NOERROR");
  await host.killWeft();
  await host.shell("kill -STOP $(cat /run/docker.pid)");
  try {
    await host.startWeft();
    expect(await lookUp("traefik")).toBe("status: SERVFAIL");
  } finally {
    await host.shell("kill -CONT $(cat /run/docker.pid)");
  }
  await expect.poll(() => lookUp("traefik"), SOON).toBe("status: NOERROR");
  await expect.poll(() => lookUp("nobody"), SOON).toBe("status: NXDOMAIN");
});
