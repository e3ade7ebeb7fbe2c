// Which subnets networks get or may have on a host, depending on `ip route`, `ip rule` and resolv.conf.
import { expect, it } from "vitest";
import type { SubnetPlan, SubnetRequest } from "../../../src/ipam/ipam.ts";
import { diversionOf, type HostNeeds, type HostRoute, type HostRule, reservedPrefixes } from "../../../src/ipam/reserved-prefixes.ts";
import { planSubnets } from "../../../src/ipam/subnets.ts";
import { parsePrefix } from "../../../src/net/prefix.ts";

const MAIN = 254;
const rule = (table: number, more: Partial<HostRule> = {}): HostRule => {
  return { family: 4, priority: 0, table, destination: null, selective: false, suppressedLength: null, ...more };
};
const bothFamilies = (...rules: HostRule[]): HostRule[] => [...rules, ...rules.map((one) => ({ ...one, family: 6 }))];
const ORDINARY = bothFamilies(rule(255), rule(MAIN), rule(253));
const WITH_VPN_TABLE = bothFamilies(rule(255), rule(52, { priority: 5270 }), rule(MAIN), rule(253));

/** "10.0.0.0/8 via 192.0.2.1", "blackhole 10.0.0.0/8", "10.0.0.0/8 table 52 metric 50"; without a gateway it leads into a tunnel. */
function route(text: string): HostRoute {
  const [, kind = "unicast", destination = "", gateway = null, table = MAIN, metric = null] =
    /^(?:([a-z]+) )?(\S+)(?: via (\S+))?(?: table (\d+))?(?: metric (\d+))?$/.exec(text) ?? [];
  return { destination, gateway, table: Number(table), kind, metric: metric === null ? null : Number(metric) };
}

interface Case {
  readonly host: Partial<Omit<HostNeeds, "routes">> & { readonly routes?: readonly string[] };
  readonly subnet?: string;
  /** The host has no gateway of the network. */
  readonly overlay?: boolean;
}

function subnetOn({ host, subnet, overlay = false }: Case, ipv6 = false): string {
  const needs = { rules: ORDINARY, attached: [], addresses: [], elsewhere: [], nameServers: [], peers: [], ...host };
  const requests: SubnetRequest[] = subnet === undefined ? [] : [{ subnet }];
  const plan: SubnetPlan = {
    space: overlay ? "global" : "local",
    requests,
    enableIpv4: !ipv6,
    enableIpv6: ipv6,
    networks: [],
    host: reservedPrefixes({ ...needs, routes: (host.routes ?? []).map(route) }),
    joinsHost: !overlay,
    ulaGlobalId: "0123456789",
  };
  return planSubnets(plan)[0]!.subnet;
}

const CHOSEN: readonly [string, Case, string][] = [
  ["an ordinary host", { host: { attached: ["192.0.2.0/24"], routes: ["0.0.0.0/0 via 192.0.2.1"] } }, "10.56.0.0/20"],
  ["the rest of the host's VPC", { host: { attached: ["10.56.200.0/24"] } }, "10.57.0.0/20"],
  ["a name server behind the default route", { host: { nameServers: ["10.56.0.53"] } }, "10.57.0.0/20"],
  ["a peer behind the default route", { host: { peers: ["10.56.9.9"] } }, "10.57.0.0/20"],
  ["a name server on the loopback, or of one link", { host: { nameServers: ["127.0.0.53", "::1", "fe80::1%eth0"] } }, "10.56.0.0/20"],
  ["an address without a subnet, as clouds give them", { host: { addresses: ["10.56.3.4"] } }, "10.57.0.0/20"],
  ["a gateway that isn't in any subnet", { host: { routes: ["0.0.0.0/0 via 10.56.0.1"] } }, "10.57.0.0/20"],
  ["a VPN for everything", { host: { routes: ["0.0.0.0/1 via 10.8.0.1", "128.0.0.0/1 via 10.8.0.1"] } }, "10.56.0.0/20"],
  ["a company's 10.0.0.0/8 alone", { host: { routes: ["10.0.0.0/8 via 192.0.2.1"] } }, "172.16.128.0/20"],
  [
    "a company's private ranges, of which the widest gives way",
    { host: { routes: ["10.0.0.0/8 via 192.0.2.1", "172.16.0.0/12 via 192.0.2.1", "192.168.0.0/16 via 192.0.2.1"] } },
    "10.56.0.0/20",
  ],
  [
    "the same, and a single subnet that is in use",
    { host: { routes: ["10.0.0.0/8", "172.16.0.0/12 via 192.0.2.1", "192.168.0.0/16 via 192.0.2.1", "10.56.4.0/24 via 192.0.2.1"] } },
    "10.56.16.0/20",
  ],
  [
    "routes that lead nowhere",
    { host: { routes: ["blackhole 10.0.0.0/8", "unreachable 10.56.0.0/16", "prohibit 10.56.0.0/14", "throw 10.56.0.0/16"] } },
    "10.56.0.0/20",
  ],
  ["a VPN's routes in table 52", { host: { rules: WITH_VPN_TABLE, routes: ["10.56.0.0/16 table 52"] } }, "10.57.0.0/20"],
  [
    "a VPN's table, and a company's network that gives way before it",
    { host: { rules: WITH_VPN_TABLE, routes: ["10.0.0.0/8 table 52", "172.16.0.0/12 table 52", "192.168.0.0/16 via 192.0.2.1"] } },
    "192.168.0.0/20",
  ],
  ["an overlay in a cloud's default VPC", { host: { attached: ["10.0.0.0/24"] }, overlay: true }, "10.60.0.0/24"],
  ["an overlay beside a name server", { host: { nameServers: ["10.60.0.53"] }, overlay: true }, "10.61.0.0/24"],
  ["an overlay on a host that is attached to all of 10.0.0.0/8", { host: { attached: ["10.0.0.0/8"] }, overlay: true }, "10.60.0.0/24"],
  ["an overlay beside the host's own subnet", { host: { attached: ["10.60.0.0/22"] }, overlay: true }, "10.61.0.0/24"],
  ["an overlay without its first pool", { host: { attached: ["10.0.0.0/24"], routes: ["10.60.0.0/14"] }, overlay: true }, "10.1.0.0/24"],
  ["a tunnel to 10.0.0.0/8 and a part of it by name", { host: { routes: ["10.0.0.0/8"] }, subnet: "10.30.0.0/24" }, "10.30.0.0/24"],
  ["a name server in what is named", { host: { nameServers: ["10.30.0.53"] }, subnet: "10.30.0.0/24" }, "10.30.0.0/24"],
  [
    "an overlay that is named like the host's subnet",
    { host: { attached: ["10.0.0.0/24"] }, subnet: "10.0.0.0/24", overlay: true },
    "10.0.0.0/24",
  ],
];
it.each(CHOSEN)("IPv4: %s", (_what, given, expected) => expect(subnetOn(given)).toBe(expected));

const FIRST = "fd01:2345:6789::/64";
const CHOSEN_IPV6: readonly [string, Case, string][] = [
  ["a VPN for everything", { host: { routes: ["::/1 via fd09::1", "8000::/1 via fd09::1"] } }, FIRST],
  ["a company's fc00::/7", { host: { routes: ["fc00::/7 via 2001:db8::1"] } }, FIRST],
  ["routes that lead nowhere", { host: { routes: ["unreachable fc00::/7", "blackhole fd01:2345:6789::/48"] } }, FIRST],
  ["a name server", { host: { nameServers: ["fd01:2345:6789::53"] } }, "fd01:2345:6789:1::/64"],
  ["a peer", { host: { peers: ["fd01:2345:6789::7"] } }, "fd01:2345:6789:1::/64"],
  ["a VPN's routes in table 52", { host: { rules: WITH_VPN_TABLE, routes: [`${FIRST} table 52`] } }, "fd01:2345:6789:1::/64"],
  ["a tunnel to fd00::/8 and a part of it by name", { host: { routes: ["fd00::/8"] }, subnet: "fd30::/64" }, "fd30::/64"],
];
it.each(CHOSEN_IPV6)("IPv6: %s", (_what, given, expected) => expect(subnetOn(given, true)).toBe(expected));

const REFUSED: readonly [string, Case, string][] = [
  [
    "the host's own subnet",
    { host: { attached: ["10.30.0.0/16"] }, subnet: "10.30.0.0/24" },
    "overlaps 10.30.0.0/16, which this host is attached to",
  ],
  ["the host's own address", { host: { addresses: ["10.30.0.7"] }, subnet: "10.30.0.0/24" }, "overlaps 10.30.0.7, an address of this host"],
  [
    "the host's gateway",
    { host: { routes: ["0.0.0.0/0 via 10.30.0.1"] }, subnet: "10.30.0.0/24" },
    "overlaps 10.30.0.1, through which this host reaches 0.0.0.0/0",
  ],
  [
    "pools that are all taken",
    { host: { attached: ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"] } },
    "taken by 10.0.0.0/8, which this host is attached to; 172.16.0.0/12, which this host is attached to; 192.168.0.0/16, which this host is attached to; choose a free subnet with --subnet",
  ],
];
it.each(REFUSED)("refused: %s", (_what, given, expected) => expect(() => subnetOn(given)).toThrow(expected));

it.each<[string, HostRule[], string[], number | null]>([
  ["no table before the main one", ORDINARY, ["10.0.0.0/8 table 52"], null],
  ["a VPN's table", WITH_VPN_TABLE, ["10.0.0.0/8 table 52"], 52],
  ["with an exception for the subnet", WITH_VPN_TABLE, ["10.0.0.0/8 table 52", "throw 10.30.0.0/16 table 52"], null],
  ["with a rule for it", [rule(MAIN, { destination: "10.30.0.0/16" }), ...WITH_VPN_TABLE], ["10.0.0.0/8 table 52"], null],
  ["for packets of one source only", [rule(52, { selective: true }), ...ORDINARY], ["10.0.0.0/8 table 52"], null],
  ["behind the main table but for its default route", [rule(MAIN, { suppressedLength: 0 }), rule(52)], ["0.0.0.0/0 table 52"], null],
  ["for everything", [rule(52), rule(MAIN)], ["0.0.0.0/0 table 52"], 52],
  ["a part of it by a VPN's table", WITH_VPN_TABLE, ["10.30.0.64/26 table 52"], 52],
  ["a part of it by an exception to an exception", WITH_VPN_TABLE, ["throw 10.30.0.0/24 table 52", "10.30.0.64/26 table 52"], 52],
  ["by a wider route of the main table, which its own one precedes", ORDINARY, ["10.0.0.0/8 via 10.8.0.1"], null],
  ["by a longer route of the main table", ORDINARY, ["10.30.0.0/25 via 10.8.0.1"], MAIN],
  ["by a route that drops them", ORDINARY, ["blackhole 10.30.0.7/32"], MAIN],
  ["by a route that replaces its own one", ORDINARY, ["10.30.0.0/24 via 10.8.0.1"], MAIN],
  ["by an equal route that comes after its own one", ORDINARY, ["10.30.0.0/24 via 10.8.0.1 metric 50"], null],
  ["by a route of its neighbour", ORDINARY, ["10.30.1.0/25 via 10.8.0.1"], null],
])("a network that packets are led past: %s", (_what, rules, routes, table) => {
  expect(diversionOf(parsePrefix("10.30.0.0/24"), { rules, routes: routes.map(route) })?.rule.table ?? null).toBe(table);
});

it("the kernel's own routes of IPv6 have a metric, before which a VPN's can come", () => {
  const isDiverted = (text: string): boolean => diversionOf(parsePrefix("fd30::/64"), { rules: ORDINARY, routes: [route(text)] }) !== null;
  expect(["fd30::/64 via fd08::1 metric 50", "fd30::/64 via fd08::1 metric 1024", "fd30::7/128"].map(isDiverted)).toEqual([
    true,
    false,
    true,
  ]);
});
