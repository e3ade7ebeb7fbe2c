// A process with dockerd's name listens on a socket, and has no pid file.
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import { DockerApi } from "../../../src/docker/mirror/api.ts";
import { dockerdPid, namespaceOfDocker, noteDockerRuns } from "../../../src/netns/dockerd.ts";

let folder: string;
let children: ChildProcess[];

const path = (name: string): string => join(folder, name);

async function listener(socket: string, { name = "dockerd", uid = 0, by = [] as readonly string[] } = {}): Promise<number> {
  const program = `process.title = "${name}";
    require("net").createServer().listen("${path(socket)}", () => { process.setuid(${uid}); console.log("ready"); });`;
  const [command, ...argv] = [...by, process.execPath, "-e", program];
  const child = spawn(command!, argv, { stdio: ["ignore", "pipe", "inherit"] });
  children.push(child);
  await once(child.stdout!, "data");
  return child.pid!;
}

beforeEach(() => {
  [folder, children] = [mkdtempSync(join(tmpdir(), `weft-t${process.pid}-`)), []];
  mkdirSync(path("run/netns"), { recursive: true });
  // As /var/run.
  symlinkSync(path("run"), path("link"));
});
afterEach(async () => {
  await Promise.all(children.map((child) => child.kill() && once(child, "exit")));
  rmSync(folder, { recursive: true });
});

it("finds each dockerd by its socket, also through a link", async () => {
  const pids = [await listener("run/a.sock"), await listener("link/b.sock")];
  expect([dockerdPid(path("link/a.sock")), dockerdPid(path("run/b.sock"))]).toEqual(pids);
});

it.each([{ name: "systemd" }, { uid: 65534 }])("doesn't take a listener with %j for dockerd", async (differences) => {
  const pid = await listener("run/a.sock", differences);
  expect(dockerdPid(path("run/a.sock"))).not.toBe(pid);
});

/** After each line of its input, it takes the next step of dockerd's life. The socket's file stays, as systemd's does. */
const LIFE = `
import socket, sys
with open("/proc/self/comm", "w") as name: name.write("dockerd")
first = socket.socket(socket.AF_UNIX)
first.bind(sys.argv[1])
first.listen()
input("listening")
second = first.dup()
first.close()
input("moved")
second.close()
input("closed")`;

it("doesn't ask a dockerd that has closed its socket, but the next one", async () => {
  const child = spawn("python3", ["-u", "-c", LIFE, path("run/a.sock")], { stdio: ["pipe", "pipe", "inherit"] });
  children.push(child);
  const api = new DockerApi(path("run/a.sock"));
  const states: [string, boolean][] = [];
  for (const input of ["", "\n", "\n"]) {
    child.stdin.write(input);
    states.push([String(await once(child.stdout, "data")), api.isDockerRunning]);
  }
  expect(Object.fromEntries(states)).toEqual({ listening: true, moved: true, closed: false });
  await expect(api.get("/version")).rejects.toThrow("Docker is stopping");
  await expect(api.unlessStopping(() => api.get("/version"))).resolves.toBeUndefined();
  rmSync(path("run/a.sock"));
  await listener("run/a.sock");
  expect(api.isDockerRunning).toBe(true);
  await expect(api.unlessStopping(() => Promise.reject(new Error("broken")))).rejects.toThrow("broken");
});

it("doesn't ask after dockerd has ended, until Docker shows that it is running", async () => {
  const api = new DockerApi(path("run/a.sock"));
  await listener("run/a.sock");
  expect(api.isDockerRunning).toBe(true);
  // After SIGKILL, the socket's file stays, as systemd's does.
  const dockerd = children.pop()!;
  const ended = api.unlessStopping(async () => {
    dockerd.kill("SIGKILL");
    await once(dockerd, "exit");
    await api.get("/version");
  });
  await expect(ended).resolves.toBeUndefined();
  await expect(api.get("/version")).rejects.toThrow("Docker isn't running");
  noteDockerRuns(path("run/a.sock"));
  await expect(api.get("/version")).rejects.toThrow("ECONNREFUSED");
});

it("keeps Docker's path if dockerd has the same mounts", async () => {
  await listener("run/a.sock");
  expect(namespaceOfDocker(path("run/a.sock"), path("link/netns/one"))).toBe(path("link/netns/one"));
});

it("reaches a mount that only dockerd sees", async () => {
  const mount = `mount -t tmpfs none ${path("run/netns")} && echo hidden > ${path("run/netns/one")} && exec "$@"`;
  await listener("run/a.sock", { by: ["unshare", "--mount", "sh", "-c", mount, "sh"] });
  expect(readFileSync(namespaceOfDocker(path("run/a.sock"), path("link/netns/one")), "utf8")).toBe("hidden\n");
});
