// Published ports that only some clients may use, because a restricted domain leads to the same program, or because that is a spare.
//
//   gates   prerouting, before any translation: resets the connections of other clients
//
// All ways to a port begin here: Weft's translation, Docker's, docker-proxy and Weft's relay. The chain sees every packet of a client, so
// open connections end when a gate appears. It stays in the kernel while no daemon runs. The host's own programs always pass.
//
// A refused client gets a reset, and no page that says why. That would need a program that answers strangers at each of these ports, also
// with TLS, and while the daemon is down.
//
// Gates are rules, because the elements of a set can't overlap, and a client has to pass all gates of its port.

import { parseAddress } from "../net/address.ts";
import { formatRange, type PortRange, PROTOCOL_NUMBERS } from "../net/port-spec.ts";
import { containsAddress, parsePrefix } from "../net/prefix.ts";
import { ANYWHERE, isIpv6 } from "../net/text.ts";
import { refusalRules } from "./docker-proxy.ts";
import { chain, outermost } from "./table.ts";
import type { Gate, HostPort, NatPlan } from "./types.ts";

/** The ports of all gates, without overlaps. */
function spansOf(gates: readonly Gate[]): string[] {
  const spans: PortRange[] = [];
  for (const { port, count } of gates.toSorted((a, b) => a.port - b.port)) {
    const before = spans.at(-1);
    const last = port + count - 1;
    if (before === undefined || before.last < port) spans.push({ first: port, last });
    else spans[spans.length - 1] = { first: before.first, last: Math.max(before.last, last) };
  }
  return spans.map(formatRange);
}

function ruleOf({ protocol, address, port, count, admitted, isPending }: Gate): string {
  const [ip, family] = isIpv6(address) ? ["ip6", "ipv6"] : ["ip", "ipv4"];
  const subnets = outermost(admitted.filter((one) => isIpv6(one) === isIpv6(address)));
  return [
    `meta nfproto ${family} ${protocol} dport ${formatRange({ first: port, last: port + count - 1 })}`,
    ...(subnets.length === 0 ? [] : [`${ip} saddr != { ${subnets.join(", ")} }`]),
    ANYWHERE.includes(address) ? "fib daddr type local" : `${ip} daddr ${address}`,
    isPending ? "ct state new drop" : "goto gated",
  ].join(" ");
}

export function gateChains({ gates = [] }: Pick<NatPlan, "gates">, linux: number): string[] {
  if (gates.length === 0) return [];
  const byProtocol = Map.groupBy(gates, ({ protocol }) => protocol);
  const others = [
    `meta l4proto != { ${Array.from(byProtocol.keys(), (protocol) => PROTOCOL_NUMBERS[protocol]).join(", ")} } accept`,
    ...Array.from(byProtocol, ([protocol, own]) => `${protocol} dport != { ${spansOf(own).join(", ")} } accept`),
    'iifname "lo" accept',
    // A masqueraded connection may have the same port as its source.
    "ct direction reply accept",
  ];
  return [
    ...chain("gated", refusalRules(linux)),
    ...chain("gates", [...others, ...new Set(gates.map(ruleOf))], "type filter hook prerouting priority -149"),
  ];
}

/** The gates in front of one port of the host. */
export const gatesAt = (gates: readonly Gate[], { protocol, hostAddress, hostPort }: HostPort): Gate[] =>
  gates.filter(
    (one) => one.protocol === protocol && one.address === hostAddress && one.port <= hostPort && hostPort < one.port + one.count,
  );

/** Reports whether the address is in one of the subnets. */
export const admits = (subnets: readonly string[], address: string): boolean =>
  subnets.some((subnet) => containsAddress(parsePrefix(subnet), parseAddress(address)));

/** Leaves out the ports that admit only the host. No other machine misses them if a firewall closes them too. */
export function forOthers<T extends HostPort>(ports: readonly T[], gates: readonly Gate[] = []): readonly T[] {
  const shut = gates.filter(({ admitted, isPending }) => admitted.length === 0 && !isPending);
  return shut.length === 0 ? ports : ports.filter((port) => !gatesAt(shut, port).some(({ count }) => count >= port.count));
}
