// A developer's laptop in a cluster of two servers: the Debian package in a virtual machine, behind the NAT of that and the NAT of a café.
// @needs debian-package
import { statSync } from "node:fs";
import { basename, dirname } from "node:path";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { SLOW_MS, SystemGuest } from "../support/machines/system-guest.ts";
import { debianPackage } from "../support/packages/debian-package.ts";
import { addressOf, type ClusterHosts, joined } from "../support/topologies/cluster-hosts.ts";
import { Laptop } from "../support/topologies/laptops.ts";

/** Some dozens of the largest packets. */
const FILE = "/usr/share/common-licenses/GPL-3";
const PING = ["ping", "-c", "1", "-W", "3"];
/** What a failure prints about the laptop. */
const EVIDENCE = "journalctl --boot --unit weft --no-pager --lines 60; weft cluster keys ls";

vi.setConfig({ testTimeout: SLOW_MS, hookTimeout: SLOW_MS });

const lab = new Lab();
let cluster: ClusterHosts;
let servers: readonly Daemon[];
let deb: string;
let cafe: Laptop;
let guest: SystemGuest;

beforeAll(async () => {
  deb = await debianPackage();
  cluster = await joined(lab, 2);
  servers = cluster.daemons;
  cafe = await Laptop.on(lab, cluster, "laptop", addressOf(20));
  guest = await SystemGuest.start(lab, cafe.host, "laptop");
});
afterAll(() => lab.dispose());

/** By name: first from the laptop to each server, then from these. */
async function bothDirections(): Promise<void> {
  for (const name of ["on-a", "on-b"])
    await guest.run(`n=0; until weft exec inside ${PING.join(" ")} ${name}; do [ $((n += 1)) -lt 20 ] || { ${EVIDENCE}; exit 1; }; done`);
  for (const [index, name] of ["on-a", "on-b"].entries()) await hears(index, name);
}

const hears = (index: number, name: string): Promise<unknown> =>
  eventually(`${name} reaches the laptop`, async () => (await servers[index]!.cli(["exec", name, ...PING, "inside"])).code === 0, 90_000);

it("has a daemon as soon as the package is installed", async () => {
  await guest.run(`dpkg --install ${deb}`);
  expect(await guest.run("weft status")).toContain("serving");
});

it("joins the cluster, and its sandboxes and the servers' reach each other", async () => {
  const [a, b] = servers as [Daemon, Daemon];
  await a.must("network", "create", "-d", "overlay", "--opt", "encrypted", "safe");
  for (const [server, name] of [
    [a, "on-a"],
    [b, "on-b"],
  ] as const)
    await server.must("sandbox", "create", "--network", "safe", name);
  const token = await a.must("cluster", "token", "worker", "-q");
  expect(await guest.run(`weft cluster join --token ${token} ${addressOf(0)}`)).toContain("has joined the cluster as a worker");
  await guest.run("weft sandbox create --network safe inside");
  await bothDirections();
});

it("exchanges files with the servers, and has published ports where programs of macOS and Windows are led to", async () => {
  const [a] = servers as [Daemon, Daemon];
  const serve = ["--network", "safe", "-p", "8080:80", "--", "python3", "-m", "http.server", "--directory", dirname(FILE), "80"];
  await a.must("run", "-d", "--name", "web-a", ...serve);
  await guest.run(`weft run -d --name web-l ${serve.join(" ")}`);
  const bytes = statSync(FILE).size;
  const get = (place: string): string => `curl -s --retry 9 --retry-connrefused http://${place}/${basename(FILE)} | wc -c`;
  expect(await guest.run(`weft exec inside sh -c '${get("web-a")}'`)).toBe(`${bytes}`);
  expect(await a.must("exec", "on-a", "sh", "-c", get("web-l"))).toBe(`${bytes}`);
  // Lima and WSL look for ports at which something listens, and connect to them inside.
  expect(await guest.run("ss -Hltn sport = :8080")).toContain("LISTEN");
  expect(await guest.run(get("127.0.0.1:8080"))).toBe(`${bytes}`);
});

it("is there again after a reboot, without a command", async () => {
  await guest.reboot();
  for (const [index, name] of ["on-a", "on-b"].entries()) await hears(index, name);
});

it("goes on in another café", async () => {
  await cafe.rebind(addressOf(30));
  await bothDirections();
  for (const server of servers) await server.law();
});
