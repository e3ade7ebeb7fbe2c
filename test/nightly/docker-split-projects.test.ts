// A project with its app on host a and its database on host b, and the slips of its user. Each test continues where the last one ended.
// @needs partner:docker26:newest partner:door:newest

import { afterAll, beforeAll, expect, it } from "vitest";
import { expectRemedy } from "../support/diagnostics.ts";
import { serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { SOON } from "../support/docker/docker-outage.ts";
import { projectOn, statusOf, visit } from "../support/docker/docker-user.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { wording } from "../support/wording.ts";

const DOCKER = await unpackPartner("docker26", "newest");
const CADDY = await unpackPartner("door", "newest");
/** Weft answers all names for a container with an allowlist, and otherwise only those that Docker mustn't. */
const newsOn = (host: string): string => `services:
  app: { image: server, depends_on: [db] }
  listed: { image: server, labels: { weft.egress: "db:80" } }
  db: { image: server, hostname: db-on-${host}, volumes: ["data:/data"] }
volumes: { data: }
networks: { default: { driver: weft, ipam: { driver: weft } } }`;

const EARLY = "services: { job: { image: server } }\nnetworks: { default: { driver: weft, ipam: { driver: weft } } }";

let world: DockerHosts;
let a: DockerHost;
let b: DockerHost;
let onA: (script: string) => Promise<string>;
let onB: typeof onA;

/** Runs the `weft project apply` of a message, outside the project's folder. */
const applyOnB = (line: string): Promise<string> => b.weft(...line.split(" ").slice(1), "--yes");

/** The databases that the apps on host a reach, by both of their names. */
async function databases(): Promise<string[]> {
  const visits = [
    ["app", "db"],
    ["app", "news-db-1"],
    ["listed", "db"],
  ].map(([from, to]) => visit(a, `news-${from}-1`, to!));
  return [...new Set(await Promise.all(visits))];
}

beforeAll(async () => {
  world = await dockerHosts(2, [], DOCKER);
  [a, b] = world.hosts as [DockerHost, DockerHost];
  a.machine.environment = { ...a.machine.environment, PATH: `${CADDY}/bin:${a.machine.environment.PATH}` };
  // Observation needs it.
  await a.machine.do(["mount", "-t", "cgroup2", "none", "/sys/fs/cgroup"]);
  await Promise.all([a, b].flatMap((host) => [host.startWeft(), host.startDocker()]));
  await Promise.all([a, b].map((host) => serverImage(host, "server", 80)));
  [onA, onB] = [await projectOn(a, "news", newsOn("a")), await projectOn(b, "news", newsOn("b"))];
});
afterAll(() => world?.end());

it("names a project that started before its host joined", async () => {
  const [token] = /WEFT-1-\S+/.exec(await a.weft("cluster", "init", "--advertise-address", a.address))!;
  // It gets the first subnet on its host, like the cluster's first project.
  await (await projectOn(b, "early", EARLY))("docker compose up -d");
  await Promise.all([onA("docker compose up -d --no-deps app listed"), onB("docker compose up -d db")]);
  await b.weft("project", "share", "news");
  const { stderr } = await b.cli(["cluster", "join", "--token", token, a.address]);
  await expectRemedy(
    "project-not-joined",
    () => statusOf(b),
    ({ steps }) => applyOnB(steps[0]!.text),
  );
  await expect.poll(databases, SOON).toEqual(["db-on-b"]);
  expect(stderr).toContain("project news is shared, but its network news_default is from before that");
});

it("says which network to recreate if one from before the join has the subnet of the cluster's", async () => {
  const refusal = await onB("docker compose up -d --no-deps listed 2>&1 || true");
  const [, line] = /run `(weft project apply --network early_default[^`]*)`/.exec(refusal) ?? [];
  expect(line, refusal).toBeDefined();
  const early = await projectOn(b, "early", EARLY);
  await applyOnB(line!);
  await onB("docker compose up -d --no-deps listed; docker compose rm -sf listed; docker compose restart -t 0 db");
  await early("docker compose down -t 0");
  await expect.poll(databases, SOON).toEqual(["db-on-b"]);
});

it("knows the other host's services when it suggests and checks lists", async () => {
  await a.weft("observe", "on");
  const [suggested, checked] = [await a.cli(["policy", "suggest", "news"]), await a.cli(["policy", "check", "news"])];
  expect(suggested.stderr).toContain(`db gets no list, because it is on host ${b.machine.short}`);
  expect(checked.stderr).not.toContain(wording("src/cli/allowlists/check.ts", "has this name"));
  await a.weft("observe", "off");
});

it("adds up what a list has refused for all replicas", async () => {
  await onA("docker compose up -d --no-deps --scale listed=2 listed");
  for (const number of [1, 2]) await visit(a, `news-listed-${number}`, "app");
  const count = async (name: string): Promise<number> => (await a.json("drops", name)).Wanted[0].Count;
  // A refusal may be counted between two of these commands.
  const excess = async (): Promise<number> =>
    (await count("news/listed")) - (await count("news-listed-1")) - (await count("news-listed-2"));
  await expect.poll(excess, SOON).toBe(0);
  await onA("docker compose up -d -t 0 --no-deps --scale listed=1 listed");
});

it("keeps the app with its database after a plain `up -d`, also while the daemon restarts", async () => {
  await onA("docker compose up -d");
  expect(await databases()).toEqual(["db-on-b"]);
  await a.killWeft();
  const address = await b.command("inspect", "-f", "{{.NetworkSettings.Networks.news_default.IPAddress}}", "news-db-1");
  expect((await a.try("exec", "news-app-1", "nslookup", "-type=a", "db.")).stdout.match(/(?<=Address: )[\d.]+/g)).toEqual([address]);
  await a.startWeft();
  await expect.poll(databases, SOON).toEqual(["db-on-b"]);
  const { text } = await expectRemedy(
    "second-copy",
    () => statusOf(a),
    ({ steps }) => onA(steps[0]!.text),
  );
  expect(text).toContain(`The name db stays with the one on ${b.machine.short}`);
});

it("does so after `down` and `up` on either host", async () => {
  await onA("docker compose down; docker compose up -d");
  await expect.poll(databases, SOON).toEqual(["db-on-b"]);
  await onB("docker compose down");
  await onA("docker compose restart db");
  expect(await databases()).toEqual([""]);
  await onB("docker compose up -d");
  await expect.poll(databases, SOON).toEqual(["db-on-b"]);
});

it("lets the second copy take over when its user says so", async () => {
  await onB("docker compose down");
  await expect.poll(async () => (await statusOf(a)).map(({ text }) => text).join(), SOON).toContain("doesn't lead to it");
  await expectRemedy(
    "second-copy",
    () => statusOf(a),
    ({ steps }) => a.weft(...steps[0]!.text.split(" ").slice(1)),
  );
  await expect.poll(databases, SOON).toEqual(["db-on-a"]);
});

it("makes the former database a spare when it returns", async () => {
  await onB("docker compose up -d db");
  await expectRemedy(
    "second-copy",
    () => statusOf(b),
    async ({ steps }) => {
      expect(await databases()).toEqual(["db-on-a"]);
      await onB(steps[0]!.text);
    },
  );
});

it("keeps a backup job outside the project away from the spare, also while the owner is down", async () => {
  await onB("docker compose start db; docker run -d --name backup --network news_default server");
  await expect.poll(() => visit(b, "backup", "db"), SOON).toBe("db-on-a");
  await onA("docker compose stop -t 0 db");
  await expect.poll(() => visit(b, "backup", "db"), SOON).toBe("");
  await onA("docker compose start db");
  await onB("docker compose stop -t 0 db");
  await expect.poll(() => visit(b, "backup", "db"), SOON).toBe("db-on-a");
  await onB("docker rm -f backup");
});

it("says how to finish the separation of a project that was shared", async () => {
  const file = "services: { app: { image: server } }\nnetworks: { default: { driver: weft, ipam: { driver: weft } } }";
  const both = [await projectOn(a, "twin", file), await projectOn(b, "twin", file)];
  await both[0]!("docker compose up -d");
  await b.weft("project", "share", "twin");
  await both[1]!("docker compose up -d");
  await b.weft("project", "separate", "twin");
  await expectRemedy(
    "project-not-separated",
    () => statusOf(b),
    ({ steps }) => applyOnB(steps[0]!.text),
  );
  expect(await b.weft("project", "ls")).toMatch(/^twin .* separate here$/m);
  await both[0]!("docker compose down -t 0");
});

it("starts a project whose subnet was refused, after the command that the refusal names", async () => {
  const fileWith = (config: string): string =>
    `services: { job: { image: server, hostname: job } }\nnetworks: { default: { driver: weft, ipam: { driver: weft${config} } } }`;
  const taken = fileWith(", config: [{ subnet: 10.88.0.0/24 }]");
  const first = await projectOn(a, "first", taken);
  await first("docker compose up -d");
  const refusal = await (await projectOn(b, "second", taken))("docker compose up -d 2>&1 || true");
  const [, line] = /run `(weft project apply [^`]*)`, and start the project again/.exec(refusal) ?? [];
  expect(line, refusal).toBeDefined();
  const second = await projectOn(b, "second", fileWith(""));
  await applyOnB(line!);
  await second("docker compose up -d");
  await expect.poll(() => visit(b, "second-job-1", "job"), SOON).toBe("job");
  for (const on of [first, second]) await on("docker compose down -t 0");
});

it("leaves port 80 to a worker's own proxy", async () => {
  const siteOf = (name: string): string => `services:
  ${name}: { image: server, labels: { weft.domain: ${name}.internal } }
networks: { default: { driver: weft, ipam: { driver: weft } } }`;
  const proxyWith = (options: string): string => `services: { web: { image: server, hostname: proxy, ports: ["80:80"] } }
networks: { default: { driver: weft, driver_opts: { ${options} } } }`;
  await (await projectOn(b, "proxy", proxyWith("")))("docker compose up -d");
  const both = [await projectOn(a, "wiki", siteOf("wiki")), await projectOn(b, "blog", siteOf("blog"))];
  for (const on of both) await on("docker compose up -d");
  await expect.poll(() => a.weft("domain", "ls"), SOON).toMatch(/blog.internal.*wiki.internal/s);

  for (const options of ["", 'weft.gateway: "true"']) {
    await (await projectOn(b, "proxy", proxyWith(options)))("docker compose down -t 0; docker compose up -d");
    await expect.poll(() => visit(a, "wiki-wiki-1", b.address), SOON).toBe("proxy");
  }

  // The door has had port 443 from the start.
  const secure = ["run", "--rm", "-p", "443:80", "--entrypoint", "/bin/busybox", "server", "true"];
  const takesPort = (): Promise<boolean> =>
    b.command(...secure).then(
      () => true,
      () => false,
    );
  expect(await takesPort()).toBe(false);
  await expectRemedy(
    "service-port-taken",
    () => statusOf(b),
    () => a.weft("node", "update", "--label-add", "weft.door.ports=off", b.machine.short),
  );
  await expect.poll(takesPort, SOON).toBe(true);
  await b.killWeft();
  await b.startWeft();
  expect(await takesPort()).toBe(true);
  await a.weft("node", "update", "--label-add", "weft.door.ports=on", b.machine.short);
  await expect.poll(takesPort, SOON).toBe(false);
  for (const on of both) await on("docker compose down -t 0");
});

it("reports a database that each host has on a network of its own", async () => {
  const fileWith = (labels: string): string => `services:
  web: { image: server, networks: [default, back], labels: { weft.domain: local.internal } }
  db: { image: server, networks: [back], volumes: [/data], labels: { ${labels} } }
networks: { default: { driver: weft, ipam: { driver: weft } }, back: { internal: true } }`;
  const upWith = async (labels: string): Promise<void> => {
    for (const host of [a, b]) await (await projectOn(host, "local", fileWith(labels)))("docker compose up -d -t 0");
  };
  await b.weft("project", "share", "local");
  await upWith("");
  const { text } = await expectRemedy(
    "data-split",
    () => statusOf(b),
    () => upWith('weft.copies: "true"'),
  );
  expect(text).toContain("on networks that don't span the hosts");
  for (const host of [a, b]) await (await projectOn(host, "local", fileWith("")))("docker compose down -t 0");
  await expect.poll(async () => (await a.cli(["project", "rm", "local"])).code, SOON).toBe(0);
});

it("keeps a sleeping database down for its backup", async () => {
  const file = `services: { db: { image: server, hostname: db, stop_signal: SIGKILL, volumes: ["data:/data"], labels: { weft.sleep: 4s },
  healthcheck: { test: [CMD, /bin/busybox, sleep, "2"], interval: 10ms } } }
volumes: { data: }
networks: { default: { driver: weft } }`;
  const on = await projectOn(b, "books", file);
  await on("docker compose create && docker run -d --name reader --network books_default server");
  expect(await on("docker compose up -d; docker exec books-db-1 /bin/busybox sleep 12 && echo dumped")).toContain("dumped");
  await expectRemedy(
    "sleep-outlasts-stop",
    () => statusOf(b),
    () => on("docker compose stop").then(() => b.weft("project", "stop", "books")),
  );
  expect(await visit(b, "reader", "db")).toBe("");
  expect(JSON.parse(await b.weft("project", "stop", "--format", "json", "books"))).toEqual({ Project: "books", Stopped: [] });
  await on("docker compose start");
  await expect.poll(() => visit(b, "reader", "db"), SOON).toBe("db");
  expect((await b.cli(["project", "stop", "boks"])).stderr).toContain("project boks not found");
});

it("keeps a paused database down for its backup", async () => {
  const file = `services: { db: { image: server, hostname: db, stop_signal: SIGKILL, volumes: [/data], labels: { weft.sleep: "4s,pause" } } }
networks: { default: { driver: weft } }`;
  const on = await projectOn(b, "films", file);
  await on("docker compose up -d; docker run -d --name viewer --network films_default server");
  await expect.poll(() => b.weft("service", "ps", "films/db"), SOON).toContain("asleep");
  await on("docker compose stop");
  await b.weft("project", "stop", "films");
  expect(await visit(b, "viewer", "db")).toBe("");
  await on("docker compose start");
  await expect.poll(() => visit(b, "viewer", "db"), SOON).toBe("db");
});

it("names the containers that `cluster leave --force` has disconnected", async () => {
  await a.weft("cluster", "leave", "--force");
  await a.weft("cluster", "init", "--advertise-address", a.address);
  await expect
    .poll(async () => (await statusOf(a)).map(({ remedy }) => remedy).join(), SOON)
    .toContain("news-app-1 news-db-1 news-listed-1");
  await expectRemedy(
    "container-disconnected",
    () => statusOf(a),
    ({ steps }) => onA(steps[0]!.text),
  );
  await expect.poll(databases, SOON).toEqual(["db-on-a"]);
});
