// Provides the records from which the name service computes answers and files.
//
// Objects that aren't applied yet are left out. A sandbox's own endpoints are an exception, because its files are written while it is being
// created.

import { type EndpointRow, isOfHost, sandboxOf } from "../../cluster/rows.ts";
import type { Member, NamedService, NameRecords } from "../../dns/names.ts";
import { composeNamesIn, replicaNamesOf } from "../../records/compose-references.ts";
import { isEncrypted } from "../../records/encryption.ts";
import { ipv6Of } from "../../records/ipv6.ts";
import { laptopOf } from "../../records/laptops.ts";
import { composeNamesOf } from "../../records/projects.ts";
import { DEFAULT_BRIDGE, isEgress, policyOf } from "../../records/roles.ts";
import type { ViewContext } from "../state/context.ts";
import { projectsOf } from "../state/projects.ts";
import { viewEndpoints } from "./endpoints.ts";
import { awayOn } from "./host-paths.ts";
import { routeOrder } from "./interfaces.ts";
import { leaseForNames } from "./lan-names.ts";
import { linkedSandboxes, linkNames } from "./links.ts";
import { hasOlderRules } from "./older-sandboxes.ts";
import { answersHere, isKeptHere } from "./placements.ts";
import { hasEnded } from "./programs.ts";
import { siteAddresses } from "./site-callers.ts";
import { spareContainers, withheldNames } from "./spares.ts";

export function nameRecords(
  context: Pick<
    ViewContext,
    "state" | "pending" | "running" | "drivers" | "members" | "cluster" | "features" | "attached" | "grandfathering"
  >,
  declared: (project: string) => ReadonlySet<string>,
  localNames: () => ReadonlySet<string>,
): NameRecords {
  const { state, pending, running, members, cluster } = context;
  const projects = projectsOf(context);
  return {
    get generation() {
      const own = state.generation + pending.generation + running.generation + members.generation + projects.generation;
      return own + (cluster?.generation ?? 0);
    },
    sandbox: (id) => state.sandboxes.get(id),
    sandboxes: () => state.sandboxes.values(),
    attachments: (sandboxId) =>
      viewEndpoints(context, { id: sandboxId })
        .filter(({ network }) => !isEgress(network))
        .sort(routeOrder)
        .map(({ endpoint, network }) => ({ endpoint, network, named: policyOf(network).resolvesNames })),
    lease: (sandboxId) => leaseForNames(viewEndpoints(context, { id: sandboxId })),
    links: (sandboxId) =>
      linkedSandboxes(context, sandboxId).map((link) => ({
        names: linkNames(link),
        ipv4: link.endpoint.ipv4,
        ipv6: ipv6Of(link.sandbox, link.endpoint),
      })),
    declared,
    hasOlderRules: (id) => hasOlderRules(context, { id }),
    siteAddresses: (sandboxId, name) =>
      siteAddresses(context, sandboxId, name === undefined ? localNames() : new Set(localNames().has(name) ? [name] : [])),
    defaultBridge: () => state.networkByName(DEFAULT_BRIDGE),
    withheld: () => withheldNames(context),
    members: (networkId) => {
      const spares = spareContainers(context).map(({ sandbox }) => sandbox);
      const own = state.endpointsOfNetwork(networkId).flatMap((endpoint): Member[] => {
        const sandbox = endpoint.sandboxId === null ? undefined : state.sandboxes.get(endpoint.sandboxId);
        if (sandbox === undefined || pending.has(endpoint.id) || pending.has(sandbox.id) || spares.includes(sandbox)) return [];
        const project = composeNamesOf(sandbox)?.project;
        return [{ endpoint, sandbox, hasEnded: hasEnded(context, sandbox), ...(project && { project }), ...replicaNamesOf(sandbox) }];
      });
      const remote = (cluster?.endpointsOf(networkId) ?? []).filter((row) => !isOfHost(row) && answersHere(context, row));
      if (remote.length === 0) return own;
      const network = state.networks.get(networkId);
      const distances = cluster!.distances(network !== undefined && isEncrypted(network));
      return [...own, ...remote.map((row) => remoteMember(row, distances.get(row.node) ?? Number.MAX_VALUE))];
    },
    services: (networkId) => {
      const isAway = awayOn(context);
      return state.endpointsOfNetwork(networkId).flatMap((endpoint): NamedService[] => {
        const service = state.services.get(endpoint.service?.id ?? "");
        if (service === undefined || endpoint.service?.entrance || pending.has(service.id)) return [];
        const names = composeNamesIn(service);
        if (service.cluster && names !== null && isKeptHere(context, names)) return [];
        const serving = state
          .membersOfService(service.id)
          .filter((sandbox) => !pending.has(sandbox.id) && members.state(sandbox, service.health) === "serving")
          .map(({ id }) => id);
        const remote = cluster?.membersOf(service.id).filter(({ member }) => member?.state === "serving") ?? [];
        const reached = remote.filter((row) => !isAway(row.node, row.networkId));
        // If there are no others, this host may be the one that is cut off.
        const named = serving.length + reached.length > 0 ? reached : remote;
        const [here, elsewhere] = [state.membersOfService(service.id), cluster?.membersOf(service.id) ?? []];
        const [own, rows] = [here.filter((one) => laptopOf(one) === null), elsewhere.filter(({ member }) => member?.laptop === undefined)];
        const all = [...own.map(({ id }) => id), ...new Set(rows.map(sandboxOf))];
        const hasLaptop = own.length + rows.length < here.length + elsewhere.length;
        return [{ service, endpoint, serving: [...serving, ...new Set(named.map(sandboxOf))], all, ...(hasLaptop && { hasLaptop }) }];
      });
    },
  };
}

/** A sandbox on another host. Its row lacks addresses that are disabled in the sandbox. */
function remoteMember(row: EndpointRow, distance: number): Member {
  const { name, aliases, ipv4, ipv6, sandboxId, hostname, serves, project, hasEnded = false } = row;
  const exposed = serves.map(({ protocol, first, last }) => ({ protocol, ports: { first, last } }));
  return {
    endpoint: { name, aliases, interfaceName: null, ipv4, ipv6 },
    sandbox: { id: sandboxId, hostname, exposed, ports: [], sysctls: {} },
    key: sandboxOf(row),
    ...{ hasEnded, distance },
    ...(project !== undefined && { project }),
  };
}
