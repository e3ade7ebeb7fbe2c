// Portable daemons as workers of a Linux cluster: on its link, and on a laptop behind a NAT. They run without any capability.
// @needs namespaces
import { afterAll, beforeAll, expect, test } from "vitest";
import { connect, type Weft } from "../../src/api/library.ts";
import { CLUSTER_PORT } from "../../src/config/defaults.ts";
import { VXLAN_PORT } from "../../wasm/shared/protocol.ts";
import { Daemon, eventually } from "../support/daemon.ts";
import { expectRemedy, fromStatus } from "../support/diagnostics.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { fetchFrom } from "../support/portable/closed-world.ts";
import { boot, type Machine, machine, warningsOf } from "../support/portable/hosts.ts";
import { PortableDaemon, WITHOUT_CAPABILITIES } from "../support/portable/portable-daemon.ts";
import { bootTcp, routerOf, tcpGuest } from "../support/portable/tcp-guests.ts";
import { addressOf, type ClusterHosts, clusterHosts, hostOnLink, init, placeOf } from "../support/topologies/cluster-hosts.ts";
import { Laptop } from "../support/topologies/laptops.ts";

const SOON_MS = 500;
const ON_LINUX = { plain: "10.51.0.9", secret: "10.52.0.9" };
const SERVER = 'require("node:net").createServer((socket) => socket.end("hello")).listen(8000, () => console.log("ready"))';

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
  await linux.must("network", "create", "-d", "overlay", "--opt", "encrypted=false", "--subnet", "10.51.0.0/24", "plain");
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

test("a worker's guests reach the manager's host but not its cluster port, and its own ports veto none of the cluster's", async () => {
  const own = await hostOnLink(lab, cluster.link, 3, "p3");
  const worker = await portable(own, "busy");
  await join(worker, placeOf(0));
  const server = lab.background(linux.host, [process.execPath, "-e", SERVER]);
  await server.until(/ready/);
  await worker.api.network.create({ name: "both", enableIpv6: true, ipam: [{ subnet: "10.54.0.0/24" }, { subnet: "fd54::/64" }] });
  const publish = [{ hostPortFirst: 8090, portFirst: 80 }];
  const guest = (await tcpGuest(worker.api, "own", "both", { publish })).routeBy("10.54.0.1", "fd54::1").tellAddress(80);
  expect(await guest.fetch(addressOf(0), 8000)).toBe("hello");
  expect(await guest.fetch(addressOf(0), CLUSTER_PORT)).toBe("ECONNREFUSED");
  expect(await guest.ask(addressOf(0), VXLAN_PORT)).toBe("ECONNREFUSED");

  await linux.must("service", "create", "--network", "secret", "-p", "8090:80", "everywhere");
  await expect.poll(() => worker.must("status")).toContain("doesn't open the published ports of service everywhere");
  expect(await worker.must("service", "ls")).not.toContain("8090");
  expect(await fetchFrom(own, addressOf(3), 8090)).toBe(addressOf(3));
  expect(await warningsOf(worker.api)).toEqual([]);
  await linux.must("service", "rm", "everywhere");
  await worker.must("vm", "rm", "own");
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
  await api.service.update({ service: "web", labelAdd: { "weft.advertise": "true" } });
  const status = async () => fromStatus(await worker.must("status", "--format", "json"));
  const { text } = await expectRemedy("portable-unsupported", status, () =>
    api.service.update({ service: "web", labelRemove: ["weft.advertise"] }),
  );
  expect(text).toContain("ignore weft.advertise");

  // The Linux host's published port leads to the member behind the NAT.
  const router = await routerOf(worker.api, "vm");
  (await bootTcp(worker.api, "vm")).routeBy(router).tellAddress(80);
  await linux.must("service", "update", "--health", "tcp:80", "--publish-add", "8080:80", "web");
  await expect.poll(() => fetchFrom(linux.host, addressOf(0), 8080), { timeout: 60_000 }).toBe(addressOf(0));
  expect(await fetchFrom(laptop.host, "127.0.0.1", 8080)).toBe("ECONNREFUSED");
  expect(await warningsOf(worker.api)).toEqual([]);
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
