// Routed networks on four hosts: three on one link, and one behind a router.

import { afterAll, beforeAll, expect, it } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { warningsOn } from "../support/status.ts";
import { type ClusterHosts, clusterHosts, join } from "../support/topologies/cluster-hosts.ts";
import { RoutedBoxes, SUBNETS, watchRoutes } from "../support/topologies/routed-boxes.ts";
import { servers, transfer } from "../support/traffic/traffic.ts";

const lab = new Lab();
let cluster: ClusterHosts;
let pods: RoutedBoxes;
const DISTANT = 3;

/** Adds a host that the others reach by a router. */
async function distantHost(): Promise<Daemon> {
  const [router, host] = [await lab.host("router"), await lab.host("d")];
  await lab.wire([router, "near0", "10.79.0.254/24", "fd79::fe/64"], [cluster.link, "port9"], 1500);
  await cluster.link.ip("link set port9 master br0");
  await lab.wire([host, "up0", "10.80.0.1/24", "fd80::1/64"], [router, "far0", "10.80.0.254/24", "fd80::fe/64"], 1500);
  await router.must(["sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward; echo 1 > /proc/sys/net/ipv6/conf/all/forwarding"]);
  await host.ip("route add default via 10.80.0.254\nroute add ::/0 via fd80::fe");
  for (const near of cluster.hosts) await near.ip("route add 10.80.0.0/24 via 10.79.0.254\nroute add fd80::/64 via fd79::fe");
  return await Daemon.start(lab, host, { nodeName: "d" });
}

beforeAll(async () => {
  cluster = await clusterHosts(lab, DISTANT);
  const all = { ...cluster, daemons: [...cluster.daemons, await distantHost()] };
  await join(all);
  pods = await RoutedBoxes.create(all.daemons);
});
afterAll(() => lab.dispose());

const PAIRS = [0, 1, 2, 3].flatMap((from) => [0, 1, 2, 3].flatMap((to) => (from === to ? [] : [[from, to] as const])));
const isNear = ([from, to]: readonly [number, number]): boolean => from !== DISTANT && to !== DISTANT;

it("all sandboxes reach each other, directly on the link, and otherwise by VXLAN", async () => {
  await Promise.all(PAIRS.map(([from, to]) => pods.reaches(from, to)));
  const expected = PAIRS.map((pair) => (isNear(pair) ? "up0 up0" : "rt rt"));
  expect(expected.filter((route) => route === "rt rt")).toHaveLength(6);
  const routes = (): Promise<string[]> => Promise.all(PAIRS.map(([from, to]) => pods.routes(from, to)));
  await eventually("the routes are as expected", async () => (await routes()).join() === expected.join());
  await Promise.all(PAIRS.map(([from, to]) => pods.reaches(from, to)));
  for (const daemon of pods.daemons) expect(await warningsOn(daemon)).toEqual([]);
});

it("carry much in both directions, with whole packets on the link, and shorter ones by VXLAN", async () => {
  for (const box of pods.boxes) await servers(lab, box);
  for (const [from, to] of [
    [0, 1],
    [1, 0],
    [0, DISTANT],
    [DISTANT, 0],
  ] as const) {
    for (const address of pods.addresses[to]!) expect(await transfer(pods.boxes[from]!, address, 8)).toBeGreaterThan(0);
  }
  const whole = async (to: number): Promise<string> =>
    (await pods.boxes[0]!.execute(["ping", "-n", "-c", "3", "-i", "0.2", "-M", "do", "-s", "1472", pods.addresses[to]![0]!])).stdout;
  expect(await whole(1)).toContain(" 0% packet loss");
  expect(await whole(DISTANT)).toMatch(/mtu = 14[35]0/);
});

it("keep their routes while daemons are killed and replaced, and get those back that another program removes", async () => {
  const [daemon] = pods.daemons;
  const changes = await watchRoutes(lab, daemon!.host);
  await daemon!.killWeft();
  await daemon!.start();
  await daemon!.replace();
  expect(await changes()).toEqual([]);
  const range = pods.addresses[1]![0]!.replace(/\d+$/, "0/24");
  await daemon!.host.ip(`route del ${range} proto 87`);
  await eventually("the route is back", async () => (await changes()).length > 1);
  expect((await changes()).slice(0, 2)).toEqual([expect.stringMatching(`^Deleted ${range} `), expect.stringMatching(`^${range} `)]);
  await eventually("the route is direct", async () => (await pods.routes(0, 1)) === "up0 up0");
  for (const to of [1, DISTANT]) await pods.reaches(0, to);
});

it("use VXLAN where another firewall stops the direct route, although pings to the host pass", async () => {
  const [, b] = pods.daemons;
  const rules = `table inet fw { chain f { type filter hook forward priority 0; iifname "up0" oifname "br-*" ct state new drop; }; }`;
  await b!.host.must(["nft", "-f", "-"], { input: rules });
  const command = async (): Promise<string | undefined> => /another firewall blocks.*`(.*)`/.exec(await b!.must("status"))?.[1];
  await eventually("the firewall is named", async () => (await command()) !== undefined);
  await eventually("the route is VXLAN", async () => (await pods.routes(0, 1)) === "rt rt");
  await pods.reaches(0, 1);
  await b!.host.must(["sh", "-ec", (await command())!]);
  await eventually("the warning is gone", async () => (await command()) === undefined);
  await b!.host.must(["nft", "delete table inet fw"]);
});

it("refuse packets to ranges that nobody has, and leave no route behind", async () => {
  const [a] = pods.daemons;
  const routes = async ({ host }: Daemon): Promise<string> =>
    await host.must(["sh", "-c", "ip route show proto 87; ip -6 route show proto 87"]);
  for (const address of ["10.244.200.1", "fd44:0:0:99::1"])
    expect((await pods.daemons[DISTANT]!.host.execute(["ip", "route", "get", address])).stderr).toMatch(/unreachable|No route/i);
  for (const [n, daemon] of pods.daemons.entries()) await daemon.must("sandbox", "rm", `box${n}`);
  await eventually("the network is unused", async () => (await a!.cli(["network", "rm", "pods"])).code === 0);
  expect(await routes(a!)).toBe("");
  // Nothing is in the way of another one.
  await a!.must("network", "create", "--subnet", SUBNETS[0], "bridge-of-a");
  for (const daemon of pods.daemons) await eventually("the routes are gone", async () => (await routes(daemon)) === "");
});
