// A container's first packet is judged by its name, with the real Docker. The clients report how many SYNs they have repeated, so a
// connection that only works at the second attempt counts as a failure.
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import { BUSYBOX, ComposeProject } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { DockerPaths, HOST, OUTSIDE, OUTSIDE_ADDRESS } from "../support/docker/docker-paths.ts";

let world: DockerHosts;
let host: DockerHost;
let paths: DockerPaths;

const DB = "10.81.0.200";
/** Prints the address that the server sees, or the error, and how many SYNs the container has repeated. */
const call = (address: string): string =>
  `busybox nc -w 20 ${address} 80 2>&1; echo; busybox awk '/^TcpExt/ { if (at) print "repeated " $at; for (n = 1; n <= NF; n++) if ($n == "TCPSynRetrans") at = n }' /proc/net/netstat`;
const AT_ONCE = /^10\.8\d\.0\.\d+\nrepeated 0$/;
const job = (address: string, ...options: string[]): Promise<string> =>
  host.command("run", "--rm", ...options, BUSYBOX, "/bin/sh", "-c", call(address));

beforeAll(async () => {
  world = await dockerHosts(1);
  [host] = world.hosts as [DockerHost];
  paths = new DockerPaths(host);
  await host.startWeft();
  await host.startDocker();
  await host.weft("network", "create", "--subnet", "10.81.0.0/24", "--docker", "shop");
  // It outlasts Docker.
  const server =
    "import socket\ns = socket.create_server(('', 80))\nwhile True:\n c, (a, _) = s.accept(); c.sendall(a.encode()); c.close()";
  await host.weft("run", "-d", "--name", "db", "--network", "shop", "--ip", DB, "--", "python3", "-c", server);
  await eventually("db listens", async () => (await paths.call(HOST, DB)).startsWith("10."));
  await eventually("Docker has the network", async () => (await host.command("network", "ls")).includes("shop"));
  for (const client of ["web", "app=web", "front"])
    await host.weft("policy", "allow", "-y", "--network", "shop", "--from", client, "--to", "db:80");
}, 180_000);
afterAll(() => world?.end());

it("admits a job by its name, an alias or a label, and refuses a stranger at once", async () => {
  for (const options of [
    ["--name", "web"],
    ["--network-alias", "web"],
    ["--label", "app=web"],
  ])
    expect(await job(DB, "--network", "shop", ...options), options.join(" ")).toMatch(AT_ONCE);
  expect(await job(DB, "--network", "shop")).toMatch(/No route to host.*repeated 0$/s);
}, 180_000);

it("lets a job wait until it is a member of the service that is admitted", async () => {
  await host.weft("service", "create", "--network", "shop", "front");
  expect(await job(DB, "--network", "shop", "--label", "weft.service=front")).toMatch(/^10\.81\.0\.\d+\n/);
}, 180_000);

it("admits `compose run`", async () => {
  const service = `{ image: "${BUSYBOX}", labels: { app: web }, command: [/bin/sh, -c, ${JSON.stringify(call(DB).replaceAll("$", "$$$$"))}] }`;
  const project = new ComposeProject(
    host,
    "jobs",
    `services:\n  migrate: ${service}\nnetworks:\n  default: { external: true, name: shop }\n`,
  );
  expect(await project.run("run", "--rm", "-T", "migrate")).toMatch(AT_ONCE);
}, 180_000);

it("admits a container like those of Compose's pre_start hooks by the labels of its service", async () => {
  const labels = (...pairs: string[]): string[] =>
    ["project=jobs", "service=app", ...pairs].flatMap((pair) => ["--label", `com.docker.compose.${pair}`]);
  const service = await host.command("create", "--label", "app=web", ...labels("config-hash=1"), BUSYBOX, "/bin/busybox");
  expect(await job(DB, "--network", "shop", "--volumes-from", service, ...labels("hook=pre_start"))).toMatch(AT_ONCE);
}, 180_000);

it("opens the extra hosts of an allowlist", async () => {
  await Promise.all([paths.serve(HOST), paths.serve(OUTSIDE)]);
  await host.command(
    "network",
    "create",
    "-d",
    "weft",
    "--subnet",
    "10.82.0.0/24",
    "-o",
    "weft.egress=nas.test,host.docker.internal",
    "cell",
  );
  expect(await job("nas.test", "--network", "cell", "--add-host", `nas.test:${OUTSIDE_ADDRESS}`)).toMatch(/^[\d.]+\nrepeated 0$/);
  expect(await job("host.docker.internal", "--network", "cell", "--add-host", "host.docker.internal:host-gateway")).toMatch(AT_ONCE);
}, 180_000);

it("admits a container that dockerd starts before its API answers", async () => {
  const result = join(host.disk, "result");
  const options = ["--restart", "always", "--stop-timeout", "0", "--network", "shop", "--label", "app=web", "-v", `${host.disk}:/out`];
  await host.command(
    "run",
    "-d",
    ...options,
    BUSYBOX,
    "/bin/sh",
    "-c",
    `(${call(DB)}) > /out/new; busybox mv /out/new /out/result; busybox sleep 1000`,
  );
  const read = (): string => readFileSync(result, "utf8").trim();
  await expect.poll(read, { timeout: 30_000 }).toMatch(AT_ONCE);
  await host.stopDocker();
  rmSync(result);
  await host.startDocker();
  await expect.poll(read, { timeout: 30_000 }).toMatch(AT_ONCE);
}, 180_000);
