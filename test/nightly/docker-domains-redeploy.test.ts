// Redeploys and replicas behind a domain, with a real Docker, Compose, Caddy and socket.io. The visitors are on the second host.
// @needs socket.io partner:door:newest
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, expect, it } from "vitest";
import { peerAddress } from "../support/containers/engine-hosts.ts";
import { ComposeProject } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { countedService, requestLog } from "../support/domains/counted-project.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { socketIoFolder } from "../support/programs/socket-io.ts";

const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");
const SOCKET_IO = await socketIoFolder();
const script = (name: string): string[] => [process.execPath, fileURLToPath(new URL(`../support/domains/${name}`, import.meta.url))];
const SOON = { timeout: 25_000, interval: 200 };
/** With Docker's default interval of 30 s. */
const HEALTHCHECK = { healthcheck: { test: ["CMD", "/bin/busybox", "wget", "-qO-", "http://127.0.0.1:5000/health"] } };
const LABELS = { "weft.domain": "shop.internal,port=5000" };

let world: DockerHosts;
let [a, b] = [] as unknown as [DockerHost, DockerHost];
let project: ComposeProject;
let version = 0;

beforeAll(async () => {
  world = await dockerHosts(2);
  [a, b] = world.hosts as [DockerHost, DockerHost];
  a.machine.environment = { ...a.machine.environment, PATH: `/opt/bin:${a.machine.environment.PATH}` };
  await a.machine.do(["install", "-D", CADDY, "/opt/bin/caddy"]);
  // The second host plays a proxy, and also visits by itself. Only a machine in a trusted subnet may do both.
  await a.startWeft("--set", `door.trust=["${peerAddress(1)}/31"]`);
  await a.startDocker();
  project = new ComposeProject(a, "shop", "");
}, 180_000);
afterAll(() => world?.end());

/** Each call changes the service, so that Compose replaces its container. */
function change(startMs: number, more: object): void {
  const web = { ...countedService(a, startMs, SOCKET_IO), environment: { VERSION: String(++version) }, labels: LABELS, ...more };
  project.write(JSON.stringify({ services: { web }, networks: { default: { driver: "weft" } } }));
}

const visit = async (): Promise<string> =>
  (await b.machine.do(["curl", "-sSk", "-m", "20", "--noproxy", "*", "--connect-to", `::${a.address}:`, "https://shop.internal/"])).stdout;
const answers = (): Promise<void> => expect.poll(visit, SOON).toMatch(/^[0-9a-f]{12} 0\n$/);
const states = (): Promise<string> => a.weft("service", "ps", "--format", "{{.State}}", "shop/web");

/** Repeats `step` while visitors come, and expects each request to be answered, and to reach a member exactly once. */
async function expectNoneLost(mark: string, times: number, step: () => Promise<unknown>): Promise<void> {
  const stop = join(a.disk, `stop-${mark}`);
  const visitors = b.machine.do([...script("counted-visitors.mjs"), "shop.internal", a.address, mark, stop], { timeoutMs: 280_000 });
  const seen = (): string[] => readFileSync(requestLog(a), "utf8").match(new RegExp(`^/${mark}/.*`, "gm")) ?? [];
  try {
    for (let round = 0; round < times; round++) {
      const before = seen().length;
      await expect.poll(() => seen().length, SOON).toBeGreaterThan(before + 50);
      await step();
      await answers();
    }
  } finally {
    writeFileSync(stop, "");
  }
  const { sent, slowestMs, failures } = JSON.parse((await visitors).stdout) as { sent: number; slowestMs: number; failures: string[] };
  console.log(`${mark}, ${times} times: ${failures.length} of ${sent} lost, the slowest took ${slowestMs} ms`);
  expect(failures).toEqual([]);
  expect([seen().length, new Set(seen()).size]).toEqual([sent, sent]);
}

it.each([
  ["healthcheck", 500, HEALTHCHECK],
  ["late", 2000, {}],
])(
  "loses and repeats no request in ten redeploys: %s",
  async (mark, startMs, more) => {
    const redeploy = (): Promise<string> => {
      change(startMs, more);
      return project.run("up", "-d");
    };
    await redeploy();
    await answers();
    await expectNoneLost(mark, 10, redeploy);
    await expectNoneLost(`${mark}-restart`, 3, () => project.run("restart"));
  },
  400_000,
);

it("loses no request in redeploys of a container that may sleep", async () => {
  const redeploy = (): Promise<string> => {
    change(1000, { ...HEALTHCHECK, labels: { ...LABELS, "weft.sleep": "10m" } });
    return project.run("up", "-d");
  };
  await redeploy();
  await answers();
  await expectNoneLost("sleep", 3, redeploy);
}, 150_000);

it("doesn't make a slow starter unhealthy", async () => {
  change(8000, { healthcheck: { ...HEALTHCHECK.healthcheck, retries: 1, interval: "5m" } });
  await project.run("up", "-d");
  await answers();
  const health = await a.command(
    "inspect",
    "-f",
    "{{.State.Health.Status}} {{.State.Health.FailingStreak}}",
    await project.run("ps", "-q"),
  );
  expect([health, await states()]).toEqual(["starting 0", "serving"]);
}, 90_000);

it("loses no request when the new container starts beside the old one", async () => {
  await expectNoneLost("rolling", 2, async () => {
    const old = await project.run("ps", "-q", "web");
    change(2000, HEALTHCHECK);
    await project.run("up", "-d", "--no-recreate", "--scale", "web=2", "web");
    await expect.poll(states, SOON).toBe("serving\nserving");
    await a.command("stop", old);
    await a.command("rm", old);
  });
}, 150_000);

it("keeps sessions of socket.io with one of three replicas, if the service has affinity", async () => {
  const visitors = Array.from({ length: 24 }, (_, at) => `10.77.0.${at + 1}`);
  const sessions = async (): Promise<string[]> =>
    JSON.parse((await b.machine.do([...script("socket-io-visitors.mjs"), SOCKET_IO, "shop.internal", a.address, ...visitors])).stdout);
  change(0, { ...HEALTHCHECK, environment: { SOCKET_IO } });
  await project.run("up", "-d", "--scale", "web=3");
  await expect.poll(states, SOON).toBe("serving\nserving\nserving");
  expect(await sessions()).toContainEqual(expect.stringMatching(/^failed/));
  await a.weft("service", "update", "--affinity", "client", "shop/web");
  const outcomes = await sessions();
  expect(outcomes).toEqual(visitors.map(() => expect.stringMatching(/^([0-9a-f]{12}) \1 websocket$/)));
  expect(new Set(outcomes).size).toBe(3);
  expect(await sessions()).toEqual(outcomes);
}, 150_000);
