// Compares this host's project with the cluster's project of the same name, for networks that stay on this host.

import { type Phrase, say } from "../../../base/phrase.ts";
import { newSubnetOnThisHost } from "../../../diagnostics/recreate.ts";
import type { ListedContainer } from "../../../projects/claim.ts";
import { sorted } from "../../../projects/data/hosts.ts";
import { outlineOf } from "../../../projects/data/outline.ts";
import type { Placement } from "../../../projects/data/placement.ts";
import { namesakeOf, whyClashing } from "../../../projects/data/without-id/clash.ts";
import type { Outline, Sharing } from "../../../projects/data-records.ts";
import { isProjectNetwork, PROJECT_NETWORK_LABEL } from "../../../records/network-claims.ts";
import { shownNetworkName } from "../../../records/projects.ts";
import type { NetworkRecord } from "../../../records/records.ts";
import { hostFor, type PlacementContext, placementOf } from "../../plan/placements.ts";
import { projectsOf, sharingOf } from "../../state/projects.ts";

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

function namesake(context: PlacementContext, project: string): Outline {
  const { others, owners } = placementOf(context, project);
  return namesakeOf(context.cluster?.self?.id ?? "", others, owners);
}

/** The names of the other hosts that have the project, or its data. */
export function namesakeHosts(context: PlacementContext, project: string): string[] {
  const { others, owners } = placementOf(context, project);
  const nodes = [
    ...others.flatMap(({ node, mayDeploy, isKeptApart }) => (mayDeploy && !isKeptApart ? node : [])),
    ...owners.map(({ owner }) => owner),
  ];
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
  const listed = projectsOf(context).listed?.filter((one) => one.project === project) ?? [];
  const copy = { sharing: sharingOf(context, project), listed, placement: placementOf(context, project) };
  return wouldStayHere(context, project, copy);
}

/** This host's copy of a project, as it is or as it would be. */
export interface CopyHere {
  readonly sharing: Sharing;
  readonly listed: readonly ListedContainer[];
  readonly placement: Placement;
}

export function wouldStayHere(context: PlacementContext, project: string, { sharing, listed, placement }: CopyHere): boolean {
  const { choice, hasClashed, alone } = sharing;
  const { membership } = placement;
  if (membership !== undefined && membership.kind !== "member") return true;
  if (choice !== undefined) return choice === "separate";
  if (placement.here !== null) return false;
  // On the cluster's network, a laptop would lose the sites that it brought.
  if (isLaptop(context, project) && alone?.hasIpam && alone.domains.length > 0) return true;
  if (membership !== undefined) return false;
  if (hasClashed || whyClashingHere(context, project) !== null) return true;
  if (!isLaptop(context, project)) return false;
  // A laptop only needs the cluster's network for the services that it lacks.
  const here = outlineOf(listed);
  const there = namesake(context, project);
  return there.names.every((name) => here.names.includes(name)) && there.data.length > 0;
}
