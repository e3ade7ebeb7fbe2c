// Containers that sleep, with a real Docker and Compose.

import { mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { composeProgram } from "../support/docker/compose.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { diagnosed, SLEEP_TROUBLE } from "../support/status.ts";

const WHILE_HELD = "while [ -e /wiki/held ]; do /bin/busybox sleep 1; done";
const IF_BROKEN = "[ ! -e /wiki/broken ] || exit";
/** It listens only after some seconds, as real servers do, and not while it is held. */
const SERVER = `image: weft-oracle:busybox
    container_name: app
    command: /bin/busybox sh -c "echo starting; ${IF_BROKEN}; /bin/busybox sleep 5; ${WHILE_HELD}; exec /bin/busybox httpd -f -h /etc"
    volumes: [".:/wiki:ro", { type: bind, source: ./disk, target: /disk }]
    stop_signal: SIGKILL`;
const FILE = `services:
  app:
    ${SERVER}
    labels: { weft.service: wiki }
networks:
  default: { external: true, name: shop }
`;
const SOON = { timeout: 30_000, interval: 200 };

let world: DockerHosts;
let host: DockerHost;
let program: string;

async function compose(...argv: string[]): Promise<void> {
  const { code, stderr } = await host.machine.do([program, "-f", join(host.disk, "wiki/sleep.yml"), ...argv]);
  expect(code, `docker-compose ${argv.join(" ")}: ${stderr}`).toBe(0);
}

beforeAll(async () => {
  program = await composeProgram();
  world = await dockerHosts(1);
  host = world.hosts[0]!;
  await host.startWeft();
  await host.startDocker();
  await host.weft("cluster", "init");
  await host.weft("network", "create", "-d", "overlay", "--docker", "shop");
  await host.weft("service", "create", "--network", "shop", "--sleep", "10m", "-p", "8080:80", "wiki");
  // The last running container on a network stays awake.
  await host.command("run", "-d", "--network", "shop", "--stop-signal", "SIGKILL", "weft-oracle:busybox", "/bin/busybox", "sleep", "3600");
  mkdirSync(join(host.disk, "wiki/disk"), { recursive: true });
  writeFileSync(join(host.disk, "wiki/sleep.yml"), FILE);
  await compose("up", "-d");
}, 180_000);
afterAll(() => world?.end());

const status = async (): Promise<string> => (await host.docker("container-inspect", "--format", "{{.State.Status}}", "app")).trim();
const members = async (): Promise<string> => (await host.weft("service", "ps", "--format", "{{.Name}} {{.State}}", "wiki")).trim();
const sleepAfter = (time: string): Promise<string> => host.weft("service", "update", "--sleep", time, "wiki");

/** One attempt from a sandbox. Returns the container's host name, or the error. */
async function visit(): Promise<string> {
  const curl = ["curl", "-sS", "-m", "30", "--noproxy", "*", "http://wiki/hostname"];
  const { stdout, stderr } = await host.machine.do([join(ROOT, "bin/weft"), "run", "--rm", "--network", "shop", "--", ...curl]);
  return (stdout || stderr).trim();
}

/** Lets the container fall asleep once. */
async function asleep(mode = ""): Promise<void> {
  await sleepAfter(`1s${mode}`);
  await expect.poll(status, SOON).toBe(mode === "" ? "exited" : "paused");
  await sleepAfter(`1h${mode}`);
  await expect.poll(members, SOON).toBe(mode === "" ? "app-asleep asleep" : "app asleep");
}

const HOST_NAME = /^[0-9a-f]{12}$/;

it("stops a member of a user's service, and starts it for a client, also after a crash of the daemon", async () => {
  await expect.poll(visit, SOON).toMatch(HOST_NAME);
  for (const crashes of [false, true]) {
    await asleep();
    if (crashes) {
      await host.killWeft();
      await host.startWeft();
    }
    expect(await visit()).toMatch(HOST_NAME);
    await expect.poll(members, SOON).toBe("app serving");
  }
  expect(await diagnosed(host, ...SLEEP_TROUBLE)).toEqual([]);
});

it("pauses it, and lets it continue for a client", async () => {
  await asleep(",pause");
  expect(await visit()).toMatch(HOST_NAME);
  expect([await status(), await members()]).toEqual(["running", "app serving"]);
});

it("says where to look if it doesn't listen in time", async () => {
  await asleep();
  const held = join(host.disk, "wiki/held");
  writeFileSync(held, "");
  await host.weft("service", "update", "--wake-timeout", "1s", "wiki");
  expect(await visit()).not.toMatch(HOST_NAME);
  const advice = async (): Promise<string> => /didn't listen on 80\/tcp.*`docker (.*)` shows/.exec(await host.weft("status"))?.[1] ?? "";
  await expect.poll(advice, SOON).toBe("logs app");
  expect(await host.docker(...(await advice()).split(" "))).toContain("starting");
  await host.weft("service", "update", "--wake-timeout", "30s", "wiki");
  rmSync(held);
  await expect.poll(visit, SOON).toMatch(HOST_NAME);
  await expect.poll(() => diagnosed(host, ...SLEEP_TROUBLE), SOON).toEqual([]);
});

it.each([
  ["a mount is missing", "disk", "away", `couldn't be woken: Docker says: invalid mount config for type "bind"`],
  ["its program ends at once", "spare", "broken", "its program has exited"],
])("lets it sleep on while %s, and starts it for a later client", async (_, usual, moved, reason) => {
  const [from, to] = [usual, moved].map((name) => join(host.disk, "wiki", name)) as [string, string];
  mkdirSync(from, { recursive: true });
  await asleep();
  renameSync(from, to);
  expect(await visit()).not.toMatch(HOST_NAME);
  expect(await host.weft("status")).toContain(reason);
  await expect.poll(members, SOON).toBe("app-asleep asleep");
  renameSync(to, from);
  expect(await visit()).toMatch(HOST_NAME);
  expect(await diagnosed(host, ...SLEEP_TROUBLE)).toEqual([]);
});

/** As an updater does with a container that is stopped. */
async function replace(file = FILE): Promise<void> {
  writeFileSync(join(host.disk, "wiki/sleep.yml"), file);
  await compose("up", "--no-start", "--force-recreate");
}

it("wakes a container that has replaced the sleeping one and was never started", async () => {
  await expect.poll(visit, SOON).toMatch(HOST_NAME);
  const before = await visit();
  await asleep();
  await replace();
  await expect.poll(members, SOON).toBe("app-asleep asleep");
  expect(await status()).toBe("created");
  const after = await visit();
  expect(after).toMatch(HOST_NAME);
  expect(after).not.toBe(before);
});

it("leaves a replacement alone that asks for another service, and says so until it is started", async () => {
  await asleep();
  await replace(FILE.replace("weft.service: wiki", "other: label"));
  const warning = "clients can't wake it, because its labels don't name service wiki: run `docker start app`";
  await expect.poll(() => host.weft("status"), SOON).toContain(warning);
  expect(await members()).toBe("");
  await compose("start");
  await expect.poll(() => host.weft("status"), SOON).not.toContain(warning);
  await replace();
  await compose("start");
  await expect.poll(visit, SOON).toMatch(HOST_NAME);
});

it("doesn't wake the replacement of a container that a user has stopped", async () => {
  await asleep();
  await host.weft("stop", "app");
  await replace();
  expect(await visit()).not.toMatch(HOST_NAME);
  expect([await status(), await members()]).toEqual(["created", ""]);
  await compose("start");
  await expect.poll(visit, SOON).toMatch(HOST_NAME);
});

it("follows a user who starts or removes it while it sleeps", async () => {
  await asleep();
  await compose("start");
  await expect.poll(members, SOON).toBe("app serving");
  await asleep();
  await compose("down");
  await expect.poll(members, SOON).toBe("");
  expect(await visit()).toMatch(/Couldn't connect|Connection refused|Failed to connect/);
});
