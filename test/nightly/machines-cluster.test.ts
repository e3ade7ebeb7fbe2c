// A virtual machine on an overlay of a cluster. Its host has an address there, by which the machine leaves, and published ports lead to it.
// @needs kernel
import { afterAll, beforeAll, expect, test } from "vitest";
import { eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { GUEST_BUSYBOX } from "../support/machines/guest-kernel.ts";
import type { KernelGuest } from "../support/machines/kernel-guest.ts";
import { askForAddresses, askForIpv6, bootMachine } from "../support/machines/machines.ts";
import { type ClusterHosts, joined } from "../support/topologies/cluster-hosts.ts";

const lab = new Lab();
let cluster: ClusterHosts;
let machine: KernelGuest;

beforeAll(async () => {
  cluster = await joined(lab, 2);
  const [a, b] = cluster.daemons;
  await a!.must("network", "create", "-d", "overlay", "--subnet", "10.51.0.0/24", "--subnet", "fd51::/64", "shop");
  await eventually("host b has the network", async () => (await b!.cli(["network", "inspect", "shop"])).code === 0);
  await b!.must("sandbox", "create", "--network", "shop,ip=10.51.0.12,ip6=fd51::12", "far");
  await a!.must("vm", "create", "--network", "shop,ip=10.51.0.5,ip6=fd51::5", "-p", "8080:80", "db");
  machine = await bootMachine(lab, a!, "db", "stream");
}, 120_000);
afterAll(() => lab.dispose());

test("its host's address is its router", async () => {
  expect(await askForAddresses(lab, machine)).toMatch(/^LEASE ip=10.51.0.5\/24 router=10.51.0.25[34] /);
  expect(await machine.run("ping -c 3 -i 0.2 10.51.0.12")).toContain(" 0% packet loss");
  expect(await machine.run("ping -c 2 -i 0.2 10.79.0.2")).toContain(" 0% packet loss");
});

test("programs of both hosts reach it, and the host's port leads to it", async () => {
  for (const host of cluster.hosts) expect(await host.reaches("10.51.0.5")).toBe(true);
  await machine.run(`mkdir -p /run/www; hostname > /run/www/name; ${GUEST_BUSYBOX} httpd -p 80 -h /run/www`);
  expect(await cluster.hosts[1]!.must(["curl", "-sS", "--max-time", "10", "http://10.79.0.1:8080/name"])).toBe("(none)\n");
});

test("IPv6 has the same way out", async () => {
  await askForIpv6(lab, machine);
  expect(await machine.run("ip -6 route show default")).toMatch(/via fe80::42:aff:fe33:f[de] dev eth0 proto ra/);
  expect(await machine.run("ping -c 2 -i 0.2 fd51::12")).toContain(" 0% packet loss");
  expect(await machine.run("ping -c 2 -i 0.2 fd79::2")).toContain(" 0% packet loss");
});
