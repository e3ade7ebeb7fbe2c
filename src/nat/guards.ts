// What sandboxes and users without root may not send through this host:
//
//   guard     prerouting, after connection tracking has found the connection. Drops packets from sandboxes
//               to the host's 127.0.0.0/8. Gateways' interfaces have route_localnet switched on, because answers to 127.0.0.1:8080 need it,
//               and it would allow that. (For ::1 a route of the interface has the same purpose, and the kernel accepts no packet with ::1
//               from outside.)
//               to the port where hosts of the cluster connect to this one
//               with a source that isn't a sandbox's; see `foreign`
//               and, on overlays, from sandboxes of other hosts: new connections. They would bypass the firewall of this host's uplinks
//   tunnels   postrouting, after address translation. Drops VXLAN to other hosts that this daemon hasn't sent. Those hosts recognise this
//             one only by its address, so they would accept anyone's frames from here as frames of the overlays. Containers of other
//             engines leave with the host's address too, so the chain checks the address, not where a datagram came from.
//   callers   the same. Drops new connections to sandboxes that identify clients by address, if they come through this host and were given
//             its address: from the sandbox's own network, or from where another program translates them, as Docker does. The sandbox would
//             mistake them for this host's programs, whose packets have a socket.
//   open      forward. Resets such connections that were opened before the sandbox got its rules, at the next packet of either end
//
// Most packets leave each chain at its first rule. The others cost one lookup in a set.

import type { SocketAddress } from "../net/socket-address.ts";
import { isIpv6 } from "../net/text.ts";
import { itselfRules } from "./kept-callers.ts";
import { secondPortGuard } from "./second-port.ts";
import { type Collection, chain, collection, prefixSet, quoted } from "./table.ts";
import type { NatNetwork, NatPlan, OwnAddress } from "./types.ts";

/** Root's own tools test peers' ports as well. */
export const SENDERS = [...new Set([0, process.geteuid?.() ?? 0])].join(", ");

export const UDP = 17;

/** Sources that every interface can have: for DHCP and neighbour discovery. They are never forwarded. */
const UNROUTED = { ipv4: ["0.0.0.0"], ipv6: ["::", "fe80::/10"] } as const;

/** `calls`: see NatPlan. */
export function guardSets(
  networks: readonly NatNetwork[],
  { tunnels = [], calls = [], sources = [], judging = [], hostAddresses = [] }: NatPlan,
): Collection[] {
  return (["ipv4", "ipv6"] as const).flatMap((family) => {
    const digit = family === "ipv4" ? 4 : 6;
    // Another host chose the subnet of a network that spans hosts, which may overlap a local one. `foreign` identifies it by its route.
    const subnets = networks.flatMap((network) => {
      const own = network[family];
      return network.spansHosts || own === null ? [] : (own.ranges ?? [own.subnet]);
    });
    const others = sources.filter((address) => isIpv6(address) === (digit === 6));
    const places = (all: readonly SocketAddress[]): string[] =>
      all.filter(({ address }) => isIpv6(address) === (digit === 6)).map(({ address, port }) => `${address} . ${port}`);
    const addressSet = (name: string, all: readonly string[]): Collection =>
      collection(
        "set",
        `${name}${digit}`,
        `${family}_addr`,
        all.filter((address) => isIpv6(address) === (digit === 6)),
      );
    return [
      prefixSet(
        `sources${digit}`,
        `${family}_addr`,
        [...UNROUTED[family], ...subnets, ...others].map((one) => [one]),
      ),
      collection("set", `tunnels${digit}`, `${family}_addr . inet_service`, places(tunnels)),
      collection("set", `calls${digit}`, `${family}_addr . inet_service`, places(calls)),
      ...(judging.length === 0 ? [] : [addressSet("judging", judging), addressSet("host", hostAddresses)]),
    ];
  });
}

const SHARED = "iifname @shared";

/** The addresses of this host's sandboxes on networks that they share with other hosts' sandboxes. */
export function sharedSets(networks: readonly NatNetwork[], own: readonly OwnAddress[] | undefined): Collection[] {
  if (own === undefined) return [];
  const names = networks.filter(({ isShared }) => isShared).map(({ interfaceName }) => quoted(interfaceName));
  return [
    collection("set", "shared", "ifname", names),
    ...([4, 6] as const).flatMap((digit) => {
      const ofFamily = own.filter(({ address }) => isIpv6(address) === (digit === 6));
      const addresses = (all: readonly OwnAddress[]): string[] => [...new Set(all.map(({ address }) => address))];
      return [
        collection("set", `own${digit}`, `ipv${digit}_addr`, addresses(ofFamily)),
        collection("set", `returning${digit}`, `ipv${digit}_addr`, addresses(ofFamily.filter(({ returns }) => returns))),
      ];
    }),
  ];
}

export function guardChains({
  networks,
  callPort = null,
  own,
  judging = [],
  ...ports
}: Pick<NatPlan, "secondPort" | "networks" | "callPort" | "judging" | "own">): string[] {
  return [
    ...(own === undefined
      ? []
      : chain("others", [
          "ct state established,related accept",
          "icmp type echo-request fib daddr type local accept",
          "icmpv6 type echo-request fib daddr type local accept",
          "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept",
          "drop",
        ])),
    // A sandbox on two networks, one of them created by another program, sends all answers through one of them. Packets from a network
    // behind a sandbox pass if the host has a route to that network there.
    ...chain("foreign", ["ct status dnat ct direction reply accept", "fib saddr . iif oif missing drop"]),
    ...chain(
      "guard",
      [
        "iifname != @bridges accept",
        "ip daddr 127.0.0.0/8 drop",
        ...(callPort === null ? [] : [`tcp dport ${callPort} fib daddr type local drop`]),
        ...(own === undefined ? [] : [`${SHARED} ip saddr != @own4 goto others`, `${SHARED} ip6 saddr != @own6 goto others`]),
        "ip saddr != @sources4 goto foreign",
        "ip6 saddr != @sources6 goto foreign",
      ],
      "type filter hook prerouting priority -150",
    ),
    ...chain("tunnel", [`meta skuid { ${SENDERS} } accept`, "fib saddr type local drop"]),
    ...chain(
      "tunnels",
      [
        `meta l4proto != ${UDP} accept`,
        "ip daddr . udp dport @tunnels4 goto tunnel",
        "ip6 daddr . udp dport @tunnels6 goto tunnel",
        ...secondPortGuard(ports),
      ],
      "type filter hook postrouting priority 150",
    ),
    ...(judging.length === 0
      ? []
      : [
          ...chain("translated", ["meta skuid 0-4294967295 accept", "fib saddr type local drop"]),
          ...chain(
            "callers",
            [
              "ct state != new accept",
              ...itselfRules({ networks }),
              "ip daddr @judging4 goto translated",
              "ip6 daddr @judging6 goto translated",
            ],
            "type filter hook postrouting priority 150",
          ),
          ...chain("ended", ["meta l4proto tcp reject with tcp reset", "drop"]),
          ...chain("disguised", [
            ...itselfRules({ networks }),
            "ct reply ip saddr @judging4 ct reply ip daddr @host4 goto ended",
            "ct reply ip6 saddr @judging6 ct reply ip6 daddr @host6 goto ended",
          ]),
          ...chain("open", ["ct status snat goto disguised"], "type filter hook forward priority -10"),
        ]),
  ];
}
