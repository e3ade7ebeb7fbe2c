// What moby's own network tests expect of the bridge, and Compose's don't reach. Docker's bridge is the control.
// @needs partner:docker:newest
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { BUSYBOX } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { HOST_ADDRESS, HOST_ADDRESS6, OUTSIDE_ADDRESS6 } from "../support/oracle/machine.ts";
import { unpackPartner } from "../support/packages/partners.ts";

vi.setConfig({ testTimeout: 200_000, hookTimeout: 300_000 });

const NEWEST = await unpackPartner("docker", "newest");
const SOON = { timeout: 30_000, interval: 200 };
const IFNAME = "com.docker.network.endpoint.ifname";
const ROUTED_MODE = "com.docker.network.bridge.gateway_mode_ipv4=routed";
const LINK_LOCAL = "[fe80::1%25eth0]";

let world: DockerHosts;
let host: DockerHost;

beforeAll(async () => {
  world = await dockerHosts(1, [], NEWEST);
  host = world.hosts[0]!;
  await Promise.all([host.startWeft(), host.startDocker()]);
  await host.machine.do(["ip", "address", "add", "fe80::1/64", "dev", "uplink", "nodad"]);
  await host.machine.outside(["ip", "route", "replace", "10.86.0.0/16", "via", HOST_ADDRESS]);
});
afterAll(() => world?.end());

const serve = (name: string, ...flags: string[]): Promise<string> =>
  host.command("run", "-d", "--name", name, "-h", name, ...flags, BUSYBOX, "/bin/busybox", "httpd", "-f", "-h", "/etc");

const visit = async (from: "do" | "outside", place: string): Promise<string> =>
  (await host.machine[from](["curl", "-s", "-m", "3", "--noproxy", "*", `http://${place}/hostname`])).stdout.trim();

describe.each([
  ["bridge", 1],
  ["weft", 2],
])("with the driver %s", (driver, n) => {
  const plain = `${driver}-plain`;
  const third = `${driver}-third`;
  const spare = `${driver}-spare`;
  const create = (...words: string[]): Promise<string> => host.command("network", "create", "-d", driver, ...words);

  beforeAll(async () => {
    await create("--subnet", `10.86.${n}.0/24`, "--ipv6", "--subnet", `fd00:86:${n}::/64`, plain);
    await create("--subnet", `10.86.1${n}.0/24`, third);
    await create("--subnet", `10.86.2${n}.0/24`, spare);
  });

  it("the host's interface has Docker's network id", async () => {
    const id = await host.command("network", "ls", "-q", "-f", `name=${plain}`);
    const { stdout } = await host.machine.do(["ip", "-br", "address", "show", `br-${id.trim()}`]);
    expect(stdout).toContain(`10.86.${n}.1/24`);
  });

  it("a published port answers at the host's link-local address", async () => {
    const name = `${driver}-web`;
    await serve(name, "--network", plain, "-p", `800${n}:80`);
    await expect.poll(() => visit("outside", `${LINK_LOCAL}:800${n}`), SOON).toBe(name);
    await expect.poll(() => visit("do", `[fe80::1%25uplink]:800${n}`), SOON).toBe(name);
  });

  it("an interface name that is taken is refused, and later interfaces get a free one", async () => {
    const name = `${driver}-named`;
    const connect = (network: string, chosen: string): Promise<string> =>
      host.command("network", "connect", "--driver-opt", `${IFNAME}=${chosen}`, network, name);
    const interfaces = (): Promise<string> => host.command("exec", name, "/bin/busybox", "ip", "-o", "-4", "address");
    await serve(name, "--network", plain);
    await expect(connect(spare, "eth0")).rejects.toThrow(driver === "weft" ? /the name eth0, because another interface/ : /file exists/);
    await connect(spare, "eth5");
    await host.command("network", "connect", third, name);
    await expect.poll(interfaces, SOON).toMatch(new RegExp(`eth5 +inet 10\\.86\\.2${n}\\.`));
    await expect.poll(interfaces, SOON).toMatch(new RegExp(`eth[1-4] +inet 10\\.86\\.1${n}\\.`));
  });
});

// Docker's bridge only does this from version 29 on, so there is no control.
it("ports are open on a routed network that lacks the default route", async () => {
  await host.command("network", "create", "-d", "weft", "--subnet", "10.86.4.0/24", "first");
  await host.command("network", "create", "-d", "weft", "--subnet", "10.86.5.0/24", "-o", ROUTED_MODE, "second");
  const networks = ["--network", "name=first,ip=10.86.4.9,gw-priority=1", "--network", "name=second,ip=10.86.5.9"];
  await serve("both", ...networks, "-p", "9002:80");
  await expect.poll(() => visit("outside", "10.86.5.9"), SOON).toBe("both");
  await expect.poll(() => visit("outside", `${HOST_ADDRESS}:9002`), SOON).toBe("both");
  expect(await visit("outside", "10.86.4.9")).toBe("");
});

it("docker-proxy leads no link-local client past an allowlist", async () => {
  await host.command("network", "create", "-d", "weft", "--subnet", "10.86.3.0/24", "--ipv6", "--subnet", "fd00:86:3::/64", "lists");
  await serve("guarded", "--network", "lists", "-p", "8003:80", "--label", `weft.ingress=${OUTSIDE_ADDRESS6}`);
  await expect.poll(() => visit("outside", `[${HOST_ADDRESS6}]:8003`), SOON).toBe("guarded");
  await expect.poll(() => visit("do", "[fe80::1%25uplink]:8003"), SOON).toBe("guarded");
  expect(await visit("outside", `${LINK_LOCAL}:8003`)).toBe("");
});
