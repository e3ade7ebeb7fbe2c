// The host's rules for ipvlan networks.
//
//   stations   prerouting. The host's kernel also receives the frames for sandboxes that share its MAC. If it forwards, it would send them
//              on, and answer their senders with redirects and errors. So they are marked as another host's. They
//              can't be dropped: with br_netfilter, this hook comes before the engine's socket on a bridge
//   forward    a network in mode l3 exchanges all packets with its parent and with other networks on it, and none with anything else
import { isIpv6 } from "../net/text.ts";
import { type Collection, chain, collection, quoted } from "./table.ts";
import type { NatPlan } from "./types.ts";

export const stationSets = ({ stations }: NatPlan): Collection[] =>
  (stations === undefined ? [] : [4, 6]).map((digit) => {
    const ofFamily = stations!.filter(({ address }) => isIpv6(address) === (digit === 6));
    const elements = ofFamily.map(({ parent, address }) => `${quoted(parent)} . ${address}`);
    return collection("set", `stations${digit}`, `ifname . ipv${digit}_addr`, [...new Set(elements)]);
  });

export const stationChains = ({ stations }: NatPlan): string[] =>
  stations === undefined
    ? []
    : chain(
        "stations",
        ["ip daddr @stations4", "ip6 daddr @stations6"].map((key) => `iifname . ${key} meta pkttype set other notrack`),
        "type filter hook prerouting priority -300",
      );

/** Rules of the chain `forward`. */
export function parentRules({ networks }: Pick<NatPlan, "networks">): string[] {
  const routed = networks.filter(({ parent }) => parent !== undefined);
  const accepted = routed.flatMap(({ interfaceName, parent }) => {
    const siblings = routed.filter((other) => other.parent === parent && other.interfaceName !== interfaceName);
    const pairs = [[parent!, interfaceName], [interfaceName, parent!], ...siblings.map((other) => [interfaceName, other.interfaceName])];
    return pairs.map(([from, to]) => `iifname ${quoted(from!)} oifname ${quoted(to!)} accept`);
  });
  return [
    ...accepted,
    ...routed.flatMap(({ interfaceName }) => ["iifname", "oifname"].map((key) => `${key} ${quoted(interfaceName)} drop`)),
  ];
}
