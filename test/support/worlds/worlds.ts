// Worlds: what is peculiar about machines as people have them. Each test file runs in one of them (choice.ts), so that no test depends on a
// tidy host. A world changes a host when the first daemon starts there (daemon.ts), and the links of a lab as they are made (hosts.ts).
//
// An address that a world adds is of 192.168.178.0/24 or 10.0.2.0/24, which no test uses.
//
// Machines that were cloned aren't a world, because the hosts of each lab are clones already: they share the host name and /etc/machine-id of the
// machine that runs the tests.
import { rmSync, writeFileSync } from "node:fs";
import { tmpdir, uptime } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { Host, Lab } from "../hosts.ts";

const SERVER = fileURLToPath(new URL("../dns/dns-double.py", import.meta.url));

/** A host on which a daemon is about to start. */
export interface WorldHost {
  /** The lab with the host's surroundings. */
  readonly lab: Lab;
  readonly host: Host;
  readonly name: string;
}

export interface World {
  /** Completes the phrase "a machine ...". */
  readonly of: string;
  /** The MTU of each link for which a test doesn't choose one: the first, the second, and so on, starting over at the end. */
  readonly mtusBytes?: readonly number[];
  /** How hosts reach each other in labs that don't specify it. Default: over IPv4. */
  readonly underlay?: "ipv6";
  /** Environment for the daemon and the command line. */
  readonly env?: Readonly<Record<string, string>>;
  /** Changes the host, and returns more arguments for its daemon. */
  readonly furnish?: (place: WorldHost) => Promise<readonly string[]>;
}

interface AddressedLink {
  readonly ifname: string;
  readonly addr_info: readonly { readonly local: string; readonly prefixlen: number }[];
}

/** Routes of tests take precedence. */
const LAST_ROUTE = 4000;

/** `lines`: "ipv4/ip_forward 1". */
const sysctl = (host: Host, ...lines: readonly string[]): Promise<string> =>
  host.must(["sh", "-c", lines.map((line) => line.replace(/^(\S+) (.*)$/, "echo $2 > /proc/sys/net/$1")).join("; ")]);

/** Connects the host to another machine, which has the first address of the subnet. */
async function neighbor({ lab, host, name }: WorldHost, interfaceName: string, subnet: string, ...more: readonly string[]): Promise<Host> {
  const other = await lab.host(`${name}-${interfaceName}`);
  await lab.wire([host, interfaceName, `${subnet}.15/24`, ...more], [other, "lan0", `${subnet}.1/24`]);
  return other;
}

/** Starts a DNS server on the neighbour, and returns the argument that makes the daemon use `lines` as the host's resolv.conf. */
async function resolver(
  { lab, name }: WorldHost,
  other: Host,
  subnet: string,
  lines: string,
  answers: readonly string[],
): Promise<string[]> {
  await lab.background(other, ["python3", SERVER, `${subnet}.1`, ...answers]).until(/ready/);
  const file = join(tmpdir(), `${lab.prefix}-${name}-resolv.conf`);
  writeFileSync(file, lines);
  lab.defer(() => rmSync(file));
  return ["--set", `resolvConf=${file}`];
}

/** Gives the host a second interface, wlan0, with addresses and default routes of both families. */
async function wiFi(place: WorldHost): Promise<void> {
  const other = await neighbor(place, "wlan0", "192.168.178", "fd17:8::15/64");
  await other.ip("address add fd17:8::1/64 dev lan0 nodad");
  const routers = ["192.168.178.1", "fd17:8::1"];
  await place.host.ip(routers.map((router) => `route add default via ${router} dev wlan0 metric ${LAST_ROUTE}`).join("\n"));
}

/** Swaps the addresses .15 and .16 on wlan0. When the IPv4 address is removed, the kernel also removes the default route. */
const RENUMBER = `
n=15
while sleep 2; do
  ip -batch - <<END
address del 192.168.178.$n/24 dev wlan0
address del fd17:8::$n/64 dev wlan0
address add 192.168.178.$((31 - n))/24 dev wlan0
address add fd17:8::$((31 - n))/64 dev wlan0 nodad
route replace default via 192.168.178.1 dev wlan0 metric ${LAST_ROUTE}
END
  n=$((31 - n))
done`;

const PROXY_VARIABLES = ["http_proxy", "https_proxy", "all_proxy", "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "grpc_proxy"];

/** The second at which the milliseconds since a machine's start pass 2^32. */
const WRAP_S = 2 ** 32 / 1000;
const WEEK_S = 7 * 24 * 3600;

export const WORLDS = {
  search: {
    of: "in an office: each name in its domain has an address, and by `ndots:1` programs ask for names there first",
    async furnish(place) {
      const other = await neighbor(place, "office0", "192.168.178");
      const lines = "nameserver 192.168.178.1\nsearch corp.example\noptions ndots:1\n";
      return await resolver(place, other, "192.168.178", lines, ["*.corp.example=192.0.2.77", "*=nxdomain"]);
    },
  },

  "dead-resolver": {
    of: "away from the office: its first name server never answers, the second does",
    async furnish(place) {
      const other = await neighbor(place, "cafe0", "192.168.178");
      const lines = "nameserver 192.168.178.99\nnameserver 192.168.178.1\n";
      return await resolver(place, other, "192.168.178", lines, ["*=nxdomain"]);
    },
  },

  proxy: {
    of: "of a company: programs find a proxy in their environment, which knows nothing of this machine's networks",
    env: Object.fromEntries(PROXY_VARIABLES.map((name) => [name, "http://127.0.0.1:9"])),
  },

  "shared-nat": {
    of: "made by Vagrant: the default route leads to a NAT, behind which each machine is 10.0.2.15",
    async furnish(place) {
      const other = await neighbor(place, "enp0s3", "10.0.2");
      await place.host.ip(`route add default via 10.0.2.1 metric ${LAST_ROUTE}`);
      return await resolver(place, other, "10.0.2", "nameserver 10.0.2.1\n", ["*=nxdomain"]);
    },
  },

  "second-interface": {
    of: "with cable and Wi-Fi: a second interface with addresses and default routes of both families",
    async furnish(place) {
      await wiFi(place);
      return [];
    },
  },

  renumbered: {
    of: "whose Wi-Fi gives it other addresses every two seconds",
    async furnish(place) {
      await wiFi(place);
      place.lab.background(place.host, ["sh", "-c", RENUMBER]);
      return [];
    },
  },

  "temporary-addresses": {
    of: "of a desktop user: each interface with IPv6 has a temporary address, which the kernel prefers",
    async furnish({ host }) {
      const links = JSON.parse(await host.must(["ip", "-6", "-json", "address", "show", "scope", "global"])) as AddressedLink[];
      const changes = links.flatMap(({ ifname, addr_info }) =>
        addr_info.flatMap(({ local, prefixlen }) => (prefixlen === 64 ? `address change ${local}/64 dev ${ifname} mngtmpaddr` : [])),
      );
      await sysctl(host, ...links.map(({ ifname }) => `ipv6/conf/${ifname}/use_tempaddr 2`));
      await host.ip(changes.join("\n"));
      await host.must(["sh", "-c", 'until [ -z "$(ip -6 address show tentative)" ]; do sleep 0.02; done']);
      return [];
    },
  },

  "strict-paths": {
    of: "hardened: the kernel drops what comes by another interface than the answer would take",
    async furnish({ host }) {
      await sysctl(host, "ipv4/conf/all/rp_filter 1", "ipv4/conf/default/rp_filter 1");
      return [];
    },
  },

  firewall: {
    of: "with another firewall: it drops what it doesn't know, and its owner has let Weft's interfaces pass",
    async furnish({ host }) {
      const rules = [
        "table inet another {",
        "  chain forward {",
        "    type filter hook forward priority 0; policy drop;",
        "    ct state established,related accept",
        '    iifname { "br-*", "weft*" } accept',
        '    oifname { "br-*", "weft*" } accept',
        "  }",
        "}",
      ];
      await host.must(["nft", "-f", "-"], { input: `${rules.join("\n")}\n` });
      return [];
    },
  },

  "long-up": {
    of: "that nobody restarts: it has run for 49 days, so its milliseconds pass 2^32 during the test, and has slept for a week",
    async furnish({ lab, host }) {
      const startS = Math.floor(WRAP_S - uptime()) - 20;
      const shift = ["unshare", "--time", "--monotonic", String(startS), "--boottime", String(startS + WEEK_S)];
      const holder = lab.background(host, [...shift, "sh", "-c", "echo ready; exec sleep infinity"]);
      await holder.until(/ready/);
      host.clock = `/proc/${holder.pid}/ns/time_for_children`;
      return [];
    },
  },

  "stepped-clock": {
    of: "without a battery for its clock: its date is set while programs run",
    env: { NODE_OPTIONS: `--require=${fileURLToPath(new URL("stepped-clock.cjs", import.meta.url))}` },
  },

  narrow: {
    of: "in a cloud or behind PPPoE: its links carry 1400 bytes",
    mtusBytes: [1400],
  },

  jumbo: {
    of: "in a data center where some links carry 9000 bytes, others 1500, and one 1400",
    mtusBytes: [9000, 1500, 1400],
  },

  "ipv6-alone": {
    of: "in a network without IPv4: hosts reach each other by IPv6 alone",
    underlay: "ipv6",
  },

  tidy: { of: "that only tests have: the links that a test makes, and nothing else" },
} as const satisfies Readonly<Record<string, World>>;

export type WorldName = keyof typeof WORLDS;
