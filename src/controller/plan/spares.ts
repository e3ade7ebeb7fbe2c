// This host's spare copies of services with data, and the names with which Docker's resolver would lead to them.

import type { Withheld } from "../../dns/names.ts";
import { replicaNamesOf } from "../../records/compose-references.ts";
import type { SandboxRecord, ServiceRecord } from "../../records/records.ts";
import type { ViewContext } from "../state/context.ts";
import { projectsOf, sharingOf } from "../state/projects.ts";
import { hasOlderRules } from "./older-sandboxes.ts";
import { isNameless, isOfCluster, mayServe, type PlacementContext, type SharedContainer, sharedContainers } from "./placements.ts";

/** Those that run. */
export const spareContainers = (context: PlacementContext): SharedContainer[] =>
  context.cluster?.self ? sharedContainers(context).filter((one) => isNameless(context, one)) : [];

/** Reports whether the container was a spare before the upgrade, and so keeps its traffic. */
export function isOlderSpare(context: PlacementContext & Pick<ViewContext, "grandfathering">, container: SharedContainer): boolean {
  const { spares = [] } = sharingOf(context, container.project);
  return spares.includes(container.composeName) && hasOlderRules(context, container.sandbox);
}

/** Includes stopped spares, whose names would otherwise hide the owner from containers outside the project. */
export function withheldNames(context: PlacementContext): Withheld[] {
  const { state } = context;
  const running = spareContainers(context).map(({ project, sandbox }): Withheld => {
    const endpoints = state.endpointsOfSandbox(sandbox.id);
    const names = endpoints.flatMap(({ networkId, aliases }) => {
      const network = state.networks.get(networkId);
      return [sandbox.name, sandbox.hostname, ...aliases].flatMap((name) => [name, `${name}.${network?.composeName ?? network?.name}`]);
    });
    return { container: sandbox.name, project, names, networks: endpoints.map(({ networkId }) => networkId) };
  });
  const stopped = (projectsOf(context).listed ?? []).filter(
    (one) => !one.isRunning && one.networks.some((id) => isOfCluster(context, id)) && isNameless(context, one),
  );
  return [...running, ...stopped.map(({ project, composeName, networks }) => ({ container: "", project, names: [composeName], networks }))];
}

/** Reports whether the container mustn't join the service, because another host's copy has the data. */
export function isHeldBack(context: PlacementContext, sandbox: SandboxRecord, service: ServiceRecord | undefined): boolean {
  const names = replicaNamesOf(sandbox);
  return service?.cluster === true && names !== null && !mayServe(context, names);
}
