// `--ip dhcp` against dnsmasq. The tests mostly wait for leases, so the three labs run at the same time. Each test takes `expect` from its
// context, because the global `expect.poll` can't tell which test is calling.
import { fileURLToPath } from "node:url";
import { afterAll, afterEach, beforeAll, describe, test } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { DhcpServer, hostOnLan, LAN } from "../support/topologies/lan.ts";

const VLAN_PEER = fileURLToPath(new URL("../support/topologies/vlan-peer.py", import.meta.url));
const SOON = { timeout: 30_000, interval: 200 };
const IN_ORDER = { concurrent: false };

describe.concurrent.each(["macvlan", "ipvlan"])("on %s", (driver) => {
  const lab = new Lab();
  let router: Host;
  let daemon: Daemon;
  let server: DhcpServer;
  const addressesIn = async (name: string): Promise<string[]> =>
    (await (await daemon.enter(name)).must(["ip", "-4", "-brief", "address", "show", "eth0"])).match(/[\d.]+\/\d+/g) ?? [];
  const network = (...args: string[]): Promise<string> => daemon.must("network", "create", "-d", driver, ...args);

  beforeAll(async () => {
    const lan = await hostOnLan(lab);
    router = lan.router;
    server = new DhcpServer(lab, router);
    await server.start("10.70.0.100,10.70.0.120", 6);
    daemon = await Daemon.start(lab, lan.host);
    await network("-o", "parent=eth0", ...LAN, "lan");
    await daemon.must("sandbox", "create", "--network", "lan", "--ip", "dhcp", "my_web");
    await daemon.must("sandbox", "create", "--network", "lan", "peer");
  });
  afterEach(() => daemon?.law());
  afterAll(() => lab.dispose());

  test("the server chooses the address, and knows the name", IN_ORDER, async ({ expect }) => {
    const address = server.leases()["my-web"]!;
    expect(await addressesIn("my_web")).toEqual([`${address}/24`]);
    expect(await router.must(["dig", "+short", "@127.0.0.1", "my-web"])).toBe(`${address}\n`);
    expect(await router.reaches(address)).toBe(true);
    expect(await (await daemon.enter("my_web")).must(["ip", "route"])).toContain("default via 10.70.0.1");
    expect((await daemon.cli(["sandbox", "create", "--network", "lan", "--ip", address, "twin"])).stderr).toContain("already in use");
  });

  test("the lease is renewed, also by the next daemon", IN_ORDER, async ({ expect }) => {
    const address = server.leases()["my-web"]!;
    await expect.poll(() => server.count("ACK", address), SOON).toBeGreaterThan(1);
    await daemon.killWeft();
    const before = server.count("ACK", address);
    await daemon.start();
    await expect.poll(() => server.count("ACK", address), SOON).toBeGreaterThan(before);
    expect([server.count("OFFER", address), await addressesIn("my_web")]).toEqual([1, [`${address}/24`]]);
  });

  test("the sandbox and its name get another address if the server refuses the old one", IN_ORDER, async ({ expect }) => {
    const before = server.leases()["my-web"]!;
    await server.start("10.70.0.130,10.70.0.130", 6);
    await expect.poll(() => addressesIn("my_web"), SOON).toEqual(["10.70.0.130/24"]);
    expect(await router.reaches("10.70.0.130")).toBe(true);
    expect(await daemon.must("exec", "peer", "getent", "hosts", "my_web")).toContain("10.70.0.130");
    expect(await (await daemon.enter("my_web")).must(["ip", "route"])).toContain("default via 10.70.0.1");
    await daemon.must("sandbox", "create", "--network", "lan", "--ip", before, "heir");
  });

  test("without a free address, nothing is created", { ...IN_ORDER, timeout: 180_000 }, async ({ expect }) => {
    const before = await daemon.state();
    const { stderr } = await daemon.cli(["sandbox", "create", "--network", "lan", "--ip", "dhcp", "late"]);
    expect(stderr).toMatch(/no DHCP server on eth0 has given late an address/);
    expect(await daemon.state()).toBe(before);
  });

  test("the address is given back when the sandbox leaves the network", IN_ORDER, async ({ expect }) => {
    await daemon.must("network", "disconnect", "lan", "my_web");
    await expect.poll(() => server.leases(), SOON).toEqual({});
    await daemon.must("network", "connect", "--ip", "dhcp", "lan", "my_web");
    expect(await router.reaches("10.70.0.130")).toBe(true);
    // It would compete for the few addresses that the server has in later tests.
    await daemon.must("rm", "my_web");
  });

  test("weft.dhcp needs no subnet, and serves many sandboxes of a VLAN at once", IN_ORDER, async ({ expect }) => {
    await lab.background(router, ["/usr/bin/python3", VLAN_PEER, "lan0", "v100=100"]).until(/ready/);
    await router.ip("address add 10.71.0.1/24 dev v100\nlink set v100 up");
    await server.start("10.71.0.100,10.71.0.200");
    await network("-o", "parent=eth0.100", "-o", "weft.dhcp=true", "office");
    const names = Array.from({ length: 20 }, (_, at) => `desk${at}`);
    await Promise.all(names.map((name) => daemon.api.call("sandbox", "Create", { name, attachments: [{ network: "office" }] })));
    await expect.poll(() => Object.keys(server.leases()), SOON).toEqual(expect.arrayContaining(names));
    for (const name of names) expect(await addressesIn(name)).toEqual([`${server.leases()[name]}/24`]);
    await daemon.killWeft().then(() => daemon.start());
    expect(await daemon.must("exec", "desk0", "ping", "-c", "1", "desk1")).toContain(server.leases().desk1);
    expect(await router.reaches(server.leases().desk0!)).toBe(true);
    expect((await daemon.json("status")).Warnings ?? []).not.toContainEqual(expect.stringMatching(/desk|office/));
    await daemon.must("rm", ...names);
    await expect.poll(() => Object.keys(server.leases()).filter((name) => name.startsWith("desk")), SOON).toEqual([]);
  });

  test("addresses of the host and of a neighbour are declined", IN_ORDER, async ({ expect }) => {
    await router.ip("address add 10.70.0.10/24 dev lan0");
    await server.start("10.70.0.9,10.70.0.10");
    expect((await daemon.cli(["sandbox", "create", "--network", "lan", "--ip", "dhcp", "taker"])).stderr).toContain(
      "addresses that are in use",
    );
    expect([server.count("DECLINE", "10.70.0.9"), server.count("DECLINE", "10.70.0.10")]).not.toContain(0);
  });

  test(
    "a /32 reaches its router, and classless routes follow the server, except into the sandbox's other networks",
    IN_ORDER,
    async ({ expect }) => {
      const start = (...options: string[]): Promise<void> =>
        server.start("10.70.0.140,10.70.0.140", 6, "1h", ["1,255.255.255.255", ...options]);
      await start("3", "121,0.0.0.0/0,10.70.0.1,10.72.0.0/16,10.70.0.10,10.73.0.0/25,10.70.0.10");
      await daemon.must("network", "create", "--internal", "--subnet", "10.73.0.0/24", "back");
      await daemon.must("sandbox", "create", "--network", "lan,ip=dhcp", "--network", "back", "hosted");
      const hosted = await daemon.enter("hosted");
      const routes = async (): Promise<string[]> => ((await hosted.must(["ip", "route"])).match(/^\S+ via \S+/gm) ?? []).sort();
      expect(await routes()).toEqual(["10.72.0.0/16 via 10.70.0.10", "default via 10.70.0.1"]);
      expect(await hosted.reaches("10.70.0.1")).toBe(true);
      await daemon.killWeft().then(() => daemon.start());
      await start("3,10.70.0.10", "121,10.74.0.0/16,10.70.0.1");
      await expect.poll(routes, SOON).toEqual(["10.74.0.0/16 via 10.70.0.1", "default via 10.70.0.10"]);
    },
  );

  test("other networks refuse it", IN_ORDER, async ({ expect }) => {
    await daemon.must("network", "create", "shop");
    expect((await daemon.cli(["sandbox", "create", "--network", "shop", "--ip", "dhcp", "x"])).stderr).toMatch(/shop has no DHCP server/);
  });
});

test.concurrent("a sandbox keeps its address while the server is down, with a warning once the lease has ended", async ({ expect }) => {
  const lab = new Lab();
  try {
    const { host, router } = await hostOnLan(lab);
    const server = new DhcpServer(lab, router);
    // dnsmasq has no shorter leases.
    await server.start("10.70.0.100,10.70.0.100", 60, "2m");
    const daemon = await Daemon.start(lab, host);
    await daemon.must("network", "create", "-d", "macvlan", "-o", "parent=eth0", ...LAN, "lan");
    await daemon.must("sandbox", "create", "--network", "lan", "--ip", "dhcp", "nas");
    await server.stop();
    const warning = "nas still uses 10.70.0.100 on network lan, although its lease has expired";
    const warnings = async (): Promise<string> => (await daemon.api.call("node", "Status", {})).warnings.join("\n");
    await expect.poll(warnings, { timeout: 180_000, interval: 200 }).toContain(warning);
    expect(await daemon.must("status")).toContain(warning);
    expect(await router.reaches("10.70.0.100")).toBe(true);
    await server.start("10.70.0.100,10.70.0.100");
    await expect.poll(warnings, SOON).not.toContain(warning);
  } finally {
    await lab.dispose();
  }
}, 300_000);
