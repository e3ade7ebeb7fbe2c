// Hosts with the first released version of clusters beside hosts with this one: what they share, what they are kept out of, and the way back.
// @needs release:9ff34374
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { Daemon, eventually, WEFT } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { earlierWeft } from "../support/packages/earlier.ts";
import { addressOf, init, onLink } from "../support/topologies/cluster-hosts.ts";

// The first run builds the earlier version.
vi.setConfig({ hookTimeout: 900_000 });

const lab = new Lab();
afterAll(() => lab.dispose());

let earlier: string;
let link: Host;

/** A host whose version of Weft can be changed. */
class Versioned {
  weft = WEFT;
  daemon!: Daemon;

  async start(index: number): Promise<void> {
    const name = "abc"[index]!;
    const host = await lab.host(name);
    await lab.wire([host, "up0", onLink(index)], [link, `port${index}`]);
    await link.ip(`link set port${index} master br0`);
    const version = (): string => this.weft;
    this.daemon = await Daemon.start(lab, host, {
      nodeName: name,
      get weft() {
        return version();
      },
      // As docs/upgrade.md says: the earlier version can't use the interfaces that sandboxes have otherwise.
      get args() {
        return version() === WEFT ? ["--set", "datapath.kernel=false"] : [];
      },
    });
  }

  async install(weft: string): Promise<void> {
    await this.daemon.sigterm();
    this.weft = weft;
    await this.daemon.start();
  }
}
const [a, b, c] = [new Versioned(), new Versioned(), new Versioned()];

beforeAll(async () => {
  earlier = earlierWeft("9ff34374");
  link = await lab.host("link");
  await link.ip("link add br0 type bridge forward_delay 0\nlink set br0 up");
  c.weft = earlier;
  for (const [index, host] of [a, b, c].entries()) await host.start(index);
  await init(a.daemon);
  for (const { daemon } of [b, c]) await join(daemon);
  await a.daemon.must("network", "create", "-d", "overlay", "shop");
  for (const [index, { daemon }] of [a, b, c].entries()) {
    await eventually("the network is there", async () => (await daemon.must("network", "ls")).includes("shop"));
    await daemon.must("sandbox", "create", "--network", "shop", `shop${index}`);
  }
});

async function join(daemon: Daemon): Promise<void> {
  const token = (await a.daemon.must("cluster", "token", "worker", "-q")).trim();
  await daemon.must("cluster", "join", "--token", token, addressOf(0));
}

async function sandboxesReachEachOther(): Promise<void> {
  for (const [from, { daemon }] of [a, b, c].entries()) {
    const sandbox = await daemon.enter(`shop${from}`);
    for (const [to, other] of [a, b, c].entries()) {
      const [{ NetworkSettings }] = await other.daemon.json("sandbox", "inspect", `shop${to}`);
      const { IPAddress } = NetworkSettings.Networks.shop;
      await eventually(`shop${from} reaches shop${to}`, () => sandbox.reaches(IPAddress, [], 1));
    }
  }
}

it("an earlier version is in the cluster until something needs a newer one, and its host is named then", async () => {
  await sandboxesReachEachOther();
  const create = ["network", "create", "-d", "routed", "--subnet", "10.244.0.0/16", "pods"];
  expect((await a.daemon.cli(create)).stderr).toMatch(/network pods needs routed, which the version of Weft on c doesn't support/);
  expect(await a.daemon.must("network", "ls")).not.toContain("pods");
  await c.daemon.must("sandbox", "rm", "shop2");
  await c.daemon.must("cluster", "leave");
  await a.daemon.must(...create);
  await expect(join(c.daemon)).rejects.toThrow(/host c can't be in this cluster, because .* doesn't support what the cluster uses: routed/);
});

it("a host that was downgraded is told why it is kept out, and is back when the last user of the feature is gone", async () => {
  await b.daemon.must("sandbox", "create", "--network", "pods", "pod");
  await b.daemon.must("sandbox", "rm", "pod");
  await b.install(earlier);
  await eventually("host b is told", async () =>
    /doesn't support what the cluster uses: routed/.test(await b.daemon.must("cluster", "status")),
  );
  const { Needs } = await a.daemon.json("cluster", "status");
  expect(Needs).toEqual([{ Feature: "routed", What: "networks with driver routed", Users: ["network pods"] }]);
  expect(await a.daemon.must("cluster", "status")).toMatch(/needs +routed: remove network pods before downgrading a host/);
  await a.daemon.must("network", "rm", "pods");
  await eventually("host b follows", async () => (await b.daemon.json("cluster", "status")).State === "following");
  await join(c.daemon);
  await eventually("the network is there", async () => (await c.daemon.must("network", "ls")).includes("shop"));
  await c.daemon.must("sandbox", "create", "--network", "shop", "shop2");
  await sandboxesReachEachOther();
});

it("the manager goes back too, and forward again", async () => {
  await a.install(earlier);
  await sandboxesReachEachOther();
  expect((await b.daemon.json("cluster", "status")).Warnings).toEqual([]);
  for (const host of [a, b, c]) await host.install(WEFT);
  await sandboxesReachEachOther();
  await eventually("all hosts can do it", async () => {
    const created = await a.daemon.cli(["network", "create", "-d", "routed", "--subnet", "10.244.0.0/16", "pods"]);
    return created.code === 0;
  });
});

it("hosts with direct ways between ranges go back and forward, and leave no route when the network is gone", async () => {
  const routes = ({ daemon }: Versioned): Promise<string> => daemon.host.must(["ip", "route", "show", "root", "10.244.0.0/16"]);
  for (const [index, { daemon }] of [a, b].entries()) {
    await eventually("the network is there", async () => (await daemon.must("network", "ls")).includes("pods"));
    await daemon.must("sandbox", "create", "--network", "pods", `pod${index}`);
  }
  await eventually("the route is direct", async () => /\/24 via \S+ dev up0 /.test(await routes(b)));
  // Somebody hasn't read what has to be removed before.
  await b.install(earlier);
  await sandboxesReachEachOther();
  await b.install(WEFT);
  const [{ NetworkSettings }] = await a.daemon.json("sandbox", "inspect", "pod0");
  const pod = await b.daemon.enter("pod1");
  await eventually("pod1 reaches pod0", () => pod.reaches(NetworkSettings.Networks.pods.IPAddress, [], 1));
  await eventually("the route is direct", async () => /\/24 via \S+ dev up0 /.test(await routes(b)));
  for (const [index, { daemon }] of [a, b].entries()) await daemon.must("sandbox", "rm", `pod${index}`);
  await eventually("the network is unused", async () => (await a.daemon.cli(["network", "rm", "pods"])).code === 0);
  await eventually("the routes are gone", async () => (await routes(b)) === "");
  for (const host of [a, b, c]) await host.install(earlier);
  await sandboxesReachEachOther();
  expect(await Promise.all([a, b, c].map(routes))).toEqual(["", "", ""]);
  for (const host of [a, b, c]) await host.install(WEFT);
});

it("a host that has lost its address on an overlay to another one meanwhile gets a new one", async () => {
  const onShop = async ({ daemon }: Versioned): Promise<string[]> => {
    const [{ Id }] = await daemon.json("network", "inspect", "shop");
    const interfaces = JSON.parse(await daemon.host.must(["ip", "-json", "-4", "addr"])) as {
      ifname: string;
      addr_info: { local: string }[];
    }[];
    const found = interfaces.find(({ ifname }) => ifname === `ov-${Id.slice(0, 12)}`);
    return (found?.addr_info ?? []).map(({ local }) => local);
  };
  await c.daemon.must("sandbox", "rm", "shop2");
  // An earlier version has left it, and as long as it is there the host joins no overlay.
  await c.daemon.must("network", "rm", "weft_gwbridge");
  const lost = await onShop(b);
  expect(lost).toHaveLength(1);
  await b.install(earlier);
  await eventually("the manager follows what host b has", async () => {
    await c.daemon.must("sandbox", "create", "--network", "shop", "shop2");
    if ((await onShop(c))[0] === lost[0]) return true;
    await c.daemon.must("sandbox", "rm", "shop2");
    return false;
  });
  await b.install(WEFT);
  await eventually("each host has an address of its own", async () => {
    const all = (await Promise.all([a, b, c].map(onShop))).flat();
    return all.length === 3 && new Set(all).size === 3;
  });
  await sandboxesReachEachOther();
  for (const { daemon } of [a, b, c]) {
    for (const [to, other] of [a, b, c].entries()) {
      const [{ NetworkSettings }] = await other.daemon.json("sandbox", "inspect", `shop${to}`);
      const address = NetworkSettings.Networks.shop.IPAddress;
      await eventually(`the host reaches shop${to}`, () => daemon.host.reaches(address, [], 1));
    }
    expect((await daemon.json("status")).Warnings).toEqual([]);
  }
});
