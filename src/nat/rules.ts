// The host's packet filter and address translation for the networks that it routes: a pure function from a plan to one nftables table,
// `inet weft`. The table consists of collections (sets and maps), whose elements differ from plan to plan, and of chains, which hardly do.
// change-set.ts computes the commands from one table to the next. Tables of other programs are never changed; they see the same packets,
// and may drop what this table accepts.
//
//   guard        prerouting, and
//   tunnels      postrouting: traffic that may not pass through this host; see guards.ts
//   arrivals     prerouting: VXLAN with a forged source; see guests.ts
//   stubs        output: leads docker-proxy to containers; see docker-proxy.ts
//   gates        prerouting: refuses the clients that a published port doesn't admit; see gates.ts
//   isolated     forward: keeps containers out of Docker's bridges; see other-networks.ts
//   prerouting   rewrites the destination of packets to published ports of the host's addresses
//   output       the same for the host's own programs
//   unrelayed    input: link-local clients of published ports; see link-local.ts
//   late         drops segments to published ports that connection tracking considers invalid and therefore doesn't translate
//   forward      decides what may pass between networks; see `forwardChains`
//   leaving      masquerades packets that leave a network, unless another chain has given them a source
//   postrouting  rewrites the source of packets that leave a network with a chosen address, that return to the network they came from
//                (otherwise the answer would take the direct path and be rejected), that come from the host's loopback, or that go from
//                this host and its sandboxes to a network that other hosts are on, where answers would leave elsewhere. For the same
//                reason, this host's programs appear in other hosts' ranges with the first address of its own range, whatever address
//                they are bound to
//
// Published ports are elements of maps, not rules: a packet costs three lookups however many ports there are, and a range that keeps its
// port numbers is one element. (nftables can't add an offset to a port, so a range with other numbers needs an element for each port.)
// Single ports are in maps without ranges, which are hash tables: 10,000 ports take the kernel 0.1 s, and 2.4 s in a map with ranges.
// Elements can't overlap, because the controller refuses ports that are published already.

import { release } from "node:os";
import { compareText } from "../base/text.ts";
import { versionNumber } from "../base/versions.ts";
import { PROTOCOL_NUMBERS } from "../net/port-spec.ts";
import { bareAddress, isIpv6 } from "../net/text.ts";
import { proxyChains, proxySets } from "./docker-proxy.ts";
import { gateChains } from "./gates.ts";
import { guardChains, guardSets, sharedSets } from "./guards.ts";
import { guestChains, guestSets } from "./guests.ts";
import { callerChains, callerSets, keptSources } from "./kept-callers.ts";
import { LINK_LOCAL_CHAIN, linkLocalSet, SKIP_OTHER_CLIENTS, SKIP_OWN_CLIENTS } from "./link-local.ts";
import { besideRules, isolationChains, masqueradeRules, otherNetworkSets } from "./other-networks.ts";
import { parentRules, stationChains, stationSets } from "./parents.ts";
import { secondPortChains, secondPortSets } from "./second-port.ts";
import { detourRules, standInMaps, standInRules } from "./stand-ins.ts";
import { type Collection, chain, collection, collectionLines, outermost, prefixSet, quoted, TABLE } from "./table.ts";
import type { GatewayMode, NatFamily, NatNetwork, NatPlan, NearRange, Opened, Publication } from "./types.ts";

const LINUX = versionNumber(release());
/** From this version on, rules on the postrouting hook see the interface where a packet arrived. */
const INPUT_AT_POSTROUTING = 5_005_000;
/** From this version on, a map can be used like a set. */
const MAPS_AS_SETS = 6_005_000;

export interface Rules {
  readonly collections: readonly Collection[];
  /** Lines. */
  readonly chains: readonly string[];
}

/** Removes the table, whether it exists or not. */
export const NO_RULES = `table ${TABLE}\ndelete table ${TABLE}\n`;

/** Reports whether the plan needs a table. */
export const needsRules = ({ networks, tunnels = [], tunnelEnds = [], stations = [] }: NatPlan): boolean =>
  networks.length + tunnels.length + tunnelEnds.length + stations.length > 0;

/** The table for a plan; null if none is needed. */
export function rulesOf(plan: NatPlan, opened: Opened, linux = LINUX): Rules | null {
  if (!needsRules(plan)) return null;
  const networks = [...plan.networks].sort((a, b) => compareText(a.interfaceName, b.interfaceName));
  return {
    collections: [
      ...sets(networks),
      ...guardSets(networks, plan),
      ...secondPortSets(plan),
      ...guestSets(plan, opened.uplinks),
      ...sharedSets(networks, plan.own),
      ...exposedSets(networks),
      ...subnetSets(networks),
      ...backSets(networks),
      ...transits(networks),
      ...(spansRanges(plan) ? nearSets(plan.near ?? []) : []),
      ...guarded(opened),
      ...maps(plan.publications),
      linkLocalSet(plan.publications.filter(translates)),
      ...callerSets(plan),
      ...stationSets(plan),
      ...departureMaps(plan),
      ...standInMaps(plan),
      ...proxySets(plan),
      ...otherNetworkSets(plan),
    ],
    chains: chains({ ...plan, networks }, opened, linux),
  };
}

/** A transaction for `nft -f -` that replaces the table, whatever it contains. */
export function replacement(rules: Rules | null): string {
  if (rules === null) return NO_RULES;
  const lines = [...rules.collections.flatMap(collectionLines), ...rules.chains];
  return `${NO_RULES}table ${TABLE} {\n${lines.map((line) => `  ${line}`).join("\n")}\n}\n`;
}

/** Reports whether published ports are ports of the host in this mode. If not, clients reach sandboxes at their own addresses. */
export const translates = ({ mode }: Pick<NatFamily, "mode">): boolean => mode === "nat" || mode === "nat-unprotected";

/** Reports whether the host forwards for the network. For an internal network, it only forwards between hosts' ranges. */
export const isForwarded = ({ internal, transitName }: NatNetwork): boolean => !internal || transitName !== undefined;

function sets(networks: readonly NatNetwork[]): Collection[] {
  const interfaces = (wanted: (network: NatNetwork) => boolean): string[] =>
    networks.filter(wanted).map(({ interfaceName }) => quoted(interfaceName));
  const all = [
    collection(
      "set",
      "bridges",
      "ifname",
      interfaces(() => true),
    ),
    collection(
      "set",
      "internal",
      "ifname",
      interfaces(({ internal }) => internal),
    ),
  ];
  for (const [digit, family, type] of [
    [4, "ipv4", "ipv4_addr"],
    [6, "ipv6", "ipv6_addr"],
  ] as const) {
    const present = networks.flatMap((network) => {
      const settings = network[family];
      if (settings === null || !isForwarded(network)) return [];
      return [{ interfaceName: quoted(network.interfaceName), internal: network.internal, ...settings }];
    });
    const names = (mode: GatewayMode): string[] => present.filter((one) => one.mode === mode).map(({ interfaceName }) => interfaceName);
    const translated = present.filter(translates);
    const masqueraded = translated
      .filter((one) => !one.internal && one.masquerade && one.source === null)
      .map(({ subnet }) => [subnet] as const);
    const hairpins = translated.map(({ subnet, interfaceName }) => [subnet, interfaceName] as const);
    all.push(
      prefixSet(`masquerade${digit}`, type, masqueraded),
      prefixSet(`hairpin${digit}`, `${type} . ifname`, hairpins),
      collection("set", `routed${digit}`, "ifname", names("routed")),
      collection("set", `unprotected${digit}`, "ifname", names("nat-unprotected")),
    );
  }
  return all;
}

/** The networks into which the host routes back, and their own subnets, which that doesn't include. */
function backSets(networks: readonly NatNetwork[]): Collection[] {
  const all = networks.filter(({ routesBack }) => routesBack).map((network) => ({ network, name: quoted(network.interfaceName) }));
  const pairs = all.map(({ name }) => `${name} . ${name}`);
  return [
    collection("set", "back", "ifname . ifname", pairs),
    ...PROTOCOLS.map(([, family, digit]) => {
      const subnets = all.flatMap(({ network, name }) => (network[family] === null ? [] : [[network[family].subnet, name] as const]));
      return prefixSet(`direct${digit}`, `${family}_addr . ifname`, subnets);
    }),
  ];
}

const departureMaps = ({ departures }: NatPlan): Collection[] =>
  (departures === undefined ? [] : [4, 6]).map((digit) => {
    const elements = departures!.filter(({ from }) => isIpv6(from) === (digit === 6)).map(({ from, as }) => `${from} : ${as}`);
    return collection("map", `departures${digit}`, `ipv${digit}_addr : ipv${digit}_addr`, elements);
  });

const isExposed = ({ exposed }: NatNetwork): boolean => exposed !== undefined;

function exposedSets(networks: readonly NatNetwork[]): Collection[] {
  if (!networks.some(isExposed)) return [];
  return ([4, 6] as const).map((digit) => {
    const elements = networks.flatMap(({ exposed = [], interfaceName }) =>
      exposed.filter((prefix) => isIpv6(prefix) === (digit === 6)).map((prefix) => [prefix, quoted(interfaceName)] as const),
    );
    return prefixSet(`exposed${digit}`, `ipv${digit}_addr . ifname`, elements);
  });
}

/** Reports whether its user has opened the network to clients with a route. Pod networks have such a mode without being asked. */
const isOpenByMode = ({ ipv4, ipv6, keepsCallers }: NatNetwork): boolean =>
  !keepsCallers && [ipv4, ipv6].some((family) => family?.mode === "routed" || family?.mode === "nat-unprotected");

/** The subnet behind each gateway, for the chain `across`. */
function subnetSets(networks: readonly NatNetwork[]): Collection[] {
  if (!networks.some(isOpenByMode)) return [];
  return PROTOCOLS.map(([, family, digit]) => {
    const subnets = networks.flatMap((network) =>
      network[family] === null ? [] : [[network[family].subnet, quoted(network.interfaceName)] as const],
    );
    return prefixSet(`subnets${digit}`, `${family}_addr . ifname`, subnets);
  });
}

/** The other hosts' ranges whose packets arrive on uplinks, and the networks they go to. Neighbours on the uplink's link can forge them. */
const nearSets = (near: readonly NearRange[]): Collection[] =>
  ([4, 6] as const).flatMap((digit) => {
    const all = near.filter(({ range }) => isIpv6(range) === (digit === 6));
    const elements = all.map(({ range, uplink, interfaceName }) => [range, quoted(uplink), quoted(interfaceName)] as const);
    const shut = all.filter(({ isShut }) => isShut).map(({ range, uplink }) => [range, quoted(uplink)] as const);
    return [
      prefixSet(`near${digit}`, `ipv${digit}_addr . ifname . ifname`, elements),
      prefixSet(`shut${digit}`, `ipv${digit}_addr . ifname`, shut),
    ];
  });

/** The interfaces and subnets between which packets of routed networks pass, and the interfaces where they arrive from other hosts. */
function transits(networks: readonly NatNetwork[]): Collection[] {
  const all = networks.flatMap(({ interfaceName, transitName }) =>
    transitName === undefined ? [] : [{ own: quoted(interfaceName), transit: quoted(transitName) }],
  );
  if (all.length === 0) return [];
  return [
    collection(
      "set",
      "transits",
      "ifname",
      all.map(({ transit }) => transit),
    ),
    collection(
      "set",
      "between",
      "ifname . ifname",
      all.flatMap(({ own, transit }) => [`${own} . ${own}`, `${own} . ${transit}`, `${transit} . ${own}`]),
    ),
    ...PROTOCOLS.map(([, family, digit]) => {
      const subnets = networks.flatMap((network) => (network.transitName === undefined ? [] : (network[family]?.subnet ?? [])));
      const elements = outermost(subnets).map((subnet) => `${subnet} . ${subnet}`);
      return collection("set", `within${digit}`, `${family}_addr . ${family}_addr`, elements, true);
    }),
    ...PROTOCOLS.map(([, family, digit]) => {
      const firsts = networks.flatMap((network): [string, string][] => {
        const { subnet, ranges: [range] = [] } = network[family] ?? {};
        return network.transitName === undefined || subnet === undefined || range === undefined ? [] : [[subnet, bareAddress(range)]];
      });
      const ofSubnet = new Map(firsts);
      const elements = outermost([...ofSubnet.keys()]).map((subnet) => `${subnet} : ${ofSubnet.get(subnet)}`);
      return collection("map", `firsts${digit}`, `${family}_addr : ${family}_addr`, elements, true);
    }),
  ];
}

function guarded({ ipv4, ipv6, bridges }: Opened): Collection[] {
  const names = (all: readonly string[]): string[] => [...all].sort().map(quoted);
  return [
    collection("set", "uplinks4", "ifname", names(ipv4)),
    collection("set", "uplinks6", "ifname", ipv6 === "all" ? [] : names(ipv6)),
    collection(
      "set",
      "bridged",
      "ifname . ifname",
      names(bridges).map((name) => `${name} . ${name}`),
    ),
  ];
}

const ports = (first: number, count: number): string => (count === 1 ? `${first}` : `${first}-${first + count - 1}`);
// Protocols are written as numbers, because nft only knows their names if /etc/protocols exists, which small container images lack.
const ICMP = 1;
const ICMPV6 = 58;

const ANY: Readonly<Record<string, string>> = { "0.0.0.0": "0.0.0.0/0", "::": "::/0" };

function maps(publications: readonly Publication[]): Collection[] {
  const all: Collection[] = [];
  for (const [digit, type] of [
    [4, "ipv4_addr"],
    [6, "ipv6_addr"],
  ] as const) {
    const anywhere: string[] = [];
    const at: string[] = [];
    const ranges: string[] = [];
    const ofFamily = publications.filter(({ family }) => family === digit).sort(byPort);
    for (const { protocol, hostAddress, hostPort, count, target, targetPort, mode } of ofFamily) {
      const any = ANY[hostAddress];
      const number = PROTOCOL_NUMBERS[protocol];
      if (!translates({ mode })) continue;
      if (hostPort === targetPort && count > 1) {
        ranges.push(`${number} . ${any ?? hostAddress} . ${ports(hostPort, count)} : ${target}`);
      } else if (any !== undefined) {
        for (let n = 0; n < count; n++) anywhere.push(`${number} . ${hostPort + n} : ${target} . ${targetPort + n}`);
      } else {
        for (let n = 0; n < count; n++) at.push(`${number} . ${hostAddress} . ${hostPort + n} : ${target} . ${targetPort + n}`);
      }
    }
    const to = `${type} . inet_service`;
    all.push(
      collection("map", `anywhere${digit}`, `inet_proto . inet_service : ${to}`, anywhere),
      collection("map", `at${digit}`, `inet_proto . ${type} . inet_service : ${to}`, at),
      collection("map", `ranges${digit}`, `inet_proto . ${type} . inet_service : ${type}`, ranges, true),
      collection("set", `open${digit}`, `${type} . inet_proto . inet_service`, opened(ofFamily), true),
    );
  }
  return all;
}

/** The ports at which clients reach sandboxes' own addresses. Two publications with different host ports may have the same port there. */
function opened(publications: readonly Publication[]): string[] {
  const runs = new Map<string, { first: number; last: number }[]>();
  const untranslated = publications.filter((one) => !translates(one)).sort((a, b) => a.targetPort - b.targetPort);
  for (const { target, protocol, targetPort, count } of untranslated) {
    const place = `${target} . ${PROTOCOL_NUMBERS[protocol]}`;
    const last = targetPort + count - 1;
    const all = runs.getOrInsert(place, []);
    const before = all.at(-1);
    if (before !== undefined && targetPort <= before.last) before.last = Math.max(before.last, last);
    else all.push({ first: targetPort, last });
  }
  return [...runs].flatMap(([place, all]) => all.map(({ first, last }) => `${place} . ${ports(first, last - first + 1)}`));
}

function byPort(a: Publication, b: Publication): number {
  return a.hostPort - b.hostPort || compareText(a.protocol, b.protocol) || compareText(a.hostAddress, b.hostAddress);
}

const CLAMP = "tcp flags & (syn | rst) == syn tcp option maxseg size set rt mtu";
const WITH_PORTS = `meta l4proto { ${Object.values(PROTOCOL_NUMBERS).join(", ")} }`;
/** Reports whether other hosts have parts of a network's subnet. */
const spansRanges = ({ networks }: Pick<NatPlan, "networks">): boolean => networks.some(({ transitName }) => transitName !== undefined);

const PROTOCOLS = [
  ["ip", "ipv4", 4],
  ["ip6", "ipv6", 6],
] as const;

/**
 * How keys of sets with ranges name a packet's protocol. For `meta l4proto` there, nft 1.0.6 converts the byte order of a single byte,
 * which Linux 7.3 refuses. Connection tracking also finds the protocol behind IPv6's extension headers, but only knows valid packets.
 */
const TRACKED = "ct protocol";
const IN_HEADER = { ip: "ip protocol", ip6: "ip6 nexthdr" } as const;

/** For each map of published ports, its name and the expression for a packet's key. */
const lookups = (areTracked: boolean): { ip: string; nfproto: string; map: string; key: string }[] =>
  PROTOCOLS.flatMap(([ip, nfproto, digit]) =>
    [
      ["anywhere", "meta l4proto"],
      ["at", `meta l4proto . ${ip} daddr`],
      ["ranges", `${areTracked ? TRACKED : IN_HEADER[ip]} . ${ip} daddr`],
    ].map(([map, start]) => ({ ip, nfproto, map: `@${map}${digit}`, key: `${start} . th dport` })),
  );

function chains(plan: NatPlan, opened: Opened, linux: number): string[] {
  const late = lookups(false).map(({ nfproto, key, map }) => `meta nfproto ${nfproto} ${WITH_PORTS} ${key} ${map} drop`);
  return [
    ...guardChains(plan),
    ...secondPortChains(plan),
    ...guestChains(plan, opened.uplinks, linux),
    ...callerChains(plan),
    ...stationChains(plan),
    ...proxyChains(plan, linux),
    ...gateChains(plan, linux),
    ...isolationChains(plan),
    ...chain(
      "published",
      lookups(true).map(({ ip, key, map }) => `${WITH_PORTS} dnat ${ip} to ${key} map ${map}`),
    ),
    // Packets from outside to 127.0.0.1 aren't served. For ::1, the kernel itself drops them. Docker's rules have the priority -100,
    // and must not take the clients of a container that is still waking.
    ...chain(
      "prerouting",
      ["ip daddr 127.0.0.0/8 return", SKIP_OTHER_CLIENTS, "fib daddr type local jump published", ...detourRules(plan)],
      "type nat hook prerouting priority -101",
    ),
    // A strict firewalld would reject the host's own clients, which docker-proxy can serve instead.
    ...chain(
      "output",
      [
        ...(plan.isStrict ? ["ip daddr 127.0.0.0/8 return", "ip6 daddr ::1 return"] : []),
        SKIP_OWN_CLIENTS,
        "fib daddr type local jump published",
      ],
      "type nat hook output priority -101",
    ),
    ...LINK_LOCAL_CHAIN,
    // The host would answer these segments with a reset, which ends the connection.
    ...(linux < MAPS_AS_SETS ? [] : chain("late", ["ct state != invalid accept", ...late], "type filter hook input priority 0")),
    // Otherwise, other hosts would believe that their packets arrive, because a firewall that drops forwarded packets may accept pings to
    // this host.
    ...(spansRanges(plan)
      ? chain(
          "pings",
          [
            `meta l4proto ${ICMP} icmp type echo-request ip saddr . iifname @shut4 drop`,
            `meta l4proto ${ICMPV6} icmpv6 type echo-request ip6 saddr . iifname @shut6 drop`,
          ],
          "type filter hook input priority 0",
        )
      : []),
    ...forwardChains(opened.ipv6 === "all", plan),
    ...sourceChains(plan, linux),
  ];
}

/** What the gateway modes admit besides published ports. */
const BY_MODE = [
  `oifname @routed4 meta l4proto ${ICMP} accept`,
  `oifname @routed6 meta l4proto ${ICMPV6} accept`,
  "meta nfproto ipv4 oifname @unprotected4 accept",
  "meta nfproto ipv6 oifname @unprotected6 accept",
];

/** For packets from the host's own networks. Their source must be from their network, because allowlists know clients by address. */
const acrossChain = (networks: readonly NatNetwork[]): string[] =>
  chain("across", [
    ...(networks.some(({ keepsCallers }) => keepsCallers) ? ["oifname @keeping drop"] : []),
    ...PROTOCOLS.flatMap(([ip, , digit]) => [
      `${ip} saddr . iifname != @subnets${digit} drop`,
      `${ip} daddr . iifname @subnets${digit} drop`,
    ]),
    ...BY_MODE,
    "drop",
  ]);

/**
 * Networks are closed to each other and to the outside, except for published ports, answers, and what their gateway modes admit.
 * `ct status dnat` matches packets that came to a published port. No mode admits packets from the same network: if a network's sandboxes
 * may not reach each other, they must not do so through the gateway. The exception is a subnet to which the host has a route through a
 * sandbox. Packets from there reach the network directly, so connection tracking only sees one direction.
 *
 * Other programs' traffic passes, except what the host only forwards because of us: new connections that arrive on an interface opened for
 * our networks, and go elsewhere.
 */
function forwardChains(closesIpv6: boolean, plan: Pick<NatPlan, "networks" | "near">): string[] {
  const exposes = plan.networks.some(isExposed);
  const hasOpenMode = plan.networks.some(isOpenByMode);
  return [
    ...(spansRanges(plan)
      ? [
          ...chain("inside", [CLAMP, "accept"]),
          // Other hosts assume that the source is a sandbox of the network.
          ...chain("outside", [...PROTOCOLS.map(([ip, , digit]) => `${ip} saddr . iifname @hairpin${digit} goto inside`), "drop"]),
        ]
      : []),
    ...(hasOpenMode ? acrossChain(plan.networks) : []),
    ...chain("inward", [
      ...PROTOCOLS.map(([ip, , digit]) => `${ip} daddr . ${IN_HEADER[ip]} . th dport @open${digit} accept`),
      `ip6 daddr . ${TRACKED} . th dport @open6 accept`,
      hasOpenMode ? "iifname @bridges goto across" : "iifname @bridges drop",
      ...(exposes ? ["ip saddr . oifname @exposed4 accept", "ip6 saddr . oifname @exposed6 accept"] : []),
      ...BY_MODE,
      "drop",
    ]),
    ...chain("elsewhere", [
      "ct state established,related accept",
      "ct status dnat accept",
      // Multicast routing has separate switches, which we don't change.
      "ip daddr 224.0.0.0/4 accept",
      "ip6 daddr ff00::/8 accept",
      "iifname . oifname @bridged accept",
      "meta nfproto ipv4 iifname @uplinks4 drop",
      closesIpv6 ? "meta nfproto ipv6 drop" : "meta nfproto ipv6 iifname @uplinks6 drop",
    ]),
    ...chain(
      "forward",
      [
        // Between ranges of a routed network everything passes, and nothing else uses its path to other hosts.
        ...(spansRanges(plan)
          ? [
              "iifname . oifname @between goto inside",
              "iifname @transits drop",
              "oifname @transits drop",
              ...PROTOCOLS.flatMap(([ip, , digit]) => [
                `${ip} saddr . iifname . oifname @near${digit} goto inside`,
                `iifname @bridges ${ip} saddr . ${ip} daddr @within${digit} goto outside`,
                // Containers of other engines may forge a sandbox's address here.
                `${ip} saddr . ${ip} daddr @within${digit} ${ip} saddr @sources${digit} drop`,
              ]),
            ]
          : []),
        "iifname != @bridges oifname != @bridges goto elsewhere",
        "iifname @internal drop",
        "oifname @internal drop",
        // If an uplink has a smaller MTU than the network, and ICMP is filtered, large segments would never arrive.
        CLAMP,
        ...PROTOCOLS.map(([ip, , digit]) => `iifname . oifname @back ${ip} daddr . oifname != @direct${digit} accept`),
        ...parentRules(plan),
        "ct state established,related accept",
        // Connection tracking doesn't translate these, so they would leave with the sandbox's address.
        "ct state invalid ip saddr . iifname @hairpin4 drop",
        "ct state invalid ip6 saddr . iifname @hairpin6 drop",
        "oifname @bridges ct status dnat accept",
        "oifname @bridges goto inward",
        "ip daddr . tcp dport @calls4 drop",
        "ip6 daddr . tcp dport @calls6 drop",
      ],
      "type filter hook forward priority 0",
    ),
  ];
}

/**
 * Only packets that a sandbox or the host itself sends get another source. With br_netfilter, frames between members of other programs'
 * bridges pass here too, and may have addresses from the same subnets.
 */
function sourceChains(plan: NatPlan, linux: number): string[] {
  const { networks, source, own, departures } = plan;
  const fixed = networks.flatMap(({ internal, ipv4, ipv6 }) =>
    [ipv4, ipv6].flatMap((family, index) => {
      if (family === null || internal || !translates(family) || !family.masquerade || family.source === null) return [];
      const word = index === 0 ? "ip" : "ip6";
      return [`${word} saddr ${family.subnet} snat ${word} to ${family.source}`];
    }),
  );
  // Other hosts may have the same local addresses and networks as this one.
  const ownSources = networks
    .filter(({ spansHosts }) => spansHosts)
    .flatMap(({ interfaceName }) =>
      PROTOCOLS.flatMap(([ip, family]) => {
        const own = source?.[family] ?? null;
        const become = own === null ? "masquerade" : `snat ${ip} to ${own}`;
        const local =
          linux < INPUT_AT_POSTROUTING ? `${ip} saddr @masquerade${ip === "ip" ? 4 : 6}` : `meta nfproto ${family} iifname @bridges`;
        return [local, `meta nfproto ${family} fib saddr type local`].map((from) => `oifname ${quoted(interfaceName)} ${from} ${become}`);
      }),
    );
  const chosen = departures === undefined ? [] : PROTOCOLS.map(([ip, , digit]) => `snat ${ip} to ${ip} saddr map @departures${digit}`);
  const ifLeaving = (target: string): string[] => [
    "oifname @bridges accept",
    ...(spansRanges({ networks }) ? PROTOCOLS.map(([ip, , digit]) => `${ip} saddr . ${ip} daddr @within${digit} accept`) : []),
    ...(linux < INPUT_AT_POSTROUTING ? [`goto ${target}`] : [`iifname @bridges goto ${target}`, `fib saddr type local goto ${target}`]),
  ];
  const transit = spansRanges({ networks }) ? ["oifname @transits accept"] : [];
  return [
    ...chain("outward", [...chosen, ...fixed]),
    ...chain("masked", ["ip saddr @masquerade4 masquerade", "ip6 saddr @masquerade6 masquerade"]),
    // After iptables' rules, with which administrators give a subnet another source address.
    ...chain("leaving", [...transit, ...ifLeaving("masked")], "type nat hook postrouting priority 101"),
    ...chain(
      "postrouting",
      [
        ...(spansRanges({ networks })
          ? [
              ...PROTOCOLS.map(
                ([ip, , digit]) =>
                  `oifname != @bridges ${ip} saddr . ${ip} daddr != @within${digit} fib saddr type local snat ${ip} to ${ip} daddr map @firsts${digit}`,
              ),
              "oifname @transits accept",
            ]
          : []),
        ...standInRules(plan),
        ...ownSources,
        // Sandboxes on other hosts answer through these, and so do sandboxes here that have another default route.
        ...(own === undefined ? [] : PROTOCOLS.map(([ip, , digit]) => `oifname @shared ${ip} daddr != @returning${digit} masquerade`)),
        ...keptSources({ networks }),
        "oifname @bridges ip saddr 127.0.0.0/8 masquerade",
        "oifname @bridges ip6 saddr ::1 masquerade",
        "ct status dnat ip saddr . oifname @hairpin4 masquerade",
        "ct status dnat ip6 saddr . oifname @hairpin6 masquerade",
        ...(linux < INPUT_AT_POSTROUTING ? [] : besideRules(plan)),
        ...masqueradeRules(plan, linux >= INPUT_AT_POSTROUTING),
        ...ifLeaving("outward"),
      ],
      "type nat hook postrouting priority 100",
    ),
  ];
}
