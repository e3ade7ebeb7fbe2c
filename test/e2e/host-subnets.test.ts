// Subnets on a host with a VPN, its own routing table, routes of a company, and a name server behind the default route. This tests how the
// kernel's routes are read; test/unit/ipam/reserved-prefixes.test.ts has the rules.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";

const lab = new Lab();
const SERVER = "10.56.0.53";
let host: Host;
let outside: Host;
let daemon: Daemon;

const ip = (command: string): Promise<string> => host.must(["ip", ...command.split(" ")]);

beforeAll(async () => {
  [host, outside] = [await lab.host("weft"), await lab.host("out")];
  await lab.wire([host, "eth0", "192.0.2.1/24"], [outside, "eth0", "192.0.2.2/24", `${SERVER}/32`]);
  for (const command of [
    "tuntap add mode tun name vpn0",
    "link set vpn0 up",
    "address add 10.8.0.2/32 dev vpn0",
    "route add default via 192.0.2.2",
    // Routes for everything, as OpenVPN sets them.
    "route add 0.0.0.0/1 via 192.0.2.2",
    "route add 128.0.0.0/1 via 192.0.2.2",
    "route add 172.16.0.0/12 via 192.0.2.2",
    "route add 192.168.0.0/16 via 192.0.2.2",
    "route add 10.0.0.0/8 dev vpn0",
    `route add ${SERVER} via 192.0.2.2`,
    "route add 10.60.0.0/16 dev eth0",
    "route add blackhole 10.59.0.0/16",
    "-6 route add unreachable fc00::/7",
    // Routes and rules as Tailscale sets them.
    "rule add priority 5270 lookup 52",
    "-6 rule add priority 5270 lookup 52",
    "route add 10.57.0.0/16 dev vpn0 table 52",
    "route add 10.70.0.0/16 dev vpn0 table 52",
    "-6 route add fd70::/16 dev vpn0 table 52",
    // A rule for packets with one source.
    "rule add priority 100 from 203.0.113.9 lookup 1000",
    "route add 10.58.0.0/16 dev vpn0 table 1000",
  ]) {
    await ip(command);
  }
  const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-subnets-`));
  lab.defer(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, "resolv.conf"), `nameserver ${SERVER}\n`);
  daemon = await Daemon.start(lab, host, {
    args: ["--set", `resolvConf=${join(folder, "resolv.conf")}`, "--set", "bridge.enableIpv6=true"],
  });
});
afterAll(() => lab.dispose());

test("the host keeps its name server, and the network bridge is where routes lead nowhere else", async () => {
  const [{ IPAM }] = await daemon.json("network", "inspect", "bridge");
  expect(IPAM.Config.map(({ Subnet }: { Subnet: string }) => Subnet)).toEqual(["10.59.0.0/20", expect.stringMatching(/^fd/)]);
  expect(await host.reaches(SERVER)).toBe(true);
  expect(JSON.parse(await daemon.must("status", "--format", "json")).Warnings).toEqual([]);
});

test("a part of what a tunnel leads to can be named, a part of a subnet with neighbours can't", async () => {
  await daemon.must("network", "create", "--subnet", "10.30.0.0/24", "web");
  const refused = async (subnet: string): Promise<string> => (await daemon.cli(["network", "create", "--subnet", subnet, "no"])).stderr;
  expect(await refused("10.60.1.0/24")).toContain("10.60.1.0/24 overlaps 10.60.0.0/16, which this host is attached to");
  expect(await refused("10.8.0.0/24")).toContain("10.8.0.0/24 overlaps 10.8.0.2, an address of this host");
  expect(await refused("192.0.2.128/25")).toContain("overlaps 192.0.2.0/24, which this host is attached to");
});

test("a network that table 52 leads past is created with a warning, whose command makes it reachable", async () => {
  for (const [subnet, gateway, six] of [
    ["10.70.1.0/24", "10.70.1.2", ""],
    ["fd70:1::/64", "fd70:1::2", "-6 "],
  ] as const) {
    const { stderr } = await daemon.cli(["network", "create", "--subnet", subnet, "vpn"]);
    const [, command] = /^weft: warning: this host can't reach network vpn: routing table 52, .*`ip (.*)`$/m.exec(stderr) ?? [];
    expect(command).toBe(`${six}rule add to ${subnet} lookup main priority 5269`);
    await daemon.must("sandbox", "create", "--network", "vpn", "a");
    expect(await host.reaches(gateway, ["-w", "1"], 1)).toBe(false);
    await ip(command!);
    expect(await host.reaches(gateway)).toBe(true);
    await daemon.must("sandbox", "rm", "a");
    await daemon.must("network", "rm", "vpn");
  }
});
