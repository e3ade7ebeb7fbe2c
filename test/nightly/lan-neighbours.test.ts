// Sandboxes on the LAN beside what else a host has there: the kernel's macvlan interfaces, a bridge as the parent, and programs that add
// MACs and addresses.

import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { diagnosed } from "../support/status.ts";
import { hostOnLan, LAN, LAN6 } from "../support/topologies/lan.ts";
import { fieldsOf, LinkCapture } from "../support/traffic/link-capture.ts";
import { datagramSizes, servers, transfer } from "../support/traffic/traffic.ts";

const SOON = { timeout: 30_000, interval: 200 };
const lab = new Lab();
let host: Host;
let router: Host;
let daemon: Daemon;

const reaches = (from: Host, address: string): Promise<boolean> => from.reaches(address, [], 1);
const soon = (from: Host, address: string): Promise<void> => expect.poll(() => reaches(from, address), SOON).toBe(true);
const status = (): ReturnType<typeof expect.poll<string>> => expect.poll(() => daemon.must("status"), SOON);
const network = (driver: string, parent = "eth0"): Promise<string> =>
  daemon.must("network", "create", "-d", driver, "-o", `parent=${parent}`, "-o", "weft.probe=false", ...LAN, ...LAN6, "lan");

async function sandbox(name: string, number: number, ...flags: string[]): Promise<Host> {
  await daemon.must("sandbox", "create", "--network", `lan,ip=10.70.0.${number},ip6=fd70::${number}`, ...flags, name);
  return await daemon.enter(name);
}

beforeAll(async () => {
  ({ host, router } = await hostOnLan(lab));
  await servers(lab, router);
  daemon = await Daemon.start(lab, host, { args: ["--set", "datapath.workers=2"] });
});
afterEach(() => daemon?.law());
afterAll(() => lab.dispose());

describe("macvlan", () => {
  let one: Host;
  let sibling: Host;

  beforeAll(async () => {
    await network("macvlan");
    one = await sandbox("one", 5);
    await servers(lab, one);
    sibling = await lab.host("k");
    await host.ip(`link add k0 link eth0 netns ${sibling.path} type macvlan mode bridge`);
    await sibling.ip("address add 10.70.0.20/24 dev k0\naddress add fd70::20/64 dev k0 nodad\nlink set k0 up");
    await servers(lab, sibling);
  });
  afterAll(async () => {
    await sibling.ip("link del k0");
    await daemon.clear();
  });

  test.each([
    ["10.70.0.5", "10.70.0.20", "ip"],
    ["fd70::5", "fd70::20", "ipv6"],
  ])("%s talks with the kernel's macvlan at %s, and the LAN sees none of it", async (own, other, protocol) => {
    await soon(sibling, own);
    await one.ip("neighbour flush all");
    const capture = await LinkCapture.start(lab, router, "lan0");
    await transfer(one, other, 30);
    await transfer(sibling, own, 30);
    await datagramSizes(one, other, 1440, 1600);
    expect(await reaches(one, "10.70.0.1")).toBe(true);
    const file = await capture.stop();
    expect(await fieldsOf(file, "icmp", ["ip.dst"])).toContainEqual(["10.70.0.1"]);
    expect(await fieldsOf(file, `${protocol}.addr==${other} and (tcp or udp)`, ["frame.number"])).toEqual([]);
  });

  test("each broadcast arrives once", async () => {
    const two = await sandbox("two", 6);
    await soon(sibling, "10.70.0.6");
    const capture = await LinkCapture.start(lab, two, "eth0");
    for (const from of [one, sibling, router, host]) await from.execute(["ping", "-b", "-c", "1", "-w", "1", "10.70.0.255"]);
    const sources = await fieldsOf(await capture.stop(), "icmp.type==8", ["ip.src"]);
    expect(sources.flat()).toEqual(["10.70.0.5", "10.70.0.20", "10.70.0.1"]);
  });

  test("so it is after a crash, a replacement and a larger MTU", async () => {
    await daemon.killWeft().then(() => daemon.start());
    await soon(sibling, "10.70.0.5");
    await daemon.replace();
    await soon(sibling, "10.70.0.5");
    await router.ip("link set lan0 mtu 9000");
    await host.ip("link set eth0 mtu 9000");
    await one.ip("link set eth0 mtu 9000");
    await expect.poll(() => one.reaches("10.70.0.1", ["-w", "1", "-s", "8000", "-M", "do"], 1), SOON).toBe(true);
  });

  test("a private sandbox doesn't reach it", async () => {
    await daemon.must(
      "network",
      "create",
      "-d",
      "macvlan",
      "-o",
      "parent=eth0",
      "-o",
      "macvlan_mode=private",
      "--subnet=10.71.0.0/24",
      "q",
    );
    await sibling.ip("address add 10.71.0.20/24 dev k0");
    await daemon.must("sandbox", "create", "--network", "q,ip=10.71.0.5", "quiet");
    expect(await reaches(await daemon.enter("quiet"), "10.71.0.20")).toBe(false);
    await host.ip("link add shim link eth0 type macvlan mode bridge");
    await status().toContain("shim can't reach the sandboxes of network lan, because network q has mode private");
    await expect.poll(() => sibling.reaches("10.70.0.5", ["-w", "1"], 1), SOON).toBe(false);
    await daemon.must("rm", "-f", "quiet");
    await daemon.must("network", "rm", "q");
    await soon(sibling, "10.70.0.5");
    await expect.poll(() => diagnosed(daemon, "macvlan-mode-conflict"), SOON).toEqual([]);
    await host.ip("link del shim");
  });

  test("a virtual MAC moves between sandboxes, and the master hears others that use it", async () => {
    const two = await daemon.enter("two");
    const add = (at: Host): Promise<string> =>
      at.ip("link add vrrp link eth0 address 00:00:5e:00:01:33 type macvlan mode private\nlink set vrrp up");
    const holder = async (): Promise<string | undefined> => /00:00:5e:00:01:33 +(\w+)/.exec(await daemon.must("fdb", "lan"))?.[1];
    for (const at of [one, two]) await add(at);
    await two.ip("address add 10.70.0.50/32 dev vrrp");
    await expect.poll(holder, SOON).toBe("two");

    const capture = await LinkCapture.start(lab, two, "eth0");
    const send = `import socket, sys
s = socket.socket(socket.AF_PACKET, socket.SOCK_RAW); s.bind((sys.argv[1], 0))
s.send(bytes.fromhex("01005e000012" "00005e000133" "88b5") + bytes(46))`;
    await router.must(["/usr/bin/python3", "-c", send, "lan0"]);
    await one.must(["/usr/bin/python3", "-c", send, "eth0"]);
    expect([await reaches(router, "10.70.0.6"), await reaches(one, "10.70.0.6")]).toEqual([true, true]);
    expect(await fieldsOf(await capture.stop(), "eth.type==0x88b5", ["frame.number"])).toHaveLength(2);

    await one.ip("address add 10.70.0.50/32 dev vrrp");
    await status().toContain("the LAN can't reach 00:00:5e:00:01:33 of one on network lan, because two has it");
    await two.ip("address del 10.70.0.50/32 dev vrrp");
    await expect.poll(holder, SOON).toBe("one");
    await expect.poll(() => diagnosed(daemon, "lan-address-refused"), SOON).toEqual([]);
    await one.ip("link del vrrp");
    await expect.poll(holder, SOON).toBeUndefined();
  });

  test.each(["bridge", "private"])("in mode %s, a sandbox only gets the MAC of the kernel's macvlan while that is down", async (mode) => {
    const options = ["-o", "parent=eth0", "-o", `macvlan_mode=${mode}`, "--subnet=10.71.0.0/24"];
    await daemon.must("network", "create", "-d", "macvlan", ...options, "q");
    await daemon.must("sandbox", "create", "--network", "q,ip=10.71.0.5", "guest");
    const guest = await daemon.enter("guest");
    const { address } = await sibling.link("k0");
    const fdb = (): Promise<string> => daemon.must("fdb", "q");
    await guest.ip(`link add copy link eth0 address ${address} type macvlan\naddress add 10.71.0.6/32 dev copy\nlink set copy up`);
    await expect.poll(async () => (await fdb()) + (await daemon.must("status")), SOON).toContain(address);
    const capture = await LinkCapture.start(lab, guest, "eth0");
    expect(await reaches(router, "10.70.0.20")).toBe(true);
    expect(await fieldsOf(await capture.stop(), "icmp", ["ip.dst"])).toEqual([]);
    await status().toContain(`${address} of guest on network q, because another macvlan interface on eth0 has it`);

    await sibling.ip("link set k0 down");
    await expect.poll(fdb, SOON).toContain(address);
    await status().not.toContain(address);
    await expect(sibling.ip("link set k0 up")).rejects.toThrow(/in use|busy/);
    await daemon.replace();
    await expect.poll(fdb, SOON).toContain(address);
    await daemon.must("rm", "-f", "guest");
    await daemon.must("network", "rm", "q");
    await expect.poll(async () => (await sibling.execute(["ip", "link", "set", "k0", "up"])).code, SOON).toBe(0);
  });

  test("a sandbox may change its MAC, but not to the host's", async () => {
    await one.ip("link set eth0 address 02:00:00:00:55:55");
    await router.ip("neighbour flush all");
    await soon(router, "10.70.0.5");
    await sibling.ip("neighbour flush all");
    await soon(sibling, "10.70.0.5");
    const { address } = await host.link("eth0");
    await one.ip(`link set eth0 address ${address}`);
    await status().toContain(`${address} of one on network lan, because this host has it on eth0`);
    expect(await daemon.must("fdb", "lan")).not.toContain(address);
  });
});

describe("ipvlan on a bridge with br_netfilter", () => {
  let one: Host;

  beforeAll(async () => {
    await host.ip("address flush dev eth0\nlink add br0 type bridge\nlink set eth0 master br0\nlink set br0 up");
    await host.ip("address add 10.70.0.9/24 dev br0\naddress add fd70::9/64 dev br0 nodad");
    const switches = ["net.bridge.bridge-nf-call-iptables", "net.bridge.bridge-nf-call-ip6tables", "net.ipv6.conf.all.forwarding"];
    await host.must(["sysctl", "net.ipv4.ip_forward=1", ...switches.map((name) => `${name}=1`)]);
    await router.ip("neighbour flush all");
    await network("ipvlan", "br0");
    one = await sandbox("one", 5);
  });
  afterAll(() => daemon.clear());

  test("the LAN reaches its addresses and added ones, and the host forwards none of that", async () => {
    await one.ip("address add 10.70.0.50/32 dev eth0\naddress add fd70::50/64 dev eth0 nodad");
    const addresses = ["10.70.0.5", "fd70::5", "10.70.0.50", "fd70::50", "10.70.0.9", "fd70::9"];
    for (const address of addresses) await soon(router, address);
    await expect.poll(() => host.must(["nft", "list", "set", "inet", "weft", "weft_stations6"]), SOON).toContain("fd70::50");
    await transfer(one, "10.70.0.1", 10);
    const forwarded = async (): Promise<string> =>
      await host.must(["nstat", "-asz", "IpForwDatagrams", "Ip6OutForwDatagrams", "IcmpOutRedirects", "Icmp6OutRedirects"]);
    const before = await forwarded();
    for (const address of addresses) expect(await router.reaches(address)).toBe(true);
    expect(await forwarded()).toBe(before);
  });

  test.each([
    ["10.70.0.9", "this host has it on br0"],
    ["10.70.0.1", "the gateway has it"],
    ["10.99.0.1", "it is outside the subnets"],
  ])("a sandbox doesn't get %s", async (address, reason) => {
    await one.ip(`address add ${address}/32 dev eth0`);
    await status().toContain(`${address} of one on network lan, because ${reason}`);
    expect(await host.must(["nft", "list", "set", "inet", "weft", "weft_stations4"])).not.toMatch(new RegExp(`${address}\\b`));
    await one.ip(`address del ${address}/32 dev eth0`);
  });

  test("a new sandbox takes an added address, and one with rules ends them all", async () => {
    await sandbox("two", 50);
    await status().toContain("because two has it");
    await one.ip("address add 10.70.0.51/32 dev eth0");
    await soon(router, "10.70.0.51");
    await sandbox("db", 7, "--ingress", "10.70.0.51");
    expect([await reaches(router, "10.70.0.51"), await one.reaches("10.70.0.7", ["-I", "10.70.0.51"], 1)]).toEqual([false, false]);
    await status().toContain("it could bypass the rules of db");
    await daemon.must("rm", "-f", "db");
    await soon(router, "10.70.0.51");
  });

  test("a policy for a neighbour ends added addresses before its command returns", async () => {
    const stations = (): Promise<string> => host.must(["nft", "list", "set", "inet", "weft", "weft_stations4"]);
    await one.ip("address flush dev eth0 to 10.70.0.50/32");
    expect(await stations()).toContain("10.70.0.51");
    await daemon.must("policy", "allow", "-y", "--network", "lan", "--to", "two", "--from", "10.70.0.51");
    expect(await stations()).not.toContain("10.70.0.51");
    expect(await one.reaches("10.70.0.50", ["-w", "1", "-I", "10.70.0.51"], 1)).toBe(false);
  });
});

test.each([true, false])("the host routes to a subnet behind a sandbox for its neighbours: enable_icc=%s", async (isOpen) => {
  const options = ["--subnet=10.2.0.0/24", "--ipv6", "--subnet=fd02::/64", "-o", `com.docker.network.bridge.enable_icc=${isOpen}`];
  await daemon.must("network", "create", ...options, "wg");
  for (const n of [2, 3]) await daemon.must("sandbox", "create", "--network", `wg,ip=10.2.0.${n},ip6=fd02::${n}`, `s${n}`);
  const [server, neighbour] = [await daemon.enter("s2"), await daemon.enter("s3")];
  await server.ip("address add 10.8.0.5/32 dev lo\naddress add fd08::5/128 dev lo");
  await host.ip("route add 10.8.0.0/24 via 10.2.0.2\nroute add fd08::/64 via fd02::2");
  await neighbour.must(["sysctl", ...["ipv4.conf.all", "ipv4.conf.eth0", "ipv6.conf.eth0"].map((at) => `net.${at}.accept_redirects=0`)]);
  for (const [behind, own, gateway] of [
    ["10.8.0.5", "10.2.0.2", "10.2.0.1"],
    ["fd08::5", "fd02::2", "fd02::1"],
  ] as const) {
    await soon(host, behind);
    expect(await reaches(neighbour, behind)).toBe(isOpen);
    // Addresses of the network itself stay out of reach that way.
    await neighbour.ip(`route add ${own} via ${gateway}`);
    expect(await reaches(neighbour, own)).toBe(false);
  }
  await daemon.clear();
});
