// Finds this host's networks of a project, and the hosts that have the cluster's project of the same name.

import { type Phrase, say } from "../../../base/phrase.ts";
import { newSubnetOnThisHost } from "../../../diagnostics/recreate.ts";
import { sorted } from "../../../projects/data/hosts.ts";
import { hasStarted } from "../../../projects/records.ts";
import { isProjectNetwork, PROJECT_NETWORK_LABEL } from "../../../records/network-claims.ts";
import { shownNetworkName } from "../../../records/projects.ts";
import type { NetworkRecord } from "../../../records/records.ts";
import { type PlacementContext, placementOf } from "../../plan/placements.ts";
import { projectsOf } from "../../state/projects.ts";

/** The networks with `ipam: { driver: weft }` that only this host has. */
export const localNetworks = ({ state }: Pick<PlacementContext, "state">): NetworkRecord[] =>
  [...state.networks.values()].filter(({ cluster, labels }) => !cluster && PROJECT_NETWORK_LABEL in labels);

export const localNetworksOf = (context: Pick<PlacementContext, "state">, project: string): NetworkRecord[] =>
  localNetworks(context).filter((one) => (one.project ?? one.name) === project);

/** The cluster's networks that the project has brought its containers to. */
export const spanningNetworks = (context: PlacementContext, project: string): NetworkRecord[] =>
  (projectsOf(context).claims.get(project)?.networks ?? [])
    .flatMap((id) => context.state.networks.get(id) ?? [])
    .filter((one) => one.cluster && isProjectNetwork(one) && one.project === project);

export const recreateNetworks = (networks: readonly NetworkRecord[]): Phrase =>
  say`run ${newSubnetOnThisHost(sorted(networks.map(shownNetworkName)))}. That keeps its volumes`;

/** The names of the other hosts that run the project, have its data, or have started it. */
export function namesakeHosts(context: PlacementContext, project: string): string[] {
  const { host, others, owners } = placementOf(context, project);
  const nodes = [...others.flatMap(({ node, membership }) => (membership === "member" ? node : [])), ...owners.map(({ owner }) => owner)];
  const namesOf = (ids: readonly string[]): string[] => sorted(ids.flatMap((id) => context.cluster?.otherNode(id)?.name ?? []));
  const names = namesOf(nodes);
  return names.length > 0 ? names : namesOf([host ?? ""]);
}

/** Reports whether the project's networks with `ipam: { driver: weft }` stay on this host. */
export const staysHere = (context: PlacementContext, project: string): boolean => placementOf(context, project).membership !== "member";

/** Reports whether the name means a project of this host here, although the cluster has one too. No advice may then touch the cluster's. */
export function hasOwnCopy(context: PlacementContext, project: string): boolean {
  const { exists, membership } = placementOf(context, project);
  if (!exists || membership === "member") return false;
  const { claims, projects } = projectsOf(context);
  const claim = claims.get(project);
  const hasSettings = projects.has(project) || [...context.state.services.values()].some((one) => one.project === project && !one.cluster);
  const isHere = (claim !== undefined && hasStarted(claim)) || hasSettings || localNetworksOf(context, project).length > 0;
  return membership !== "waiting" || isHere;
}
