// Traffic between the networks of Docker's containers, where it needs rules to behave as between Docker's bridges.
//
//   beside     postrouting: a client connects to a published port from another of the container's networks. The port leads to the address
//              with the default route, but the container would answer directly, and the client would reject that. So the client gets the
//              host's address, as it does from docker-proxy
//   masquerade postrouting: on a network with `weft.ports.masquerade`, clients from all other networks get the host's address. A VPN
//              container only routes its own subnet past the tunnel, so its replies to any other address would be lost
//   isolated   forward: up to Docker 27, a bridge accepts connections to published ports at a container's own address, also to ports that
//              are bound to 127.0.0.1. Docker only keeps its other bridges out, so this chain keeps out its containers on Weft
import { isIpv6 } from "../net/text.ts";
import { type Collection, chain, collection, quoted } from "./table.ts";
import type { NatPlan } from "./types.ts";

type Plan = Pick<NatPlan, "beside" | "masqueraded" | "dockerBridges" | "dockerSources">;

const DIGITS = [4, 6] as const;
const isOf = (digit: 4 | 6, address: string): boolean => isIpv6(address) === (digit === 6);

export function otherNetworkSets({ beside, masqueraded, dockerBridges, dockerSources = [] }: Plan): Collection[] {
  const ofClients = DIGITS.map((digit) => {
    const pairs = beside?.flatMap(({ address, interfaceName }) => (isOf(digit, address) ? `${address} . ${quoted(interfaceName)}` : []));
    return collection("set", `beside${digit}`, `ipv${digit}_addr . ifname`, [...new Set(pairs)]);
  });
  const ofTargets = DIGITS.map((digit) => {
    const addresses = masqueraded?.filter((address) => isOf(digit, address)) ?? [];
    return collection("set", `masqueraded${digit}`, `ipv${digit}_addr`, addresses);
  });
  const whole = dockerSources.flatMap(({ interfaceName, address }) => (address === null ? quoted(interfaceName) : []));
  const ofBridges = [
    collection("set", "engine_bridges", "ifname", dockerBridges?.map(quoted) ?? []),
    collection("set", "engine_networks", "ifname", whole),
    ...DIGITS.map((digit) => {
      const addresses = dockerSources.flatMap(({ address }) => (address !== null && isOf(digit, address) ? address : []));
      return collection("set", `containers${digit}`, `ipv${digit}_addr`, [...new Set(addresses)]);
    }),
  ];
  return [
    ...(beside === undefined ? [] : ofClients),
    ...(masqueraded === undefined ? [] : ofTargets),
    ...(dockerBridges === undefined ? [] : ofBridges),
  ];
}

/** For the postrouting hook, which must see where a packet arrived. */
export const besideRules = ({ beside }: Plan): string[] =>
  beside === undefined
    ? []
    : ["ct status dnat ip daddr . iifname @beside4 masquerade", "ct status dnat ip6 daddr . iifname @beside6 masquerade"];

/** For the postrouting hook. `seesArrival`: whether its rules know where a packet arrived. Otherwise they go by the client's subnet. */
export function masqueradeRules({ masqueraded }: Plan, seesArrival: boolean): string[] {
  if (masqueraded === undefined) return [];
  return DIGITS.map((digit) => {
    const ip = digit === 4 ? "ip" : "ip6";
    const client = seesArrival ? "iifname @bridges" : `${ip} saddr @masquerade${digit}`;
    return `ct status dnat ${ip} daddr @masqueraded${digit} ${client} masquerade`;
  });
}

export const isolationChains = ({ dockerBridges }: Plan): string[] =>
  dockerBridges === undefined
    ? []
    : chain(
        "isolated",
        [
          "oifname != @engine_bridges accept",
          "iifname != @bridges accept",
          "ct state established,related accept",
          "ct status dnat accept",
          "iifname @engine_networks drop",
          "ip saddr @containers4 drop",
          "ip6 saddr @containers6 drop",
        ],
        "type filter hook forward priority 0",
      );
