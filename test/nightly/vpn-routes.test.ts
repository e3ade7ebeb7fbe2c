// A VPN client adds routes that cover sandboxes: to a part of a network's subnet or to all of it, by a gateway or by an interface. The host's traffic to
// sandboxes then goes there, until the VPN ends.
import { beforeAll, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import type { Host } from "../support/hosts.ts";
import { clusterForFile } from "../support/topologies/cluster-hosts.ts";

let host: Host;
let daemon: Daemon;
const cluster = clusterForFile(1, async ({ lab }) => {
  [host, daemon] = [cluster.hosts[0]!, cluster.daemons[0]!];
  const company = await lab.host("company");
  await lab.wire([host, "tun0", "10.8.0.6/24", "fd08::6/64"], [company, "vpn", "10.8.0.1/24", "fd08::1/64"]);
});

const warnings = async (): Promise<string[]> => JSON.parse(await daemon.must("status", "--format", "json")).Warnings;
/** The warnings that aren't of the host's world. */
const ofNetwork = async (name: string): Promise<string[]> =>
  (await warnings()).filter((text) => new RegExp(`network ${name}[ :]`).test(text));
const reaches = (address: string): Promise<boolean> => host.reaches(address, [], 1);

interface Attached {
  readonly IPAddress: string;
  readonly GlobalIPv6Address: string;
}

/** `before`: what happens before the network has its sandbox. */
async function makeNetwork(driver: string, subnets: readonly string[], before?: () => Promise<unknown>): Promise<Attached> {
  await daemon.must("network", "create", "-d", driver, ...subnets.flatMap((subnet) => ["--subnet", subnet]), "lab");
  await before?.();
  await daemon.must("sandbox", "create", "--network", "lab", "web");
  return (await daemon.json("sandbox", "inspect", "web"))[0].NetworkSettings.Networks.lab;
}

async function removeNetwork(): Promise<void> {
  await daemon.must("sandbox", "rm", "web");
  await daemon.must("network", "rm", "lab");
}

beforeAll(async () => expect(await warnings()).toEqual([]));

it.each([
  ["bridge", ["172.30.0.0/16", "fd30::/64"], ["172.31.0.0/16", "fd31::/64"]],
  ["overlay", ["10.30.0.0/24", "fd30::/64"], ["10.31.0.0/24", "fd31::/64"]],
  ["routed", ["10.30.0.0/16", "fd30::/56"], ["10.31.0.0/16", "fd31::/56"]],
])("%s: the warning names the route while it exists, and its remedy helps", async (driver, subnets, others) => {
  const { IPAddress: ipv4, GlobalIPv6Address: ipv6 } = await makeNetwork(driver, subnets);
  const half = ipv4.replace(/\d+$/, "0/25");
  const routes = [
    [ipv4, `${half} via 10.8.0.1`, `${half} via 10.8.0.1 dev tun0`],
    ...(driver === "bridge" ? [[ipv4, `${ipv4} dev tun0`, `${ipv4}/32 dev tun0`] as const] : []),
    [ipv6, `${ipv6} via fd08::1`, `${ipv6}/128 via fd08::1 dev tun0`],
  ] as const;
  for (const [address, route, shown] of routes) {
    await eventually("the host reaches the sandbox", () => reaches(address));
    await host.ip(`route add ${route}`);
    const text = await eventually("the route is named", async () => (await ofNetwork("lab"))[0]);
    expect(text).toMatch(/^this host can't reach part of network lab: .* remove the network and create it with another --subnet$/);
    expect(text).toContain(`the route ${shown} takes precedence`);
    expect(await reaches(address)).toBe(false);
    await host.ip(`route del ${route}`);
    await eventually("the warning ends", async () => (await ofNetwork("lab")).length === 0);
    expect(await reaches(address)).toBe(true);
  }
  await host.ip(`route add ${routes[0][1]}`);
  await eventually("the route is named again", async () => (await ofNetwork("lab")).length > 0);
  expect((await daemon.cli(["doctor"])).stdout).toContain(routes[0][2]);
  await removeNetwork();
  const moved = await makeNetwork(driver, others);
  expect(await ofNetwork("lab")).toEqual([]);
  for (const address of [moved.IPAddress, moved.GlobalIPv6Address]) await eventually("the remedy helps", () => reaches(address));
  await host.ip(`route del ${routes[0][1]}`);
  await removeNetwork();
});

it("a VPN client that replaces the host's route to a network leaves none when it ends: it is added again", async () => {
  const { IPAddress: ipv4, GlobalIPv6Address: ipv6 } = await makeNetwork("bridge", ["172.30.0.0/16", "fd30::/64"]);
  for (const [address, route] of [
    [ipv4, "172.30.0.0/16 via 10.8.0.1"],
    [ipv6, "fd30::/64 via fd08::1 metric 50"],
  ] as const) {
    await host.ip(`route replace ${route}`);
    const text = await eventually("the route is named", async () => (await ofNetwork("lab"))[0]);
    expect(text).toMatch(/^this host can't reach network lab: the route /);
    expect(await reaches(address)).toBe(false);
    await host.ip(`route del ${route}`);
    await eventually("the host reaches the sandbox again", () => reaches(address));
    await eventually("the warning ends", async () => (await ofNetwork("lab")).length === 0);
  }
  await removeNetwork();
});

it("a host that couldn't join an overlay because of a VPN joins it when the VPN ends", async () => {
  const { IPAddress } = await makeNetwork("overlay", ["10.30.0.0/24"], () => host.ip("route add 10.30.0.0/24 via 10.8.0.1"));
  expect(await ofNetwork("lab")).toEqual([]);
  expect(await warnings()).toEqual([
    expect.stringMatching(
      /^this host has no address on network lab, .* 10\.30\.0\.0\/24, which this host reaches through 10\.8\.0\.1; create the network again/,
    ),
  ]);
  await host.ip("route del 10.30.0.0/24 via 10.8.0.1");
  await eventually("the host reaches the sandbox", () => reaches(IPAddress));
  expect(await warnings()).toEqual([]);
  await removeNetwork();
});
