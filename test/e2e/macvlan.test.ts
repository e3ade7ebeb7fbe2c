// The macvlan driver on a host whose parent is a trunk: sandboxes on VLAN 100, on VLAN 200 and without a tag, with plain kernel peers at
// the other end. vlan-peer.py adds and removes the peers' tags, and tshark checks the tags on the parent.
//
//   sandboxes ── engine ── packet socket on eth0 ── veth ── trunk0: vlan-peer.py ── v0, v100, v200: the peers' interfaces
import { fileURLToPath } from "node:url";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { expectRemedy, fromStatus } from "../support/diagnostics.ts";
import { type Background, type Host, Lab } from "../support/hosts.ts";
import { expertWarnings, fieldsOf, LinkCapture } from "../support/traffic/link-capture.ts";
import { datagramSizes, servers, transfer } from "../support/traffic/traffic.ts";
import { furnish } from "../support/worlds/choice.ts";

const VLAN_PEER = fileURLToPath(new URL("../support/topologies/vlan-peer.py", import.meta.url));
const PEERS = [
  { tap: "v0", vid: 0, parent: "eth0", net: "plain", octet: 70 },
  { tap: "v100", vid: 100, parent: "eth0.100", net: "red", octet: 71 },
  { tap: "v200", vid: 200, parent: "eth0.200", net: "blue", octet: 72 },
] as const;

const RED = ["--subnet", "10.71.0.0/24", "--gateway", "10.71.0.1", "--ipv6", "--subnet", "fd71::/64", "--gateway", "fd71::1"];

const lab = new Lab();
let host: Host;
let wire: Host;
let daemon: Daemon;
let peers: Background;
const inside = new Map<string, Host>();
/** The host's interfaces without Weft. */
let linksBefore: readonly string[];

/** Creates the trunk and the peers behind it. */
async function plugIn(): Promise<void> {
  await lab.wire([host, "eth0", "10.70.0.9/24", "fd70::9/64"], [wire, "trunk0"]);
  peers = lab.background(wire, ["/usr/bin/python3", VLAN_PEER, "trunk0", ...PEERS.map(({ tap, vid }) => `${tap}=${vid}`)]);
  await peers.until(/ready/);
  await wire.ip(
    // The MAC address that the sandboxes know, which stays the same when the interface comes back.
    PEERS.flatMap(({ tap, octet }) => [
      `link set ${tap} address 02:00:00:00:00:${octet}`,
      `address add 10.${octet}.0.1/24 dev ${tap}`,
      `address add fd${octet}::1/64 dev ${tap} nodad`,
      `link set ${tap} up`,
    ]).join("\n"),
  );
}

async function createNetwork(name: string, octet: number, options: Record<string, string>): Promise<void> {
  const ipam = [
    { subnet: `10.${octet}.0.0/24`, gateway: `10.${octet}.0.1` },
    { subnet: `fd${octet}::/64`, gateway: `fd${octet}::1` },
  ];
  await daemon.api.call("network", "Create", { name, driver: "macvlan", ipam, options });
}

async function createSandbox(network: string, name: string, octet: number, host: number): Promise<Host> {
  const attachments = [{ network, ipv4: `10.${octet}.0.${host}`, ipv6: `fd${octet}::${host}` }];
  await daemon.api.call("sandbox", "Create", { name, attachments });
  return await daemon.enter(name);
}

async function remove(network: string, ...sandboxes: readonly string[]): Promise<void> {
  for (const sandbox of sandboxes) await daemon.api.call("sandbox", "Remove", { sandbox });
  await daemon.api.call("network", "Remove", { network });
}

beforeAll(async () => {
  [host, wire] = [await lab.host("h"), await lab.host("p")];
  await plugIn();
  await furnish(lab, host);
  linksBefore = await hostLinks();
  daemon = await Daemon.start(lab, host);
  for (const { net, parent, octet } of PEERS) {
    if (net !== "red") await createNetwork(net, octet, { parent });
    else await daemon.must("network", "create", "-d", "macvlan", ...RED, "-o", `parent=${parent}`, net);
    inside.set(net, await createSandbox(net, `${net}1`, octet, 5));
  }
  await servers(lab, wire);
  await servers(lab, inside.get("red")!);
});
afterEach(() => daemon?.law());
afterAll(() => lab.dispose());

/** Except for the network `bridge`. */
const hostLinks = async (): Promise<string[]> =>
  (await host.links())
    .map(({ ifname }) => ifname)
    .filter((name) => !/^(weft0$|wfcable)/.test(name))
    .sort();
const promiscuity = async (name: string): Promise<number> =>
  (JSON.parse(await host.must(["ip", "-json", "-details", "link", "show", "dev", name])) as { promiscuity: number }[])[0]!.promiscuity;
const logged = (pattern: RegExp): number => [...daemon.log.matchAll(new RegExp(pattern, "g"))].length;

test.each(PEERS)("$net ($parent) reaches its peer, and the peer it", async ({ net, octet }) => {
  const sandbox = inside.get(net)!;
  for (const [own, peer] of [
    [`10.${octet}.0.5`, `10.${octet}.0.1`],
    [`fd${octet}::5`, `fd${octet}::1`],
  ] as const) {
    expect(await sandbox.reaches(peer)).toBe(true);
    expect(await wire.reaches(own)).toBe(true);
    await transfer(sandbox, peer, 30);
    // 1500 bytes of payload fit after a tag, because the parent's MTU doesn't count it.
    await datagramSizes(sandbox, peer, 1440, peer.includes(":") ? 1452 : 1472);
  }
});

test("tags are on the wire, each network's own, and every frame is sound", async () => {
  await transfer(wire, "10.71.0.5", 20);
  const capture = await LinkCapture.start(lab, host, "eth0");
  await inside.get("plain")!.reaches("10.70.0.1");
  await inside.get("red")!.reaches("10.71.0.1");
  await inside.get("red")!.reaches("fd71::1", ["-s", "4000"]);
  await inside.get("blue")!.reaches("10.72.0.1", ["-s", "1472", "-M", "do"]);
  await transfer(inside.get("blue")!, "10.72.0.1", 1);
  const file = await capture.stop();
  const rows = await fieldsOf(file, "ip.addr==10.70.0.0/15 or ip.addr==10.72.0.0/24 or ipv6.addr==fd71::5", [
    "vlan.id",
    "ip.dst",
    "ipv6.dst",
  ]);
  const vids = new Map<string, Set<string>>();
  for (const [vid, ipv4, ipv6] of rows) {
    const net = (ipv4 || ipv6!)
      .split(/[.:]+/)
      .slice(0, ipv4 ? 2 : 1)
      .join(".");
    vids.set(net, (vids.get(net) ?? new Set()).add(vid!));
  }
  expect(Object.fromEntries([...vids].map(([net, set]) => [net, [...set]]))).toEqual({
    "10.70": [""],
    "10.71": ["100"],
    "10.72": ["200"],
    fd71: ["100"],
  });
  // A veth carries super-frames and unfinished checksums, which tshark reports as errors.
  const objections = await expertWarnings(file);
  expect(objections.filter((text) => !/[Cc]hecksum/.test(text))).toEqual([]);
});

test("networks on other VLANs of the parent hear nothing of each other", async () => {
  expect(await wire.reaches("10.72.0.5")).toBe(true);
  await inside.get("red")!.ip("address add 10.72.0.66/24 dev eth0");
  expect(await inside.get("red")!.reaches("10.72.0.5", ["-I", "10.72.0.66", "-w", "1"], 1)).toBe(false);
  await inside.get("red")!.ip("address del 10.72.0.66/24 dev eth0");
});

/** Returns how many of the addresses answer. All are asked at the same time, because none should. */
const answered = async (from: Host, ...addresses: readonly string[]): Promise<number> =>
  (await Promise.all(addresses.map((address) => from.reaches(address, ["-w", "1"], 1)))).filter(Boolean).length;

test("the host and its sandboxes are strangers, both ways", async () => {
  const plain = inside.get("plain")!;
  expect(await Promise.all([answered(host, "10.70.0.5", "fd70::5"), answered(plain, "10.70.0.9", "fd70::9")])).toEqual([0, 0]);
  for (const own of ["10.70.0.9", "fd70::9"]) expect(await wire.reaches(own)).toBe(true);
  // They don't reach each other even if they know each other's MAC address.
  await host.ip(`neigh replace 10.70.0.5 lladdr ${(await plain.link("eth0")).address} dev eth0`);
  await plain.ip(`neigh replace 10.70.0.9 lladdr ${(await host.link("eth0")).address} dev eth0`);
  expect(await Promise.all([answered(host, "10.70.0.5"), answered(plain, "10.70.0.9")])).toEqual([0, 0]);
});

test("the host reaches them through a macvlan interface of its own, as docs/macvlan.md says", async () => {
  await host.ip("link add shim link eth0 type macvlan mode bridge\naddress add 10.70.0.8/32 dev shim\nlink set shim up");
  await host.ip("route add 10.70.0.4/30 dev shim\naddress add fd70::8/128 dev shim nodad\nroute add fd70::4/126 dev shim");
  for (const address of ["10.70.0.5", "fd70::5"]) await eventually(`${address} answers`, async () => (await answered(host, address)) === 1);
  expect(await inside.get("plain")!.reaches("10.70.0.8")).toBe(true);
  await host.ip("link del shim");
});

test("the LAN reaches a MAC that a program in the sandbox adds", async () => {
  const red = inside.get("red")!;
  // Answers leave by eth0, so a strict rp_filter, which the sandbox may inherit from the machine, would drop the requests.
  await red.must(["sysctl", "-q", "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.default.rp_filter=0"]);
  await red.ip("link add vrrp link eth0 address 00:00:5e:00:01:33 type macvlan\naddress add 10.71.0.50/32 dev vrrp\nlink set vrrp up");
  await wire.ip("neigh replace 10.71.0.50 lladdr 00:00:5e:00:01:33 dev v100");
  await eventually("it answers", async () => (await answered(wire, "10.71.0.50")) === 1);
  await red.ip("link del vrrp");
});

test("while the parent has no carrier, sandboxes have none, and the status says so", async () => {
  const seen = async (): Promise<boolean[]> => [
    (await inside.get("red")!.must(["ip", "link", "show", "eth0"])).includes("NO-CARRIER"),
    (await daemon.must("status")).includes("parent interface eth0 has no carrier"),
  ];
  await host.ip("link set eth0 mode dormant\nlink set eth0 state dormant");
  await eventually("both tell", async () => (await seen()).every(Boolean));
  await host.ip("link set eth0 mode default\nlink set eth0 state up");
  await eventually("neither tells", async () => !(await seen()).some(Boolean));
  await eventually("the peer answers", async () => (await answered(inside.get("red")!, "10.71.0.1")) === 1);
});

test("bridge: sandboxes on one VLAN reach each other, also of another network; private: nobody but the world", async () => {
  await createNetwork("more", 73, { parent: "eth0.100" });
  const more = await createSandbox("more", "more1", 73, 6);
  const red = await createSandbox("red", "red2", 71, 6);
  await more.ip("route add 10.71.0.0/24 dev eth0");
  await red.ip("route add 10.73.0.0/24 dev eth0");
  expect(await red.reaches("10.71.0.5")).toBe(true);
  expect(await more.reaches("10.71.0.6")).toBe(true);
  await transfer(red, "10.71.0.5", 30);
  expect(await daemon.must("fdb", "red")).toContain((await more.link("eth0")).address);
  await daemon.api.call("sandbox", "Remove", { sandbox: "red2" });
  await remove("more", "more1");

  await createNetwork("quiet", 74, { parent: "eth0.200", macvlan_mode: "private" });
  const one = await createSandbox("quiet", "quiet1", 74, 6);
  const two = await createSandbox("quiet", "quiet2", 74, 7);
  await wire.ip("address add 10.74.0.1/24 dev v200");
  expect(await one.reaches("10.74.0.1")).toBe(true);
  expect(await answered(one, "10.74.0.7", "fd74::7")).toBe(0);
  await two.ip(`neigh replace 10.74.0.6 lladdr ${(await one.link("eth0")).address} dev eth0`);
  expect(await answered(two, "10.74.0.6")).toBe(0);
  await wire.ip("address del 10.74.0.1/24 dev v200");
  await remove("quiet", "quiet1", "quiet2");
});

test("without a parent: an isolated network", async () => {
  await createNetwork("alone", 75, { parent: "" });
  const one = await createSandbox("alone", "alone1", 75, 6);
  await createSandbox("alone", "alone2", 75, 7);
  expect(await one.reaches("10.75.0.7")).toBe(true);
  expect(await one.must(["ip", "route"])).not.toContain("default");
  expect(await hostLinks()).toEqual(linksBefore);
  await remove("alone", "alone1", "alone2");
});

test("after a kill -9 the next daemon goes on, and the kernel takes back what the parent was asked for", async () => {
  // A veth doesn't filter by MAC addresses, so the kernel makes it promiscuous while it has any.
  expect(await promiscuity("eth0")).toBeGreaterThan(0);
  await daemon.killWeft();
  await eventually("the parent is let go", async () => (await promiscuity("eth0")) === 0);
  await daemon.start();
  expect(await promiscuity("eth0")).toBeGreaterThan(0);
  for (const { net, octet } of PEERS) expect(await inside.get(net)!.reaches(`fd${octet}::1`)).toBe(true);
  await transfer(inside.get("red")!, "10.71.0.1", 30);
});

test("a parent that vanishes and comes back is told of, and its figures go on", async () => {
  const uplink = async () => (await daemon.figures()).ports.find(({ id }) => id === "parent/eth0.100")!;
  const before = await uplink();
  await host.ip("link del eth0");
  await peers.end();
  await eventually("the loss is logged", () => logged(/stays without its interface/) === 1);
  expect(await answered(inside.get("red")!, "10.71.0.1")).toBe(0);
  expect(await daemon.must("status")).toContain("parent interface eth0 is missing");
  expect((await uplink()).rx).toBeGreaterThanOrEqual(before.rx);
  await expectRemedy(
    "interface-missing",
    async () => fromStatus(await daemon.must("status", "--format", "json")),
    () => plugIn(),
  );
  await eventually("the return is logged", () => logged(/a parent interface exists again/) === 1);
  for (const { net, octet } of PEERS) {
    expect(await inside.get(net)!.reaches(`10.${octet}.0.1`)).toBe(true);
    expect(await wire.reaches(`fd${octet}::5`)).toBe(true);
  }
  expect((await uplink()).rx).toBeGreaterThan(before.rx);
});

test("a daemon whose parent is not there yet starts, and waits for it", async () => {
  await daemon.sigterm();
  await host.ip("link del eth0");
  await peers.end();
  await daemon.start();
  await plugIn();
  await eventually("the return is logged", () => logged(/a parent interface exists again/) === 1);
  for (const { net, octet } of PEERS) expect(await inside.get(net)!.reaches(`10.${octet}.0.1`)).toBe(true);
});

test("passthru: one sandbox has the parent's MAC and all of its frames; then the parent is as it was", async () => {
  for (const { net } of PEERS) {
    await remove(net, `${net}1`);
  }
  await eventually("the parent is let go", async () => (await promiscuity("eth0")) === 0);
  await host.ip("address flush dev eth0");
  await createNetwork("all", 70, { parent: "eth0", macvlan_mode: "passthru" });
  const all = await createSandbox("all", "all1", 70, 5);
  expect((await all.link("eth0")).address).toBe((await host.link("eth0")).address);
  expect(await all.reaches("10.70.0.1")).toBe(true);
  await transfer(all, "10.70.0.1", 30);
  expect(await promiscuity("eth0")).toBeGreaterThan(0);
  await expect(createSandbox("all", "all2", 70, 6)).rejects.toThrow("in mode passthru");
  await remove("all", "all1");
  await eventually("the parent is let go", async () => (await promiscuity("eth0")) === 0);
  expect(await hostLinks()).toEqual(linksBefore);
});
