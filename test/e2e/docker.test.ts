// Containers of a real dockerd on networks of Weft, on one host. The slow suite has clusters, Compose, swarms and failures.
import { afterAll, beforeAll, expect, it } from "vitest";
import { HOST_ADDRESS, OUTSIDE_ADDRESS } from "../../scripts/oracle/machine.mjs";
import { eventually } from "../support/daemon.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker-hosts.ts";
import { interfacesOf } from "../support/engine-hosts.ts";

let world: DockerHosts;
let host: DockerHost;
let before: readonly string[];

/** Returns what containers and their networks could leave behind. */
const state = (): Promise<string[]> =>
  Promise.all([host.weft("network", "ls", "-q"), host.weft("sandbox", "ls", "-q"), interfacesOf(host.machine)]);

beforeAll(async () => {
  world = await dockerHosts(1);
  host = world.hosts[0]!;
  await host.startWeft();
  await host.startDocker();
  before = await state();
  await host.docker("network", "create", "-d", "weft", "--subnet", "10.82.0.0/24", "shop");
  await host.docker("network", "create", "-d", "weft", "--subnet", "10.83.0.0/24", "other");
  await host.docker("start", "web", "--network", "shop", "--ip", "10.82.0.10", "-p", "8080:80");
  await host.docker("start", "client", "--network", "shop");
  await host.docker("start", "stranger", "--network", "other");
});
afterAll(() => world?.end());

const ping = (from: string, to: string, waitS = 10) => host.try("exec", from, "ping", "-c", "1", "-W", String(waitS), to);

it("lets containers of a network reach each other by name, through Weft", async () => {
  expect(await ping("client", "web")).toMatchObject({ code: 0, stdout: expect.stringContaining("from 10.82.0.10") });
  expect(await ping("web", "client")).toMatchObject({ code: 0 });
  const names = async (): Promise<string[]> => (await host.weft("ps", "--format", "{{.Name}} {{.Engine}}")).split("\n").sort();
  await expect.poll(names).toEqual(["client docker", "stranger docker", "web docker"]);
});

it("keeps out a container of another network", async () => {
  expect(await ping("stranger", OUTSIDE_ADDRESS)).toMatchObject({ code: 0 });
  expect((await ping("stranger", "10.82.0.10", 2)).stdout).toContain("1 packets transmitted, 0 packets received");
});

it("publishes a port", async () => {
  await host.docker("exec", "web", "sh", "-c", "echo hello > /tmp/index.html");
  await host.docker("serve", "web", "httpd", "-f", "-h", "/tmp");
  const get = ["curl", "-s", "-m", "5", `http://${HOST_ADDRESS}:8080/index.html`];
  await eventually("the port answers", async () => (await host.machine.outside(get)).stdout === "hello\n");
});

it("lets Weft's own ports and outbound traffic pass Docker's firewall, after the rules of others", async () => {
  const iptables = async (...argv: string[]): Promise<string> => (await host.machine.do(["iptables", ...argv])).stdout.trim();
  const answer = async (): Promise<string> =>
    (await host.machine.outside(["curl", "-s", "-m", "2", `${HOST_ADDRESS}:8081/hostname`])).stdout;
  await host.docker("network", "create", "-d", "weft", "-o", "weft.driver=bridge", "-o", "weft.gateway=true", "own");
  await host.docker("start", "site", "--network", "own", "--hostname", "site", "-p", "8081:80");
  await host.docker("serve", "site", "httpd", "-f", "-h", "/etc");
  expect(await iptables("-S", "FORWARD")).toMatch(/^-P FORWARD DROP.*-j WEFT-FORWARD$/s);
  expect(await ping("site", OUTSIDE_ADDRESS)).toMatchObject({ code: 0 });
  await expect.poll(answer).toBe("site\n");
  await iptables("-A", "FORWARD", "-s", OUTSIDE_ADDRESS, "-j", "DROP");
  expect(await host.weft("status")).not.toContain("firewall");
  await expect.poll(() => iptables("-S", "FORWARD")).toMatch(/-j DROP\n-A FORWARD -j WEFT-FORWARD$/);
  expect(await answer()).toBe("");
  await iptables("-D", "FORWARD", "-s", OUTSIDE_ADDRESS, "-j", "DROP");
  await host.docker("remove", "site");
  await host.docker("network", "rm", "own");
});

it("leaves nothing behind when containers and networks are removed", async () => {
  for (const [at, part] of (await state()).entries()) expect(part).not.toBe(before[at]);
  await host.docker("remove", "web", "client", "stranger");
  await host.docker("network", "rm", "shop", "other");
  await host.docker("network", "rm", "docker_gwbridge"); // Docker's own way out, which it keeps
  expect(await state()).toEqual(before);
});
