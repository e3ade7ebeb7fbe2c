// Weft starts, works and is purged on a busy host. Other traffic must continue at each step, and afterwards the host must be as before.
//
//   g1, g2  guests of a kernel bridge, whose frames cross netfilter (br_netfilter); their addresses are like Weft's
//   east, west  neighbours that the host routes between, by `forwarding` of single interfaces
//   c1  a container on a bridge that its engine masquerades, as podman and libvirt do
//   c2  the same with an engine that starts after Weft, and switches ip_forward on
import { createHash } from "node:crypto";
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Daemon, WEFT } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { ask, echo } from "../support/topologies/routed-host.ts";
import { furnish } from "../support/worlds/choice.ts";

const lab = new Lab();
let host: Host;
let daemon: Daemon;
const others = new Map<string, Host>();
afterAll(() => lab.dispose());

const sh = (where: Host, script: string): Promise<string> => where.must(["sh", "-ec", script]);

/** Connects a neighbour by its own cable. The host's end can belong to a bridge. */
async function neighbour(name: string, port: readonly [string, ...string[]], ...addresses: readonly string[]): Promise<Host> {
  const there = await lab.host(name);
  others.set(name, there);
  await lab.wire([host, ...port], [there, "eth0", ...addresses]);
  return there;
}

/** Does what podman, libvirt and Docker do for a network of containers. */
async function containers(bridge: string, subnet: string, name: string): Promise<void> {
  await host.ip(`link add ${bridge} type bridge\naddress add ${subnet}.1/24 dev ${bridge}\nlink set ${bridge} up`);
  const container = await neighbour(name, [`v${name}`], `${subnet}.2/24`);
  await host.ip(`link set v${name} master ${bridge}`);
  await container.ip(`route add default via ${subnet}.1`);
  const rules = `table ip ${bridge} { chain post { type nat hook postrouting priority 100; ip saddr ${subnet}.0/24 oifname != "${bridge}" masquerade; }; }`;
  await host.must(["nft", rules]);
}

const FILES = [
  "hosts",
  "hostname",
  "resolv.conf",
  "nsswitch.conf",
  "nftables.conf",
  "sysctl.conf",
  "sysctl.d",
  "modules-load.d",
  "iproute2",
];

/** Returns the files below a path of /etc with their checksums. */
function sums(path: string): string[] {
  const found = statSync(path, { throwIfNoEntry: false });
  if (found === undefined) return [];
  if (found.isDirectory()) return readdirSync(path).flatMap((name) => sums(join(path, name)));
  return [`${path} ${found.mode} ${createHash("sha256").update(readFileSync(path)).digest("hex")}`];
}

async function picture(): Promise<string> {
  const look = [
    "ip -d -o link | sed 's/^[0-9]*: //; s/ promiscuity.*//; s/ state [A-Z]*//'",
    "ip -o address | sed 's/^[0-9]*: //; s/valid_lft.*//'",
    "for family in -4 -6; do ip $family route show table all; ip $family rule; done",
    "nft -s list ruleset",
    // Removes counters, and values that the kernel chooses randomly.
    "sysctl -a --pattern '^net' 2>/dev/null | grep -Ev 'nf_conntrack_count|fastopen_key|stable_secret|netdev_rss_key' | sort",
  ];
  const etc = FILES.flatMap((name) => sums(join("/etc", name)));
  return [...(await Promise.all(look.map((command) => sh(host, command)))), ...etc].join("\n");
}

/** Lists which hosts reach each other. Each wait ends with the first answer. */
async function expectTraffic(step: string, more: readonly (readonly [string, string])[] = []): Promise<void> {
  const paths = [["g1", "172.17.5.2"], ["g1", "fd17::2"], ["east", "203.0.113.2"], ["c1", "192.0.2.2"], ...more] as const;
  const reached = await Promise.all(paths.map(([from, to]) => others.get(from)!.reaches(to, ["-w", "10"], 1)));
  expect([step, reached]).toEqual([step, paths.map(() => true)]);
}

const purge = (): Promise<string> =>
  host.must([WEFT, "daemon", "--purge", "-y", "--state-dir", daemon.stateDir, "--socket", daemon.socket], { timeoutMs: 100_000 });

beforeAll(async () => {
  host = await lab.host("h");
  await host.ip("link add br0 type bridge\nlink set br0 up");
  for (const n of [1, 2]) {
    await neighbour(`g${n}`, [`p${n}`], `172.17.5.${n}/16`, `fd17::${n}/64`);
    await host.ip(`link set p${n} master br0`);
  }
  await neighbour("out", ["eth0", "192.0.2.1/24"], "192.0.2.2/24");
  await neighbour("spare", ["eth3", "10.99.0.1/24"], "10.99.0.2/24");
  const east = await neighbour("east", ["eth1", "198.51.100.1/24"], "198.51.100.2/24");
  const west = await neighbour("west", ["eth2", "203.0.113.1/24"], "203.0.113.2/24");
  await east.ip("route add default via 198.51.100.1");
  await west.ip("route add default via 203.0.113.1");
  await containers("podman0", "10.201.0", "c1");
  const single = ["eth0", "eth1", "eth2", "podman0"].map((name) => `net.ipv4.conf.${name}.forwarding=1`);
  const bridged = ["iptables", "ip6tables"].map((name) => `net.bridge.bridge-nf-call-${name}=1`);
  // As on a hardened host.
  await host.must(["sysctl", "-qw", "net.ipv4.conf.all.accept_redirects=0", ...single, ...bridged]);
});

test("Weft comes and goes, and nothing else changes", async () => {
  await furnish(lab, host);
  await expectTraffic("without Weft");
  const before = await picture();
  daemon = await Daemon.start(lab, host);
  await expectTraffic("started");
  await echo(lab, others.get("g2")!, 7000);
  expect(await ask(others.get("g1")!, "172.17.5.2", 7000)).toBe("172.17.5.1");
  await daemon.must("cluster", "init", "--advertise-address", "192.0.2.1");
  const networks = [
    ["--subnet", "10.82.0.0/24", "--subnet", "fd82::/64", "bridged"],
    ["-d", "overlay", "--subnet", "10.83.0.0/24", "tunnelled"],
    ["-d", "macvlan", "-o", "parent=eth3", "--subnet", "10.99.0.0/24", "--gateway", "10.99.0.254", "outward"],
  ];
  for (const argv of networks) await daemon.must("network", "create", ...argv);
  await daemon.must("sandbox", "create", "--network", "bridged", "-p", "1194:1194", "a");
  await daemon.must("sandbox", "create", "--network", "tunnelled", "b");
  expect(await (await daemon.enter("a")).reaches("192.0.2.2", [], 1)).toBe(true);
  await expectTraffic("at work");
  await daemon.must("sandbox", "rm", "-f", "b");
  await daemon.must("network", "rm", "tunnelled", "outward");
  await daemon.sigterm();
  await expectTraffic("stopped");
  await daemon.start();
  await daemon.killWeft();
  await expectTraffic("killed");
  await purge();
  await expectTraffic("purged");
  expect(await picture()).toBe(before);
});

test("an engine that starts after Weft has its way out, with Weft and without", async () => {
  await daemon.start();
  await containers("docker0", "10.202.0", "c2");
  await host.must(["sysctl", "-qw", "net.ipv4.ip_forward=1"]);
  const later = [["c2", "192.0.2.2"]] as const;
  await expectTraffic("a later engine", later);
  await daemon.killWeft();
  await purge();
  await expectTraffic("purged below it", later);
  const switches = await sh(host, "cat /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv4/conf/*/forwarding | sort -u");
  expect(switches).toBe("1\n");
});
