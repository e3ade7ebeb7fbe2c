// Hosts of a cluster whose address and name change while their daemons run, as by DHCP and cloud-init. Their overlay is plain,
// and cluster-moves.test.ts has an encrypted one.
import { afterAll, beforeAll, expect, test } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { addressOf, type ClusterHosts, clusterHosts, join, onLink } from "../support/topologies/cluster-hosts.ts";
import { HostName, readdress } from "../support/worlds/changes.ts";

const lab = new Lab();
let cluster: ClusterHosts;
let a: Daemon;
let one: Host;

beforeAll(async () => {
  cluster = await clusterHosts(lab, 2);
  await join(cluster);
  const [manager, worker] = cluster.daemons as [Daemon, Daemon];
  a = manager;
  await a.must("network", "create", "-d", "overlay", "--opt", "encrypted=false", "--subnet", "10.80.0.0/24", "shop");
  await a.must("sandbox", "create", "--network", "shop,ip=10.80.0.10", "one");
  await worker.must("sandbox", "create", "--network", "shop,ip=10.80.0.20", "two");
  one = await a.enter("one");
  expect(await one.reaches("10.80.0.20")).toBe(true);
});
afterAll(() => lab.dispose());

const nodes = (): Promise<string> => a.must("node", "ls", "--format", "{{.Hostname}} {{.Addresses}}");

test("DHCP gives a host another address", async () => {
  await readdress(cluster.hosts[1]!, "up0", onLink(1), onLink(8));
  await eventually("the cluster knows it", async () => (await nodes()).includes(addressOf(8)), 60_000);
  await eventually("its sandboxes are reached there", () => one.reaches("10.80.0.20"));
});

test("a host gets its name after its daemon has started", async () => {
  const late = await lab.host("late");
  await lab.wire([late, "up0", onLink(9)], [cluster.link, "late"]);
  await cluster.link.ip("link set late master br0");
  const name = await HostName.of(lab, late, "localhost");
  const daemon = await Daemon.start(lab, late, { by: name.by });
  await daemon.must("cluster", "join", "--token", (await a.must("cluster", "token", "worker", "-q")).trim(), addressOf(0));
  await name.set(late, "web-1");
  await eventually("the cluster knows it", async () => /^web-1 /m.test(await nodes()), 60_000);
});
