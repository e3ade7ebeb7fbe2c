// Two hosts with a real firewalld beside Docker form a cluster by following the messages. Their link isn't in the default zone.

import { resolve } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { expectRemedy, fromStatus } from "../support/diagnostics.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { startFirewalld, startStrictFirewalld } from "../support/firewalls/firewalld.ts";
import { shell } from "../support/firewalls/firewalls.ts";

const opening = (port: string): string => `firewall-cmd --permanent --zone=internal --add-port=${port}`;
const COMMAND = [...["7946/tcp", "7946/udp", "4500/udp"].map(opening), "firewall-cmd --reload"].join(" && ");

const attempt = (host: DockerHost, ...argv: string[]) => host.machine.do([resolve("bin/weft"), ...argv]);
const statusOf = async (host: DockerHost) => fromStatus((await attempt(host, "status", "--format", "json")).stdout);

let world: DockerHosts;
let a: DockerHost;
let b: DockerHost;
let join: string[];

beforeAll(async () => {
  world = await dockerHosts(2);
  [a, b] = world.hosts as [DockerHost, DockerHost];
  // The chains of the newest version have another layout.
  await Promise.all([startFirewalld(a), startStrictFirewalld(b)]);
  for (const host of [a, b]) await shell(host, "firewall-cmd --permanent --zone=internal --add-interface=peer; firewall-cmd --reload");
  await Promise.all([a, b].flatMap((host) => [host.startWeft(), host.startDocker()]));
}, 300_000);
afterAll(() => world?.end());

it("prints the command at init, in doctor and in the status", async () => {
  expect(await shell(a, "firewall-cmd --get-zone-of-interface=docker0")).toContain("docker");
  const init = await attempt(a, "cluster", "init", "--advertise-address", "fd80::1");
  expect(init.stderr).toContain(`run \`${COMMAND}\``);
  expect((await attempt(a, "doctor")).stdout).toContain(COMMAND);
  const read = () => statusOf(a);
  await expectRemedy("firewall-blocks-cluster", read, ({ steps }) => shell(a, steps[0]!.text));
  join = /weft (cluster join .*)/.exec(init.stdout)![1]!.replaceAll("'", "").split(" ");
}, 120_000);

it("prints it at a join over IPv6, which then has nothing to report", async () => {
  const { stderr } = await attempt(b, ...join, "--advertise-address", "fd80::2");
  expect(stderr).toContain(`run \`${COMMAND}\``);
  await shell(b, COMMAND);
  await b.weft("cluster", "leave");
  expect(await attempt(b, ...join, "--advertise-address", "fd80::2")).toMatchObject({ code: 0, stderr: "" });
}, 120_000);

it("opens the port for VXLAN once an unencrypted network needs it", async () => {
  await a.weft("network", "create", "-d", "overlay", "--opt", "encrypted=false", "plain");
  await a.weft("sandbox", "create", "--network", "plain", "on-a");
  await expect.poll(() => b.weft("network", "ls"), { timeout: 30_000 }).toContain("plain");
  await b.weft("sandbox", "create", "--network", "plain", "on-b");
  for (const host of [a, b]) {
    const read = () => statusOf(host);
    await expectRemedy("firewall-blocks-cluster", read, ({ steps }) => shell(host, steps[0]!.text));
  }
  const ping = async () => (await attempt(a, "exec", "on-a", "ping", "-c", "1", "-W", "1", "on-b")).code;
  await expect.poll(ping, { timeout: 30_000 }).toBe(0);
}, 180_000);
