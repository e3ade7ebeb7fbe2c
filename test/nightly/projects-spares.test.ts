// A spare does no work, with real Docker: host b starts the project of host a. Each test continues where the last one ended.
// @needs partner:docker26:newest

import { afterAll, beforeAll, expect, it } from "vitest";
import { BUSYBOX, serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { SOON } from "../support/docker/docker-outage.ts";
import { projectOn, statusOf, visit } from "../support/docker/docker-user.ts";
import { unpackPartner } from "../support/packages/partners.ts";

const DOCKER = await unpackPartner("docker26", "newest");
const SLEEPS = `image: "${BUSYBOX}", stop_signal: SIGKILL, command: [/bin/busybox, sleep, "9999"], depends_on: [queue]`;

/** `worker` and `shipper`: further keys of these services. */
const jobsOn = (host: string, worker = "", shipper = 'volumes: ["./conf:/conf"]'): string => `services:
  queue: { image: server, hostname: queue-on-${host} }
  db:
    image: server
    hostname: db-on-${host}
    volumes: ["data:/data"]
    ports: ["8006:80", "0.0.0.0:8007:80", "8008:53/udp"]
    networks: [default, back]
  cache: { image: server, hostname: cache-on-${host}, networks: [back] }
  worker: { ${SLEEPS}, volumes: ["results:/results"], ${worker} }
  shipper: { ${SLEEPS}, ${shipper} }
volumes: { data: , results: }
networks:
  default: { driver: weft, enable_ipv6: true, ipam: { driver: weft } }
  back: { driver: weft, internal: true }`;

let world: DockerHosts;
let a: DockerHost;
let b: DockerHost;
let onA: (script: string) => Promise<string>;
let onB: typeof onA;

const addressesOf = async (host: DockerHost, name: string): Promise<string[]> => {
  const format = "{{with .NetworkSettings.Networks.jobs_default}}{{.IPAddress}} [{{.GlobalIPv6Address}}]{{end}}";
  return (await host.command("inspect", "-f", format, name)).trim().split(" ");
};

/** What answers the host's database at the queue's name and addresses, and at the cache's name. */
async function reachedFrom(host: DockerHost): Promise<string[]> {
  const targets = ["queue", ...(await addressesOf(a, "jobs-queue-1")), "cache"];
  return await Promise.all(targets.map((to) => visit(host, "jobs-db-1", to)));
}

/** What answers a client on `from` at the TCP ports of b's database. */
const portsFrom = (from: DockerHost): Promise<string[]> =>
  Promise.all([8006, 8007].map(async (port) => (await from.shell(`curl -s -m 5 http://${b.address}:${port}/hostname || true`)).trim()));

/** Sends a datagram to the UDP port of b's database, and returns how many that container has received in all. */
async function datagramsAfter(from: DockerHost): Promise<number> {
  await from.shell(`bash -c 'echo job >/dev/udp/${b.address}/8008'`);
  const counters = await b.command("exec", "jobs-db-1", "/bin/busybox", "cat", "/proc/net/snmp");
  // Nothing listens there, so they count as NoPorts.
  return Number(/^Udp: \d+ (\d+)/m.exec(counters)![1]);
}

beforeAll(async () => {
  world = await dockerHosts(2, [], DOCKER);
  [a, b] = world.hosts as [DockerHost, DockerHost];
  await Promise.all([a, b].flatMap((host) => [host.startWeft(), host.startDocker()]));
  await Promise.all([a, b].map((host) => serverImage(host, "server", 80)));
  [onA, onB] = [await projectOn(a, "jobs", jobsOn("a")), await projectOn(b, "jobs", jobsOn("b"))];
  const [token] = /WEFT-1-\S+/.exec(await a.weft("cluster", "init", "--advertise-address", a.address))!;
  await b.weft("cluster", "join", "--token", token, a.address);
  await a.weft("node", "update", "--deploy", "on", b.machine.short);
  await onA("docker compose up -d");
  await b.weft("project", "share", "jobs");
});
afterAll(() => world?.end());

it("starts a database alone as a spare, which reaches none of the project's services", async () => {
  await onB("docker compose up -d --wait db && docker compose up -d cache");
  await expect.poll(() => reachedFrom(a), SOON).toEqual(["queue-on-a", "queue-on-a", "queue-on-a", "cache-on-a"]);
  expect(await reachedFrom(b)).toEqual(["", "", "", ""]);
  const explained = await b.cli(["policy", "explain", "jobs-db-1", "queue:80"]);
  expect(explained).toMatchObject({ code: 1, stdout: expect.stringContaining("container jobs-db-1 is a spare") });
  expect((await statusOf(b)).filter(({ text }) => text.includes("jobs-db-1")).map(({ code }) => code)).toEqual(["second-copy"]);
});

it("admits only the host at the spare's ports, and takes a dump", async () => {
  expect([await portsFrom(a), await portsFrom(b)]).toEqual([
    ["", ""],
    ["db-on-b", "db-on-b"],
  ]);
  expect(await datagramsAfter(a)).toBe(0);
  expect(await datagramsAfter(b)).toBe(1);
  await onB("echo rows | docker compose exec -T db /bin/busybox tee /data/dump");
  expect(await onB("docker compose exec -T db /bin/busybox cat /data/dump")).toContain("rows");
});

it("stays closed through a restart of the daemon", async () => {
  await b.killWeft();
  await b.startWeft();
  expect([await reachedFrom(b), await portsFrom(a)].flat().join("")).toBe("");
});

it.each([
  ["worker", "/results"],
  ["shipper", "/conf"],
])("refuses the spare %s at each `up`", async (service, mount) => {
  for (const _ of ["first", "second"]) {
    const refusal = await onB(`! docker compose up -d --no-deps ${service} 2>&1`);
    for (const text of [mount, 'weft.copies: "true"', ":ro"]) expect(refusal).toContain(text);
  }
});

it("lets them work with either remedy", async () => {
  for (const [host, name] of [[a, "a"] as const, [b, "b"] as const]) {
    const run = await projectOn(host, "jobs", jobsOn(name, 'labels: { weft.copies: "true" }', 'volumes: ["./conf:/conf:ro"]'));
    // The owner's new labels and mounts take a moment to reach b.
    await expect.poll(() => run("docker compose up -d --no-deps worker shipper"), SOON).toBeDefined();
  }
  for (const service of ["worker", "shipper"]) await expect.poll(() => visit(b, `jobs-${service}-1`, "queue"), SOON).toBe("queue-on-a");
});

it("swaps the rules of the running containers after `move`", async () => {
  await a.weft("project", "move", "--force", "jobs/db", b.machine.short);
  await expect.poll(() => reachedFrom(b), SOON).toEqual(["queue-on-a", "queue-on-a", "queue-on-a", "cache-on-b"]);
  await expect.poll(() => portsFrom(a), SOON).toEqual(["db-on-b", "db-on-b"]);
  await expect.poll(() => datagramsAfter(a), SOON).toBeGreaterThan(1);
  await expect.poll(() => reachedFrom(a), SOON).toEqual(["", "", "", ""]);
});

it("restarts a former owner that would be refused as a new spare", async () => {
  const run = await projectOn(a, "jobs", jobsOn("a"));
  await run("docker compose up -d --no-deps shipper && docker compose stop shipper");
  await a.weft("project", "move", "jobs/shipper", b.machine.short);
  await run("docker compose start shipper");
  expect(await visit(a, "jobs-shipper-1", "queue")).toBe("");
});
