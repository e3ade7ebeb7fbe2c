// Warns of the published ports of containers from before version 0.8.0, which still lead past the restrictions of a domain.
import type { Said } from "../../base/phrase.ts";
import { command, type Diagnostic, diagnostic, remedy, say } from "../../diagnostics/diagnostic.ts";
import { composeNamesOf } from "../../records/projects.ts";
import type { SandboxRecord, ServiceRecord } from "../../records/records.ts";
import { isSandbox, keepsOpenPorts } from "../plan/port-restrictions.ts";
import type { ViewContext } from "../state/context.ts";
import { refusedBy } from "./explain.ts";
import { opening, restrictedPorts } from "./restricted-ports.ts";

/** Addresses for benchmarks (RFC 2544 and 5180). An allowlist only has them if it admits everyone. */
const STRANGERS = { ipv4: "198.18.0.1", ipv6: "2001:2::1" };

function admitsStrangers(context: ViewContext, { id }: SandboxRecord, number: number): boolean {
  return context.state.endpointsOfSandbox(id).some((endpoint) => {
    if (context.state.networks.get(endpoint.networkId)?.internal) return false;
    const families = (["ipv4", "ipv6"] as const).filter((family) => endpoint[family] !== null);
    return families.some((family) => refusedBy(context, endpoint, "ingress", STRANGERS[family], { protocol: "tcp", number }) === "");
  });
}

function recreation(member: SandboxRecord): Said {
  const names = composeNamesOf(member);
  if (names === null) return `create ${member.asleep?.container?.name ?? member.name} again`;
  return say`run ${command(`docker compose up -d --force-recreate ${names.composeName}`)} in its project`;
}

/** `members`: those on this host. */
export function bypassWarnings(context: ViewContext, service: ServiceRecord, members: readonly SandboxRecord[]): Diagnostic[] {
  const warn = diagnostic("domain-bypassed", service.name);
  const warnings = new Map<number, Diagnostic>();
  for (const owner of [service, ...members].filter((one) => keepsOpenPorts(context, one))) {
    for (const { port, restrictions } of restrictedPorts(context, owner)) {
      const member = (isSandbox(owner) ? [owner] : members).find((one) => admitsStrangers(context, one, port.port));
      if (member === undefined || warnings.has(port.port)) continue;
      const what = `anyone who reaches port ${port.hostPort} gets to service ${service.name}, although ${restrictions[0]!.reason}`;
      const advice = remedy`${recreation(member)}, which restricts the port. To keep it open, publish it with ${opening(context, owner, port)}`;
      warnings.set(port.port, warn`${what}. Containers from before Weft 0.8.0 keep such a port open: ${advice}`);
    }
  }
  return [...warnings.values()];
}
