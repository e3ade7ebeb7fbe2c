// Sandboxes on macvlan and ipvlan networks leave the addresses of the host and its neighbours alone.
//
//   host: eth0 .2, ::2 ── veth ── lan: .3, .5, ::3, ::4, and the router .254

import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { diagnosed } from "../support/status.ts";

const SOON = { timeout: 20_000, interval: 200 };
const lab = new Lab();
let host: Host;
let lan: Host;
let daemon: Daemon;

const addressesIn = async (name: string): Promise<string[]> =>
  (await (await daemon.enter(name)).must(["ip", "-brief", "address", "show", "eth0", "scope", "global"])).match(/[\da-f.:]+(?=\/)/g) ?? [];
const refusal = async (...args: string[]): Promise<string> => (await daemon.cli(["sandbox", "create", "--network", "lan", ...args])).stderr;
const create = (name: string, ...args: string[]): ReturnType<Daemon["cli"]> =>
  daemon.cli(["network", "create", "-o", "parent=eth0", ...args, name]);

beforeAll(async () => {
  [host, lan] = [await lab.host("h"), await lab.host("l")];
  const neighbours = ["10.70.0.3/24", "10.70.0.5/24", "10.70.0.254/24", "fd70::3/64", "fd70::4/64"];
  await lab.wire([host, "eth0", "10.70.0.2/24", "fd70::2/64"], [lan, "lan0", ...neighbours], 1500);
  // The second router is off.
  await host.ip("route add default via 10.70.0.254\nroute add 10.99.0.0/16 via 10.70.0.4");
  daemon = await Daemon.start(lab, host);
});
afterEach(() => daemon?.law());
afterAll(() => lab.dispose());

describe.each(["macvlan", "ipvlan"])("on %s", (driver) => {
  beforeAll(async () => {
    expect(await create("lan", "-d", driver, "--subnet", "10.70.0.0/24", "--subnet", "fd70::/64")).toMatchObject({ code: 0, stderr: "" });
  });
  afterAll(async () => {
    await daemon.must("rm", "first", "web");
    await daemon.must("network", "rm", "lan");
  });

  test("the addresses of the host, its routers and its neighbours are skipped, and its router is the gateway", async () => {
    await daemon.must("sandbox", "create", "--network", "lan", "--ip6", "fd70::99", "first");
    await daemon.must("sandbox", "create", "--network", "lan", "--ip", "10.70.0.99", "web");
    expect([await addressesIn("first"), await addressesIn("web")]).toEqual([
      ["10.70.0.1", "fd70::99"],
      ["10.70.0.99", "fd70::5"],
    ]);
    await daemon.must("rm", "first");
    await daemon.must("sandbox", "create", "--network", "lan", "--ip6", "fd70::99", "first");
    expect(await addressesIn("first")).toEqual(["10.70.0.6", "fd70::99"]);
    expect(await (await daemon.enter("first")).must(["ip", "route"])).toContain("default via 10.70.0.254");
  });

  test("they are refused if a user chooses them, and nothing changes", async () => {
    const [before, { address: mac }] = [await daemon.state(), await lan.link("lan0")];
    expect(await refusal("--ip", "10.70.0.2", "x")).toContain("10.70.0.2 on network lan is taken by this host, on eth0; choose another");
    expect(await refusal("--ip", "10.70.0.3", "x")).toContain(
      `10.70.0.3 on network lan is taken by another machine, with MAC ${mac} on eth0`,
    );
    expect(await refusal("--ip6", "fd70::3", "x")).toContain(`fd70::3 on network lan is taken by another machine, with MAC ${mac} on eth0`);
    expect(await daemon.state()).toBe(before);
  });
});

test("a sandbox keeps an address that others have too, with a warning whose commands move it", async () => {
  await create("lan", "-d", "macvlan", "--subnet", "10.70.0.0/24", "--ip-range", "10.70.0.64/26");
  await daemon.must("sandbox", "create", "--network", "lan", "--ip", "10.70.0.70", "nas");
  await daemon.must("sandbox", "create", "--network", "lan", "--ip", "10.70.0.71", "web");
  await daemon.killWeft();
  await lan.ip("address add 10.70.0.70/24 dev lan0");
  await host.ip("address add 10.70.0.71/24 dev eth0");
  await daemon.start();
  await expect.poll(() => daemon.must("status"), SOON).toContain("nas uses 10.70.0.70 on network lan, which the machine with MAC");
  expect(await daemon.must("network", "inspect", "lan")).toContain("web uses 10.70.0.71 on network lan, which this host has on eth0");
  expect([await addressesIn("nas"), await addressesIn("web")]).toEqual([["10.70.0.70"], ["10.70.0.71"]]);
  const commands = Array.from(
    (await daemon.must("status")).matchAll(/`weft (network (?:dis)?connect lan nas)`/g),
    ([, command]) => command!,
  );
  expect(commands).toEqual(["network disconnect lan nas", "network connect lan nas"]);
  for (const command of commands) await daemon.must(...command.split(" "));
  await host.ip("address delete 10.70.0.71/24 dev eth0");
  await expect.poll(() => diagnosed(daemon, "lan-address-conflict"), SOON).toEqual([]);
  expect(await addressesIn("nas")).toEqual(["10.70.0.64"]);
  await daemon.must("rm", "nas", "web");
  await daemon.must("network", "rm", "lan");
});

test("a range in which all addresses are in use says so, and weft.probe=false only spares the host", async () => {
  await create("lan", "-d", "macvlan", "--subnet", "10.70.0.0/24", "--ip-range", "10.70.0.2/31");
  expect(await refusal("x")).toContain("the 2 that were tried are in use on the LAN");
  await daemon.must("network", "rm", "lan");
  await create("lan", "-d", "macvlan", "--subnet", "10.70.0.0/24", "--ip-range", "10.70.0.2/31", "-o", "weft.probe=false");
  await daemon.must("sandbox", "create", "--network", "lan", "twin");
  expect(await addressesIn("twin")).toEqual(["10.70.0.3"]);
});

test("a network that leads nowhere gets a warning", async () => {
  expect((await create("bare", "-d", "macvlan")).stderr).toMatch(
    /network bare can't reach anything outside .*: create it with --subnet 10\.70\.0\.0\/24/,
  );
  await host.ip("address add 10.71.0.1/24 dev eth0");
  expect((await create("own", "-d", "macvlan", "--subnet", "10.71.0.0/24")).stderr).toContain(
    "network own has no router: 10.71.0.1 is this host",
  );
  await daemon.must("sandbox", "create", "--network", "own", "lonely");
  expect(await (await daemon.enter("lonely")).must(["ip", "route"])).not.toContain("default");
  expect(await daemon.must("status")).toContain("network bare can't reach anything");
  await daemon.must("network", "rm", "bare");
  await expect.poll(() => daemon.must("status"), SOON).not.toContain("bare");
});
