// On Kubernetes pod networks, clients keep their address when their packets are redirected to another pod of this host, so policies
// recognise them and programs see them. Pods reach each other through the host (drivers/routed), so the answers come back here to be
// translated.
//
// kube-proxy marks packets that should get the host's address. It can't know that answers pass through this host anyway. A pod that
// connects to itself still needs the host's address, because its kernel refuses incoming packets from the pod's own address.
import { isIpv6 } from "../net/text.ts";
import { type Collection, chain, collection, quoted } from "./table.ts";
import type { NatPlan } from "./types.ts";

/** kube-proxy's --iptables-masquerade-bit, which hardly anyone changes. */
const MASQUERADE_MARK = 0x4000;
const WITHOUT_MARK = `0x${(0xffff_ffff - MASQUERADE_MARK).toString(16)}`;

/** Reports whether the plan has a pod network. */
export const keepsCallers = ({ networks }: Pick<NatPlan, "networks">): boolean => networks.some((network) => network.keepsCallers);

export function callerSets(plan: NatPlan): Collection[] {
  if (!keepsCallers(plan)) return [];
  const interfaces = plan.networks.filter((network) => network.keepsCallers).map(({ interfaceName }) => quoted(interfaceName));
  const targets = plan.publications.flatMap(({ interfaceName, target }) => (interfaces.includes(quoted(interfaceName)) ? target : []));
  const all = [...new Set([...targets, ...(plan.judging ?? [])])];
  return [
    collection("set", "keeping", "ifname", interfaces),
    ...([4, 6] as const).map((digit) => {
      const elements = all.filter((address) => isIpv6(address) === (digit === 6)).map((address) => `${address} . ${address}`);
      return collection("set", `itself${digit}`, `ipv${digit}_addr . ipv${digit}_addr`, elements);
    }),
  ];
}

export const callerChains = (plan: Pick<NatPlan, "networks">): string[] =>
  keepsCallers(plan)
    ? [
        ...chain(
          "keep",
          [
            "oifname != @keeping accept",
            "ct state != new accept",
            "iifname @keeping accept",
            "fib saddr type local accept",
            `meta mark set meta mark & ${WITHOUT_MARK}`,
          ],
          "type filter hook postrouting priority 99",
        ),
        // Otherwise the kernel would tell pods to answer each other directly.
        ...chain(
          "redirects",
          ["oifname @keeping icmp type redirect drop", "oifname @keeping icmpv6 type nd-redirect drop"],
          "type filter hook output priority 0",
        ),
      ]
    : [];

/** These come before the rules that give the host's address to packets returning into their own network. */
export const keptSources = (plan: Pick<NatPlan, "networks">): string[] =>
  keepsCallers(plan)
    ? [
        "oifname @keeping ip saddr . ip daddr @itself4 masquerade",
        "oifname @keeping ip6 saddr . ip6 daddr @itself6 masquerade",
        "oifname @keeping iifname @keeping accept",
      ]
    : [];

/** Sandboxes with an ingress list can always reach themselves. */
export const itselfRules = (plan: Pick<NatPlan, "networks">): string[] =>
  keepsCallers(plan) ? ["ct original ip saddr . ip daddr @itself4 accept", "ct original ip6 saddr . ip6 daddr @itself6 accept"] : [];
