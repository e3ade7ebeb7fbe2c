// A virtual machine on an encrypted overlay, beside sandboxes of its own host and another one. The interface that serves the machine is also its
// way out of the host, and published ports lead to it.
// @needs kernel
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { type EncryptedHosts, encryptedHosts } from "../support/encryption/encrypted-hosts.ts";
import { Lab } from "../support/hosts.ts";
import { GUEST_BUSYBOX } from "../support/machines/guest-kernel.ts";
import type { KernelGuest } from "../support/machines/kernel-guest.ts";
import { askForAddresses, askForIpv6, bootMachine } from "../support/machines/machines.ts";

const lab = new Lab();
let all: EncryptedHosts;
let machine: KernelGuest;

beforeAll(async () => {
  all = await encryptedHosts(lab, "ipv4");
  await all.a.must("vm", "create", "--network", "safe,ip=10.51.0.5,ip6=fd51::5", "-p", "8080:80", "db");
  machine = await bootMachine(lab, all.a, "db", "stream");
}, 120_000);
afterEach(async () => {
  await all?.a.law();
  await all?.b.law();
});
afterAll(() => lab.dispose());

test("the service interface is its router", async () => {
  const lease = await askForAddresses(lab, machine);
  expect(lease).toMatch(/^LEASE ip=10.51.0.5\/24 router=10.51.0.1 dns=169.254.53.53 host=db mtu=1408 lease=3600 /);
});

test("it reaches sandboxes of both hosts, and they reach it", async () => {
  const { sa, sb } = all.sandboxes;
  for (const address of ["10.51.0.2", "10.51.0.12"]) expect(await machine.run(`ping -c 3 -i 0.2 ${address}`)).toContain(" 0% packet loss");
  for (const sandbox of [sa, sb]) expect(await sandbox.reaches("10.51.0.5")).toBe(true);
});

test("names lead both ways", async () => {
  expect((await machine.run("dig +short @169.254.53.53 sa db")).trim()).toBe("10.51.0.2\n10.51.0.5");
  expect(await all.sandboxes.sa.must(["dig", "+short", "@127.0.0.11", "db"])).toBe("10.51.0.5\n");
});

test("it leaves the host, and the host's port leads to it", async () => {
  await machine.run("ping -c 1 -W 5 10.78.0.2");
  await machine.run(`mkdir -p /run/www; hostname > /run/www/name; ${GUEST_BUSYBOX} httpd -p 80 -h /run/www`);
  expect(await all.b.host.must(["curl", "-sS", "--max-time", "10", "http://10.78.0.1:8080/name"])).toBe("(none)\n");
});

test("IPv6: an address by DHCPv6, a default route, and a resolver on the link", async () => {
  await askForIpv6(lab, machine);
  expect(await machine.run("ip -6 route show default")).toContain("via fe80::53 dev eth0 proto ra");
  expect(await machine.run("ping -c 2 -i 0.2 fd51::12")).toContain(" 0% packet loss");
  expect((await machine.run("dig +short @fd57:4546:5400::53 sa AAAA")).trim()).toBe("fd51::2");
});
