// The second UDP port, on which the kernel merges the TCP segments of known flows (wasm/tables/second-port.ts). The engine doesn't listen
// there, so these rules bring it what it needs. Nothing gets in that the host's firewall doesn't allow on both ports:
//
//   asked     input, after all firewalls. A question that they have let in gets the cookie, and goes to the engine, which answers
//   second    prerouting, before connection tracking. A datagram with the cookie becomes ordinary VXLAN to the first port, where the
//             firewalls judge it. These are packets of flows that the kernel doesn't know at the moment
//   tunnels   (guards.ts) keeps other programs and containers from sending such datagrams to other hosts
//
// The first two chains only accept hosts that have the `tunnels` rule. On other hosts, a container could guess the cookie by brute force.
// No rule changes other traffic on the port.
import { PIECE_ASKED_SECOND, PIECE_ASKS_SECOND, PIECE_FLAG } from "../../wasm/shared/abi.ts";
import { IN_USER_NAMESPACE } from "../base/platform.ts";
import { type Collection, chain, collection } from "./table.ts";
import type { NatPlan } from "./types.ts";

/** The first word of VXLAN: its flags, and 24 reserved bits for the cookie. */
const FLAGS = "@th,64,32";
const HAS_VNI = 0x08000000;
const markOf = (index: number): number => PIECE_FLAG * 2 ** 24 + index;

export function secondPortSets({ secondPort, secondPorts = [] }: NatPlan): Collection[] {
  if (secondPort === undefined) return [];
  return [
    collection(
      "set",
      "second4",
      "ipv4_addr . inet_service",
      secondPorts.map(({ address, port }) => `${address} . ${port}`),
    ),
    collection("set", "askers4", "ipv4_addr", [...new Set(secondPorts.map(({ address }) => address))]),
  ];
}

const TO_OTHER_HOST = "ip daddr . udp dport @second4";
const WITH_COOKIE = `${FLAGS} != ${HAS_VNI} @th,64,8 ${HAS_VNI >> 24}`;
const QUESTION = `${FLAGS} ${markOf(PIECE_ASKS_SECOND)}`;

/** For the chain `tunnels`. */
export const secondPortGuard = ({ secondPort }: Pick<NatPlan, "secondPort">): string[] =>
  secondPort === undefined ? [] : [`${TO_OTHER_HOST} ${WITH_COOKIE} goto tunnel`];

/** Matches Weft's datagrams to second ports, for guests.ts. Those with this host's cookie have become ordinary VXLAN by then. */
export const secondPortMatches = ({ secondPort }: Pick<NatPlan, "secondPort">): string[] =>
  secondPort === undefined
    ? []
    : [
        `${TO_OTHER_HOST} ${WITH_COOKIE}`,
        `${TO_OTHER_HOST} ${QUESTION}`,
        `udp dport ${secondPort.port} ${QUESTION} ip saddr @askers4 fib daddr type local`,
      ];

/** In a user namespace, newer kernels refuse rules that rewrite these bytes. There is no fast path there, so nothing needs them. */
export function secondPortChains({ secondPort }: Pick<NatPlan, "secondPort">): string[] {
  if (secondPort === undefined || IN_USER_NAMESPACE) return [];
  const { port, first, cookie } = secondPort;
  const match = (word: number): string => `udp dport ${port} ${FLAGS} ${word} ip saddr @askers4`;
  // Versions of nft differ in what they do to UDP's checksum, so it is removed last.
  const toEngine = `@th,16,16 set ${first} @th,48,16 set 0`;
  return [
    ...chain(
      "second",
      [`${match(HAS_VNI + cookie)} fib daddr type local ${FLAGS} set ${HAS_VNI} ${toEngine}`],
      "type filter hook prerouting priority -450",
    ),
    ...chain(
      "asked",
      [`${match(markOf(PIECE_ASKS_SECOND))} ${FLAGS} set ${markOf(PIECE_ASKED_SECOND)} @th,96,32 set ${cookie} ${toEngine}`],
      "type filter hook input priority 300",
    ),
  ];
}
