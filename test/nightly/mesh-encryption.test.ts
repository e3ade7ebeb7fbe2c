// The network `ingress` becomes encrypted while clients use it, when a host behind a NAT joins.

import { afterEach, beforeEach, expect, it } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { DoorHosts, startMember } from "../support/domains/door-hosts.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { diagnosticsOn } from "../support/status.ts";
import { addressOf, type ClusterHosts, clusterHosts, hostOnLink, join } from "../support/topologies/cluster-hosts.ts";
import { LAPTOP_ADDRESS, Laptop } from "../support/topologies/laptops.ts";
import { askBriefly, echo, PYTHON } from "../support/topologies/routed-host.ts";
import { SERVER, TALKER } from "../support/traffic/echo-programs.ts";
import { fieldsOf, LinkCapture } from "../support/traffic/link-capture.ts";

let lab: Lab;
beforeEach(() => {
  lab = new Lab();
});
afterEach(() => lab.dispose());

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

async function joinLaptop(cluster: Pick<ClusterHosts, "link">, manager: Daemon): Promise<Daemon> {
  const laptop = await Daemon.start(lab, (await Laptop.on(lab, cluster, "laptop", addressOf(8))).host, { nodeName: "laptop" });
  await laptop.must("cluster", "join", "--token", (await manager.must("cluster", "token", "worker", "-q")).trim(), addressOf(0));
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

it("keeps open connections, reaches the new host, and lets a host catch up that had crashed", async () => {
  const cluster = await clusterHosts(lab, 3);
  await join(cluster);
  const [a, b, c] = cluster.daemons as [Daemon, Daemon, Daemon];
  const client = await hostOnLink(lab, cluster.link, 9, "client");
  await lab.background(await plainService(a, b, client), [...PYTHON, SERVER, "81"]).until(/serving/);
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

  const laptop = await joinLaptop(cluster, a);
  for (const daemon of [a, b]) await eventually("ingress is encrypted", () => isEncrypted(daemon));
  await talk("after");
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

it("keeps front doors open, and lets a host behind a NAT pass on visitors", async () => {
  const doors = await DoorHosts.start(lab, 2, { withCaddy: [0] });
  await join(doors.cluster);
  const [a, b] = doors.daemons as [Daemon, Daemon];
  // Otherwise, the third network would get the laptop's subnet.
  await a.must("network", "create", "-d", "overlay", "--subnet", "10.50.0.0/24", "shop");
  await doors.point("shop.example.com", addressOf(0));
  await a.must("service", "create", "--network", "shop", "--health", "http:5000/", "--domain", "shop.example.com", "web");
  await startMember(a, "web-1", "web");
  await doors.opened(addressOf(1), "https://shop.example.com");
  expect([await isEncrypted(a), await isEncrypted(a, "doors")]).toEqual([false, false]);

  const laptop = await joinLaptop(doors.cluster, a);
  for (const daemon of [a, b])
    for (const name of ["ingress", "doors"]) await eventually("it is encrypted", () => isEncrypted(daemon, name));
  for (const at of [0, 1]) await doors.opened(addressOf(at), "https://shop.example.com");
  const curl = ["curl", "-sf", "-m", "3", "--noproxy", "*", "--cacert", doors.issuer, "--connect-to", `::${LAPTOP_ADDRESS}:`];
  await eventually("the laptop's port leads to the door", async () =>
    (await laptop.host.execute([...curl, "https://shop.example.com"])).stdout.includes("web-1"),
  );
  expect((await diagnosticsOn(a)).filter(({ Subject }) => ["doors", "ingress"].includes(Subject.Name))).toEqual([]);
});
