// How users learn that encrypted traffic uses the TCP fallback: by a warning where somebody can open the port, and otherwise by a note.
import { ESP_UDP_PORT } from "../../../wasm/shared/protocol.ts";
import { type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { namesOf } from "../host-path.ts";
import type { NodeRow } from "../rows.ts";
import { isStationary } from "../sites.ts";

/** Follows the remedy for a closed port. */
export const SLOWER_MEANWHILE = "Meanwhile, encrypted traffic uses TCP, which is slower";

export interface TcpFallbackUse {
  readonly self: NodeRow;
  /** Whether this host has joined with --roaming. */
  readonly roams: boolean;
  /** The hosts to which ESP goes over TCP. */
  readonly hosts: readonly NodeRow[];
  /** Reports whether another warning names the ports that are closed between the two. */
  readonly hasWarning: (host: NodeRow) => boolean;
}

/** Reports whether a blocked path is the user's to fix, as between servers. A laptop can't change the network that it is in. */
export const isFixable = (self: NodeRow, roams: boolean, host: NodeRow): boolean =>
  !roams && [self, host].every((one) => isStationary(one) && !one.isShortLived);

export function tcpFallbackDiagnostics({ self, roams, hosts, hasWarning }: TcpFallbackUse): {
  warnings: Diagnostic[];
  notes: Diagnostic[];
} {
  const closed = hosts.filter((host) => isFixable(self, roams, host) && !hasWarning(host));
  const noted = hosts.filter((host) => !isFixable(self, roams, host));
  const warning = (): Diagnostic =>
    diagnostic(
      "cluster-port-closed",
    )`UDP port ${ESP_UDP_PORT} is closed between this host and ${namesOf(closed)}: ${remedy`allow it in the security groups or firewalls on both sides. ${SLOWER_MEANWHILE}`}`;
  const note = (): Diagnostic =>
    diagnostic(
      "traffic-over-tcp",
      noted[0]!.name,
    )`encrypted traffic with ${namesOf(noted)} uses TCP, which is slower, because UDP port ${ESP_UDP_PORT} is blocked`;
  return { warnings: closed.length === 0 ? [] : [warning()], notes: noted.length === 0 ? [] : [note()] };
}
