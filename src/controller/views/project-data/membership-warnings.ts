// Says where this host's project and the cluster's project of that name are apart, and where they aren't although the user may think so.
import { shellWord } from "../../../base/shell-word.ts";
import { someOf } from "../../../base/text.ts";
import { command, type Diagnostic, diagnostic, type Phrase, remedy, say } from "../../../diagnostics/diagnostic.ts";
import { sorted } from "../../../projects/data/hosts.ts";
import { shownNetworkName } from "../../../records/projects.ts";
import { isOfCluster, type PlacementContext, placedProjects, placementOf } from "../../plan/placements.ts";
import { listedOf, sharingOf } from "../../state/projects.ts";
import { alreadyThere, hostName, movableHere, ownerNames, separate, share, toChoose, whyOther } from "./membership-texts.ts";
import { localNetworks, localNetworksOf, recreateNetworks, spanningNetworks } from "./namesakes.ts";

/** Warnings and notes. */
export function membershipDiagnostics(context: PlacementContext): Diagnostic[] {
  const ofNetworks = localNetworks(context).map(({ project, name }) => project ?? name);
  return sorted([...placedProjects(context), ...ofNetworks]).flatMap((project) => {
    const { membership } = placementOf(context, project);
    if (membership === "member") return ofMember(context, project) ?? [];
    return (membership === "waiting" ? ofWaiting(context, project) : ofSeparate(context, project)) ?? [];
  });
}

function ofMember(context: PlacementContext, project: string): Diagnostic | undefined {
  const { exists, owners, here } = placementOf(context, project);
  const ofCluster = new Set(context.cluster?.networks()?.map(({ name }) => name));
  const networks = localNetworksOf(context, project).filter((one) => ofCluster.has(shownNetworkName(one)));
  if (networks.length > 0) {
    const name = shownNetworkName(networks[0]!);
    const warn = diagnostic("project-not-joined", name);
    const what = exists ? `project ${project} is shared, but its network ${name}` : `the cluster has a network ${name}, but this host's`;
    return warn`${what} is from before that, and doesn't reach the other hosts: ${remedy`${recreateNetworks(networks)}`}`;
  }
  const running = listedOf(context, project).filter((one) => one.isRunning && !one.networks.some((id) => isOfCluster(context, id)));
  const twins = owners.filter(({ name, owner }) => owner !== context.cluster!.self!.id && running.some((one) => one.composeName === name));
  if (!exists || here !== null || twins.length === 0) return undefined;
  const warn = diagnostic("project-not-joined", project);
  return warn`project ${project} is shared, but it isn't on the cluster's networks here, so it uses its own ${someOf(twins.map(({ name }) => name))}: ${remedy`run ${share(project)} to use the data on ${ownerNames(context, twins)}, or ${separate(project)} to keep it so`}`;
}

/** A network from `docker network create` has no containers of its own project, and needs no choice. */
function ofWaiting(context: PlacementContext, project: string): Diagnostic | undefined {
  if (placementOf(context, project).here === null && localNetworksOf(context, project).length === 0) return undefined;
  const warn = diagnostic("project-waiting", project);
  const what = `${alreadyThere(context, project)}. This host's copy keeps running with its own containers, but new ones only start on the cluster's networks once you choose`;
  return warn`${what}: ${remedy`${toChoose(context, project)}${toKeepOwnData(context, project)}. These commands keep its volumes`}`;
}

function toKeepOwnData(context: PlacementContext, project: string): Phrase {
  const self = context.cluster!.self!.id;
  const twins = movableHere(context, project).filter(({ owner }) => owner !== self && context.cluster!.node(owner) !== undefined);
  if (twins.length === 0) return say``;
  const move = command(`weft project move ${shellWord(project)} ${hostName(context, self)}`);
  return say`. If both are one project, and the right data is here, stop the other copy, run ${move} on a manager, and only then share it`;
}

function ofSeparate(context: PlacementContext, project: string): Diagnostic | undefined {
  const networks = spanningNetworks(context, project);
  if (networks.length > 0) {
    const warn = diagnostic("project-not-separated", project);
    return warn`project ${project} is separate, but its containers are still on the cluster's network: ${remedy`${recreateNetworks(networks)}`}`;
  }
  const { choice, id } = sharingOf(context, project);
  if (choice === "separate" || localNetworksOf(context, project).length === 0) return undefined;
  const tell = diagnostic("project-other", project);
  return tell`${whyOther(context, project, id)}, and only runs on this host: ${remedy`${separate(project)} ends this note`}`;
}
