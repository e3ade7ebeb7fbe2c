// Sleep beside what else a Compose user has: a prune, a backup, and a proxy that follows Docker. The steps are those of docs/sleep.md.
// @needs partner:docker26:newest
// @reads docs/sleep.md
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { expectRemedy, type Shown } from "../support/diagnostics.ts";
import { serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { SOON } from "../support/docker/docker-outage.ts";
import { projectOn, statusOf } from "../support/docker/docker-user.ts";
import { unpackPartner } from "../support/packages/partners.ts";

vi.setConfig({ testTimeout: 200_000 });

const DOCKER = await unpackPartner("docker26", "newest");
const PAGE = readFileSync(join(ROOT, "docs/sleep.md"), "utf8");
const NETWORK = "networks: { default: { driver: weft } }";

let world: DockerHosts;
let host: DockerHost;

const status = (): Promise<Shown[]> => statusOf(host);
const stateOf = (name: string): Promise<string> => host.command("inspect", "-f", "{{.State.Status}}", name);
const commandWith = (words: string): string => PAGE.split("`").find((text) => /^(docker|timeout) /.test(text) && text.includes(words))!;
const fileWith = (sleep: string, volumes = "[]"): string => `services:
  db: { image: db, init: true, volumes: ${volumes}, labels: { weft.sleep: "${sleep}" } }
  app: { image: traefik, init: true }
volumes: { data: }
${NETWORK}`;

/** Resolves when a new container on the project's network has fallen asleep, which takes longer than the project's idle time. */
async function outlastIdleTime(project: string): Promise<void> {
  const id = await host.command("run", "-d", "--network", `${project}_default`, "--label", "weft.sleep=3s", "traefik");
  await expect.poll(() => stateOf(id), SOON).toBe("exited");
  await host.command("rm", id);
}

beforeAll(async () => {
  world = await dockerHosts(1, [], DOCKER);
  host = world.hosts[0]!;
  await Promise.all([host.startWeft(), host.startDocker()]);
  await serverImage(host, "db", 80, "VOLUME /data");
  await serverImage(host, "traefik", 80);
});
afterAll(() => world?.end());

it("keeps a database with an anonymous volume awake, so that a prune leaves its rows, until the volume has a name", async () => {
  const inFolder = await projectOn(host, "news", fileWith("1s"));
  await inFolder("docker compose up -d && docker compose exec -T db /bin/busybox sh -c 'echo my rows > /data/rows'");
  await expectRemedy("sleep-prevented", status, async ({ text }) => {
    expect(text).toContain("wouldn't get its anonymous volume at /data");
    await outlastIdleTime("news");
    await inFolder("docker system prune -f && docker compose up -d");
    expect(await inFolder("docker compose exec -T db /bin/busybox cat /data/rows")).toBe("my rows");
    await projectOn(host, "news", fileWith("1s", '["data:/data"]'));
    await inFolder("docker compose up -d");
  });
  await expect.poll(() => stateOf("news-db-1"), SOON).toBe("exited");
  await inFolder("docker compose down -t 0");
});

it("pauses such a database, and then runs a command in it by the manual's steps", async () => {
  const inFolder = await projectOn(host, "wiki", fileWith("1h"));
  await inFolder("docker compose up -d && docker compose exec -T db /bin/busybox sh -c 'echo my rows > /data/rows'");
  await expectRemedy("sleep-prevented", status, async () => {
    await projectOn(host, "wiki", fileWith("10s,pause"));
    await inFolder("docker compose up -d");
  });
  await expect.poll(() => stateOf("wiki-db-1"), SOON).toBe("paused");
  const dump = `${commandWith("unpause")} >&2 && docker compose start >&2 && docker compose exec -T db /bin/busybox cat /data/rows`;
  expect(await inFolder(dump)).toBe("my rows");
});

it("deploys a paused project with a health check by the manual's steps", async () => {
  const file = (version: number): string => `services:
  app: { image: traefik, init: true, depends_on: { db: { condition: service_healthy } }, environment: { VERSION: ${version} } }
  db:
    image: db
    init: true
    healthcheck: { test: [CMD, /bin/busybox, "true"], interval: 8s }
    labels: { weft.sleep: "25s,pause" }
${NETWORK}`;
  const inFolder = await projectOn(host, "feeds", file(1));
  await inFolder("docker compose up -d");
  await expect.poll(() => stateOf("feeds-db-1"), SOON).toBe("paused");
  await projectOn(host, "feeds", file(2));
  await inFolder(`${commandWith("unpause")} && ${commandWith("unhealthy")} && docker compose up -d`);
  expect(await stateOf("feeds-app-1")).toBe("running");
});

it("converts a proxy that only starts while a sleeping container of another project has its name", async () => {
  const inProxy = await projectOn(
    host,
    "front",
    `services:
  proxy:
    image: db
    init: true
    entrypoint: [/bin/busybox, sh, -c, "/bin/busybox ping -c 1 blog-app-1 && exec /bin/busybox sleep 3600"]
networks: { default: { name: shared } }`,
  );
  const inBlog = await projectOn(
    host,
    "blog",
    `services:
  app: { image: traefik, init: true, networks: [default, shared], labels: { weft.sleep: 20s } }
  neighbour: { image: traefik, init: true }
networks: { default: { driver: weft }, shared: { external: true } }`,
  );
  await inProxy("docker compose create");
  await inBlog("docker compose up -d");
  await inProxy("docker compose start");
  await expect.poll(() => stateOf("blog-app-1"), SOON).toBe("exited");
  expect(await stateOf("front-proxy-1")).toBe("running");
  await host.weft("project", "convert", "front", "--yes");
  expect(await host.command("network", "inspect", "-f", "{{.Driver}}", "shared")).toBe("weft");
  expect(await stateOf("front-proxy-1")).toBe("running");
});

it("wakes a container for a proxy that calls it by the container's name", async () => {
  const file = `services:
  proxy: { image: traefik, init: true }
  app: { image: traefik, init: true, container_name: my-wiki, hostname: wiki, labels: { weft.sleep: 3s } }
${NETWORK}`;
  const inFolder = await projectOn(host, "named", file);
  await inFolder("docker compose up -d");
  await expect.poll(() => stateOf("my-wiki"), SOON).toBe("exited");
  expect(await inFolder("docker compose exec -T proxy /bin/busybox wget -qO- http://my-wiki/hostname")).toBe("wiki");
  await inFolder("docker compose down -t 0");
});

it("keeps a container awake while Traefik takes its route from Docker", async () => {
  const file = (label: string): string => `services:
  proxy: { image: traefik, init: true }
  app: { image: db, init: true, tmpfs: [/data], depends_on: [proxy], labels: { weft.sleep: 3s, ${label} } }
${NETWORK}`;
  const inFolder = await projectOn(host, "site", file('traefik.enable: "true"'));
  await inFolder("docker compose up -d");
  await expectRemedy("sleep-prevented", status, async ({ text }) => {
    expect(text).toContain("the proxy site-proxy-1 would drop its route");
    expect(await stateOf("site-app-1")).toBe("running");
    await projectOn(host, "site", file(""));
    await inFolder("docker compose up -d");
  });
  await expect.poll(() => stateOf("site-app-1"), SOON).toBe("exited");
});
