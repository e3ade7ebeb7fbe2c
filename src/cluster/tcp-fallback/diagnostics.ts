// How users learn that traffic uses the TCP fallback. It works, so that is always a note. The pings of the encrypted path and of failure
// detection are the only evidence, so a note never names a port that these get through.
import { ESP_UDP_PORT } from "../../../wasm/shared/protocol.ts";
import { compareText } from "../../base/text.ts";
import { type Diagnostic, diagnostic, type Phrase, remedy } from "../../diagnostics/diagnostic.ts";
import type { TcpCause } from "../../net/stream-address.ts";
import { namesOf, tcpReason } from "../host-path.ts";
import type { NodeRow } from "../rows.ts";
import { isStationary } from "../sites.ts";

/** What goes over TCP between this host and another. */
export interface TcpFallbackUse {
  readonly host: NodeRow;
  /** Why encrypted traffic does. Undefined: it doesn't. */
  readonly tcpCause: TcpCause | undefined;
  /** Whether failure detection does. */
  readonly hasGossip: boolean;
  /** The HTTP proxy that connections to the host need. */
  readonly proxy?: string | undefined;
}

/** Reports whether a user can open the host's ports. A laptop can't change the network that it is in. */
const isServer = (host: NodeRow): boolean => isStationary(host) && !host.isShortLived;

const toAllow = (ports: readonly number[]): Phrase =>
  remedy`allow UDP port ${ports.join(" and UDP port ")} in the security groups and firewalls on both sides, unless TCP is enough`;

/** Returns one note for each group of hosts with the same reason. `roams`: whether this host has joined with --roaming. */
export function tcpFallbackNotes(self: NodeRow, roams: boolean, uses: readonly TcpFallbackUse[]): Diagnostic[] {
  const noted = uses.flatMap(({ host, tcpCause, hasGossip, proxy }) => {
    const isBehindProxy = proxy !== undefined && tcpCause === "blocked";
    const isFixable = !isBehindProxy && !roams && isServer(self) && isServer(host);
    // A busy host loses a round now and then, and the pair is back on UDP a few seconds later.
    const cause = tcpCause === "untested" ? undefined : tcpCause;
    const gossipPorts = hasGossip && isFixable ? [...new Set([self.clusterPort, host.clusterPort])] : [];
    const ports = [...(cause === "blocked" && isFixable ? [ESP_UDP_PORT] : []), ...gossipPorts];
    return cause === undefined && ports.length === 0 ? [] : { name: host.name, reason: tcpReason({ tcpCause: cause, proxy }), ports };
  });
  // The first host is the note's subject, which users accept and monitors track.
  noted.sort((one, other) => compareText(one.name, other.name));
  return Array.from(Map.groupBy(noted, ({ reason, ports }) => `${reason} ${ports}`).values(), (hosts) => {
    const { name, reason, ports } = hosts[0]!;
    const text =
      reason === ""
        ? `failure detection with ${namesOf(hosts)} uses TCP, because its pings over UDP get no answer`
        : `encrypted traffic with ${namesOf(hosts)} uses TCP, which is slower, because ${reason}`;
    const note = diagnostic("traffic-over-tcp", name);
    return ports.length === 0 ? note`${text}` : note`${text}: ${toAllow(ports)}`;
  });
}
