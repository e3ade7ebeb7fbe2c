// Sandboxes on the host's LAN, in short: ipvlan, DHCP, multicast and discovery. test/nightly/lan-*.test.ts have the details.
import { fileURLToPath } from "node:url";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { DhcpServer, hostOnLan, LAN, LAN6 } from "../support/topologies/lan.ts";
import { Stations } from "../support/traffic/groups.ts";

const SSDP = ["/usr/bin/python3", fileURLToPath(new URL("../support/traffic/ssdp.py", import.meta.url))];
const SOON = { timeout: 20_000, interval: 200 };
const lab = new Lab();
let host: Host;
let router: Host;
let daemon: Daemon;
let server: DhcpServer;

beforeAll(async () => {
  ({ host, router } = await hostOnLan(lab));
  server = new DhcpServer(lab, router);
  await server.start("10.70.0.100,10.70.0.120", 1800, "1h", [
    "26,1400",
    "119,office.test,lab.office.test",
    "--host-record=scanner.lab.office.test,10.70.0.7",
  ]);
  daemon = await Daemon.start(lab, host);
  await daemon.must("network", "create", "-d", "ipvlan", "-o", "parent=eth0", ...LAN, ...LAN6, "lan");
  await daemon.must("sandbox", "create", "--network", "lan", "--ip", "dhcp", "--ip6", "fd70::5", "printer");
  await daemon.must("sandbox", "create", "--network", "lan", "speaker");
});
afterEach(() => daemon?.law());
afterAll(() => lab.dispose());

test("the LAN reaches a sandbox at the address that its DHCP server has chosen, with the host's MAC", async () => {
  for (const address of [server.leases().printer!, "fd70::5"]) {
    expect(await router.reaches(address, [], 1)).toBe(true);
    expect(await router.must(["ip", "neighbour", "show", address])).toContain((await host.link("eth0")).address);
  }
});

test("the sandbox has the server's MTU, DNS server and search domains", async () => {
  const shown = await daemon.must("exec", "printer", "--", "sh", "-c", "cat /sys/class/net/eth0/mtu; getent ahostsv4 scanner");
  expect(shown).toMatch(/^1400\n10\.70\.0\.7 .*scanner\.lab\.office\.test/);
});

test("the LAN reaches an address that a program in the sandbox adds", async () => {
  await (await daemon.enter("speaker")).ip("address add 10.70.0.50/32 dev eth0");
  await expect.poll(() => router.reaches("10.70.0.50", ["-w", "1"], 1), SOON).toBe(true);
});

test("a multicast group only reaches its members", async () => {
  const stations = new Stations();
  for (const name of ["printer", "speaker"]) await stations.add(lab, name, await daemon.enter(name));
  const groups = ["239.1.2.3", "ff15::123"];
  await stations.tell("speaker", "join", ...groups);
  await expect.poll(() => stations.reached(router, groups, "lan0"), SOON).toEqual({ printer: [], speaker: groups });
  expect(await daemon.must("fdb", "lan")).toMatch(/01:00:5e:01:02:03 +speaker\S* .*group 239\.1\.2\.3/);
});

test("SSDP finds a device and an advertised sandbox of another network, at the addresses that they have on the LAN", async () => {
  for (const at of [80, 81]) await daemon.must("network", "create", "-o", "weft.discover=lan", "--subnet", `10.${at}.0.0/24`, `home${at}`);
  await daemon.must("sandbox", "create", "--network", "home80,ip=10.80.0.5", "-p", "8080:80", "--advertise", "player");
  await daemon.must("sandbox", "create", "--network", "home81,ip=10.81.0.5", "remote");
  const [player, remote] = (await daemon.enterAll("player", "remote")) as [Host, Host];
  await lab.background(router, [...SSDP, "device", "10.70.0.1", "http://10.70.0.1/tv.xml"]).until(/ready/);
  await lab.background(player, [...SSDP, "device", "10.80.0.5", "http://10.80.0.5/player.xml"]).until(/ready/);
  await expect
    .poll(async () => (await remote.must([...SSDP, "senders", "10.81.0.5"])).trim().split("\n").sort(), SOON)
    .toEqual(["http://10.70.0.1/tv.xml from 10.70.0.1", "http://10.70.0.9:8080/player.xml from 10.70.0.9"]);
});

test("the server gets the address back, and knows the next sandbox with that name", async () => {
  const macOf = async (): Promise<string> => (await (await daemon.enter("printer")).link("eth0")).address;
  const [leases, mac] = [server.leases(), await macOf()];
  await daemon.must("rm", "-f", "printer");
  await expect.poll(() => server.leases(), SOON).toEqual({});
  await daemon.must("sandbox", "create", "--network", "lan", "--ip", "dhcp", "printer");
  expect(await macOf()).toBe(mac);
  await expect.poll(() => server.leases(), SOON).toEqual(leases);
});
