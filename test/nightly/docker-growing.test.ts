// Two hosts that already run projects become a cluster, with a real Docker, Compose and Caddy. Each test continues where the last one ended.
// @needs partner:door:newest
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { ComposeProject, serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { unpackPartner } from "../support/packages/partners.ts";

vi.setConfig({ testTimeout: 180_000 });

const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");
const SOON = { timeout: 40_000, interval: 500 };

let world: DockerHosts;
let [a, b] = [] as unknown as [DockerHost, DockerHost];
let [wiki, blog, shop] = [] as unknown as [ComposeProject, ComposeProject, ComposeProject];

const site = (host: DockerHost, name: string, more = ""): ComposeProject =>
  new ComposeProject(
    host,
    name,
    `services:\n  web: { image: server, hostname: ${name}, labels: { weft.domain: ${name}.internal } }\nnetworks:\n  default: { driver: weft${more} }`,
  );
const subnet = (text: string): string => `, ipam: { config: [{ subnet: ${text} }] }`;

beforeAll(async () => {
  world = await dockerHosts(2);
  [a, b] = world.hosts as [DockerHost, DockerHost];
  for (const { machine } of [a, b]) {
    machine.environment = { ...machine.environment, PATH: `/opt/bin:${machine.environment.PATH}` };
    await machine.do(["install", "-D", CADDY, "/opt/bin/caddy"]);
  }
  // With an underlay address, a single host's projects are on overlays.
  await Promise.all([a.startWeft(), b.startWeft("--underlay-address", b.address), a.startDocker(), b.startDocker()]);
  await Promise.all([a, b].map((host) => serverImage(host, "server", 80)));
  [wiki, blog, shop] = [site(a, "wiki"), site(b, "blog", subnet("10.71.0.0/24")), site(a, "shop", subnet("10.72.0.0/24"))];
}, 180_000);
afterAll(() => world?.end());

/** What a visitor on the other host gets at this one: the container's host name, an HTTP status, or 000 without a handshake. */
async function visit(host: DockerHost, name: string, ...more: string[]): Promise<string> {
  const curl = ["curl", "-sf", "-m", "3", "--noproxy", "*", "-w", "%{http_code}", "--connect-to", `::${host.address}:`];
  const { stdout } = await (host === a ? b : a).machine.do([
    ...curl,
    ...(more.includes("--cacert") ? [] : ["-k"]),
    ...more,
    `https://${name}.internal/hostname`,
  ]);
  return stdout.split("\n")[0]!;
}

const opens = (host: DockerHost, name: string, ...more: string[]): Promise<void> =>
  expect.poll(() => visit(host, name, ...more), SOON).toBe(name);
const warnings = async (host: DockerHost): Promise<string[]> => JSON.parse(await host.weft("status", "--format", "json")).Warnings;
const driverOf = (host: DockerHost, project: string): Promise<string> =>
  host.weft("network", "inspect", "-f", "{{.Driver}}", `${project}_default`);
const joinB = async (): Promise<string> =>
  b.weft("cluster", "join", "--token", await a.weft("cluster", "token", "worker", "-q"), a.address);

async function redeploy(project: ComposeProject): Promise<void> {
  await project.run("down");
  await project.run("up", "-d");
}

it("leaves a project on its bridge when its host founds a cluster", async () => {
  await wiki.run("up", "-d");
  await opens(a, "wiki");
  const root = join(a.disk, "root.pem");
  writeFileSync(root, await a.weft("domain", "ca"));
  await a.weft("cluster", "init", "--advertise-address", a.address);
  await redeploy(wiki);
  await opens(a, "wiki", "--cacert", root);
  expect([await driverOf(a, "wiki"), await warnings(a)]).toEqual(["bridge", []]);
  await shop.run("up", "-d");
  await opens(a, "shop", "--cacert", root);
  expect([await driverOf(a, "shop"), await visit(a, "wiki")]).toEqual(["overlay", "wiki"]);
});

it("lets a host join whose overlay has the VNI and subnet of one in the cluster", async () => {
  await site(a, "same", subnet("10.71.0.0/24")).run("up", "-d");
  await blog.run("up", "-d");
  await opens(b, "blog");
  await joinB();
  await expect.poll(() => b.weft("network", "ls", "--format", "{{.Name}}"), SOON).toContain("host-doors");
  await opens(b, "blog");
  await blog.run("restart");
  await opens(b, "blog");
  await expect.poll(() => Promise.all([a, b].map(warnings)), SOON).toEqual([[], []]);
  expect(await b.weft("domain", "ls", "--format", "{{.Domain}} {{.Problem}}")).toMatch(/same\.internal this host can't serve it/);
});

it("passes on the cluster's domains to a host, but not that host's own", async () => {
  await blog.run("down");
  await opens(b, "shop");
  expect(await visit(b, "wiki")).toBe("000");
  expect(await visit(b, "shop", "-H", "Host: wiki.internal")).toBe("404");
  expect(await b.weft("domain", "cert")).not.toContain("wiki.internal");
});

it("guards both kinds of domain on a worker that is a front door, also after a crash", async () => {
  await a.weft("node", "update", "--door", "on", b.machine.short);
  await blog.run("up", "-d");
  await opens(b, "blog");
  for (const [host, service] of [[a, "shop-web"] as const, [b, "blog-web"] as const]) {
    writeFileSync(join(host.disk, "password"), `secret-${service}\n`);
    await host.weft("service", "update", "--password-add", `ann=@${join(host.disk, "password")}`, service);
  }
  await b.killWeft();
  await b.startWeft("--underlay-address", b.address);
  for (const name of ["blog", "shop"]) {
    await expect.poll(() => visit(b, name), SOON).toBe("401");
    await opens(b, name, "-u", `ann:secret-${name}-web`);
  }
  expect([await driverOf(b, "blog"), await visit(a, "blog")]).toEqual(["bridge", "000"]);
  await expect.poll(() => warnings(b), SOON).toEqual([expect.stringContaining("domain same.internal: this host can't serve it")]);
});

it("adopts Docker's network after the cluster was replaced, and names the containers to restart", async () => {
  const create = ["network", "create", "-d", "overlay", "--docker", "--subnet", "10.73.0.0/24", "back"];
  await a.weft(...create);
  await expect.poll(() => b.command("network", "ls"), SOON).toContain("back");
  for (const name of ["one", "two"]) await b.command("run", "-d", "--name", name, "--hostname", name, "--network", "back", "server");
  await b.weft("cluster", "leave", "--force");
  await b.weft("cluster", "init", "--advertise-address", b.address);
  await b.weft(...create);
  await expect.poll(() => warnings(b), SOON).toEqual([expect.stringContaining("run `docker restart one two`")]);
  await b.command("restart", "one", "two");
  await expect.poll(async () => (await b.try("exec", "one", "wget", "-qO-", "two/hostname")).stdout.trim(), SOON).toBe("two");
  await expect.poll(() => warnings(b), SOON).toEqual([]);
  await opens(b, "blog", "-u", "ann:secret-blog-web");
});
