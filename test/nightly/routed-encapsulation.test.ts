// How packets of routed networks travel between hosts: directly where plain ones arrive, and otherwise inside VXLAN. The kernels of the first two
// hosts drop what comes by another interface than the answer would take, which a direct route would be at first.
import { afterAll, beforeAll, expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { type ClusterHosts, clusterHosts, join } from "../support/topologies/cluster-hosts.ts";
import { RoutedBoxes } from "../support/topologies/routed-boxes.ts";
import { fieldsOf, LinkCapture } from "../support/traffic/link-capture.ts";

const lab = new Lab();
let cluster: ClusterHosts;
let pods: RoutedBoxes;

const setSourceCheck = (host: Host, value: 0 | 1): Promise<string> =>
  host.must(["sh", "-c", `for name in all up0; do echo ${value} > /proc/sys/net/ipv4/conf/$name/rp_filter; done`]);

beforeAll(async () => {
  cluster = await clusterHosts(lab, 3);
  for (const host of cluster.hosts.slice(0, 2)) await setSourceCheck(host, 1);
  await join(cluster);
  pods = await RoutedBoxes.create(cluster.daemons);
});
afterAll(() => lab.dispose());

const PINGS_PER_S = 20;
/** For how many seconds a sandbox gets no answer from another one, while something happens. */
async function silence(from: number, to: number, during: () => Promise<unknown>, seconds: number): Promise<number> {
  const pings = pods.boxes[from]!.pings(pods.addresses[to]![0]!, seconds * PINGS_PER_S, 1 / PINGS_PER_S);
  await during();
  const { sent, received } = await pings;
  return (sent - received) / PINGS_PER_S;
}

it("is direct once plain packets are answered, and stays in VXLAN where a host drops them, without a pause", async () => {
  for (const from of [0, 1, 2]) for (const to of [0, 1, 2]) if (from !== to) await pods.reaches(from, to);
  const goDirect = (): Promise<unknown> => eventually("the route is direct", async () => (await pods.routes(0, 2)) === "up0 up0");
  expect(await Promise.all([silence(0, 1, goDirect, 4), silence(0, 2, goDirect, 4), silence(2, 0, goDirect, 4)])).toEqual([0, 0, 0]);
  expect(await pods.routes(0, 1)).toBe("rt up0");
  const rows: Record<string, string>[] = await cluster.daemons[0]!.json("route", "ls");
  const shown = rows.map(({ Subnet, Way, Detail }) => `${Subnet!.includes(":") ? 6 : 4} ${Way} ${Detail}`.trim());
  expect(shown.sort()).toEqual([
    "4 direct",
    "4 here",
    expect.stringMatching(/^4 overlay b doesn't answer unencapsulated packets: .* up0 .*, or does b have rp_filter=1\?$/),
    ...["6 direct", "6 direct", "6 here"],
  ]);
  const { Warnings, Notes } = await cluster.daemons[0]!.json("status");
  expect([Warnings, Notes]).toEqual([
    [],
    [expect.stringMatching(/^network pods uses VXLAN to b, because unencapsulated packets get no reply: /)],
  ]);
});

it("shows each sandbox's own address, and other networks reach nothing by it", async () => {
  const [a, , c] = cluster.daemons;
  await a!.must("network", "create", "--ipv6", "bystanders");
  await a!.must("sandbox", "create", "--network", "bystanders", "bystander");
  const bystander = await a!.enter("bystander");
  const capture = await LinkCapture.start(lab, cluster.link, "br0", "icmp or icmp6");
  const refused = async (address: string): Promise<void> => {
    expect(await pods.boxes[0]!.reaches(address)).toBe(true);
    expect(await cluster.hosts[0]!.reaches(address)).toBe(true);
    // Under its own address, and under that of a neighbour which may pass.
    for (const source of ["", pods.addresses[0]!.find((one) => one.includes(":") === address.includes(":"))!]) {
      if (source !== "") await bystander.ip(`address add ${source}/${source.includes(":") ? 128 : 32} dev lo`);
      const argv = ["ping", "-n", "-c", "2", "-i", "0.1", "-w", "1", ...(source === "" ? [] : ["-s", "999", "-I", source]), address];
      expect([source, address, (await bystander.execute(argv)).code]).toEqual([source, address, 1]);
    }
  };
  await Promise.all(pods.addresses[2]!.map(refused));
  // A container of another engine, on a host that forwards for everybody, takes the address of a sandbox there.
  const container = await lab.host("container");
  const own = pods.addresses[2]!.map((address) => `${address}/${address.includes(":") ? 128 : 32}`);
  await lab.wire([cluster.hosts[2]!, "engine0", "172.30.0.1/24", "fd30::1/64"], [container, "eth0", "172.30.0.2/24", "fd30::2/64", ...own]);
  await container.ip("route add default via 172.30.0.1\nroute add ::/0 via fd30::1");
  await cluster.hosts[2]!.must(["sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward; echo 1 > /proc/sys/net/ipv6/conf/all/forwarding"]);
  for (const [n, address] of pods.addresses[0]!.entries())
    await container.execute(["ping", "-n", "-c", "1", "-W", "0.2", "-s", "999", "-I", pods.addresses[2]![n]!, address]);
  const file = await capture.stop();
  expect(await fieldsOf(file, "frame.len > 999", ["ip.src", "ipv6.src"])).toEqual([]);
  for (const [n, own] of pods.addresses[0]!.entries()) {
    const field = n === 0 ? "ip.src" : "ipv6.src";
    const found = await fieldsOf(file, `${field} == ${own} and (icmp.type == 8 or icmpv6.type == 128)`, [field]);
    expect(found.length).toBeGreaterThanOrEqual(3);
  }
  for (const daemon of [a!, c!]) await daemon.law();
});

it("carries programs of a host that are bound to the uplink's address, directly and by VXLAN", async () => {
  const [host] = cluster.hosts;
  for (const to of [1, 2]) {
    for (const address of pods.addresses[to]!) {
      const uplink = address.includes(":") ? "fd79::1" : "10.79.0.1";
      expect([to, address, await host!.reaches(address, ["-I", uplink])]).toEqual([to, address, true]);
    }
  }
});

it("carries an internal network directly too", async () => {
  const [a, , c] = cluster.daemons;
  await a!.must("network", "create", "-d", "routed", "--internal", "--subnet", "10.248.0.0/16", "closed");
  await eventually("the network is there", async () => (await c!.must("network", "ls")).includes("closed"));
  for (const daemon of [a!, c!]) await daemon.must("sandbox", "create", "--network", "closed", "closed");
  const { IPAddress } = (await c!.json("sandbox", "inspect", "closed"))[0].NetworkSettings.Networks.closed;
  await eventually("the route is direct", async () => (await a!.host.must(["ip", "route", "get", IPAddress])).includes(" dev up0 "));
  expect(await (await a!.enter("closed")).reaches(IPAddress)).toBe(true);
});

it("is in VXLAN while the other host's link is narrower, so that senders are told which packets fit", async () => {
  const host = cluster.hosts[2]!;
  const [{ mtu }] = JSON.parse(await host.must(["ip", "-json", "link", "show", "up0"]));
  await host.ip(`link set up0 mtu ${mtu - 100}`);
  let size = mtu;
  await eventually("a packet of the size that the sender is told passes", async () => {
    const argv = ["ping", "-n", "-c", "2", "-i", "0.2", "-W", "1", "-M", "do", "-s", String(size - 28), pods.addresses[2]![0]!];
    const { stdout, stderr } = await pods.boxes[0]!.execute(argv);
    size = Number(/mtu ?[=:] ?(\d+)/i.exec(stdout + stderr)?.[1] ?? size);
    return size < mtu - 100 && stdout.includes("2 received");
  });
  expect(JSON.stringify(await cluster.daemons[0]!.json("route", "ls"))).toContain("the link of c has a smaller MTU");
  await host.ip(`link set up0 mtu ${mtu}`);
  for (const [from, to] of [
    [0, 2],
    [2, 0],
  ] as const)
    await eventually("the route is direct again", async () => (await pods.routes(from, to)) === "up0 up0");
});

it("is back in VXLAN within three seconds when another firewall begins to drop what is forwarded", async () => {
  const [host] = cluster.hosts;
  expect(await pods.routes(2, 0)).toBe("up0 up0");
  const rules = `table inet fw { chain f { type filter hook forward priority 0; iifname "up0" oifname "br-*" drop; }; }`;
  const lost = await silence(2, 0, () => host!.must(["nft", "-f", "-"], { input: rules }), 5);
  expect(lost).toBeGreaterThan(0);
  expect(lost).toBeLessThan(3);
  expect(await pods.routes(2, 0)).toBe("rt rt");
  await host!.must(["nft", "delete", "table", "inet", "fw"]);
});

it("is back in VXLAN within three seconds when the link begins to drop foreign addresses", async () => {
  const rules = `table bridge cloud { chain pass { type filter hook forward priority 0;
    ip saddr 10.244.0.0/16 drop
    ip6 saddr fd44::/48 drop; }
  }`;
  const drop = (): Promise<string> => cluster.link.must(["nft", "-f", "-"], { input: rules });
  const lost = await silence(0, 2, drop, 5);
  expect(lost).toBeGreaterThan(0);
  expect(lost).toBeLessThan(3);
  await eventually("IPv6 is back too", async () => (await pods.routes(0, 2)) === "rt rt");
  expect(await pods.boxes[0]!.reaches(pods.addresses[2]![1]!)).toBe(true);
});
