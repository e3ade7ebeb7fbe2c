// Compares this host's project with the cluster's project of the same name, for networks that stay on this host.

import { sorted } from "../../projects/data/hosts.ts";
import { outlineOf } from "../../projects/data/outline.ts";
import { namesakeOf, whyClashing } from "../../projects/data/without-id/clash.ts";
import type { Outline } from "../../projects/data-records.ts";
import { PROJECT_NETWORK_LABEL } from "../../records/network-claims.ts";
import type { NetworkRecord } from "../../records/records.ts";
import { hostFor, type PlacementContext, placementOf } from "../plan/placements.ts";
import { projectsOf, sharingOf } from "../state/projects.ts";

/** The networks with `ipam: { driver: weft }` that only this host has. */
export const localNetworks = ({ state }: Pick<PlacementContext, "state">): NetworkRecord[] =>
  [...state.networks.values()].filter(({ cluster, labels }) => !cluster && PROJECT_NETWORK_LABEL in labels);

export const localNetworksOf = (context: Pick<PlacementContext, "state">, project: string): NetworkRecord[] =>
  localNetworks(context).filter((one) => (one.project ?? one.name) === project);

function namesake(context: PlacementContext, project: string): Outline {
  const { others, owners } = placementOf(context, project);
  return namesakeOf(context.cluster?.self?.id ?? "", others, owners);
}

/** The names of the other hosts that have the project, or its data. */
export function namesakeHosts(context: PlacementContext, project: string): string[] {
  const { others, owners } = placementOf(context, project);
  const nodes = [...others.flatMap(({ node, mayDeploy }) => (mayDeploy ? node : [])), ...owners.map(({ owner }) => owner)];
  return sorted(nodes.flatMap((id) => context.cluster?.otherNode(id)?.name ?? []));
}

/** Why what has run here alone seems to be another deployment, to follow "because". Null: it doesn't. */
export function whyClashingHere(context: PlacementContext, project: string): string | null {
  const { alone } = sharingOf(context, project);
  return alone === undefined ? null : whyClashing(alone, namesake(context, project));
}

export function isLaptop(context: Pick<PlacementContext, "cluster">, project: string): boolean {
  const node = context.cluster?.node(context.cluster.self?.id ?? "");
  return node !== undefined && !hostFor(context, project, node).mayDeploy;
}

/** Reports whether the project's next network with `ipam: { driver: weft }` stays on this host. */
export function staysHere(context: PlacementContext, project: string): boolean {
  const { choice, hasClashed, alone } = sharingOf(context, project);
  if (choice !== undefined) return choice === "separate";
  if (placementOf(context, project).here !== null) return false;
  if (hasClashed || whyClashingHere(context, project) !== null) return true;
  if (!isLaptop(context, project)) return false;
  // On the cluster's network, it would lose the sites that it brought.
  if (alone?.hasIpam && alone.domains.length > 0) return true;
  // A laptop only needs the cluster's network for the services that it lacks.
  const here = outlineOf(projectsOf(context).listed?.filter((one) => one.project === project) ?? []);
  const there = namesake(context, project);
  return there.names.every((name) => here.names.includes(name)) && there.data.length > 0;
}
