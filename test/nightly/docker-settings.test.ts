// A real dockerd that has settings of its own, and a docker_gwbridge that its user has created.
// @needs partner:docker:newest

import { afterAll, beforeAll, expect, it } from "vitest";
import { expectRemedy, fromStatus, type Shown } from "../support/diagnostics.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { HOST_ADDRESS, OUTSIDE_ADDRESS } from "../support/oracle/machine.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { diagnosed } from "../support/status.ts";

/** Debian 12's has no default-network-opts. */
const DOCKER = await unpackPartner("docker", "newest");
const BINDING = "com.docker.network.bridge.host_binding_ipv4";
const PATIENT = { timeout: 20_000 };
/** With the setting egress=false, Weft can't be the gateway of an overlay, so its containers use docker_gwbridge. */
const SHARED = ["-d", "weft", "-o", "weft.driver=overlay", "-o", "weft.gateway=false"];

let world: DockerHosts;
let host: DockerHost;

beforeAll(async () => {
  world = await dockerHosts(1, [], DOCKER);
  host = world.hosts[0]!;
  await host.startWeft("--underlay-address", HOST_ADDRESS, "--set", "egress=false");
  await host.startDocker("--default-network-opt", `bridge=${BINDING}=127.0.0.1`, "--host-gateway-ip", OUTSIDE_ADDRESS);
}, 120_000);
afterAll(() => world?.end());

const status = (): Promise<string> => host.weft("status");
const diagnostics = async (): Promise<Shown[]> => fromStatus(await host.weft("status", "--format", "json"));
const pings = async (from: string, to: string): Promise<boolean> =>
  (await host.try("exec", from, "ping", "-c", "1", "-W", "1", to)).code === 0;

/** Starts a web server with a published port, and reports whether another machine reaches that. */
async function isPublic(name: string, network: string): Promise<boolean> {
  const get = (address: string): string[] => ["curl", "-s", "-m", "2", `${address}:8080/hostname`];
  await host.docker("start", name, "--network", network, "--hostname", name, "-p", "8080:80");
  await host.docker("serve", name, "httpd", "-f", "-h", "/etc");
  await expect.poll(async () => (await host.machine.do(get("127.0.0.1"))).stdout, PATIENT).toBe(`${name}\n`);
  return (await host.machine.outside(get(HOST_ADDRESS))).stdout !== "";
}

/** Runs the commands that `weft status` advises, after removing these containers. */
async function followAdvice(...containers: string[]): Promise<void> {
  const advice = await status();
  if (containers.length > 0) await host.docker("remove", ...containers);
  for (const [, command = ""] of advice.matchAll(/`docker (network [^`]+)`/g)) await host.command(...command.split(" "));
}

it("keeps published ports on Docker's default address, and Docker lists them, also after a prune", async () => {
  await host.docker("network", "create", "-d", "weft", "-o", "weft.driver=bridge", "shop");
  for (let round = 0; round < 2; round++) {
    expect(await isPublic("db", "shop")).toBe(false);
    expect(await host.command("port", "db")).toBe("80/tcp -> 127.0.0.1:8080");
    await host.docker("remove", "db");
    await host.command("network", "rm", "docker_gwbridge");
  }
});

it("keeps them there if docker_gwbridge has another address", async () => {
  await host.command("network", "create", "-o", `${BINDING}=0.0.0.0`, "docker_gwbridge");
  expect(await isPublic("db", "shop")).toBe(false);
  await host.docker("remove", "db");
});

it("lets an allowlist open Docker's own address for host-gateway", async () => {
  await host.docker("network", "create", "-d", "weft", "-o", "weft.egress=pc.internal", "agents");
  await host.docker("start", "agent", "--network", "agents", "--add-host", "pc.internal:host-gateway");
  await expect.poll(() => pings("agent", OUTSIDE_ADDRESS), PATIENT).toBe(true);
  await host.docker("remove", "agent");
});

it("warns if docker_gwbridge publishes on all addresses, with a remedy", async () => {
  await host.docker("network", "create", ...SHARED, "bank");
  expect(await isPublic("vault", "bank")).toBe(true);
  await expect.poll(status, PATIENT).toContain("publish theirs on all addresses");
  expect(await status()).toMatch(/container vault sends its traffic through Docker's bridge docker_gwbridge, .* egress=false/);
  await followAdvice("vault");
  expect(await isPublic("vault", "bank")).toBe(false);
  await expect.poll(() => diagnosed(host, "gwbridge-open"), PATIENT).toEqual([]);
  await host.docker("remove", "vault");
});

it("warns if docker_gwbridge connects all networks, with a remedy", async () => {
  const areConnected = async (): Promise<boolean> => {
    await host.docker("start", "vault", "--network", "bank");
    await host.docker("start", "reader", "--network", "blog");
    const [, address] = /src (\S+)/.exec(await host.docker("exec", "vault", "ip", "route", "get", OUTSIDE_ADDRESS))!;
    return await pings("reader", address!);
  };
  await host.docker("network", "create", ...SHARED, "blog");
  await host.command("network", "rm", "docker_gwbridge");
  await host.command("network", "create", "docker_gwbridge");
  expect(await areConnected()).toBe(true);
  await expect.poll(status, PATIENT).toContain("lacks com.docker.network.bridge.enable_icc=false");
  await expectRemedy("gwbridge-open", diagnostics, async () => {
    await followAdvice("vault", "reader");
    expect(await areConnected()).toBe(false);
  });
  await expect.poll(status, PATIENT).not.toContain("enable_icc");
  await host.docker("remove", "vault", "reader");
});

it("warns if docker_gwbridge hides part of a route, with a remedy", async () => {
  const subnet = await host.command("network", "inspect", "--format", "{{(index .IPAM.Config 0).Subnet}}", "docker_gwbridge");
  const way = async (): Promise<string> => (await host.machine.do(["ip", "route", "get", subnet.replace(/0\/\d+\s*$/, "9")])).stdout;
  await host.machine.do(["ip", "route", "add", "172.16.0.0/12", "via", OUTSIDE_ADDRESS]);
  await host.docker("network", "create", ...SHARED, "--subnet", "10.99.3.0/24", "office");
  await expect.poll(status, PATIENT).toContain("for docker_gwbridge, so this host can't reach that part of the route 172.16.0.0/12");
  expect(await way()).not.toContain(OUTSIDE_ADDRESS);
  await expectRemedy("gwbridge-subnet", diagnostics, () => followAdvice());
  expect(await way()).toContain(OUTSIDE_ADDRESS);
  await expect.poll(() => diagnosed(host, "gwbridge-subnet"), PATIENT).toEqual([]);
});

it("takes a container off docker_gwbridge at its restart, once Weft can be its gateway", async () => {
  await host.machine.do(["ip", "route", "delete", "172.16.0.0/12"]);
  await host.docker("start", "vault", "--network", "bank");
  await expectRemedy("container-gateway", diagnostics, async ({ steps }) => {
    await host.killWeft();
    await host.startWeft("--underlay-address", HOST_ADDRESS);
    await host.command(...steps.at(-1)!.text.split(" ").slice(1));
    await expect.poll(() => host.weft("ps"), PATIENT).toContain("vault");
  });
}, 120_000);
