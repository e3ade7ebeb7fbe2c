// How the host's programs and containers with an allowlist reach a front door, which must tell them from others (src/net/stand-ins.ts).
//
//   detours    prerouting: a domain of the cluster may resolve to another host, where the container would arrive with this host's
//              address. It goes to the door's VIP on this host instead
//   standins   postrouting: gives the container its stand-in address on the way to that VIP
//   programs   postrouting: the same for the host's own programs, on the way to any door
import { isIpv6 } from "../net/text.ts";
import { type Collection, collection } from "./table.ts";
import type { NatPlan, ProgramRewrite, Rewrite } from "./types.ts";

type Plan = Pick<NatPlan, "standIns" | "detours" | "programs">;

function maps(name: string, all: readonly Rewrite[] | undefined): Collection[] {
  if (all === undefined) return [];
  return [4, 6].map((digit) => {
    const ofFamily = all.filter(({ from }) => isIpv6(from) === (digit === 6));
    // The record of a container that has ended may still have the address.
    const byKey = new Map(ofFamily.map(({ from, to, as }) => [`${from} . ${to}`, as]));
    const type = `ipv${digit}_addr`;
    const elements = Array.from(byKey, ([key, as]) => `${key} : ${as}`);
    return collection("map", `${name}${digit}`, `${type} . ${type} : ${type}`, elements);
  });
}

export const standInMaps = ({ standIns, detours }: Plan): Collection[] => [...maps("standins", standIns), ...maps("detours", detours)];

/** For the prerouting hook. */
export function detourRules({ detours }: Plan): string[] {
  if (detours === undefined) return [];
  const toDoor = "iifname @bridges meta l4proto { 6, 17 } th dport { 80, 443 }";
  return [`${toDoor} dnat ip to ip saddr . ip daddr map @detours4`, `${toDoor} dnat ip6 to ip6 saddr . ip6 daddr map @detours6`];
}

function programRule({ from, to, as }: ProgramRewrite): string {
  const ip = isIpv6(to) ? "ip6" : "ip";
  const source = from === undefined ? "fib saddr type local" : `${ip} saddr { ${from.join(", ")} }`;
  return `${ip} daddr ${to} ${source} snat ${ip} to ${as}`;
}

/** For the postrouting hook, before the rules that give the host's address. */
export function standInRules({ standIns, programs = [] }: Plan): string[] {
  const ofContainers = ["snat ip to ip saddr . ip daddr map @standins4", "snat ip6 to ip6 saddr . ip6 daddr map @standins6"];
  return [...programs.map(programRule), ...(standIns === undefined ? [] : ofContainers)];
}
