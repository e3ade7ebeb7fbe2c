// The services and sandboxes that have names on a network, with their ports.
import { isOfHost } from "../../cluster/rows.ts";
import type { ProtocolPorts } from "../../net/port-spec.ts";
import { composeNamesIn, composeReference } from "../../records/compose-references.ts";
import { domainPorts, HTTP_PORT, httpPort } from "../../records/domains.ts";
import { type ComposeNames, composeNamesOf } from "../../records/projects.ts";
import type { PublishedPort, ServiceRecord } from "../../records/records.ts";
import { policyOf } from "../../records/roles.ts";
import type { ViewContext } from "../state/context.ts";
import { findNetwork } from "./networks.ts";

/** See NetworkName in network.proto. */
export interface NetworkName {
  readonly name: string;
  readonly aliases: readonly string[];
  readonly isService: boolean;
  readonly memberOf: string;
  readonly ports: readonly number[];
  readonly httpPort: number;
  readonly composeService?: string;
  readonly host?: string;
}

type Ports = Pick<ProtocolPorts, "protocol" | "first">;

const sorted = (ports: readonly number[]): number[] => [...new Set(ports)].sort((a, b) => a - b);
const ofTcp = (all: readonly Ports[]): number[] => all.flatMap(({ protocol, first }) => (protocol === "tcp" ? first : []));
const published = (ports: readonly PublishedPort[]): Ports[] => ports.map(({ protocol, port }) => ({ protocol, first: port }));

const inProject = (names: ComposeNames | null): Pick<NetworkName, "composeService"> =>
  names === null ? {} : { composeService: composeReference(names) };

function ofSandbox(
  { name, aliases }: Pick<NetworkName, "name" | "aliases">,
  memberOf: string,
  served: readonly Ports[],
  compose: ComposeNames | null,
): NetworkName {
  const ports = sorted(ofTcp(served));
  return { name, aliases, isService: false, memberOf, ports, httpPort: ports.length === 1 ? ports[0]! : HTTP_PORT, ...inProject(compose) };
}

/** `ofMembers`: the ports of its members, which tell the port of a service that has no others. */
function ofService(service: ServiceRecord, ofMembers: readonly number[]): NetworkName {
  const own = [...domainPorts(service), ...ofTcp(published(service.ports)), ...(service.health === null ? [] : [service.health.port])];
  const ports = sorted(own.length > 0 ? own : ofMembers);
  const chosen = domainPorts(service)[0] ?? httpPort(service, ports.length === 1 ? ports[0] : HTTP_PORT);
  const compose = composeNamesIn(service);
  // Its containers answer to that name.
  const aliases = [...new Set([...service.aliases, ...(compose === null ? [] : [compose.composeName])])];
  return { name: service.name, aliases, isService: true, memberOf: "", ports, httpPort: chosen, ...inProject(compose) };
}

export function listNames(context: ViewContext, reference: string): NetworkName[] {
  const { state, cluster } = context;
  const network = findNetwork(context, reference, "show");
  if (!policyOf(network).resolvesNames) return [];
  const endpoints = state.endpointsOfNetwork(network.id);
  const nameOf = (service = ""): string => state.services.get(service)?.name ?? "";
  const here = endpoints.flatMap((endpoint) => {
    const sandbox = state.sandboxes.get(endpoint.sandboxId ?? "");
    if (sandbox === undefined) return [];
    const exposed = sandbox.exposed.map(({ protocol, ports }) => ({ protocol, first: ports.first }));
    const name = ofSandbox(endpoint, nameOf(sandbox.service?.id), [...exposed, ...published(sandbox.ports)], composeNamesOf(sandbox));
    // An image may expose a port that its program doesn't use.
    const chosen = sorted(ofTcp(published(sandbox.ports)));
    return chosen.length === 1 ? { ...name, httpPort: chosen[0]! } : name;
  });
  const elsewhere = (cluster?.endpointsOf(network.id) ?? [])
    .filter((row) => !isOfHost(row))
    .map((row) => ({
      ...ofSandbox(row, nameOf(row.member?.service), row.serves, composeNamesIn(row)),
      host: cluster!.node(row.node)?.name ?? row.node,
    }));
  const sandboxes = [...here, ...elsewhere];
  const services = endpoints.flatMap(({ service: part }) => {
    const service = part?.entrance ? undefined : state.services.get(part?.id ?? "");
    if (service === undefined) return [];
    const ofMembers = sandboxes.flatMap((one) => (one.memberOf === service.name ? one.ports : []));
    return ofService(service, ofMembers);
  });
  return [...services, ...sandboxes];
}
