// Checks a user's `weft project share` or `separate`, and says what it would do, and what is left to do after it.
import { forbidden, invalidArgument, type WeftError } from "../../../base/errors.ts";
import { shellWord } from "../../../base/shell-word.ts";
import { someOf } from "../../../base/text.ts";
import { command, type Phrase, say } from "../../../diagnostics/diagnostic.ts";
import { sorted } from "../../../projects/data/hosts.ts";
import { isHome, type Membership } from "../../../projects/data/membership.ts";
import type { Sharing } from "../../../projects/data-records.ts";
import { ID_LABEL } from "../../../records/project-ids.ts";
import { shownNetworkName } from "../../../records/projects.ts";
import { type PlacementContext, placementOf, roleHere } from "../../plan/placements.ts";
import { listedOf, projectsOf, sharingOf } from "../../state/projects.ts";
import { ownerNames, separate, whyOther } from "./membership-texts.ts";
import { localNetworksOf, namesakeHosts, recreateNetworks, spanningNetworks } from "./namesakes.ts";

const isUnknown = (context: PlacementContext, project: string): boolean =>
  !placementOf(context, project).exists &&
  !projectsOf(context).claims.has(project) &&
  listedOf(context, project).length + localNetworksOf(context, project).length === 0;

/** Throws if the choice can't be stored. A project needn't have started anywhere, so that a script can choose on all hosts first. */
export function checkChoice(context: PlacementContext, project: string, choice: Sharing["choice"]): void {
  if (isUnknown(context, project) && !/^[a-z0-9][a-z0-9_-]{0,254}$/.test(project))
    throw invalidArgument(
      `invalid project name ${JSON.stringify(project.slice(0, 80))}: Compose's names have lower-case letters, digits, dashes and underscores. List all projects with \`weft project ls\``,
    );
  const placement = placementOf(context, project);
  // The files of a project that is down may have changed. Its next start tells.
  const [ownId] = listedOf(context, project).flatMap(({ projectIds = [] }) => projectIds.filter(Boolean));
  if (choice !== "shared" || ownId === undefined || ownId === (placement.id ?? ownId) || isHome(placement, context.cluster!.self!.id))
    return;
  // With the same id and no choice, its containers wouldn't start again.
  throw forbidden(
    say`${whyOther(context, project, ownId)}: to make them one, first run ${separate(project)}, set ${ID_LABEL} to ${placement.id!} in its files, and run ${command("weft project apply")}. Then share it`,
  );
}

/** A member that gets an id which the project lacks may be a new staging copy, or only the first host to get a changed file. */
export function refusalOfNewId(context: PlacementContext, project: string, id: string | undefined): WeftError | undefined {
  const placement = placementOf(context, project);
  const isNew = id !== undefined && id !== sharingOf(context, project).id && placement.id === undefined;
  if (!isNew || !placement.exists || placement.membership !== "member" || isHome(placement, context.cluster!.self!.id)) return undefined;
  return forbidden(
    say`this host shares project ${project}, which has no id in the cluster, but its files here have ${id}: remove the label ${ID_LABEL} from them, or run ${separate(project)} if this is another deployment`,
  );
}

/** The fields are those of PreviewShareResponse in project.proto. */
export interface SharePreview {
  readonly membership: Membership | "local";
  readonly hosts: string[];
  readonly spares: { readonly service: string; readonly owner: string; readonly unusedPath: string }[];
  readonly hostOnlyNetworks: string[];
}

export function previewShare(context: PlacementContext, project: string): SharePreview {
  checkChoice(context, project, "shared");
  const node = context.cluster?.self?.id;
  if (node === undefined) return { membership: "local", hosts: [], spares: [], hostOnlyNetworks: [] };
  const { membership, owners } = placementOf(context, project);
  const spares = owners.flatMap(({ name, owner, copies }) => {
    const own = listedOf(context, project).find(({ composeName }) => composeName === name);
    const role = roleHere(context, { project, composeName: name });
    if (owner === node || role === "copy" || (copies === "true" && (own?.copies ?? "true") === "true")) return [];
    return {
      service: name,
      owner: context.cluster!.node(owner)?.name ?? "",
      unusedPath: role === "spare" ? "" : (own?.dataPath ?? ""),
    };
  });
  const hostOnlyNetworks = sorted(localNetworksOf(context, project).map(shownNetworkName));
  return { membership, hosts: namesakeHosts(context, project), spares, hostOnlyNetworks };
}

/** What the user has to know after `weft project share` or `separate`. `before`: what this host was until then. */
export function afterChoice(context: PlacementContext, project: string, before: Membership): Phrase[] {
  if (isUnknown(context, project)) return [say`no host has started a project ${project} yet: check its name with \`weft project ls\``];
  const { owners, others, here } = placementOf(context, project);
  const having = (role: string): typeof owners => owners.filter(({ name }) => here?.copies.get(name)?.role === role);
  const notes: Phrase[] = [];
  if (sharingOf(context, project).choice === "separate") {
    const networks = spanningNetworks(context, project);
    const owned = having("owner").map(({ name }) => name);
    if (owned.length > 0 && others.some(({ membership }) => membership === "member"))
      notes.push(say`other hosts use this host's ${someOf(owned)}, and lose that when its network is recreated`);
    if (networks.length > 0) notes.push(say`to take project ${project} off the cluster's network, ${recreateNetworks(networks)}`);
    return notes;
  }
  const networks = context.cluster?.self ? localNetworksOf(context, project) : [];
  const spares = having("spare").filter(({ name }) => here!.copies.get(name)!.isRunning);
  const services = spares.map(({ name }) => shellWord(name)).join(" ");
  const stop = command(`docker compose stop ${services}`);
  if (networks.length > 0) notes.push(say`to bring project ${project} to the cluster's network, ${recreateNetworks(networks)}`);
  if (spares.length > 0 && before !== "member")
    notes.push(say`new connections use the data on ${ownerNames(context, spares)}, but open ones may not: run ${stop}. Its volumes stay`);
  return notes;
}
