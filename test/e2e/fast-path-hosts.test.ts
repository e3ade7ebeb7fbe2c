// With datapath.kernel, the kernel also forwards connections between hosts of a cluster: as VXLAN, so each host may be of another version.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { expectFastPath, forwarded } from "../support/fast-path/forwarded.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { type ClusterHosts, joined } from "../support/topologies/cluster-hosts.ts";
import { sequence, servers, transfer } from "../support/traffic/traffic.ts";
import { world } from "../support/worlds/choice.ts";

/** Between hosts that reach each other by IPv6, the engine forwards everything. */
const BY_KERNEL = world().underlay !== "ipv6";
const ADDRESSES = { a: ["10.84.0.11", "fd84::11"], b: ["10.84.0.12", "fd84::12"] } as const;
const lab = new Lab();
let cluster: ClusterHosts;
let [a, b]: Daemon[] = [];
let [client, server]: Host[] = [];

beforeAll(async () => {
  cluster = await joined(lab, 2);
  [a, b] = cluster.daemons;
  const subnets = ["--subnet", "10.84.0.0/24", "--ipv6", "--subnet", "fd84::/64"];
  await a!.must("network", "create", "-d", "overlay", "--opt", "encrypted=false", ...subnets, "lab");
  const network = (name: "a" | "b"): string => `lab,ip=${ADDRESSES[name][0]},ip6=${ADDRESSES[name][1]}`;
  await a!.must("sandbox", "create", "--network", network("a"), "client");
  await eventually("the other host knows the network", async () => (await b!.cli(["network", "inspect", "lab"])).code === 0);
  await b!.must("sandbox", "create", "--network", network("b"), "server");
  [client, server] = [await a!.enter("client"), await b!.enter("server")];
  await servers(lab, server);
  await eventually(
    "the sandboxes reach each other",
    async () => (await client!.execute(["ping", "-c1", "-W1", ADDRESSES.b[0]])).code === 0,
  );
});
afterEach(async () => {
  for (const daemon of cluster?.daemons ?? []) await daemon.law();
});
afterAll(() => lab.dispose());

const sendAll = async (): Promise<void> => {
  for (const address of ADDRESSES.b) await transfer(client!, address, 50);
};

test.runIf(BY_KERNEL)("the kernels of both hosts forward nearly all packets", async () => {
  await expectFastPath(cluster.daemons, sendAll);
});

test.each([
  ["output", 0],
  ["postrouting", 0],
  ["input", 1],
] as const)("a rule for %s takes effect within a second or two", async (hook, at) => {
  const datagrams = sequence(lab, client!, ADDRESSES.b[0], 2);
  const received = async (): Promise<bigint> => (await b!.figures()).ports.find(({ name }) => name === "server/eth0")!.tx;
  const before = await received();
  await eventually("datagrams arrive", async () => (await received()) > before + 20n);
  const rules = `table inet closed { chain c { type filter hook ${hook} priority 0; udp dport 4789 drop; }; }`;
  await cluster.hosts[at]!.must(["nft", "-f", "-"], { input: rules });
  await eventually(
    "none arrives",
    async () => {
      const last = await received();
      await pause(200);
      return (await received()) === last;
    },
    5000,
  );
  await cluster.hosts[at]!.must(["nft", "delete", "table", "inet", "closed"]);
  await datagrams.end();
});

test("hosts with and without it exchange data in both directions", async () => {
  await b!.sigterm();
  await b!.start(["--set", "datapath.kernel=false"]);
  await eventually(
    "the sandboxes reach each other",
    async () => (await client!.execute(["ping", "-c1", "-W1", ADDRESSES.b[0]])).code === 0,
  );
  const { kernel } = await forwarded(cluster.daemons, sendAll);
  expect(kernel[1]).toBe(0);
  await servers(lab, client!);
  for (const address of ADDRESSES.a) await transfer(server!, address, 20);
});

test("nothing is left on the uplink afterwards", async () => {
  await a!.sigterm();
  for (const host of cluster.hosts) {
    expect(await host.must(["tc", "filter", "show", "dev", "up0", "ingress"])).toBe("");
    expect(await host.must(["tc", "qdisc", "show", "dev", "up0"])).not.toContain("clsact");
  }
  await a!.start();
});
