// A real guest on a portable worker behind a NAT exchanges files with a sandbox of a Linux host, while the keys are rotated.
// @needs kernel
import { createHash, randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { GUEST_BUSYBOX } from "../../scripts/guest-kernel.mjs";
import { type Daemon, eventually } from "../support/daemon.ts";
import { temporaryFolder } from "../support/folders.ts";
import { Lab } from "../support/hosts.ts";
import type { KernelGuest } from "../support/machines/kernel-guest.ts";
import { askForAddresses, askForIpv6, bootMachine } from "../support/machines/machines.ts";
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
  guest = await bootMachine(lab, { host, must: (...args) => worker.must(...args) }, "vm", "stream");
}, 240_000);
afterAll(() => lab.dispose());

test("the guest gets its addresses, and reaches the sandbox in both families", async () => {
  expect(await askForAddresses(lab, guest)).toMatch(/^LEASE ip=10.51.0.5\/24 .*dns=169.254.53.53 /);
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
