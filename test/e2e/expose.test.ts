// Exposed networks: machines without Weft reach all ports of their sandboxes by a route to the host, and others don't.
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { type ClusterHosts, joined } from "../support/topologies/cluster-hosts.ts";
import { ask, askBriefly, echo } from "../support/topologies/routed-host.ts";

const CLIENT = ["10.79.0.99", "fd79::99"] as const;
const STRANGER = ["10.79.0.98", "fd79::98"] as const;
const SHOP = [0, 1, 2].map((host) => [`10.80.0.${10 + host}`, `fd80::${10 + host}`] as const);

let lab: Lab;
let cluster: ClusterHosts;
let client: Host;
let stranger: Host;
let a: Daemon;

/** Gives the machine the routes that the command has printed. */
async function follow(machine: Host, printed: string): Promise<void> {
  const routes = [...printed.matchAll(/^ {4}ip (?:-6 )?route (add .*)$/gm)].map(([, route]) => `route ${route}`);
  expect(routes.length).toBeGreaterThan(0);
  await machine.ip(routes.join("\n").replaceAll("route add", "route replace"));
}

beforeAll(async () => {
  lab = new Lab();
  cluster = await joined(lab, 3);
  [a] = cluster.daemons as [Daemon, ...Daemon[]];
  [client, stranger] = [await lab.host("client"), await lab.host("stranger")];
  for (const [machine, addresses, port] of [
    [client, CLIENT, "port8"],
    [stranger, STRANGER, "port9"],
  ] as const) {
    await lab.wire([machine, "up0", `${addresses[0]}/24`, `${addresses[1]}/64`], [cluster.link, port]);
    await cluster.link.ip(`link set ${port} master br0`);
  }
  await a.must("network", "create", "-d", "overlay", "--subnet", "10.80.0.0/24", "--subnet", "fd80::/64", "shop");
  for (const [at, daemon] of cluster.daemons.entries()) {
    await eventually("the host has the network", async () => (await daemon.cli(["network", "inspect", "shop"])).code === 0);
    await daemon.must("sandbox", "create", "--network", `shop,ip=${SHOP[at]![0]},ip6=${SHOP[at]![1]}`, `shop-${at}`);
    await echo(lab, await daemon.enter(`shop-${at}`), 80);
  }
});
afterAll(() => lab.dispose());

describe("an exposed overlay", () => {
  it("is reached by each host, with its sandboxes on all hosts", async () => {
    for (const machine of [client, stranger]) await machine.ip("route add 10.80.0.0/24 via 10.79.0.1\nroute add fd80::/64 via fd79::1");
    expect(await askBriefly(client, SHOP[0]![0], 80)).toBe("");
    let reached = 0;
    for (const [at, daemon] of cluster.daemons.entries()) {
      const printed = await daemon.must("network", "expose", "--from", CLIENT[0], "--from", "fd79::99/128", "shop");
      expect(printed).toContain("10.79.0.99/32 and fd79::99/128 can reach all ports of the sandboxes of all hosts on shop.");
      await follow(client, printed);
      const [{ HostAddresses, ExposedTo }] = await daemon.json("network", "inspect", "shop");
      expect(ExposedTo).toEqual(["10.79.0.99/32", "fd79::99/128"]);
      for (const family of [0, 1] as const) {
        for (const to of SHOP.keys()) {
          // Sandboxes of other hosts would send their answers elsewhere.
          const seen = to === at ? CLIENT[family] : HostAddresses[family].split("/")[0];
          expect(await ask(client, SHOP[to]![family], 80), `sandbox ${to} by host ${at}`).toBe(seen);
          reached++;
        }
        expect(await client.reaches(SHOP[at]![family])).toBe(true);
      }
    }
    expect(reached).toBe(18);
  });

  it("is closed to others", async () => {
    for (const family of [0, 1] as const) {
      expect(await askBriefly(stranger, SHOP[0]![family], 80)).toBe("");
      expect(await stranger.reaches(SHOP[0]![family], ["-w", "1"], 1)).toBe(false);
    }
  });

  it("stays so through kill -9, and is listed", async () => {
    await a.killWeft();
    await a.start();
    await client.ip("route replace 10.80.0.0/24 via 10.79.0.1");
    for (const [address] of SHOP) expect(await ask(client, address, 80)).not.toBe("");
    expect(await a.must("route", "ls")).toMatch(/10\.80\.0\.0\/24 +shop .*all ports for 10\.79\.0\.99\/32/);
  });

  it("is open to everybody without --from, and the command says so", async () => {
    expect(await a.must("network", "expose", "--from", CLIENT[0], "shop")).toMatch(
      /this route:\n\n +ip route add 10\.80\.0\.0\/24 via \S+$/,
    );
    const printed = await a.must("network", "expose", "shop");
    expect(printed).toMatch(/^All clients with a route to this host can reach all ports of the sandboxes of all hosts on shop\. .*--from/);
    for (const machine of [client, stranger]) expect(await ask(machine, SHOP[1]![0], 80)).not.toBe("");
  });

  it("is closed again by hide, on this host alone", async () => {
    expect(await a.must("network", "hide", "shop")).toBe("shop");
    for (const [address] of SHOP) expect(await askBriefly(client, address, 80)).toBe("");
    await client.ip("route replace 10.80.0.0/24 via 10.79.0.2");
    expect(await ask(client, SHOP[0]![0], 80)).not.toBe("");
    expect((await a.cli(["network", "hide", "shop"])).stderr).toContain("network shop isn't exposed on this host");
  });

  it("needs no sandbox on the host, which leaves the network with it", async () => {
    await a.must("network", "create", "-d", "overlay", "--subnet", "10.82.0.0/24", "yard");
    const b = cluster.daemons[1]!;
    await eventually("host b has the network", async () => (await b.cli(["network", "inspect", "yard"])).code === 0);
    await b.must("sandbox", "create", "--network", "yard,ip=10.82.0.9", "there");
    await echo(lab, await b.enter("there"), 80);
    await follow(client, await a.must("network", "expose", "--from", "10.79.0.0/24", "yard"));
    await eventually("host a knows the sandbox", async () => (await askBriefly(client, "10.82.0.9", 80)) !== "");
    expect((await a.cli(["network", "rm", "yard"])).stderr).toMatch(
      /network yard is exposed on this host: run `weft network hide yard` first/,
    );
    await a.must("network", "hide", "yard");
    expect(await a.host.must(["ip", "route", "show", "10.82.0.0/24"])).toBe("");
    await b.must("sandbox", "rm", "there");
    await eventually("the network can go", async () => (await a.cli(["network", "rm", "yard"])).code === 0);
  });
});

describe("an exposed bridge network", () => {
  it("is reached by those who may, and they are seen", async () => {
    await a.must("network", "create", "--subnet", "10.90.0.0/24", "web");
    await a.must("sandbox", "create", "--network", "web,ip=10.90.0.9", "page");
    await echo(lab, await a.enter("page"), 80);
    await follow(client, await a.must("network", "expose", "--from", "10.79.0.99/32", "web"));
    await stranger.ip("route replace 10.90.0.0/24 via 10.79.0.1");
    expect(await ask(client, "10.90.0.9", 80)).toBe(CLIENT[0]);
    expect(await askBriefly(stranger, "10.90.0.9", 80)).toBe("");
    expect(await askBriefly(await a.enter("shop-0"), "10.90.0.9", 80)).toBe("");
    await a.must("network", "hide", "web");
    expect(await askBriefly(client, "10.90.0.9", 80)).toBe("");
  });
});

describe("what can't be exposed", () => {
  it.each([
    [["--internal", "inner"], [], /network inner can't be exposed, because it is internal/],
    [["--subnet", "10.91.0.0/24", "four"], ["--from", "fd79::/64"], /fd79::\/64 can't reach network four, which has no IPv6/],
    [["--subnet", "10.92.0.0/24", "odd"], ["--from", "10.79.0.5/24"], /invalid --from 10\.79\.0\.5\/24: it should be 10\.79\.0\.0\/24/],
  ])("%j is refused with the reason", async (network, from, reason) => {
    const name = network.at(-1)!;
    await a.must("network", "create", ...network);
    const before = await a.state();
    expect((await a.cli(["network", "expose", ...from, name])).stderr).toMatch(reason);
    expect(await a.state()).toBe(before);
  });
});
