// Warns of published ports that lead past the restrictions of a domain, which only the front door applies.
import { type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { type Domain, domainText, isPrivateName, leadsToMembers } from "../../net/domain.ts";
import { portOf, restrictionsOf } from "../../records/domains.ts";
import { isAtLoopback } from "../../records/doors.ts";
import type { PublishedPort, SandboxRecord, ServiceRecord } from "../../records/records.ts";
import { portPlaces } from "../plan/publications.ts";
import { entrancePlaces } from "../plan/service-ports.ts";
import type { ViewContext } from "../state/context.ts";
import { refusedBy } from "./explain.ts";
import { syntaxOf } from "./syntax.ts";

/** Addresses for benchmarks (RFC 2544 and 5180). An allowlist only has them if it admits everyone. */
const STRANGERS = { ipv4: "198.18.0.1", ipv6: "2001:2::1" };

function admitsStrangers(context: ViewContext, { id }: SandboxRecord, number: number): boolean {
  return context.state.endpointsOfSandbox(id).some((endpoint) => {
    if (context.state.networks.get(endpoint.networkId)?.internal) return false;
    const families = (["ipv4", "ipv6"] as const).filter((family) => endpoint[family] !== null);
    return families.some((family) => refusedBy(context, endpoint, "ingress", STRANGERS[family], { protocol: "tcp", number }) === "");
  });
}

/** Returns the one of `ports` that leads clients from outside to `port`. `places`: where each is published. */
const leadingTo = (port: number, ports: readonly PublishedPort[], places: readonly (readonly unknown[])[]): PublishedPort | undefined =>
  ports.find(
    (one, at) => one.protocol === "tcp" && port >= one.port && port < one.port + one.count && !isAtLoopback(one) && places[at]!.length > 0,
  );

/** `members`: those on this host. */
export function bypassWarnings(context: ViewContext, service: ServiceRecord, members: readonly SandboxRecord[]): Diagnostic[] {
  const isRestricted = (domain: Domain): boolean => isPrivateName(domain.name) || restrictionsOf(service, domain).length > 0;
  const restricted = (service.domains ?? []).filter((domain) => leadsToMembers(domain) && isRestricted(domain));
  const byPort = new Map(restricted.toReversed().map((domain) => [portOf(service, domain), domain]));
  const isCompose = syntaxOf(context, { kind: "service", name: service.name }) === "compose";
  return [...byPort].flatMap(([port, domain]) => {
    const open = members.filter((member) => admitsStrangers(context, member, port));
    const published = [
      ...(open.length > 0 ? [leadingTo(port, service.ports, entrancePlaces(context, service))] : []),
      ...open.map((member) => leadingTo(port, member.ports, portPlaces(context, member))),
    ].find((one) => one !== undefined);
    if (published === undefined) return [];
    const hostPort = published.hostPort === 0 ? port : published.hostPort + port - published.port;
    const instead = isCompose ? `\`expose: [${port}]\`` : `the domain's option port=${port}`;
    const advice = remedy`replace the published port with ${instead}, or publish it as 127.0.0.1:${hostPort}:${port}`;
    const warn = diagnostic("domain-bypassed", service.name);
    return warn`anyone who reaches port ${hostPort} bypasses the restrictions of ${domainText(domain)}, because service ${service.name} publishes its port ${port} there: ${advice}`;
  });
}
