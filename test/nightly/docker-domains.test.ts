// Domains by labels, with a real Docker, Compose and Caddy. Names end in .internal, so Weft's own authority certifies them. Host a has
// Docker and the door. Host b joins it as a worker at the end.
// @needs partner:door:newest

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { eventually } from "../support/daemon.ts";
import { composeProgram } from "../support/docker/compose.ts";
import { ComposeProject } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { formCluster } from "../support/weft-host.ts";

const EXAMPLE = readFileSync(join(ROOT, "examples/domain.yml"), "utf8");
const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");
const IMAGE = "weft-oracle:busybox";
const SERVER = ["/bin/busybox", "httpd", "-f", "-h", "/etc"];
/** Weft retries every ten seconds. */
const RETRIED = { timeout: 30_000, interval: 500 };

let world: DockerHosts;
let [a, b] = [] as unknown as [DockerHost, DockerHost];
let program: string;
beforeAll(async () => {
  program = await composeProgram();
  world = await dockerHosts(2);
  [a, b] = world.hosts as [DockerHost, DockerHost];
  a.machine.environment = { ...a.machine.environment, PATH: `/opt/bin:${a.machine.environment.PATH}` };
  await a.startWeft();
  await a.startDocker();
}, 180_000);
afterAll(() => world?.end());

/** Runs Compose with the example, for this domain. */
async function compose(domain: string, ...argv: string[]): Promise<void> {
  const folder = join(a.disk, "fair");
  mkdirSync(folder, { recursive: true });
  const path = join(folder, "domain.yml");
  // There is no registry for the example's image.
  const server = `image: ${IMAGE}\n    command: ${SERVER.join(" ")}\n    stop_signal: SIGKILL`;
  writeFileSync(path, EXAMPLE.replace("image: nginx", server).replace("shop.example.com", domain));
  const { code, stderr } = await a.machine.do([program, "-f", path, ...argv]);
  expect(code, `docker-compose ${argv.join(" ")}: ${stderr}`).toBe(0);
}

/** Returns the host name of the container that answers a visitor on host b. */
async function visit(domain: string): Promise<string> {
  const root = join(a.disk, "root.pem");
  writeFileSync(root, await a.weft("domain", "ca"));
  const curl = ["curl", "-sSf", "-m", "3", "--noproxy", "*", "--cacert", root, "--connect-to", `::${a.address}:`];
  const { stdout, stderr } = await b.machine.do([...curl, `https://${domain}/hostname`]);
  return `${stdout}${stderr}`.trim();
}

const opens = (domain: string): Promise<void> => expect.poll(() => visit(domain), RETRIED).toMatch(/^[0-9a-f]{12}$/);
const doorId = (): Promise<string> => a.weft("service", "inspect", "--format", "{{.ID}}", "door");

it("runs the example, and opens its site as soon as there is a Caddy", async () => {
  expect(EXAMPLE.trimEnd().split("\n").length).toBeLessThanOrEqual(10);
  await compose("shop.internal", "up", "-d", "--scale", "web=2");
  await expect.poll(() => a.weft("status"), RETRIED).toMatch(/label weft\.domain of container fair.web.1 .*domains need Caddy/);
  await a.machine.do(["install", "-D", CADDY, "/opt/bin/caddy"]);
  await opens("shop.internal");
  await eventually("both are members", async () => (await a.weft("service", "ps", "-q", "fair-web")).split("\n").length === 2);
  expect(await a.weft("status")).not.toContain("weft.domain");
}, 90_000);

it("keeps the door open through a restart, a changed label and a crash of the daemon", async () => {
  const before = await doorId();
  await compose("shop.internal", "restart");
  await opens("shop.internal");
  await a.killWeft();
  await a.startWeft();
  await compose("new.internal", "up", "-d", "--scale", "web=2");
  await opens("new.internal");
  await expect.poll(() => a.weft("domain", "ls", "--format", "{{.Domain}}"), RETRIED).toBe("new.internal");
  expect(await doorId()).toBe(before);
  await compose("new.internal", "stop");
  await a.command("run", "-d", "--name", "heir", "--network", "fair_default", "--label", "weft.domain=new.internal", IMAGE, ...SERVER);
  await expect.poll(() => a.weft("status"), RETRIED).toContain("remove its stopped containers, and run `weft project rm fair/web`");
  await compose("new.internal", "rm", "-f");
  await expect.poll(() => a.weft("project", "ls", "--format", "{{.Name}} {{.State}}"), RETRIED).toContain("fair dormant");
  await a.weft("project", "rm", "fair/web");
  await opens("new.internal");
  expect(await a.weft("service", "ls", "--format", "{{.Name}}")).toBe("door\nheir");
  await a.docker("remove", "heir");
}, 120_000);

it("leaves nothing after `down`", async () => {
  await compose("new.internal", "up", "-d");
  await opens("new.internal");
  await compose("new.internal", "down");
  expect(await a.weft("network", "ls", "--format", "{{.Name}}")).not.toMatch(/docker-|doors/);
  expect([await a.weft("service", "ls", "-q"), await a.weft("ps", "-q")]).toEqual(["", ""]);
}, 60_000);

it("serves a container whose network has an allowlist, which still holds", async () => {
  await a.command("network", "create", "-d", "weft", "-o", "weft.egress=github.com", "agents");
  await a.command("run", "-d", "--name", "agent", "--network", "agents", "--label", "weft.domain=agent.internal", IMAGE, ...SERVER);
  await opens("agent.internal");
  expect((await a.try("exec", "agent", "ping", "-c", "1", "-W", "1", "192.0.2.2")).code).toBe(1);
  await a.command("rm", "-f", "agent");
  await a.command("network", "rm", "agents");
  await expect.poll(() => a.weft("network", "ls", "--format", "{{.Name}}"), RETRIED).not.toContain("docker-");
}, 90_000);

it("takes a LAN's addresses only from the ip_range, and as few as it can", async () => {
  const file = (range: string, networks = "lan"): string => `
services:
  web: { image: ${IMAGE}, command: ${SERVER.join(" ")}, stop_signal: SIGKILL, networks: [${networks}], labels: { weft.domain: pi.internal } }
networks:
  default: { driver: weft }
  lan:
    driver: weft
    driver_opts: { weft.driver: macvlan, parent: uplink.100 }
    ipam: { config: [{ subnet: 10.100.0.0/24, gateway: 10.100.0.1, ${range} }] }
`;
  const project = new ComposeProject(a, "pi", file(""));
  const again = async (...described: Parameters<typeof file>): Promise<void> => {
    await project.run("down");
    project.write(file(...described));
    await project.run("up", "-d");
  };
  const onLan = async (): Promise<string[]> => {
    const shown = await a.weft("exec", `door-${a.machine.short}`, "--", "ip", "-4", "-br", "address");
    return `${await a.weft("service", "ls")} ${shown}`.match(/10\.100\.0\.\d+/g) ?? [];
  };
  await project.run("up", "-d");
  await opens("pi.internal");
  expect(await a.weft("status")).toMatch(/network pi_lan, which a DHCP server may give to other machines: set `ipam\.config\.ip_range`/);
  await again("ip_range: 10.100.0.64/32");
  await expect.poll(() => a.weft("status"), RETRIED).toMatch(/no free address in 10\.100\.0\.64\/32.*larger ip_range/);
  await again("ip_range: 10.100.0.64/32", "lan, default");
  await opens("pi.internal");
  expect(await onLan()).toEqual([]);
  await again("ip_range: 10.100.0.64/30");
  await opens("pi.internal");
  expect(await onLan()).toEqual(["10.100.0.67", "10.100.0.66"]);
  await a.command("run", "--rm", "--network", "pi_lan", IMAGE, "/bin/busybox", "ping", "-c", "1", "10.100.0.64");
  expect(await a.weft("status")).not.toContain("ip_range");
  await project.run("down");
}, 240_000);

it("gives a worker's container its domains after the command that `weft status` names", async () => {
  await b.startWeft();
  await formCluster(a.address, a, b);
  await a.weft("network", "create", "-d", "overlay", "shop");
  await b.startDocker();
  await b.docker("network", "create", "-d", "weft", "--ipam-driver=weft", "--ipam-opt=weft.network=shop", "-o=weft.network=shop", "shop");
  await b.command("run", "-d", "--name", "web", "--network", "shop", "--label", "weft.domain=one.internal", IMAGE, ...SERVER);
  await expect.poll(() => b.weft("status"), RETRIED).toContain("run `weft node update --deploy on b` on a manager");
  await a.weft("node", "update", "--deploy", "on", "b");
  await opens("one.internal");
  await b.docker("remove", "web");
  await b.command("run", "-d", "--name", "web", "--network", "shop", "--label", "weft.domain=two.internal", IMAGE, ...SERVER);
  await opens("two.internal");
  await b.docker("remove", "web");
}, 150_000);

it("warns of a container with a domain that still listens nowhere after two minutes", async () => {
  await a.command("network", "create", "-d", "weft", "-o", "weft.driver=bridge", "quiet");
  await a.command(
    "run",
    "-d",
    "--name",
    "mute",
    "--network",
    "quiet",
    "--label",
    "weft.domain=mute.internal",
    IMAGE,
    "/bin/busybox",
    "sleep",
    "900",
  );
  await expect.poll(() => a.weft("service", "ls"), RETRIED).toContain("mute");
  const warning = "no program in sandbox mute listens on port 80";
  expect(await a.weft("status")).not.toContain(warning);
  await expect.poll(() => a.weft("status"), { timeout: 150_000, interval: 5000 }).toContain(warning);
}, 200_000);
