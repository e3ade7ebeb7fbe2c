// Compose's names with a real Docker: in commands, in DNS on a network that two projects and two hosts share, and after Compose has lost
// the aliases.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { WEFT } from "../support/daemon.ts";
import { BUSYBOX, ComposeProject } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { diagnosed } from "../support/status.ts";

const SOON = { timeout: 30_000, interval: 200 };
const SHARED = "{ external: true, name: shared }";

/** Each container serves "PROJECT-SERVICE" as /hostname. */
const file = (project: string, services: readonly string[], network: string): string => `services:
${services
  .map(
    (name) => `  ${name}:
    image: ${BUSYBOX}
    container_name: ${project}-${name}-1
    hostname: ${project}-${name}
    command: /bin/busybox httpd -f -h /etc
    expose: [80]
    stop_signal: SIGKILL`,
  )
  .join("\n")}
networks:
  default: ${network}
`;

let world: DockerHosts;
let a: DockerHost;
let b: DockerHost;

async function up(host: DockerHost, name: string, services: readonly string[], network: string): Promise<ComposeProject> {
  const project = new ComposeProject(host, name, file(name, services, network));
  await project.run("up", "-d");
  for (const service of services) await expect.poll(() => host.weft("ps"), SOON).toContain(`${name}-${service}-1`);
  return project;
}

/** Who answers, or the error. */
const visit = (from: string, name: string): Promise<string> =>
  a
    .command("exec", from, "/bin/busybox", "timeout", "3", "/bin/busybox", "wget", "-qO-", `http://${name}/hostname`)
    .then((text) => text.trim(), String);

beforeAll(async () => {
  world = await dockerHosts(2, ["faults.allowed=true"]);
  [a, b] = world.hosts as [DockerHost, DockerHost];
  await Promise.all(world.hosts.flatMap((host) => [host.startWeft(), host.startDocker()]));
}, 180_000);
afterAll(() => world?.end());

it("keeps a service's name when its container is connected without aliases, as Compose does after it has recreated a network", async () => {
  await up(a, "shop", ["web", "db"], "{ driver: weft }");
  await a.command("network", "disconnect", "shop_default", "shop-db-1");
  await a.command("network", "connect", "shop_default", "shop-db-1");
  await expect.poll(() => visit("shop-web-1", "db"), SOON).toBe("shop-db");
  await expect.poll(() => a.weft("policy", "explain", "web", "db:80"), SOON).toMatch(/^allowed on network shop_default/);
}, 180_000);

it("shows and takes the project's names, and keeps a fault to one project", async () => {
  await up(a, "blog", ["web", "db"], "{ driver: weft }");
  for (const list of [["network", "ls"], ["ps"]]) expect(await a.weft(...list)).toMatch(/ blog_default .* shop_default /s);
  expect(await a.weft("trace", "shop/web", "db")).toContain("shop-db-1");
  await expect(a.weft("fault", "partition", "web", "db", "--for", "1m")).rejects.toThrow("web is ambiguous: use blog/web or shop/web");
  await a.weft("fault", "partition", "shop/web", "shop/db", "--for", "1m");
  expect(await visit("blog-web-1", "db")).toBe("blog-db");
  expect(await visit("shop-web-1", "db")).not.toBe("shop-db");
  await a.weft("fault", "rm", "--all");
}, 180_000);

it("forwards a project, with sites under one parent", async () => {
  a.machine.serve([WEFT, "forward", "shop", "8080:shop/db:80"], "forward");
  await expect
    .poll(() => readFileSync(join(a.machine.lab.folder, "forward.log"), "utf8"), SOON)
    .toMatch(/^Connected to shop .*\n +web +http:\/\/web\.shop\.localhost:9480\n/);
  const curl = async (url: string): Promise<string> => (await a.machine.do(["curl", "-sS", "--noproxy", "*", url])).stdout.trim();
  expect(await curl("http://web.shop.localhost:9480/hostname")).toBe("shop-web");
  expect(await curl("http://localhost:8080/hostname")).toBe("shop-db");
}, 180_000);

it("leads to the project's own db on another host, and doesn't warn of replicas", async () => {
  await a.weft("cluster", "init", "--advertise-address", a.address);
  const token = /WEFT-1-\S+/.exec(await a.weft("cluster", "token", "worker"))![0];
  await b.weft("cluster", "join", "--token", token, a.address);
  await a.weft("network", "create", "-d", "overlay", "--docker", "shared");
  await expect.poll(() => b.command("network", "ls"), SOON).toContain("shared");
  await up(a, "other", ["db"], SHARED);
  await up(a, "site", ["web"], SHARED);
  await b.weft("project", "share", "site");
  await up(b, "site", ["web", "db"], SHARED);
  await expect.poll(() => visit("site-web-1", "db"), SOON).toBe("site-db");
  for (let time = 0; time < 5; time++) expect(await visit("site-web-1", "db")).toBe("site-db");
  expect(await visit("other-db-1", "db")).toBe("other-db");
  expect(await diagnosed(a, "name-shared")).toEqual([]);
}, 240_000);
