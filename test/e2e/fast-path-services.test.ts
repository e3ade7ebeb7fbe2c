// With datapath.kernel, the kernel forwards connections to services: to the member that the engine has chosen, on this host or another one.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { Watcher } from "../support/map/watched.ts";
import { type ClusterHosts, joined } from "../support/topologies/cluster-hosts.ts";
import { NumberedFlow } from "../support/traffic/arrivals.ts";
import { datagramSizes, servers, transfer } from "../support/traffic/traffic.ts";
import { world } from "../support/worlds/choice.ts";

/** The engine keeps flows between hosts that reach each other by IPv6. */
const BY_KERNEL = world().underlay !== "ipv6";
const TURNS = Number(process.env.WEFT_CHANGES ?? 10);
const lab = new Lab();
let cluster: ClusterHosts;
let [a, b]: Daemon[] = [];
let client: Host;

beforeAll(async () => {
  cluster = await joined(lab, 2);
  [a, b] = cluster.daemons;
  await a!.must("network", "create", "-d", "overlay", "--opt", "encrypted=false", "--ipv6", "lab");
  await a!.must("sandbox", "create", "--network", "lab", "client");
  client = await a!.enter("client");
});
afterEach(async () => {
  for (const daemon of cluster?.daemons ?? []) await daemon.law();
});
afterAll(() => lab.dispose());

/** Creates a service with a member, and returns its IPv4 and IPv6 addresses. */
async function service(daemon: Daemon, name: string, network = "lab"): Promise<[ipv4: string, ipv6: string]> {
  await a!.must("service", "create", "--network", network, name);
  await eventually(`service ${name} is known`, async () => (await daemon.cli(["service", "inspect", name])).code === 0);
  await daemon.must("sandbox", "create", "--service", name, `${name}-1`);
  await servers(lab, await daemon.enter(`${name}-1`));
  const found = async () => (await a!.json("service", "inspect", name))[0];
  await eventually("its member serves", async () => (await found()).Members.some(({ State }: { State: string }) => State === "serving"));
  const [{ Addr, Addr6 }] = (await found()).Endpoint.VirtualIPs;
  return [Addr, Addr6];
}

/** How many packets the kernel and the engine of each host have forwarded during this. */
async function forwarded(during: () => Promise<unknown>): Promise<{ readonly kernel: number[]; readonly engine: number[] }> {
  const figures = async () => (await Promise.all(cluster.daemons.map((daemon) => daemon.figures()))).map(({ counters }) => counters);
  const before = await figures();
  await during();
  const after = await figures();
  const count = (name: string): number[] => after.map((counters, i) => Number(counters[name]! - before[i]![name]!));
  return { kernel: count("kernel-forwarded"), engine: count("tx") };
}

describe.each([
  ["this host", "near", () => a!, [0]],
  ["another host", "far", () => b!, [0, 1]],
] as const)("a service whose member is on %s", (_, name, daemon, hosts) => {
  let addresses: [string, string];
  beforeAll(async () => {
    addresses = await service(daemon(), name);
  });

  /** What the member has received and sent. */
  async function counts(): Promise<number[]> {
    const { Services } = await a!.json("stats", "--format", "json");
    const { Members } = Services.find(({ Service }: { Service: string }) => Service === name);
    return [Members[0].ToPackets, Members[0].FromPackets, Members[0].ToBytes, Members[0].FromBytes].map(Number);
  }

  test.each([0, 1])("gets TCP and UDP from the kernel, and its member counts them (%i)", async (family) => {
    const tcp = await forwarded(() => transfer(client, addresses[family]!, 50));
    // The member closes the connection after the client has ended, and those packets count too.
    const member = await daemon().enter(`${name}-1`);
    await expect.poll(() => member.must(["ss", "-Htn"])).toBe("");
    const before = await counts();
    const udp = await forwarded(() => datagramSizes(client, addresses[family]!, 1, 1300));
    const bytes = (1300 * 1301) / 2 + 1300 * (family === 0 ? 42 : 62);
    expect((await counts()).map((count, i) => count - before[i]!)).toEqual([1300, 1300, bytes, bytes]);
    for (const host of BY_KERNEL ? hosts : []) {
      expect(tcp.kernel[host]).toBeGreaterThan(500);
      expect(tcp.engine[host]).toBeLessThan(200);
      // The engine takes over when there are many datagrams.
      expect(udp.kernel[host]).toBeGreaterThan(300);
    }
  });

  test("is named by those who watch its connections", async () => {
    const watcher = new Watcher(a!.api);
    await watcher.until(() => (watcher.ends.size > 0 ? true : undefined));
    const { kernel } = await forwarded(() => datagramSizes(client, addresses[0], 1, 1000));
    if (BY_KERNEL) expect(kernel[0]).toBeGreaterThan(300);
    const one = await watcher.until(() =>
      [...watcher.connections.values()].find(
        ({ service, serverPackets }) => service !== 0 && watcher.nameOf(service) === name && Number(serverPackets) === 1000,
      ),
    );
    expect(watcher.nameOf(one.server)).toBe(`${name}-1`);
    expect([one.clientPackets, one.clientBytes, one.serverBytes].map(Number)).toEqual([1000, 500_500, 500_500]);
    await watcher.end();
  });
});

test("a member gets nothing after the call that removes it from its service", async () => {
  const [address] = await service(a!, "changing");
  const update = (service: string) => a!.api.call("sandbox", "Update", { sandbox: "changing-1", service });
  const flow = await NumberedFlow.start(a!, client, await a!.enter("changing-1"), address, 10_000);
  const forbidden: [bigint, bigint][] = [];
  for (let turn = 0; turn < TURNS; turn++) {
    await pause(10);
    await update("");
    const returned = process.hrtime.bigint();
    await pause(3);
    forbidden.push([returned, process.hrtime.bigint()]);
    await update("changing");
  }
  const arrivals = await flow.end(forbidden);
  expect(arrivals).toMatchObject({ late: 0, doubled: 0 });
  expect(arrivals.received).toBeGreaterThan(TURNS);
  expect(arrivals.forwarded).toBeGreaterThan(TURNS);
});

test("the host's own programs reach a service without the engine", async () => {
  await a!.must("network", "create", "--subnet", "10.85.0.0/24", "--ipv6", "--subnet", "fd85::/64", "inner");
  for (const address of await service(a!, "inside", "inner")) {
    const { kernel, engine } = await forwarded(() => transfer(a!.host, address, 50));
    expect(kernel[0]).toBeGreaterThan(500);
    expect(engine[0]).toBeLessThan(200);
  }
});
