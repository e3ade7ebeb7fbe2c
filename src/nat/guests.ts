// Keeps this host's guests from sending VXLAN with another host's address as the source. Guests are other programs' containers and virtual
// machines, which need only NET_RAW for that. The engine recognises a peer by its address, and most hosts have a loose rp_filter.
//
//   arrivals  prerouting, after address translation. Selects VXLAN to this host's engine, or through this host to another one
//   arrival   checks the reverse path if the datagram came from a guests' interface or from this host itself
//   forged    drops the datagram, unless it is for that interface's own address, which makes the interface part of the underlay
//   sent      output. IPv6 lets any user choose a source address (IP_FREEBIND)
//
// Other interfaces get no reverse path check, because routes between hosts may be asymmetric. These are NICs, bridges that contain one,
// and layer 3 VPNs, which check their clients' source addresses themselves. The fast path only accepts a host's datagrams on the interface
// that routes to it, where they pass this check too.
//
// Before Linux 5.19, rules can only check the reverse path in prerouting.
import type { SocketAddress } from "../net/socket-address.ts";
import { isIpv6 } from "../net/text.ts";
import type { LinkInfo } from "../ports/native.ts";
import { SENDERS, UDP } from "./guards.ts";
import { secondPortMatches } from "./second-port.ts";
import { type Collection, chain, collection, quoted } from "./table.ts";
import type { NatPlan, Uplinks } from "./types.ts";

/** The kinds of link that connect a container. */
const PAIRS: readonly string[] = ["veth", "netkit"];
/** The kernel calls a TAP "tun" too. */
const TAP = "tun";
const BRIDGE = "bridge";
/** Some programs add a dummy to their bridge, to fix its MAC or MTU. */
const LOCAL_PORTS: readonly string[] = [...PAIRS, TAP, "dummy"];
/** From this version on, rules see an interface's kind. */
const KINDS = 5_001_000;

/** Finds the interfaces that lead to other machines, although guests have interfaces of the same kind. */
export function uplinksAmong(links: readonly LinkInfo[]): Uplinks {
  const masters = new Set(links.filter(({ kind }) => !LOCAL_PORTS.includes(kind)).map(({ master }) => master));
  return {
    bridges: links.filter(({ kind, index }) => kind === BRIDGE && masters.has(index)).map(({ name }) => name),
    areVeths: !links.some(({ kind, name }) => kind === "" && name !== "lo"),
  };
}

/** The sets of `guestChains`. */
export function guestSets({ tunnelEnds }: NatPlan, uplinks: Uplinks | undefined): Collection[] {
  if (tunnelEnds === undefined) return [];
  const textOf = ({ address, port }: SocketAddress): string => `${address} . ${port}`;
  const ends = (digit: 4 | 6): string[] => tunnelEnds.filter(({ address }) => isIpv6(address) === (digit === 6)).map(textOf);
  return [
    collection("set", "ends4", "ipv4_addr . inet_service", ends(4)),
    collection("set", "ends6", "ipv6_addr . inet_service", ends(6)),
    collection("set", "lans", "ifname", [...(uplinks?.bridges ?? [])].sort().map(quoted)),
  ];
}

/** Returns no chains for a host without peers. */
export function guestChains(plan: NatPlan, uplinks: Uplinks | undefined, linux: number): string[] {
  if (plan.tunnelEnds === undefined) return [];
  const kinds = [BRIDGE, TAP, ...(uplinks?.areVeths ? [] : PAIRS)].map(quoted).join(", ");
  const fromGuest = `meta iifkind { ${kinds} } meta iiftype ether iifname != @lans`;
  const matches = [
    ...["ends", "tunnels"].flatMap((set) => [`ip daddr . udp dport @${set}4`, `ip6 daddr . udp dport @${set}6`]),
    ...secondPortMatches(plan),
  ];
  return [
    ...chain("forged", [
      "fib daddr . iif type local accept",
      "fib daddr type local drop",
      "ct status dnat drop",
      // With br_netfilter, frames that only cross a bridge come here too. The host routes no packet of this type, but still bridges it.
      "meta pkttype set other",
    ]),
    ...chain("arrival", [
      "meta iiftype loopback fib saddr type != local drop",
      ...(linux < KINDS ? [] : [`${fromGuest} fib saddr . iif oif missing goto forged`]),
    ]),
    ...chain(
      "arrivals",
      [`meta l4proto != ${UDP} accept`, ...matches.map((match) => `${match} goto arrival`)],
      "type filter hook prerouting priority -90",
    ),
    ...chain("sent", [`ip6 daddr . udp dport @tunnels6 meta skuid != { ${SENDERS} } drop`], "type filter hook output priority 0"),
  ];
}
