// Virtual machines on a bridge network, beside sandboxes: by sockets and by a TAP of the host, through a daemon that is killed, as members of a
// service, and beside a machine that floods.
// @needs kernel
import { chmodSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { GUEST_BUSYBOX } from "../support/machines/guest-kernel.ts";
import type { KernelGuest } from "../support/machines/kernel-guest.ts";
import { askForAddresses, bootMachine, type MachineDocument } from "../support/machines/machines.ts";

const lab = new Lab();
let host: Host;
let daemon: Daemon;
let web: Host;
let db: KernelGuest;
let cache: KernelGuest;
let document: MachineDocument;

const create = async (...args: string[]): Promise<MachineDocument> =>
  JSON.parse(await daemon.must("vm", "create", "--format", "json", ...args)) as MachineDocument;

beforeAll(async () => {
  host = await lab.host("h");
  daemon = await Daemon.start(lab, host);
  chmodSync(daemon.stateDir, 0o711); // the machine's owner must reach its sockets
  await daemon.must("network", "create", "--subnet", "10.62.0.0/24", "--ipv6", "--subnet", "fd62::/64", "shop");
  await daemon.must("sandbox", "create", "--network", "shop,ip=10.62.0.3", "web");
  [web] = (await daemon.enterAll("web")) as [Host];
  document = await create("--network", "shop,ip=10.62.0.9", "--hostname", "store", "--owner", "65534", "-p", "8080:80", "db");
  await create("--network", "shop,ip=10.62.0.10", "--tap", "cache");
  [db, cache] = await Promise.all([bootMachine(lab, daemon, "db", "datagram"), bootMachine(lab, daemon, "cache", "tap")]);
}, 120_000);
afterEach(() => daemon?.law());
afterAll(() => lab.dispose());

test("each gets its address, router, MTU and name", async () => {
  const lease = (address: string, name: string): string =>
    `LEASE ip=${address}/24 router=10.62.0.1 dns=169.254.53.53 host=${name} mtu=1500 lease=3600 server=169.254.53.53`;
  expect(await askForAddresses(lab, db)).toBe(lease("10.62.0.9", "store"));
  expect(await askForAddresses(lab, cache)).toBe(lease("10.62.0.10", "cache"));
});

test("machines, sandboxes and the host reach each other", async () => {
  for (const address of ["10.62.0.3", "10.62.0.10", "10.62.0.1"]) {
    expect(await db.run(`ping -c 3 -i 0.2 ${address}`)).toContain(" 0% packet loss");
  }
  for (const address of ["10.62.0.9", "10.62.0.10"]) {
    expect(await web.reaches(address)).toBe(true);
    expect(await host.reaches(address)).toBe(true);
  }
  expect(await db.run("ip -6 route show default")).toMatch(/via fe80::.* dev eth0 proto ra/);
  expect((await db.run("dig +short @169.254.53.53 cache web")).trim()).toBe("10.62.0.10\n10.62.0.3");
});

test("the sockets belong to the machine's owner", async () => {
  const [card] = document.Cards;
  for (const path of [card!.Datagram, card!.Stream, dirname(card!.Datagram)]) expect(statSync(path).uid).toBe(65534);
});

test("TCP in both directions, by the host's port and as a member of a service", async () => {
  for (const machine of [db, cache]) {
    await machine.run(`mkdir -p /run/www; head -c 3000000 /dev/zero > /run/www/big; ${GUEST_BUSYBOX} httpd -p 80 -h /run/www`);
  }
  const size = (from: Host, url: string): Promise<string> =>
    from.must(["curl", "-sS", "--max-time", "30", "-o", "/dev/null", "-w", "%{size_download}", url]);
  for (const address of ["10.62.0.9", "10.62.0.10"]) expect(await size(web, `http://${address}/big`)).toBe("3000000");
  expect(await size(host, "http://127.0.0.1:8080/big")).toBe("3000000");
  expect(await db.run(`${GUEST_BUSYBOX} wget -q -O - http://10.62.0.10/big | wc -c`)).toBe("3000000\n");
  await daemon.must("service", "create", "--network", "shop", "store");
  for (const name of ["db", "cache"]) await daemon.must("sandbox", "update", "--service", "store", name);
  const [service] = await daemon.json("service", "inspect", "store");
  expect(await size(web, `http://${service.Endpoint?.VirtualIPs?.[0]?.Addr?.split("/")[0] ?? "store"}/big`)).toBe("3000000");
});

test("a machine on a datagram socket outlives a daemon that is killed", async () => {
  await db.run("ping -i 0.2 10.62.0.3 > /run/pings &");
  await daemon.killWeft();
  await daemon.start();
  const received = async (): Promise<number> => Number(await db.run("grep -c ttl= /run/pings || true"));
  const before = await received();
  await eventually("pings are answered again", async () => (await received()) > before + 5);
  await db.run("pkill ping");
  expect(await askForAddresses(lab, db)).toContain("ip=10.62.0.9/24");
  expect(await askForAddresses(lab, cache)).toContain("ip=10.62.0.10/24");
});

test("a machine that floods doesn't disturb others", async () => {
  await cache.run(`${GUEST_BUSYBOX} timeout 8 ping -f -b -q 10.62.0.255 > /dev/null &`);
  expect(await web.must(["ping", "-c", "20", "-i", "0.2", "10.62.0.9"])).toContain(" 0% packet loss");
});

test("a removed machine leaves nothing", async () => {
  await daemon.must("vm", "rm", "db", "cache");
  expect(statSync(dirname(document.Cards[0]!.Datagram), { throwIfNoEntry: false })).toBeUndefined();
  expect(await host.must(["ip", "-br", "link"])).not.toContain("vm-");
});
