// Real sockets with real owners. Docker's answers are given.
import { once } from "node:events";
import { chmodSync, chownSync, mkdtempSync, rmSync, statSync } from "node:fs";
import { createServer, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import type { Group } from "../../../src/base/groups.ts";
import { DockerGroup, type DockerInfo } from "../../../src/daemon/docker-group.ts";
import { DockerRefusal } from "../../../src/docker/mirror/api.ts";

const DOCKER_GID = 991;
const OTHER_GID = 992;

let folder: string;
let servers: Server[];
let groups: Group[];
/** Null: Docker isn't running. */
let answer: DockerInfo | Error | null;
let nowMs: number;

const path = (name: string): string => join(folder, name);
const socketGroup = (): number => statSync(path("weft.sock")).gid;

async function listen(name: string, gid: number): Promise<void> {
  rmSync(path(name), { force: true });
  const server = createServer().listen(path(name));
  servers.push(server);
  await once(server, "listening");
  chownSync(path(name), 0, gid);
  chmodSync(path(name), 0o660);
}

async function startDaemon(groupAccess = true): Promise<DockerGroup> {
  const daemon = new DockerGroup({
    config: { socket: path("weft.sock"), stateDir: folder, docker: { api: path("docker.sock"), groupAccess } },
    log: { info: () => {} },
    groups: () => groups,
    isDockerRunning: () => answer !== null,
    askDocker: () => (answer instanceof Error ? Promise.reject(answer) : Promise.resolve(answer ?? { Plugins: {} })),
    nowMs: () => nowMs,
  });
  await daemon.review();
  return daemon;
}

beforeEach(async () => {
  [folder, servers, nowMs] = [mkdtempSync(join(tmpdir(), "weft-t-group-")), [], 0];
  groups = [{ name: "docker", gid: DOCKER_GID, members: [] }];
  answer = { Plugins: { Authorization: null }, SecurityOptions: ["name=seccomp,profile=builtin"] };
  await listen("weft.sock", 0);
  await listen("docker.sock", DOCKER_GID);
});
afterEach(() => {
  for (const server of servers) server.close();
  rmSync(folder, { recursive: true });
});

describe("the group docker", () => {
  it("has access while it may open root's Docker socket", async () => {
    const daemon = await startDaemon();
    expect(socketGroup()).toBe(DOCKER_GID);
    rmSync(path("docker.sock"));
    await daemon.review();
    expect(socketGroup()).toBe(0);
    await listen("docker.sock", DOCKER_GID);
    await daemon.review();
    expect(socketGroup()).toBe(DOCKER_GID);
  });

  it.each<[string, () => unknown]>([
    ["Docker's socket belongs to a user", () => chownSync(path("docker.sock"), 1000, DOCKER_GID)],
    ["Docker's socket has another group", () => chownSync(path("docker.sock"), 0, OTHER_GID)],
    ["Docker's socket is closed to it", () => chmodSync(path("docker.sock"), 0o600)],
    ["it doesn't exist", () => (groups = [])],
    ["Docker has an authorization plugin", () => (answer = { Plugins: { Authorization: ["opa"] } })],
    ["Docker refuses the question", () => (answer = new DockerRefusal("denied", 403))],
    ["Docker is rootless", () => (answer = { Plugins: {}, SecurityOptions: ["name=rootless"] })],
  ])("loses access if %s", async (_, change) => {
    const daemon = await startDaemon();
    expect(socketGroup()).toBe(DOCKER_GID);
    change();
    nowMs += 60_000;
    await daemon.review();
    expect(socketGroup()).toBe(0);
    await startDaemon();
    expect(socketGroup()).toBe(0);
  });

  it.each([null, new Error("no answer")])("has no access before Docker's first answer: %s", async (none) => {
    answer = none;
    await startDaemon();
    expect(socketGroup()).toBe(0);
  });

  it("has access after a reboot, before Docker runs", async () => {
    await startDaemon();
    await listen("weft.sock", 0);
    answer = null;
    await startDaemon();
    expect(socketGroup()).toBe(DOCKER_GID);
  });

  it("loses access to a socket that systemd has kept, if the setting is turned off", async () => {
    await startDaemon();
    await startDaemon(false);
    expect(socketGroup()).toBe(0);
  });

  it.each([OTHER_GID, DOCKER_GID])("never replaces group %d, which an administrator has set", async (gid) => {
    chownSync(path("weft.sock"), 0, gid);
    await startDaemon();
    await startDaemon(false);
    expect(socketGroup()).toBe(gid);
  });
});
