// The ipvlan driver, on a switch port that admits one MAC, as clouds and Wi-Fi have them. The kernel's ipvlan runs in a virtual machine.
import { fileURLToPath } from "node:url";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { CniRuntime } from "../support/containers/cni.ts";
import { Daemon } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { KernelGuest } from "../support/machines/kernel-guest.ts";
import { hostOnLan, LAN, LAN6 } from "../support/topologies/lan.ts";
import { fieldsOf, LinkCapture } from "../support/traffic/link-capture.ts";
import { datagramSizes, servers, transfer } from "../support/traffic/traffic.ts";

const VLAN_PEER = fileURLToPath(new URL("../support/topologies/vlan-peer.py", import.meta.url));
const SOON = { timeout: 20_000, interval: 200 };
const lab = new Lab();
let host: Host;
let router: Host;
let daemon: Daemon;

const ipvlan = (...args: string[]): Promise<string> => daemon.must("network", "create", "-d", "ipvlan", ...args);
const reaches = (from: Host, address: string): Promise<boolean> => from.reaches(address, [], 1);
const refusal = async (...args: string[]): Promise<string> => (await daemon.cli(args)).stderr;

async function sandbox(name: string, network: string): Promise<Host> {
  await daemon.must("sandbox", "create", "--network", network, name);
  return await daemon.enter(name);
}

/** Makes the router drop frames from any other MAC. */
async function admitOnly(mac: string): Promise<void> {
  const chain = `chain port { type filter hook ingress device lan0 priority 0; ether saddr != ${mac} counter drop; }`;
  await router.must(["nft", `flush ruleset; table netdev cloud { ${chain}; }`]);
}

beforeAll(async () => {
  ({ host, router } = await hostOnLan(lab));
  await admitOnly((await host.link("eth0")).address);
  await servers(lab, router);
  // Then only ipvlan needs rules on the host.
  daemon = await Daemon.start(lab, host);
});
afterEach(() => daemon?.law());
afterAll(() => lab.dispose());

describe("mode l2", () => {
  let one: Host;

  beforeAll(async () => {
    await ipvlan("-o", "parent=eth0", ...LAN, ...LAN6, "lan");
    one = await sandbox("one", "lan,ip=10.70.0.5,ip6=fd70::5");
    await sandbox("two", "lan,ip=10.70.0.6,ip6=fd70::6");
    await servers(lab, one);
  });
  afterAll(() => daemon.clear());

  test.each([
    ["10.70.0.5", "10.70.0.6", "10.70.0.1"],
    ["fd70::5", "fd70::6", "fd70::1"],
  ])("%s talks with the LAN and with its neighbour", async (own, neighbor, peer) => {
    await transfer(one, peer, 30);
    await transfer(router, own, 30);
    await datagramSizes(one, peer, 1440, 1600);
    expect([await reaches(one, neighbor), await reaches(router, neighbor)]).toEqual([true, true]);
    expect(await daemon.must("exec", "one", "getent", `ahostsv${own.includes(":") ? 6 : 4}`, "two")).toContain(neighbor);
    expect(await router.must(["nft", "list", "ruleset"])).toContain("packets 0 ");
  });

  test("the LAN reaches a link-local address", async () => {
    const [linkLocal] = /fe80:[\da-f:]+/.exec(await one.must(["ip", "address", "show", "eth0"]))!;
    expect(await reaches(router, `${linkLocal}%lan0`)).toBe(true);
  });

  test("the host keeps its own traffic, and doesn't forward that of sandboxes", async () => {
    await host.must(["sysctl", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1"]);
    const capture = await LinkCapture.start(lab, router, "lan0");
    for (const address of ["10.70.0.9", "fd70::9", "10.70.0.5", "fd70::5"]) expect(await router.reaches(address)).toBe(true);
    const asked = "arp.src.proto_ipv4==10.70.0.9 and arp.dst.proto_ipv4==10.70.0.5";
    const errors = `${asked} or icmp.type in {3,5} or icmpv6.type in {1,137}`;
    expect(await fieldsOf(await capture.stop(), errors, ["_ws.col.Info"])).toEqual([]);
  });

  test("sandboxes follow the parent's MAC, also across a restart", async () => {
    await host.ip("link set eth0 address 02:00:00:00:70:09");
    await admitOnly("02:00:00:00:70:09");
    for (const restart of [false, true]) {
      if (restart) await daemon.killWeft().then(() => daemon.start());
      await router.ip("neighbour flush all");
      await expect.poll(() => reaches(router, "10.70.0.5"), SOON).toBe(true);
    }
  });

  test("a VLAN of the parent is another network", async () => {
    await lab.background(router, ["/usr/bin/python3", VLAN_PEER, "lan0", "v100=100"]).until(/ready/);
    await router.ip("address add 10.71.0.1/24 dev v100\nlink set v100 up");
    await ipvlan("-o", "parent=eth0.100", "--subnet", "10.71.0.0/24", "cameras");
    expect(await reaches(await sandbox("camera", "cameras,ip=10.71.0.5"), "10.71.0.1")).toBe(true);
    expect(await router.must(["ip", "neighbour", "show", "10.71.0.5"])).toContain((await host.link("eth0")).address);
  });

  test("a CNI runtime gets such a network", async () => {
    const call = { id: "c1", container: await lab.host("pod") };
    const config = { name: "pods", driver: "ipvlan", options: { parent: "eth0" }, subnets: ["10.72.0.0/24"] };
    await router.ip("address add 10.72.0.1/24 dev lan0");
    const runtime = new CniRuntime(daemon.socket);
    await runtime.add({ ...call, config });
    expect(await reaches(call.container, "10.72.0.1")).toBe(true);
    await runtime.silent("DEL", { ...call, config });
  });

  test("what can't work is refused, and changes nothing", async () => {
    const before = await daemon.state();
    const create = (...args: string[]): Promise<string> => refusal("network", "create", "--subnet", "10.79.0.0/24", ...args, "bad");
    expect(await create("-d", "macvlan", "-o", "parent=eth0")).toMatch(/ipvlan network \S+ is already using parent interface eth0/);
    expect(await create("-d", "ipvlan", "-o", "parent=eth0", "-o", "ipvlan_mode=l3")).toMatch(/use its ipvlan_mode, l2/);
    expect(await create("-d", "ipvlan", "-o", "ipvlan_mode=l4")).toMatch(/'l4' is not valid.*use one of l2, l3, l3s/);
    expect(await create("-d", "ipvlan", "-o", "parent=eth0.7", "-o", "ipvlan_mode=l3")).toMatch(/create this VLAN interface/);
    expect(await refusal("sandbox", "create", "--network", "lan,mac=02:00:00:00:00:07", "bad")).toMatch(/do not support custom mac/);
    expect(await daemon.state()).toBe(before);
  });
});

describe("against the kernel's ipvlan", () => {
  let guest: KernelGuest;

  beforeAll(async () => {
    guest = await KernelGuest.start(lab, router, "vm0");
    await router.ip("address add 10.60.0.1/24 dev vm0\nroute add 10.61.0.0/16 via 10.60.0.9\nroute add 10.71.0.0/16 via 10.70.0.9");
    await guest.run("ip address add 10.60.0.9/24 dev eth0; ip link set eth0 up; ip route add default via 10.60.0.1");
  }, 120_000);

  test.each([
    ["l2", "bridge"],
    ["l2", "private"],
    ["l3", "bridge"],
    ["l3", "private"],
    ["l3s", "bridge"],
  ])("mode %s with flag %s reaches the same", async (mode, flag) => {
    const [ours, theirs] = mode === "l2" ? ["10.70.0", "10.60.0"] : ["10.71.1", "10.61.1"];
    await ipvlan("-o", "parent=eth0", "-o", `ipvlan_mode=${mode}`, "-o", `ipvlan_flag=${flag}`, "--subnet", `${ours}.0/24`, "net");
    try {
      const first = await sandbox("s5", `net,ip=${ours}.5`);
      await sandbox("s6", `net,ip=${ours}.6`);
      for (const n of [5, 6]) {
        const inside = `ip address add ${theirs}.${n}/24 dev i${n}; ip link set i${n} up; ip route add default dev i${n}`;
        await guest.run(`ip netns add s${n}; ip link add i${n} link eth0 netns s${n} type ipvlan mode ${mode} ${flag}`);
        await guest.run(`ip netns exec s${n} sh -ec '${inside}'`);
      }
      const inGuest = async (address: string): Promise<boolean> =>
        (await guest.run(`ip netns exec s5 ping -c 1 -w 3 ${address} || true`)).includes(" 0% packet loss");
      const kernel = [await inGuest("10.60.0.1"), await inGuest(`${theirs}.6`), await reaches(router, `${theirs}.6`)];
      expect(kernel).toEqual([true, flag === "bridge", true]);
      expect([await reaches(first, "10.70.0.1"), await reaches(first, `${ours}.6`), await reaches(router, `${ours}.6`)]).toEqual(kernel);
    } finally {
      await guest.run("for n in 5 6; do ip -n s$n link delete i$n; ip netns delete s$n; done");
      await daemon.clear();
    }
  });
});

test("networks in mode l3 reach each other and the parent with their own addresses, and no other interface", async () => {
  const other = await lab.host("other");
  await lab.wire([host, "eth1", "10.75.0.9/24"], [other, "eth0", "10.75.0.1/24"]);
  await other.ip("route add default via 10.75.0.9");
  await router.ip("route replace 10.71.0.0/16 via 10.70.0.9\nroute add fd71::/32 via fd70::9");
  for (const n of [1, 2])
    await ipvlan(
      "-o",
      "parent=eth0",
      "-o",
      "ipvlan_mode=l3",
      "--subnet",
      `10.71.${n}.0/24`,
      "--ipv6",
      "--subnet",
      `fd71:0:${n}::/64`,
      `n${n}`,
    );
  const first = await sandbox("first", "n1,ip=10.71.1.5,ip6=fd71:0:1::5");
  await sandbox("second", "n2,ip=10.71.2.5,ip6=fd71:0:2::5");
  const capture = await LinkCapture.start(lab, router, "lan0");
  for (const address of ["10.70.0.1", "fd70::1", "10.71.2.5", "fd71:0:2::5"]) expect(await reaches(first, address), address).toBe(true);
  expect(await fieldsOf(await capture.stop(), "icmp.type==8", ["ip.src"])).toEqual([["10.71.1.5"]]);
  expect([await reaches(router, "fd71:0:2::5"), await reaches(first, "10.75.0.1"), await reaches(other, "10.71.1.5")]).toEqual([
    true,
    false,
    false,
  ]);
});
