// What users do with a real Docker and Compose while Weft is down or hung. Afterwards the containers run that Docker would have kept
// running, and no endpoint, address, name or port is stuck. Docker needs 15 s to give up on each request, so the cases run side by side.

import { join } from "node:path";
import { afterAll, beforeAll, describe, type ExpectStatic, it, vi } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { eventually } from "../support/daemon.ts";
import { ComposeProject, serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { crash, failedStarts, followAdvice, running, SOON } from "../support/docker/docker-outage.ts";
import { HOST_ADDRESS } from "../support/oracle/machine.ts";
import { warningsOn } from "../support/status.ts";

vi.setConfig({ testTimeout: 600_000, hookTimeout: 300_000 });

const GIVEN_UP_MS = 300_000;

/** Everything in it is fixed, so whatever is left of it collides with the next `up`. */
const file = (name: string, number: number): string => `
services:
  web:
    image: server
    container_name: ${name}
    restart: unless-stopped
    hostname: ${name}
    ports: ["800${number}:80"]
    labels: { weft.publish: "900${number}:80" }
    networks: { default: { ipv4_address: 10.90.${number}.10 } }
networks:
  default: { driver: weft, ipam: { config: [{ subnet: 10.90.${number}.0/24 }] } }
`;
const NAMES = ["crashed", "stopped", "removed", "downed", "fresh"] as const;
type Projects = Record<(typeof NAMES)[number], ComposeProject>;

let world: DockerHosts;
beforeAll(async () => {
  world = await dockerHosts(4);
});
afterAll(() => world?.end());

/** All projects but "fresh" run. */
async function prepare(host: DockerHost, ...dockerOptions: string[]): Promise<Projects> {
  await Promise.all([host.startWeft(), host.startDocker(...dockerOptions)]);
  await serverImage(host, "server", 80);
  const projects = Object.fromEntries(NAMES.map((name, at) => [name, new ComposeProject(host, name, file(name, at))])) as Projects;
  for (const name of NAMES.slice(0, -1)) await projects[name].run("up", "-d");
  return projects;
}

/** Any of these may fail. */
const meddle = (host: DockerHost, { downed, fresh }: Projects): Promise<unknown> =>
  Promise.allSettled([
    crash(host, "crashed"),
    ...["stop stopped", "rm -f removed"].map((words) => host.machine.do(["docker", ...words.split(" ")], { timeoutMs: GIVEN_UP_MS })),
    downed.runWithin(GIVEN_UP_MS, "down"),
    fresh.runWithin(GIVEN_UP_MS, "up", "-d"),
  ]);

const hasFailed = (host: DockerHost, container: string): Promise<unknown> =>
  eventually(
    `Docker has given up on ${container}`,
    async () => /^exited ./.test((await host.try("inspect", "--format", "{{.State.Status}} {{.State.Error}}", container)).stdout),
    GIVEN_UP_MS,
  );

const visit = async (host: DockerHost, port: number): Promise<string> =>
  (await host.machine.outside(["curl", "-sS", "-m", "2", "--noproxy", "*", `${HOST_ADDRESS}:${port}/hostname`])).stdout.trim();

/** Only what has crashed comes back by itself. `up` works for all, and `down` leaves nothing. */
async function recovers(expect: ExpectStatic, host: DockerHost, projects: Projects): Promise<void> {
  await expect.poll(() => visit(host, 9000), SOON).toBe("crashed");
  expect((await running(host)).filter((name) => name !== "fresh")).toEqual(["crashed"]);
  for (const [at, name] of NAMES.entries()) {
    await projects[name].run("up", "-d");
    for (const port of [8000, 9000]) await expect.poll(() => visit(host, port + at), SOON).toBe(name);
  }
  expect(await warningsOn(host)).toEqual([]);
  for (const name of NAMES) await projects[name].run("down");
  await expect.poll(() => host.weft("network", "ls", "--format", "{{.Name}}"), SOON).not.toContain("docker-");
  expect([await host.weft("ps", "-aq"), await host.weft("service", "ls", "-q")]).toEqual(["", ""]);
}

describe.concurrent("Docker's containers and networks recover", () => {
  it("after Weft was down", async ({ expect }) => {
    const host = world.hosts[0]!;
    const projects = await prepare(host);
    await host.killWeft();
    await meddle(host, projects);
    await hasFailed(host, "crashed");
    await host.startWeft();
    await recovers(expect, host, projects);
  });

  it("after Weft hung, and its watchdog killed it", async ({ expect }) => {
    const host = world.hosts[1]!;
    const projects = await prepare(host);
    host.signalWeft("SIGSTOP");
    const meddled = meddle(host, projects);
    // One for each project: its first request to the plugin.
    const waiting = async (): Promise<number> =>
      Number((await host.machine.do(["ss", "-Hxl", "src", "*/weft.sock"])).stdout.match(/(\d+) +\d+ +\S+plugins/)?.[1]);
    await eventually("Docker waits for Weft", async () => (await waiting()) >= 4, GIVEN_UP_MS);
    await host.killWeft();
    await host.startWeft();
    await meddled;
    await recovers(expect, host, projects);
  });

  it("after Docker has restarted with live-restore while Weft was down", async ({ expect }) => {
    const host = world.hosts[2]!;
    const projects = await prepare(host, "--live-restore");
    await host.docker("start", "portless", "--restart", "always", "--network", "stopped_default");
    await host.killWeft();
    await host.stopDocker();
    await host.startDockerWithin(GIVEN_UP_MS, "--live-restore");
    await Promise.all([meddle(host, projects), crash(host, "portless")]);
    for (const name of ["crashed", "portless"]) await hasFailed(host, name);
    await host.startWeft();
    await expect.poll(() => running(host), SOON).toContain("portless");
    await expect.poll(async () => (await failedStarts(host)).crashed, SOON).toContain("run `systemctl restart docker`");
    await host.stopDocker();
    await host.startDocker("--live-restore");
    await host.command("rm", "-f", "portless");
    await recovers(expect, host, projects);
  });

  it("after a boot at which Weft refused its settings", async ({ expect }) => {
    const host = world.hosts[3]!;
    await Promise.all([host.startWeft(), host.startDocker()]);
    await host.weft("network", "create", "--subnet", "10.91.0.0/24", "own");
    const joined = ["--ipam-driver", "weft", "--ipam-opt", "weft.network=own", "-o", "weft.network=own", "--subnet", "10.91.0.0/24"];
    await host.command("network", "create", "-d", "weft", ...joined, "own");
    await host.command("network", "create", "-d", "weft", "shop");
    await host.docker("start", "vpn", "--restart", "always", "--network", "shop");
    await host.docker("start", "client", "--restart", "unless-stopped", "--network", "container:vpn");
    await host.docker("start", "job", "--restart", "on-failure", "--network", "own");
    await host.docker("start", "resting", "--restart", "unless-stopped", "--network", "shop");
    await host.docker("start", "plain", "--network", "shop");
    await host.command("stop", "-t", "0", "resting");
    await host.reboot();
    await host.machine.do(["sh", "-c", "echo '{ \"mtu\": }' >/run/weft.json"]);
    expect((await host.machine.do([join(ROOT, "bin/weft"), "daemon", "--config", "/run/weft.json"])).stderr).toContain("isn't valid JSON");
    await host.startDockerWithin(GIVEN_UP_MS);
    expect((await host.machine.do(["docker", "start", "plain"])).code).toBe(1);
    expect(await running(host)).toEqual([]);
    await host.startWeft();
    await expect.poll(() => running(host), SOON).toEqual(["client", "job", "vpn"]);
    await expect.poll(async () => Object.keys(await failedStarts(host)), SOON).toEqual(["plain"]);
    await followAdvice(host, "plain");
    await host.docker("exec", "client", "ping", "-c", "1", "-W", "10", "plain");
  });
});
