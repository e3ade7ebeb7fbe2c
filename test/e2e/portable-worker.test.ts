// Portable daemons as workers of a Linux cluster: on its link, and on a laptop behind a NAT. They run without any capability.
// @needs namespaces
import { afterAll, beforeAll, expect, test } from "vitest";
import { connect, type Weft } from "../../src/api/library.ts";
import { Daemon, eventually } from "../support/daemon.ts";
import { expectRemedy, fromStatus } from "../support/diagnostics.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { boot, type Machine, machine, warningsOf } from "../support/portable/hosts.ts";
import { PortableDaemon, WITHOUT_CAPABILITIES } from "../support/portable/portable-daemon.ts";
import { addressOf, type ClusterHosts, clusterHosts, hostOnLink, init } from "../support/topologies/cluster-hosts.ts";
import { Laptop } from "../support/topologies/laptops.ts";

const SOON_MS = 500;
const ON_LINUX = { plain: "10.51.0.9", secret: "10.52.0.9" };

const lab = new Lab();
let cluster: ClusterHosts;
let linux: Daemon;
let api: Weft;

async function portable(host: Host, name: string, ...flags: readonly string[]): Promise<PortableDaemon> {
  const daemon = new PortableDaemon(name, host.argv(WITHOUT_CAPABILITIES), flags);
  lab.defer(() => daemon.remove());
  return await daemon.start();
}

async function join(daemon: PortableDaemon, manager: string, ...flags: readonly string[]): Promise<void> {
  await daemon.must("cluster", "join", "--token", (await api.cluster.createToken()).token, ...flags, manager);
  await eventually("it has the networks", async () => (await daemon.must("network", "ls")).includes("secret"));
}

const reaches = (guest: Machine, address: string): Promise<number> =>
  eventually(`${address} answers a ping`, () => guest.ping(address, SOON_MS), 60_000);

beforeAll(async () => {
  cluster = await clusterHosts(lab, 1);
  linux = cluster.daemons[0]!;
  api = await connect({ socket: linux.socket });
  lab.defer(() => api.close());
  await init(linux);
  await linux.must("network", "create", "-d", "overlay", "--subnet", "10.51.0.0/24", "plain");
  await linux.must("network", "create", "-d", "overlay", "--opt", "encrypted", "--subnet", "10.52.0.0/24", "secret");
  await linux.must("sandbox", "create", "--network", `plain,ip=${ON_LINUX.plain}`, "--network", `secret,ip=${ON_LINUX.secret}`, "db");
});
afterAll(() => lab.dispose());

test.each([
  ["IPv4", 1, "10.79.0.2/24", "10.79.0.1"],
  ["IPv6", 2, "fd79::3/64", "[fd79::1]"],
])("a worker with only %s uses plain and encrypted overlays, and can't become a manager", async (name, index, address, manager) => {
  const worker = await portable(await hostOnLink(lab, cluster.link, index, `p${index}`, [address]), name.toLowerCase());
  await join(worker, manager);
  for (const [network, db] of Object.entries(ON_LINUX)) {
    const guest = await machine(worker.api, `${network}${index}`, network);
    await reaches(guest, db);
    expect(await guest.resolve("db")).toEqual([db]);
  }
  expect(await warningsOf(worker.api)).toEqual([]);
  expect(await warningsOf(api)).toEqual([]);
  expect((await linux.cli(["node", "promote", name.toLowerCase()])).stderr).toMatch(
    /is portable, so it can't manage Linux hosts such as a/,
  );
  for (const network of Object.keys(ON_LINUX)) await worker.must("vm", "rm", `${network}${index}`);
  await worker.must("cluster", "leave");
});

test("a laptop behind a NAT works again after it has slept and moved, and after kill -9", async () => {
  // Such a host is told that it can't use plain overlays.
  await linux.must("network", "disconnect", "plain", "db");
  await linux.must("network", "rm", "plain");
  const laptop = await Laptop.on(lab, cluster, "laptop", "10.79.0.101");
  const worker = await portable(laptop.host, "laptop");
  await join(worker, addressOf(0), "--roaming");
  const guest = await machine(worker.api, "vm", "secret");
  await reaches(guest, ON_LINUX.secret);

  worker.signal("SIGSTOP");
  await eventually("it is missed", async () => !/laptop +Ready/.test(await linux.must("node", "ls")), 60_000);
  await laptop.rebind("10.79.0.102");
  await laptop.host.ip("address del 10.0.2.15/24 dev up0\naddress add 10.0.2.44/24 dev up0\nroute add default via 10.0.2.2");
  worker.signal("SIGCONT");
  await reaches(guest, ON_LINUX.secret);

  await worker.end("SIGKILL");
  await worker.start();
  await reaches(await boot(worker.api, "vm"), ON_LINUX.secret);
  await expect.poll(() => warningsOf(worker.api)).toEqual([]);

  await linux.must("service", "create", "--network", "secret", "web");
  await eventually("it has the service", async () => (await worker.cli("sandbox", "update", "--service", "web", "vm")).code === 0);
  await linux.must("service", "update", "--health", "tcp:80", "web");
  const status = async () => fromStatus(await worker.must("status", "--format", "json"));
  const { text } = await expectRemedy("portable-unsupported", status, () => linux.must("service", "update", "--no-health", "web"));
  expect(text).toContain("get no connections, because their health isn't checked");
  await linux.must("service", "update", "--publish-add", "8080:80", "web");
  const { remedy } = await expectRemedy("member-unreachable", status, () =>
    linux.must("service", "update", "--publish-rm", "8080:80", "web"),
  );
  expect(remedy).toBe("move it to a host with the Linux daemon, or publish no ports");
}, 240_000);

test("a portable manager refuses a Linux host, and a portable static peer reaches it", async () => {
  const own = await hostOnLink(lab, cluster.link, 4, "s");
  const daemon = await portable(own, "peer", "--underlay-address", addressOf(4));
  const other = await Daemon.start(lab, await hostOnLink(lab, cluster.link, 5, "t"), { underlayAddress: addressOf(5) });
  const overlay = [
    "network",
    "create",
    "-d",
    "overlay",
    "--subnet",
    "10.53.0.0/24",
    "--opt",
    "com.docker.network.driver.overlay.vxlanid_list=53",
    "pair",
  ];
  await Promise.all([daemon.must(...overlay), other.must(...overlay)]);
  await Promise.all([daemon.must("peer", "add", addressOf(5)), other.must("peer", "add", addressOf(4))]);
  await other.must("sandbox", "create", "--network", "pair,ip=10.53.0.99", "far");
  await reaches(await machine(daemon.api, "vm", "pair"), "10.53.0.99");
  await other.clear();
  const token = await daemon.must("cluster", "init", "-q");
  expect((await other.cli(["cluster", "join", "--token", token, addressOf(4)])).stderr).toMatch(/manager peer is portable/);
});
