// The plain networks `ingress` and `doors` of the previous release become encrypted while clients use them.
// @needs release:dd7f5695

import { afterEach, beforeAll, beforeEach, expect, it, vi } from "vitest";
import { bracketed } from "../../src/net/text.ts";
import { Daemon, type DaemonOptions, eventually, WEFT } from "../support/daemon.ts";
import { DoorHosts, serving, startMember } from "../support/domains/door-hosts.ts";
import { CURL } from "../support/domains/one-door.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { earlierWeft } from "../support/packages/earlier.ts";
import { diagnosticsOn } from "../support/status.ts";
import { addressOf, type ClusterHosts, clusterHosts, hostOnLink, join } from "../support/topologies/cluster-hosts.ts";
import { LAPTOP_ADDRESS, Laptop } from "../support/topologies/laptops.ts";
import { askBriefly, echo, PYTHON } from "../support/topologies/routed-host.ts";
import { SERVER, TALKER } from "../support/traffic/echo-programs.ts";
import { fieldsOf, LinkCapture } from "../support/traffic/link-capture.ts";

// The first run builds the previous release.
vi.setConfig({ hookTimeout: 1_800_000, testTimeout: 300_000 });

let previous: string;
let lab: Lab;
const upgraded = new Set<Host>();

beforeAll(() => {
  previous = earlierWeft("dd7f5695");
});
beforeEach(() => {
  lab = new Lab();
});
afterEach(() => lab.dispose());

/** Starts the previous release on a new host. */
async function released(link: Host, index: number, options: DaemonOptions = {}): Promise<Daemon> {
  const host = await hostOnLink(lab, link, index, `h${index}`);
  return await Daemon.start(lab, host, {
    nodeName: `h${index}`,
    ...options,
    get weft() {
      return upgraded.has(host) ? WEFT : previous;
    },
  });
}

async function upgrade(daemon: Daemon): Promise<void> {
  upgraded.add(daemon.host);
  await daemon.replace();
}

const isEncrypted = async (daemon: Daemon, network = "ingress"): Promise<boolean> =>
  "encrypted" in (await daemon.json("network", "inspect", network))[0].Options;

const answers = (from: Host, address: string, port: number, word: string): Promise<unknown> =>
  eventually(`${address}:${port} says ${word}`, async () => (await askBriefly(from, address, port)) === word);

/** Adds a member that says its service's name at port 80. */
async function member(daemon: Daemon, service: string): Promise<Host> {
  await eventually(`the host knows ${service}`, async () => (await daemon.cli(["service", "inspect", service])).code === 0);
  await daemon.must("sandbox", "create", "--service", service, `${service}-1`);
  const inside = await daemon.enter(`${service}-1`);
  await echo(lab, inside, 80, "tcp", service);
  return inside;
}

async function joinLaptop(cluster: Pick<ClusterHosts, "link">, manager: Daemon, address: string): Promise<Daemon> {
  const laptop = await Daemon.start(lab, (await Laptop.on(lab, cluster, "laptop", addressOf(8))).host, { nodeName: "laptop" });
  await laptop.must("cluster", "join", "--token", (await manager.must("cluster", "token", "worker", "-q")).trim(), address);
  return laptop;
}

/** Creates the service near, with a member on `worker`, behind a plain `ingress`. */
async function plainService(manager: Daemon, worker: Daemon, client: Host): Promise<Host> {
  await manager.must("network", "create", "-d", "overlay", "--opt", "encrypted=false", "front");
  await manager.must("service", "create", "--network", "front", "-p", "8000:80", "-p", "8001:81", "near");
  const inside = await member(worker, "near");
  await answers(client, addressOf(0), 8000, "near");
  expect(await isEncrypted(manager)).toBe(false);
  return inside;
}

it("keeps open connections when a host behind a NAT joins during the upgrade, and lets a host catch up that had crashed", async () => {
  const cluster = await clusterHosts(lab, 0);
  const a = await released(cluster.link, 0);
  const b = await released(cluster.link, 1);
  const c = await released(cluster.link, 2);
  await join({ link: cluster.link, hosts: [a.host, b.host, c.host], daemons: [a, b, c] });
  const client = await hostOnLink(lab, cluster.link, 9, "client");
  await lab.background(await plainService(a, b, client), [...PYTHON, SERVER, "81"]).until(/serving/);
  for (const daemon of [a, b]) await upgrade(daemon);
  await answers(client, addressOf(0), 8000, "near");
  const talker = lab.background(client, [...PYTHON, TALKER, addressOf(0), "8001"]);
  // Longer than any segment, so that it needs the smaller MTU.
  const talk = async (word: string): Promise<void> => {
    talker.child.stdin!.write(`${"x".repeat(20_000)}${word}\n`);
    await talker.until(new RegExp(word));
  };
  await talk("before");
  await answers(client, addressOf(2), 8000, "near");
  const plainMtu = (await b.host.link("weft_ingress")).mtu;
  await c.killWeft();
  expect(await isEncrypted(a)).toBe(false);

  const laptop = await joinLaptop(cluster, a, addressOf(0));
  for (const daemon of [a, b]) await eventually("ingress is encrypted", () => isEncrypted(daemon));
  await talk("after");
  upgraded.add(c.host);
  await c.start();
  await eventually("ingress is encrypted", () => isEncrypted(c));
  await a.must("service", "create", "--network", "front", "-p", "8002:80", "far");
  await member(laptop, "far");
  const capture = await LinkCapture.start(lab, cluster.link, "br0", "udp");
  await talk("again");
  for (const [port, word] of [
    [8000, "near"],
    [8002, "far"],
  ] as const) {
    for (const at of [0, 1, 2]) await answers(client, addressOf(at), port, word);
    await answers(laptop.host, LAPTOP_ADDRESS, port, word);
  }
  const file = await capture.stop();
  expect(await fieldsOf(file, "vxlan && tcp", ["frame.number"])).toEqual([]);
  expect(await fieldsOf(file, "udp.port == 4500", ["frame.number"])).not.toEqual([]);
  for (const { host } of [a, b, c]) expect((await host.link("weft_ingress")).mtu).toBeLessThan(plainMtu);
});

it("keeps front doors open through the upgrade, and lets a host behind a NAT pass on visitors", async () => {
  // Its own host only lends its Caddy.
  const doors = await DoorHosts.start(lab, 1);
  const { link } = doors.cluster;
  // The laptop's visitor is a program on the laptop itself, which private domains only admit with this setting.
  const args = ["--set", 'door.private=["local","127.0.0.1"]'];
  const env = { PATH: `${doors.pathOf(0)}:${process.env.PATH}` };
  const a = await released(link, 1, { args, env });
  const b = await released(link, 2);
  await a.must("cluster", "init", "--advertise-address", addressOf(1));
  await b.must("cluster", "join", "--token", await a.must("cluster", "token", "worker", "-q"), addressOf(1));
  // Otherwise, the third network would get the laptop's subnet.
  await a.must("network", "create", "-d", "overlay", "--subnet", "10.50.0.0/24", "shop");
  await a.must("service", "create", "--network", "shop", "--health", "http:5000/", "--domain", "shop.internal", "web");
  await startMember(a, "web-1", "web");
  await serving(a, "door", "door-h1");
  const opens = (from: Host, address: string): Promise<unknown> =>
    eventually(`${address} leads to the door`, async () => {
      const { stdout } = await from.execute([...CURL, "-m", "3", "--connect-to", `::${bracketed(address)}:`, "https://shop.internal"]);
      return stdout.includes("web-1");
    });
  await opens(link, addressOf(2));
  expect([await isEncrypted(a), await isEncrypted(a, "doors")]).toEqual([false, false]);

  for (const daemon of [a, b]) await upgrade(daemon);
  for (const daemon of [a, b])
    for (const name of ["ingress", "doors"]) await eventually(`${name} is encrypted`, () => isEncrypted(daemon, name));
  for (const at of [1, 2]) await opens(link, addressOf(at));
  const laptop = await joinLaptop(doors.cluster, a, addressOf(1));
  await opens(laptop.host, LAPTOP_ADDRESS);
  expect((await diagnosticsOn(a)).filter(({ Subject }) => ["doors", "ingress"].includes(Subject.Name))).toEqual([]);
});
