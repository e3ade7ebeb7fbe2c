// A project without an id runs its app on two hosts and its database on host a, and gets its id on one host after the other. Each test
// continues where the last one ended.
// @needs partner:docker26:newest
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { SOON } from "../support/docker/docker-outage.ts";
import { projectOn, visit } from "../support/docker/docker-user.ts";
import { unpackPartner } from "../support/packages/partners.ts";

vi.setConfig({ testTimeout: 200_000 });

const DOCKER = await unpackPartner("docker26", "newest");
const fileOn = (host: string): string => `services:
  app: { image: server, init: true, depends_on: [db] }
  db: { image: server, init: true, hostname: db-on-${host}, volumes: ["data:/data"] }
volumes: { data: }
networks: { default: { driver: weft, ipam: { driver: weft } } }`;

let world: DockerHosts;
let a: DockerHost;
let b: DockerHost;
let onA: (script: string) => Promise<string>;
let onB: typeof onA;

const liveId = (sh: typeof onA): Promise<string> => sh(`docker network inspect -f '{{index .Labels "weft-project-id"}}' news_default`);
const databases = (): Promise<string[]> => Promise.all([a, b].map((host) => visit(host, "news-app-1", "db")));
const expectOneDatabase = (): Promise<void> => expect.poll(databases, SOON).toEqual(["db-on-a", "db-on-a"]);

beforeAll(async () => {
  world = await dockerHosts(2, [], DOCKER);
  a = world.hosts[0]!;
  b = world.hosts[1]!;
  await Promise.all(world.hosts.flatMap((host) => [host.startWeft(), host.startDocker()]));
  await Promise.all(world.hosts.map((host) => serverImage(host, "server", 80)));
  const [token] = /WEFT-1-\S+/.exec(await a.weft("cluster", "init", "--advertise-address", a.address))!;
  await b.weft("cluster", "join", "--token", token, a.address);
  onA = await projectOn(a, "news", fileOn("a"));
  onB = await projectOn(b, "news", fileOn("b"));
  await onA("docker compose up -d");
  await onB("docker compose up -d --no-deps app");
});
afterAll(() => world?.end());

it("gives it an id on one host, while the other runs it", async () => {
  await expectOneDatabase();
  const said = await a.weft("project", "convert", "news", "--cluster", "--yes");
  expect(said).toContain(`The project's id is ${await liveId(onA)}.`);
  expect(said).toContain("run `weft project convert news --cluster` there too");
  await expectOneDatabase();
});

it("applies that id where the user has typed it, and starts no database there", async () => {
  const id = await liveId(onA);
  await projectOn(b, "news", fileOn("b").replace("ipam:", `labels: { weft-project-id: ${id} }, ipam:`));
  await b.weft("project", "apply", "news", "--yes");
  expect(await liveId(onB)).toBe(id);
  expect(await onB("docker ps -a --format '{{.Names}}'")).toBe("news-app-1");
  await expectOneDatabase();
});

it("reuses that id on a host that runs the project without it", async () => {
  await projectOn(b, "news", fileOn("b"));
  await b.weft("project", "apply", "news", "--yes");
  expect(await liveId(onB)).toBe("");
  await b.weft("project", "convert", "news", "--cluster", "--yes");
  expect(await liveId(onB)).toBe(await liveId(onA));
  expect(await onB("docker ps -a --format '{{.Names}}'")).toBe("news-app-1");
  await expectOneDatabase();
});

it("says that going back loses the other host's database, unless this host's copy is separate", async () => {
  const preview = (): Promise<string> => b.weft("project", "convert", "news", "--undo", "--dry-run");
  expect(await preview()).toContain("lose db, whose data is on");
  await b.weft("project", "separate", "news");
  expect(await preview()).not.toContain("lose db, whose data is on");
});
