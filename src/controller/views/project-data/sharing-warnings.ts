// Says where this host's project and the cluster's project of that name are apart, and where they aren't although the user may think so.
import { shellWord } from "../../../base/shell-word.ts";
import { someOf } from "../../../base/text.ts";
import { command, type Diagnostic, diagnostic, label, type Phrase, remedy, say } from "../../../diagnostics/diagnostic.ts";
import { areOtherSites, overlap, sorted } from "../../../projects/data/hosts.ts";
import { COPIES_LABEL } from "../../../projects/labels.ts";
import { shownNetworkName } from "../../../records/projects.ts";
import { type PlacementContext, placementOf } from "../../plan/placements.ts";
import { projectsOf, sharingOf } from "../../state/projects.ts";
import { hostName, moveStep, type Placed, placedHere } from "./data-warnings.ts";
import { lostServices, toReclaim } from "./lost-owners.ts";
import { CONVERT, OWNER_LEFT, ownerNames, separate, share } from "./membership-texts.ts";
import {
  isLaptop,
  localNetworks,
  localNetworksOf,
  namesakeHosts,
  recreateNetworks,
  spanningNetworks,
  staysHere,
  whyClashingHere,
} from "./namesakes.ts";

/** The projects that have run here on a network of their own, or that do so now. */
function localProjects(context: PlacementContext): string[] {
  if (!context.cluster?.self) return [];
  const remembered = [...projectsOf(context).sharing].flatMap(([project, { alone }]) => (alone?.hasIpam ? project : []));
  const running = localNetworks(context).map(({ project, name }) => project ?? name);
  return sorted([...remembered, ...running]);
}

const ownCopies = ({ here }: Placed): string[] => [...here.roles].flatMap(([name, role]) => (role === "own" ? name : []));

export const sharingWarnings = (context: PlacementContext): Diagnostic[] => [
  ...localProjects(context).flatMap((project) => ofLocalProject(context, project) ?? []),
  ...placedHere(context).flatMap((placed) => ofSpanningProject(context, placed) ?? []),
];

function ofLocalProject(context: PlacementContext, project: string): Diagnostic | undefined {
  const { choice, alone } = sharingOf(context, project);
  if (staysHere(context, project)) {
    const reason = whyClashingHere(context, project);
    const hasId = placementOf(context, project).membership !== undefined;
    if (choice !== undefined || reason === null || hasId || isLaptop(context, project)) return undefined;
    const lost = lostHere(context, project, alone?.data ?? [], alone?.domains ?? []);
    if (lost.length > 0) return ofLostOwner(context, project, lost, say`, and then ${share(project)} here`);
    const hosts = someOf(namesakeHosts(context, project)) || "a former host";
    const move = command(`weft project move ${shellWord(project)} ${hostName(context, context.cluster!.self!.id)}`);
    const hasOwner = placementOf(context, project).owners.some(({ owner }) => owner !== context.cluster!.self!.id);
    const toKeep = hasOwner ? say`. If the right data is here, take the other one down, run ${move} on a manager, and then share it` : "";
    const warn = diagnostic("project-clash", project);
    return warn`project ${project} has run here on its own, and stays separate from project ${project} on ${hosts}, because ${reason}: ${remedy`to keep it so, run ${separate(project)}. If both are one project, run ${share(project)}, after which this host uses the other one's data${toKeep}`}`;
  }
  const ofCluster = new Set(context.cluster?.networks()?.map(({ name }) => name));
  const networks = localNetworksOf(context, project).filter((one) => ofCluster.has(shownNetworkName(one)));
  if (networks.length === 0) return undefined;
  const name = shownNetworkName(networks[0]!);
  const why = choice === undefined ? "started before this host joined the cluster, or while no manager answered" : "was separate";
  const otherwise =
    choice === undefined
      ? say`. It then shares its names with any other project ${project} in the cluster. To keep it apart, run ${separate(project)} instead`
      : "";
  const warn = diagnostic("project-not-joined", name);
  return warn`project ${project} ${why}, so its network ${name} doesn't reach the other hosts: ${remedy`${recreateNetworks(networks)}${otherwise}`}`;
}

/** Those of this host's `services` whose owner has left, unless its `domains` show that it is another deployment. */
function lostHere(context: PlacementContext, project: string, services: readonly string[], domains: readonly string[]): string[] {
  const ofCluster = placementOf(context, project).owners.flatMap((entry) => entry.domains);
  return areOtherSites(domains, ofCluster) ? [] : lostServices(context, project, services);
}

/** `afterMove`: what else this host needs. */
function ofLostOwner(context: PlacementContext, project: string, lost: readonly string[], afterMove: Phrase): Diagnostic {
  const toMove = toReclaim(context, project, lost, hostName(context, context.cluster!.self!.id));
  const warn = diagnostic("project-clash", project);
  return warn`only this host uses its ${someOf(lost)} of project ${project}, because ${OWNER_LEFT}: ${remedy`${toMove}${afterMove}. If this is another deployment, run ${separate(project)}`}`;
}

function ofSpanningProject(context: PlacementContext, placed: Placed): Diagnostic | undefined {
  const { project, owners, others, here } = placed;
  if (here.sharing.choice === "separate") {
    const networks = spanningNetworks(context, project);
    if (networks.length === 0) return undefined;
    const warn = diagnostic("project-not-separated", project);
    return warn`project ${project} is separate, but its containers are still on the cluster's network: ${remedy`${recreateNetworks(networks)}`}`;
  }
  if (here.sharing.choice === "shared" || here.part.isKeptApart) return undefined;
  const own = ownCopies(placed);
  if (!here.part.mayDeploy) {
    const used = owners.flatMap(({ name }) => (here.roles.has(name) ? [] : name));
    if (used.length === 0 || !projectsOf(context).claims.get(project)?.isRunning) return undefined;
    const warn = diagnostic("project-uses-cluster", project);
    return warn`the containers of project ${project} on this host use the cluster's ${someOf(used)}, with the data on ${ownerNames(context, placed, used)}: ${remedy`if you want that, run ${share(project)}. Otherwise run ${separate(project)}`}`;
  }
  if (own.length === 0) return ofOtherProject(context, placed);
  const withoutOwner = lostHere(context, project, own, here.part.domains);
  if (withoutOwner.length > 0) return ofLostOwner(context, project, withoutOwner, []);
  const hosts = ownerNames(context, placed, own);
  const what = `project ${project} has its own ${someOf(own)} here, and so has project ${project} on ${hosts}`;
  const toShare = say`run ${share(project)}, after which this host uses the data on ${hosts}`;
  const toCopy = say`For copies that each have their own data, give ${someOf(own)} ${label(COPIES_LABEL, "true")}`;
  if (others.some(({ mayDeploy, domains }) => mayDeploy && overlap(domains, here.part.domains))) {
    const warn = diagnostic("data-split", `${project}/${own[0]}`);
    return warn`${what}, so their visitors may see different data: ${remedy`back up both, and ${toShare}. To use this host's data instead, stop the other copy, and ${moveStep(project, own[0]!, here.part.name)}. ${toCopy}`}`;
  }
  const toMove = say`. To use this host's data instead, stop the other copy, and ${moveStep(project, own[0]!, here.part.name)}`;
  const warn = diagnostic("project-clash", project);
  const lost = owners.find(({ name, moved }) => own.includes(name) && moved?.from === here.part.node && !moved.isChosen);
  if (lost !== undefined)
    return warn`${what}, where it started while the project was down here, so each host only uses its own: ${remedy`if they are one project, and this host has its data, stop the other copy, and ${moveStep(project, lost.name, here.part.name)}. If they are different deployments, run ${separate(project)}`}`;
  return warn`${what}, so each host only uses its own: ${remedy`if they are different deployments, run ${separate(project)}. If they are one, ${toShare}${toMove}. ${toCopy}`}`;
}

function ofOtherProject(context: PlacementContext, { project, here }: Placed): Diagnostic | undefined {
  if (!here.sharing.isApart || here.contested.length === 0) return undefined;
  const hosts = someOf(namesakeHosts(context, project));
  const warn = diagnostic("project-clash", project);
  return warn`project ${project} on ${hosts} also has ${someOf(here.contested)}, but other data and no common domain, so each host only uses its own: ${remedy`if they are different deployments, run ${separate(project)}. If they are one, run ${share(project)}`}`;
}

/** On a laptop, a copy of its own is what users expect. */
export function sharingNotes(context: PlacementContext): Diagnostic[] {
  const isUndecided = (project: string): boolean =>
    isLaptop(context, project) &&
    sharingOf(context, project).choice === undefined &&
    !["waiting", "other"].includes(placementOf(context, project).membership?.kind ?? "");
  const apart = [
    ...localProjects(context).filter((project) => localNetworksOf(context, project).length > 0 && staysHere(context, project)),
    ...placedHere(context).flatMap((placed) => (ownCopies(placed).length > 0 ? placed.project : [])),
  ];
  return sorted(apart.filter(isUndecided)).flatMap((project) => {
    const hosts = namesakeHosts(context, project);
    if (hosts.length === 0) return [];
    const tell = diagnostic("project-separate", project);
    return tell`project ${project} uses its own data on this host, and not that of ${someOf(hosts)}, because this host may not deploy: ${remedy`to use the cluster's instead, run ${share(project)}`}`;
  });
}

/** What the user has to know after `weft project share` or `separate`. */
export function afterChoice(context: PlacementContext, project: string): Phrase[] {
  const { owners, others, here } = placementOf(context, project);
  const having = (role: string): string[] => [...(here?.roles ?? [])].flatMap(([name, one]) => (one === role ? name : []));
  if (sharingOf(context, project).choice === "separate") {
    const networks = spanningNetworks(context, project);
    const needed = having("owner").filter((name) => others.some(({ uses }) => uses.includes(name)));
    return [
      ...(needed.length === 0 ? [] : [say`other hosts use this host's ${someOf(needed)}, and lose that when its network is recreated`]),
      ...(networks.length === 0 ? [] : [say`to take project ${project} off the cluster's network, ${recreateNetworks(networks)}`]),
    ];
  }
  const networks = localNetworksOf(context, project);
  const spares = having("spare").filter((name) => here!.part.copies.get(name)?.isRunning);
  const apart = others.filter(({ mayDeploy, own, isKeptApart }) => mayDeploy && own.length > 0 && !isKeptApart).map(({ name }) => name);
  const stop = command(`docker compose stop ${spares.map(shellWord).join(" ")}`);
  const listed = projectsOf(context).listed?.filter((one) => one.project === project) ?? [];
  const isOnDocker = listed.length > 0 && here === null && networks.length === 0 && !listed.some(({ awaitsNetwork }) => awaitsNetwork);
  return [
    ...(isOnDocker && context.cluster?.self
      ? [say`its containers here aren't on the cluster's network yet: run ${CONVERT} in its folder`]
      : []),
    ...(networks.length === 0 || !context.cluster?.self
      ? []
      : [say`to bring project ${project} to the cluster's network, ${recreateNetworks(networks)}`]),
    ...(spares.length === 0
      ? []
      : [
          say`new connections now use the data on ${ownerNames(context, { owners }, spares)}, but open ones don't: run ${stop}. Its volumes stay`,
        ]),
    ...(apart.length === 0
      ? []
      : [say`project ${project} on ${someOf(apart.sort())} still uses its own data: run ${share(project)} there too`]),
  ];
}
