// What sandboxes take from dnsmasq besides an address, and how they keep their addresses: MAC, MTU, DNS and router advertisements.
import { afterAll, beforeAll, expect, test } from "vitest";
import { Daemon, WEFT } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { DhcpServer, hostOnLan } from "../support/topologies/lan.ts";

const SOON = { timeout: 30_000, interval: 200 };
const RANGE = "10.70.0.100,10.70.0.120";
const SCANNER = "--host-record=scanner.office.test,10.70.0.7";
/** A router advertisement without a default route, and with a route to fd71::/64 (RFC 4191), as Thread's border routers send it. */
const BORDER_ROUTER = `import socket
s = socket.socket(socket.AF_INET6, socket.SOCK_RAW, 58); s.setsockopt(41, socket.IPV6_MULTICAST_HOPS, 255)
s.sendto(bytes.fromhex("86" + "00" * 15 + "1802400000000708fd71000000000000"), ("ff02::1", 0, 0, socket.if_nametoindex("lan0")))`;
const lab = new Lab();
let host: Host;
let router: Host;
let daemon: Daemon;
let server: DhcpServer;

const network = (driver: string, ...args: string[]): Promise<string> =>
  daemon.must("network", "create", "-d", driver, "-o", "parent=eth0", "-o", "weft.dhcp=true", ...args);
const create = (...args: string[]): Promise<string> => daemon.must("sandbox", "create", ...args);
const inside = async (name: string, script: string): Promise<string> =>
  (await daemon.cli(["exec", name, "--", "sh", "-c", script])).stdout.trim();
const macOf = (name: string): Promise<string> => inside(name, "cat /sys/class/net/eth0/address");
const mtuOf = (name: string): Promise<string> => inside(name, "cat /sys/class/net/eth0/mtu");
const scannerFor = (name: string): Promise<string> => inside(name, "getent ahostsv4 scanner | head -1 | cut -d' ' -f1");

beforeAll(async () => {
  ({ host, router } = await hostOnLan(lab));
  server = new DhcpServer(lab, router);
  daemon = await Daemon.start(lab, host);
  await network("macvlan", "lan");
});
afterAll(() => lab.dispose());

test("a sandbox waits for its parent, and for a server that is later than one round of attempts", async () => {
  await router.ip("link set lan0 down");
  const created = daemon.api.call("sandbox", "Create", { name: "nas", attachments: [{ network: "lan" }] });
  expect(await daemon.must("ps", "-q")).toBe("");
  await router.ip("link set lan0 up\naddress replace fd70::1/64 dev lan0 nodad");
  const capture = lab.background(router, ["tshark", "-l", "-i", "lan0", "-f", "udp port 67", "-T", "fields", "-e", "dhcp.secs"]);
  await expect.poll(() => capture.stdout, SOON).toMatch(/^(1[5-9]|2\d)$/m);
  await capture.end();
  await server.start(RANGE, 6, "1h", ["26,1400", "15,office.test", SCANNER]);
  await created;
  expect([await mtuOf("nas"), await scannerFor("nas")]).toEqual(["1400", "10.70.0.7"]);
}, 120_000);

test("while a sandbox waits for a server, its command says so, and others can publish ports", async () => {
  await daemon.must("network", "create", "side");
  await router.ip("link set lan0 down");
  const flags = ["--network", "lan", "--network", "side,gw-priority=1", "-p", "8080:80"];
  const waiting = lab.background(host, [WEFT, "--socket", daemon.socket, "sandbox", "create", ...flags, "late"]);
  await waiting.until(/waiting for a DHCP server on network lan/);
  const twin = daemon.cli(["sandbox", "create", "--network", "side", "-p", "8082:80", "late"]);
  await create("--network", "side", "-p", "8081:80", "early");
  expect(waiting.child.exitCode).toBeNull();
  await router.ip("link set lan0 up\naddress replace fd70::1/64 dev lan0 nodad");
  expect((await twin).stderr).toContain("already in use");
  expect(await daemon.must("port", "late")).toContain(":8080");

  const refused = await daemon.cli(["sandbox", "create", "--network", "lan", "--network", "side", "-p", "8081:80", "third"]);
  expect(refused.stderr).toContain("already allocated by sandbox early");
  await expect.poll(() => Object.keys(server.leases()), SOON).not.toContain("third");
  const unreached = await daemon.cli(["sandbox", "create", "--network", "lan", "--network", "side", "-p", "8083:80", "third"]);
  expect(unreached.stderr).toContain("its default route is on macvlan network lan: give network side a higher gw-priority");
  expect(await daemon.must("port", "third")).toBe("");
  await daemon.must("rm", "late", "early", "third");
}, 120_000);

test("what the user has chosen comes first, and so does a network with the default route", async () => {
  await network("macvlan", "-o", "com.docker.network.driver.mtu=1450", "wide");
  await create("--network", "wide", "--dns", "10.70.0.99", "--dns-search", "own.test", "own");
  expect(await mtuOf("own")).toBe("1450");
  expect(await inside("own", "grep search /etc/resolv.conf; dig +short +time=1 +tries=1 scanner.office.test | grep ^10")).toBe(
    "search own.test",
  );
  await daemon.must("network", "create", "front");
  await create("--network", "front", "--network", "lan", "both");
  expect(await inside("both", "cat /etc/resolv.conf")).not.toContain("office.test");
  await daemon.must("network", "disconnect", "front", "both");
  expect(await scannerFor("both")).toBe("10.70.0.7");
  await daemon.must("rm", "own", "both");
});

test("settings last after a crash, and follow the server, also to a DNS server on the host", async () => {
  await daemon.killWeft().then(() => daemon.start());
  expect([await mtuOf("nas"), await scannerFor("nas")]).toEqual(["1400", "10.70.0.7"]);
  const filter = ["dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--bind-interfaces", "--listen-address=10.70.0.9"];
  await lab.background(host, [...filter, "--host-record=scanner.home.test,10.70.0.8"]).until(/started/);
  await server.start(RANGE, 6, "1h", ["26,9000", "6,10.70.0.9", "119,home.test"]);
  await expect.poll(async () => [await mtuOf("nas"), await scannerFor("nas")], SOON).toEqual(["1500", "10.70.0.8"]);
  expect(await router.reaches(server.leases().nas!)).toBe(true);
});

test("a name keeps its MAC on a network that is created again, unless a renamed sandbox has it", async () => {
  const mac = await macOf("nas");
  await daemon.must("rm", "nas");
  await daemon.must("network", "rm", "lan", "wide");
  await daemon.killWeft().then(() => daemon.start());
  await network("macvlan", "lan");
  await create("--network", "lan", "nas");
  expect(await macOf("nas")).toBe(mac);
  await daemon.must("sandbox", "rename", "nas", "old");
  await create("--network", "lan", "nas");
  expect(await macOf("nas")).not.toBe(mac);
  await daemon.must("rm", "nas", "old");
  await daemon.must("network", "rm", "lan");
});

test("names keep their addresses with a server that assigns the lowest free one", async () => {
  await server.start("10.70.0.130,10.70.0.140", 1800, "1h", ["--dhcp-sequential-ip"]);
  await network("ipvlan", "wifi");
  const round = async (...names: string[]): Promise<Record<string, string>> => {
    for (const name of names) await create("--network", "wifi", name);
    await expect.poll(() => Object.keys(server.leases()), SOON).toHaveLength(2);
    const leases = server.leases();
    await daemon.must("rm", ...names);
    await expect.poll(() => server.leases(), SOON).toEqual({});
    return leases;
  };
  expect(await round("one", "two")).toEqual(await round("two", "one"));
  await daemon.must("network", "rm", "wifi");
});

test.each(["macvlan", "ipvlan"])("on %s, --ipv6 without a subnet takes addresses and routes from advertisements", async (driver) => {
  await router.must(["sysctl", "-w", "net.ipv6.conf.all.forwarding=1"]);
  await router.ip("address replace fd72::1/128 dev lo");
  await server.start(RANGE, 1800, "1h", ["26,1000", "--enable-ra", "--dhcp-range=fd70::,ra-only"]);
  await network(driver, "--ipv6", "home");
  expect((await daemon.cli(["sandbox", "create", "--network", "home", "--ip6", "fd70::5", "matter"])).stderr).toContain(
    "the LAN's routers assign the IPv6 addresses of network home",
  );
  await create("--network", "home", "matter");
  const matter = await daemon.enter("matter");
  await expect.poll(() => matter.reaches("fd72::1", [], 1), SOON).toBe(true);
  expect(await inside("matter", "ip -6 -brief address show scope global")).toMatch(/^eth0\S* +\S+ +fd70::\S+\/64$/);
  expect(await mtuOf("matter")).toBe("1280");
  await router.must(["/usr/bin/python3", "-c", BORDER_ROUTER]);
  await expect.poll(() => matter.must(["ip", "-6", "route"]), SOON).toContain("fd71::/64 via fe80:");
  await daemon.killWeft().then(() => daemon.start());
  expect(await inside("matter", "ip -6 -brief address show scope global")).toContain("fd70::");
  expect(await matter.reaches("fd70::1")).toBe(true);
  await daemon.must("rm", "matter");
  await daemon.must("network", "rm", "home");
});

test("in mode passthru, the server sees the parent's MAC", async () => {
  await network("macvlan", "-o", "macvlan_mode=passthru", "whole");
  await create("--network", "whole", "firewall");
  expect(await macOf("firewall")).toBe((await host.link("eth0")).address);
});
