// Closes what an allowlist restricts, for containers that are only on Docker's bridges, where Weft can't apply the list itself
// (docker/closures). They keep their neighbours, and the host's programs still reach them.
//
//   egress    as in bridge-guard.ts, except that the container may answer any client through the host, so its published ports work
//   ingress   table inet marks what the host forwards to the container's addresses, unless it is an answer, and table bridge drops marked
//             packets at the container's veth. So the next container with that address isn't affected. docker-proxy's connections look
//             like the host's own, so its clients are dropped at the published ports
//
// These tables aren't part of the host's plan, because a new daemon applies that before it knows Docker's containers.
import { PROTOCOL_NUMBERS, type Protocol } from "../net/port-spec.ts";
import { bareAddress, isIpv6 } from "../net/text.ts";
import { type Chains, type ConfinedPort, confiningChains, type GuardTables } from "./bridge-guard.ts";
import { chain, quoted } from "./table.ts";

interface PublishedPort {
  readonly protocol: Protocol;
  /** "0.0.0.0" and "::" mean all of the host's addresses in that family. */
  readonly hostAddress: string;
  readonly hostPort: number;
}

/** A port of a kernel bridge, whose container is closed in one or both directions. */
export interface ClosedPort extends ConfinedPort {
  readonly directions: readonly ("egress" | "ingress")[];
  readonly published: readonly PublishedPort[];
}

/** Like the mark in bridge-guard.ts, it has no bit that other programs route by. */
const MARK = "0x00002058";

const toAddress = (address: string): string => `${isIpv6(address) ? "ip6" : "ip"} daddr ${address}`;

function toPort({ protocol, hostAddress, hostPort }: PublishedPort): string {
  const anywhere = { "0.0.0.0": "meta nfproto ipv4", "::": "meta nfproto ipv6" }[hostAddress];
  return `${anywhere ?? toAddress(hostAddress)} meta l4proto ${PROTOCOL_NUMBERS[protocol]} th dport ${hostPort}`;
}

function ingressChains(ports: readonly ClosedPort[]): Chains {
  const names = ports.map(({ interfaceName }) => quoted(interfaceName));
  const marking = ports.flatMap(({ addresses }) => addresses.map((text) => `${toAddress(bareAddress(text))} meta mark set ${MARK}`));
  const dropping = ports.flatMap(({ published }) => published.map((port) => `${toPort(port)} drop`));
  return {
    bridge: chain("output", [`meta mark ${MARK} oifname { ${names.join(", ")} } drop`], "type filter hook output priority -300"),
    inet: [
      ...chain("clients", ["ct direction reply accept", ...marking], "type filter hook forward priority 300"),
      ...chain("proxied", ['iifname "lo" accept', "ct direction reply accept", ...dropping], "type filter hook input priority -299"),
    ],
  };
}

export const CLOSURES: GuardTables<ClosedPort> = {
  name: "weft_closed",
  chains(ports) {
    const senders = ports.filter(({ directions }) => directions.includes("egress"));
    const servers = ports.filter(({ directions }) => directions.includes("ingress"));
    const parts = [senders.length > 0 ? confiningChains(senders, "forward") : [], servers.length > 0 ? ingressChains(servers) : []].flat();
    return { bridge: parts.flatMap(({ bridge }) => bridge), inet: parts.flatMap(({ inet }) => inet) };
  },
};
