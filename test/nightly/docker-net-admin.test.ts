// Docker's containers get veths, and so the fast path, unless a program in their namespace can have NET_ADMIN.
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import { composeProgram } from "../support/docker/compose.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { type Exposure, exposureOf, ONE_TAP, ONE_VETH } from "../support/fast-path/net-admin.ts";
import { EDITION } from "../support/packages/partners.ts";
import { succeeded } from "../support/weft-host.ts";

const IMAGE = "weft-oracle:busybox";
const SLEEP = ["/bin/busybox", "sleep", "100000"];
const NET_ADMIN = ["--cap-add", "NET_ADMIN"];
const ALWAYS = ["--restart", "always", "--stop-timeout", "0"];

let world: DockerHosts;
let host: DockerHost;
let compose: string;
beforeAll(async () => {
  compose = await composeProgram();
  world = await dockerHosts(1);
  host = world.hosts[0]!;
  await host.startWeft();
  await host.weft("cluster", "init");
  await host.startDocker();
  for (const name of ["front", "back"]) await host.docker("network", "create", "-d", "weft", "-o", "weft.gateway=true", name);
}, 300_000);
afterAll(() => world?.end());

const run = async (...argv: string[]): Promise<string> => succeeded(argv[0]!, argv.slice(1), await host.machine.do(argv));
const start = (name: string, ...options: string[]): Promise<string> => host.docker("start", name, "--network", "front", ...options);
const warnings = async (): Promise<string[]> => (await host.weft("status")).split("\n").filter((line) => line.includes("NET_ADMIN"));
const whyNoFastPath = async (name: string): Promise<string | undefined> => JSON.parse(await host.weft("inspect", name))[0].NoFastPath;

async function exposure(container: string): Promise<Exposure> {
  const pid = await host.command("inspect", "--format", "{{.State.Pid}}", container);
  return await exposureOf((argv) => run("nsenter", "--target", pid, "--net", ...argv));
}

const isNamed = (name: string): Promise<boolean> =>
  eventually(`Weft knows ${name}`, async () => (await host.weft("ps", "--format", "{{.Names}}")).split("\n").includes(name));

it("gives TAPs to containers with NET_ADMIN, however it is written, and veths to their neighbours", async () => {
  await start("vpn", ...NET_ADMIN, ...ALWAYS);
  await start("lower", "--cap-add", "cap_net_admin");
  // Docker 20.10 can't start these if the machine itself lacks a capability.
  const mighty = Object.entries(EDITION === "newest" ? { all: "--cap-add=ALL", privileged: "--privileged" } : {});
  for (const [name, option] of mighty) await start(name, option);
  const others = ["lower", ...mighty.map(([name]) => name)];
  await host.command("create", "--network", "front", ...NET_ADMIN, IMAGE, ...SLEEP);
  await start("web", "--cap-add", "SYS_PTRACE", ...ALWAYS);
  for (const name of ["vpn", ...others]) expect(await exposure(name), name).toEqual(ONE_TAP);
  expect(await exposure("web")).toEqual(ONE_VETH);
  await host.docker("exec", "vpn", "ping", "-c", "1", "-W", "5", "web");
  await Promise.all(["vpn", "web"].map(isNamed));
  expect([await whyNoFastPath("vpn"), await whyNoFastPath("web")]).toEqual([expect.stringMatching(/^it has NET_ADMIN\. /), undefined]);
  expect(await warnings()).toEqual([]);
  await host.docker("remove", ...others);
});

it("decides the same for a second network, also after a restart of Weft, and leaves no id behind when that is disconnected", async () => {
  await host.killWeft();
  await host.startWeft();
  for (const name of ["vpn", "web"]) await host.command("network", "connect", "back", name);
  expect(await exposure("vpn")).toEqual({ kinds: ["tun", "tun"], ids: 0 });
  expect(await exposure("web")).toEqual({ kinds: ["veth", "veth"], ids: 1 });
  await host.command("network", "disconnect", "back", "vpn");
  await host.command("network", "disconnect", "back", "web");
  expect(await exposure("vpn")).toEqual(ONE_TAP);
});

it("replaces an interface that the container has deleted by a TAP", async () => {
  await host.docker("exec", "vpn", "ip", "link", "delete", "eth0");
  await eventually("it has an interface again", async () => (await exposure("vpn")).kinds.length > 0);
  expect(await exposure("vpn")).toEqual(ONE_TAP);
});

it.each(["--network", "--pid"])("counts a container that waits to join by %s", async (option) => {
  await host.command("create", "--name", "app", "--network", "front", IMAGE, ...SLEEP);
  await host.command("create", "--name", "sidecar", option, "container:app", ...NET_ADMIN, IMAGE, ...SLEEP);
  await host.command("start", "app");
  expect(await exposure("app")).toEqual(ONE_TAP);
  await isNamed("app");
  expect(await whyNoFastPath("app")).toMatch(/^it shares a namespace with container sidecar, which has NET_ADMIN/);
  await host.docker("remove", "sidecar", "app");
});

it("warns of a sidecar that came later, until the containers are restarted", async () => {
  await start("early", "--stop-timeout", "0");
  await host.docker("start", "late", "--network", "container:early", "--stop-timeout", "0", ...NET_ADMIN);
  await isNamed("early");
  expect(await warnings()).toEqual([expect.stringMatching(/in sandbox early has NET_ADMIN, .*: run `docker restart early`, then restart/)]);
  await host.command("restart", "early");
  await host.command("restart", "late");
  expect([await exposure("early"), await exposure("late"), await warnings()]).toEqual([ONE_TAP, ONE_TAP, []]);
  await host.docker("remove", "late", "early");
});

it("notes Docker's own veth, which a container with ports gets on networks without weft.gateway", async () => {
  await host.docker("network", "create", "-d", "weft", "plain");
  await host.docker("start", "bridged", "--network", "plain", ...NET_ADMIN);
  expect([await exposure("bridged"), await warnings()]).toEqual([ONE_TAP, []]);
  await host.docker("remove", "bridged");
  await host.docker("start", "bridged", "--network", "plain", "-p", "8080:80", ...NET_ADMIN);
  expect([(await exposure("bridged")).kinds, await whyNoFastPath("bridged")]).toEqual([["veth", "veth"], undefined]);
  expect(await warnings()).toEqual([expect.stringMatching(/Docker's veth, as it could without Weft: .* plain with -o weft\.gateway=true/)]);
  await host.docker("remove", "bridged");
  await start("bridged", ...NET_ADMIN);
  expect([await exposure("bridged"), await warnings()]).toEqual([ONE_TAP, []]);
  await host.docker("remove", "bridged");
});

it("keeps the fast path for the ordinary services of a Compose project", async () => {
  const service = (name: string, more: object) => ({ container_name: name, image: IMAGE, command: SLEEP, ...more });
  const project = {
    version: "3",
    services: {
      ...Object.fromEntries(["one", "two", "three", "guarded"].map((name) => [name, service(name, {})])),
      tunnel: service("tunnel", { cap_add: ["NET_ADMIN"] }),
      client: service("client", { network_mode: "service:tunnel" }),
      guard: service("guard", { network_mode: "service:guarded", cap_add: ["NET_ADMIN"] }),
    },
    networks: { default: { driver: "weft", driver_opts: { "weft.gateway": "true" } } },
  };
  const path = join(host.disk, "project/docker-compose.yml");
  mkdirSync(join(path, ".."));
  writeFileSync(path, JSON.stringify(project));
  await run(compose, "-f", path, "up", "-d");
  for (const name of ["one", "two", "three"]) expect(await exposure(name), name).toEqual(ONE_VETH);
  expect(await exposure("client")).toEqual(ONE_TAP);
  if (EDITION !== "newest") {
    // Compose 1 creates a sidecar after it has started the other container.
    expect(await warnings()).toEqual([expect.stringMatching(/the sandbox's veth/)]);
    for (const name of ["guarded", "guard"]) await host.command("restart", "-t", "0", name);
  }
  expect([await exposure("guard"), await warnings()]).toEqual([ONE_TAP, []]);
  await run(compose, "-f", path, "down", "-t", "0");
}, 180_000);

it("decides the same after a reboot, when Docker starts containers before its API answers", async () => {
  await host.reboot();
  await host.startWeft();
  await host.startDocker();
  await Promise.all(["vpn", "web"].map(isNamed));
  expect([await exposure("vpn"), await exposure("web")]).toEqual([ONE_TAP, ONE_VETH]);
}, 180_000);

it("gives a TAP to a container about which Docker's files say nothing, and says so", async () => {
  const volumes = `${(await run("docker", "info", "--format", "{{.DockerRootDir}}")).trim()}/volumes`;
  await run("mv", `${volumes}/metadata.db`, `${volumes}/other.db`);
  await host.killWeft();
  await host.startWeft();
  await start("unknown");
  expect(await exposure("unknown")).toEqual(ONE_TAP);
  await isNamed("unknown");
  expect(await whyNoFastPath("unknown")).toMatch(/^Weft can't tell from Docker's files whether it has NET_ADMIN \(dockerd's open files/);
});
