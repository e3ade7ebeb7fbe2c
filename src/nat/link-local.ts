// Clients of published ports whose source is an IPv6 link-local address. The host can't forward their packets, so they aren't translated,
// as on Docker's bridge. They reach the socket that holds the port, which relays them: docker-proxy's, or the daemon's (host-ports.ts).
//
//   unrelayed   input: drops these clients at the ports of a container engine, if the container has rules. They would look like the host
import { PROTOCOL_NUMBERS } from "../net/port-spec.ts";
import { type Collection, chain, collection } from "./table.ts";
import type { Publication } from "./types.ts";

export const LINK_LOCAL = "fe80::/10";

/** For the output hook, before the translation. */
export const SKIP_OWN_CLIENTS = `ip6 saddr ${LINK_LOCAL} return`;

/** For the prerouting hook. Sandboxes stay translated, because a relay would lead them out of an internal network. */
export const SKIP_OTHER_CLIENTS = `iifname != @bridges ${SKIP_OWN_CLIENTS}`;

/** `translated`: the publications that have a port of the host. */
export function linkLocalSet(translated: readonly Publication[]): Collection {
  const elements = translated
    .filter(({ family, isShared, relaysLinkLocal }) => family === 6 && isShared && !relaysLinkLocal)
    .map(({ protocol, hostAddress, hostPort, count }) => {
      const ports = count === 1 ? hostPort : `${hostPort}-${hostPort + count - 1}`;
      return `${PROTOCOL_NUMBERS[protocol]} . ${hostAddress === "::" ? "::/0" : hostAddress} . ${ports}`;
    });
  return collection("set", "unrelayed6", "inet_proto . ipv6_addr . inet_service", elements, true);
}

export const LINK_LOCAL_CHAIN = chain(
  "unrelayed",
  [`ip6 saddr ${LINK_LOCAL} iifname != "lo" ct protocol . ip6 daddr . th dport @unrelayed6 drop`],
  "type filter hook input priority 0",
);
