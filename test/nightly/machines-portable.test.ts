// A real guest on a portable worker behind a NAT exchanges files with a sandbox of a Linux host, while the keys are rotated. It
// also reaches servers in a closed namespace through the worker's sockets, and is reached from there at a published port.
// @needs kernel tcp
import { createHash, randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { bracketed } from "../../src/net/text.ts";
import { type Daemon, eventually } from "../support/daemon.ts";
import { temporaryFolder } from "../support/folders.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { GUEST_BUSYBOX } from "../support/machines/guest-kernel.ts";
import type { KernelGuest } from "../support/machines/kernel-guest.ts";
import { askForAddresses, askForIpv6, bootMachine } from "../support/machines/machines.ts";
import { HOST, NEIGHBOUR, SERVER, startServers } from "../support/portable/closed-world.ts";
import { PortableDaemon, WITHOUT_CAPABILITIES } from "../support/portable/portable-daemon.ts";
import { addressOf, clusterHosts, init } from "../support/topologies/cluster-hosts.ts";
import { Laptop } from "../support/topologies/laptops.ts";

const FILE_BYTES = 8 << 20;
const TRANSFER_MS = 120_000;

const lab = new Lab();
const folder = temporaryFolder();
let linux: Daemon;
let worker: PortableDaemon;
let guest: KernelGuest;
let outside: Host;

const hashOf = (name: string): string =>
  createHash("sha256")
    .update(readFileSync(join(folder, name)))
    .digest("hex");
const spis = async (): Promise<number[]> => (await worker.api.key.associations()).associations.map(({ spi }) => spi);

beforeAll(async () => {
  const cluster = await clusterHosts(lab, 1);
  linux = cluster.daemons[0]!;
  const token = await init(linux);
  await linux.must("network", "create", "-d", "overlay", "--opt", "encrypted", "--subnet", "10.51.0.0/24", "--subnet", "fd51::/64", "shop");
  const server = [GUEST_BUSYBOX, "httpd", "-f", "-p", "80", "-h", folder];
  await linux.must("run", "-d", "--name", "files", "--network", "shop,ip=10.51.0.12,ip6=fd51::12", ...server);
  const { host } = await Laptop.on(lab, cluster, "laptop", "10.79.0.101");
  worker = new PortableDaemon("laptop", host.argv(WITHOUT_CAPABILITIES));
  lab.defer(() => worker.remove());
  await worker.start();
  await worker.must("cluster", "join", "--token", token, "--roaming", addressOf(0));
  await eventually("it has the network", async () => (await worker.cli("network", "inspect", "shop")).code === 0);
  await worker.must("vm", "create", "--network", "shop,ip=10.51.0.5,ip6=fd51::5", "vm");
  outside = await lab.host("outside");
  await lab.wire([host, "side0", `${HOST[4]}/24`, `${HOST[6]}/64`], [outside, "down0", `${NEIGHBOUR[4]}/24`, `${NEIGHBOUR[6]}/64`]);
  await outside.ip(`address add ${SERVER[4]} dev lo\naddress add ${SERVER[6]} dev lo`);
  await host.ip(`route add ${SERVER[4]} via ${NEIGHBOUR[4]}\nroute add ${SERVER[6]} via ${NEIGHBOUR[6]}`);
  guest = await bootMachine(lab, { host, must: (...args) => worker.must(...args) }, "vm", "stream");
}, 240_000);
afterAll(() => lab.dispose());

test("the guest gets its addresses, and reaches the sandbox in both families", async () => {
  expect(await askForAddresses(lab, guest)).toMatch(/^LEASE ip=10.51.0.5\/24 .*dns=169.254.53.53 /);
  // dhclient gives up while the guest still tests its link-local address.
  await eventually("that address is ready", async () => (await guest.run("ip -6 address show dev eth0 -tentative")).includes("fe80:"));
  await askForIpv6(lab, guest);
  await eventually("the sandbox answers", async () => (await guest.run("ping -c 1 -W 1 10.51.0.12")).includes(" 0% packet loss"));
  expect(await guest.run("ping -c 2 -i 0.2 fd51::12")).toContain(" 0% packet loss");
  expect(await guest.run(`${GUEST_BUSYBOX} nslookup -type=a files. 169.254.53.53`)).toContain("10.51.0.12");
});

test("a file goes there and back intact, for as long as a rotation of the keys takes", async () => {
  writeFileSync(join(folder, "sent"), randomBytes(FILE_BYTES));
  await guest.run(`mkdir -p /run/www; ${GUEST_BUSYBOX} httpd -p 80 -h /run/www`);
  const exchange = async (): Promise<void> => {
    const fetch = `${GUEST_BUSYBOX} wget -q -O /run/www/file http://10.51.0.12/sent && sha256sum /run/www/file`;
    expect(await guest.run(fetch, TRANSFER_MS)).toContain(hashOf("sent"));
    await linux.must("exec", "files", "curl", "-sSg", "--max-time", "100", "-o", join(folder, "returned"), "http://[fd51::5]/file");
    expect(hashOf("returned")).toBe(hashOf("sent"));
  };
  const before = await spis();
  let isRotating = true;
  const rotation = linux.must("cluster", "keys", "rotate").finally(() => {
    isRotating = false;
  });
  while (isRotating || (await spis()).every((spi) => before.includes(spi))) await exchange();
  await rotation;
  await exchange();
}, 240_000);

test("the guest fetches a file from outside, and returns it through a published port, in both families", async () => {
  writeFileSync(join(folder, "far"), randomBytes(FILE_BYTES / 4));
  lab.background(outside, [GUEST_BUSYBOX, "httpd", "-f", "-p", "8000", "-h", folder]);
  await eventually("the server listens", async () => (await outside.must(["ss", "-Hltn"])).includes(":8000"));
  await guest.run(`mkdir -p /run/far; ${GUEST_BUSYBOX} httpd -p 81 -h /run/far`);
  await worker.api.sandbox.update({ sandbox: "vm", publishAdd: [{ hostPortFirst: 8080, portFirst: 81 }] });
  for (const family of [4, 6] as const) {
    const url = `http://${bracketed(SERVER[family])}:8000/far`;
    const fetch = `${GUEST_BUSYBOX} wget -q -O /run/far/${family} ${url} && sha256sum /run/far/${family}`;
    expect(await guest.run(fetch, TRANSFER_MS)).toContain(hashOf("far"));
    const published = `http://${bracketed(HOST[family])}:8080/${family}`;
    await outside.must(["curl", "-sSg", "--max-time", "100", "-o", join(folder, "back"), published]);
    expect(hashOf("back")).toBe(hashOf("far"));
  }
}, 240_000);

test("an idle connection of the guest ends at both ends when an allowlist forbids it", async () => {
  const servers = await startServers(lab, outside, [SERVER[4], SERVER[6]]);
  await worker.api.sandbox.update({ sandbox: "vm", egress: [`${SERVER[4]}:7`] });
  const client = guest.run(`sleep 1000 | ${GUEST_BUSYBOX} nc ${SERVER[4]} 7 >/dev/null 2>&1 & true`);
  await Promise.all([client, servers.until(/^tcp 7 /m)]);
  await eventually("the guest has connected", async () => (await guest.run("cat /proc/net/tcp")).includes(":0007 01"));
  await worker.api.sandbox.update({ sandbox: "vm", egress: ["none"] });
  await eventually("the guest's end is closed", async () => !(await guest.run("cat /proc/net/tcp")).includes(":0007 01"));
  await eventually("the server's end is closed", async () => (await outside.must(["ss", "-Htn", "sport = :7"])).trim() === "");
});
