// Sandboxes on the host's LAN, in short: ipvlan, DHCP and multicast. test/nightly/lan-*.test.ts have the details.
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { Stations } from "../support/groups.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { DhcpServer, hostOnLan, LAN, LAN6 } from "../support/lan.ts";

const SOON = { timeout: 20_000, interval: 200 };
const lab = new Lab();
let host: Host;
let router: Host;
let daemon: Daemon;
let server: DhcpServer;

beforeAll(async () => {
  ({ host, router } = await hostOnLan(lab));
  server = new DhcpServer(lab, router);
  await server.start("10.70.0.100,10.70.0.120");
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

test("a multicast group only reaches its members", async () => {
  const stations = new Stations();
  for (const name of ["printer", "speaker"]) await stations.add(lab, name, await daemon.enter(name));
  const groups = ["239.1.2.3", "ff15::123"];
  await stations.tell("speaker", "join", ...groups);
  await expect.poll(() => stations.reached(router, groups, "lan0"), SOON).toEqual({ printer: [], speaker: groups });
  expect(await daemon.must("fdb", "lan")).toMatch(/01:00:5e:01:02:03 +speaker\S* .*group 239\.1\.2\.3/);
});

test("the server gets the address back", async () => {
  await daemon.must("rm", "-f", "printer");
  await expect.poll(() => server.leases(), SOON).toEqual({});
});
