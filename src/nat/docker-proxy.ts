// Docker's own path to the ports of a container whose gateway is Weft. Docker has bound the ports, and docker-proxy relays what no rule
// translates, such as IPv6 clients of a container without IPv6. It connects to the container's disconnected interface, the stub.
//
//   stubs       output: leads the host's connections to that address to the container
//   unstubbed   postrouting: gives them the host's address on the container's network, as on Docker's bridge
//   unproxied   prerouting: refuses others' connections to these ports if the container has rules. Relayed clients look like the host
//
// A strict firewalld (strict-ports.ts) rejects all connections whose destination was translated. There, `stubs` rewrites the address
// before connection tracking sees it, and `restubbed` restores it in the answers. A conntrack zone identifies these connections.
import { PROTOCOL_NUMBERS } from "../net/port-spec.ts";
import { isIpv6 } from "../net/text.ts";
import { type Collection, chain, collection } from "./table.ts";
import type { NatPlan } from "./types.ts";

/** From this version on, packets can be rejected before they are routed. */
const EARLY_REJECT = 5_011_000;
const ANY: Readonly<Record<string, string>> = { "0.0.0.0": "0.0.0.0/0", "::": "::/0" };

const ZONE = 118;

type Plan = Pick<NatPlan, "stubs" | "unproxied" | "isStrict">;

const addressMap = (name: string, pairs: ReadonlyMap<string, string>): Collection =>
  collection(
    "map",
    name,
    "ipv4_addr : ipv4_addr",
    Array.from(pairs, ([from, to]) => `${from} : ${to}`),
  );

export function proxySets({ stubs, unproxied, isStrict }: Plan): Collection[] {
  // The record of a container that has ended may still have the address.
  const targets = new Map(stubs?.map(({ address, target }) => [address, target]));
  const ofStubs = [
    collection("set", "stubs", "ipv4_addr", [...targets.keys()]),
    addressMap("stubbed", targets),
    ...(isStrict ? [addressMap("restubbed", new Map(Array.from(targets, ([address, target]) => [target, address])))] : []),
  ];
  const ofPorts = [4, 6].map((digit) => {
    const elements = (unproxied ?? [])
      .filter(({ hostAddress }) => isIpv6(hostAddress) === (digit === 6))
      .map(({ protocol, hostAddress, hostPort, count }) => {
        const ports = count === 1 ? hostPort : `${hostPort}-${hostPort + count - 1}`;
        return `${PROTOCOL_NUMBERS[protocol]} . ${ANY[hostAddress] ?? hostAddress} . ${ports}`;
      });
    return collection("set", `unproxied${digit}`, `inet_proto . ipv${digit}_addr . inet_service`, elements, true);
  });
  return [...(stubs === undefined ? [] : ofStubs), ...(unproxied === undefined ? [] : ofPorts)];
}

const TRANSLATED = [
  ...chain("stubs", ["dnat ip to ip daddr map @stubbed"], "type nat hook output priority -102"),
  ...chain(
    "unstubbed",
    ["meta nfproto ipv4 ct status dnat ct original ip daddr @stubs masquerade"],
    "type nat hook postrouting priority 98",
  ),
];

const REWRITTEN = [
  ...chain(
    "stubs",
    [`ip daddr @stubs ct original zone set ${ZONE} ip daddr set ip daddr map @stubbed`],
    "type route hook output priority -300",
  ),
  ...chain("unstubbed", [`ct original zone ${ZONE} oifname @bridges masquerade`], "type nat hook postrouting priority 98"),
  ...chain(
    "restubbed",
    [`ct original zone ${ZONE} ct direction reply ip saddr set ip saddr map @restubbed`],
    "type filter hook input priority 200",
  ),
];

/** The rules that refuse a client on the prerouting hook. */
export const refusalRules = (linux: number): string[] =>
  linux < EARLY_REJECT ? ["drop"] : ["meta l4proto 6 reject with tcp reset", "reject"];

export function proxyChains({ stubs, unproxied, isStrict }: Plan, linux: number): string[] {
  const ofStubs = isStrict ? REWRITTEN : TRANSLATED;
  const ofPorts = [
    ...chain("refused", refusalRules(linux)),
    ...chain(
      "unproxied",
      [
        'iifname "lo" accept',
        "ct protocol . ip daddr . th dport @unproxied4 fib daddr type local goto refused",
        "ct protocol . ip6 daddr . th dport @unproxied6 fib daddr type local goto refused",
      ],
      "type filter hook prerouting priority -149",
    ),
  ];
  return [...(stubs === undefined ? [] : ofStubs), ...(unproxied === undefined ? [] : ofPorts)];
}
