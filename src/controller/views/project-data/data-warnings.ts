// Reports this host's spares, and the services whose visitors or clients may reach different data.

import { shellWord } from "../../../base/shell-word.ts";
import { someOf } from "../../../base/text.ts";
import { command, type Diagnostic, diagnostic, label, type Phrase, remedy, say } from "../../../diagnostics/diagnostic.ts";
import type { ListedContainer } from "../../../projects/claim.ts";
import type { ProjectOnHost } from "../../../projects/data/hosts.ts";
import type { OwnPlacement, Placement } from "../../../projects/data/placement.ts";
import { answersForOthers } from "../../../projects/data/roles.ts";
import type { Ownership } from "../../../projects/data-records.ts";
import { COPIES_LABEL } from "../../../projects/labels.ts";
import { type PlacementContext, placedProjects, placementOf, roleHere, sharedContainers } from "../../plan/placements.ts";
import { isOlderSpare } from "../../plan/spares.ts";
import type { ViewContext } from "../../state/context.ts";
import { listedOf } from "../../state/projects.ts";
import { hostName, separate } from "./membership-texts.ts";

type DataWarningContext = PlacementContext & Pick<ViewContext, "grandfathering">;

/** A project of which this host is a member, with containers on the cluster's networks. */
interface Placed extends Placement {
  readonly project: string;
  readonly here: OwnPlacement;
}

const MANY = label(COPIES_LABEL, "true");

/** This comes first, because a backup lacks the latest changes. */
const TO_GET_BACK = "if that host still has the data, let it join again, start the project there, and follow its advice";

const namesOf = (parts: readonly ProjectOnHost[]): string => someOf(parts.map(({ name }) => name).sort());

/** "run `weft project move shop/db b` on a manager" */
const moveStep = (project: string, service: string, host: string, flags = ""): Phrase =>
  say`run ${command(`weft project move ${flags}${shellWord(`${project}/${service}`)} ${host}`)} on a manager`;

const containerOf = (context: PlacementContext, project: string, name: string): ListedContainer | undefined =>
  listedOf(context, project).find(({ composeName }) => composeName === name);

export function dataWarnings(context: DataWarningContext): Diagnostic[] {
  const ofProjects = placedProjects(context).flatMap((project) => {
    const { here, ...placement } = placementOf(context, project);
    if (here === null || placement.membership !== "member") return [];
    const placed = { ...placement, project, here };
    const ofOwners = placed.owners.flatMap((entry) => ofCopies(context, placed, entry) ?? ofDownOwner(context, placed, entry) ?? []);
    return [...ofOwners, ...ofLocalData(placed)];
  });
  return [...ofSpares(context), ...ofProjects];
}

function ofSpares(context: DataWarningContext): Diagnostic[] {
  return sharedContainers(context).flatMap(({ sandbox, project, composeName: name }) => {
    // A clone has its own warning, with the only remedies that work there.
    if (roleHere(context, { project, composeName: name }) !== "spare" || context.cluster?.self?.isClone) return [];
    const { owners, others, here } = placementOf(context, project);
    const listed = containerOf(context, project, name);
    const entry = owners.find((one) => one.name === name)!;
    const owner = hostName(context, entry.owner);
    const warn = diagnostic("second-copy", sandbox.name);
    const data = listed === undefined || listed.dataPath !== undefined ? ` with data of its own in ${listed?.dataPath ?? "a volume"}` : "";
    const limits = isOlderSpare(context, { sandbox, project, composeName: name })
      ? "Until it is recreated, it can still take work from the project's services and at its ports. A new one can't, and only starts if `weft project data` says so"
      : "It can't connect to the project's services, and its ports only admit this host";
    const what = `container ${sandbox.name} is a spare copy of ${project}/${name}${data}. ${limits}. The name ${name}`;
    const stop = command(`docker stop ${sandbox.name}`);
    if (!here!.mayDeploy)
      return warn`${what} stays with the one on ${owner}: ${remedy`run ${stop}. To use this copy's data instead, run ${separate(project)}`}`;
    const move = moveStep(project, name, here!.name);
    if (context.cluster?.node(entry.owner) === undefined)
      return warn`${what} doesn't lead to it. The data in use was on a host that has left the cluster: ${remedy`${TO_GET_BACK}. To use this copy instead, check that it has the right data or restore a backup into it, and then ${move}`}`;
    if (!others.some(({ node, copies }) => node === entry.owner && copies.has(name)))
      return warn`${what} doesn't lead to it. The data in use is on ${owner}, which has no container of ${name} on the cluster's networks now: ${remedy`start ${name} on ${owner}, unless that host is separate now. To use this copy instead, check that it has the right data, and ${move}`}`;
    return warn`${what} stays with the one on ${owner}: ${remedy`run ${stop}. To use this copy's data instead, stop the other one, and ${move}. ${toAnswerToo(listed)}`}`;
  });
}

/** How a spare gets clients too. Of several Compose files, the last one that has a label decides. */
function toAnswerToo(spare: ListedContainer | undefined): Phrase {
  const { dataPath, copies, copiesFiles = [], hasDomain, hasReadOnlyMount } = spare ?? {};
  const isPinned = copies === "false";
  const overrides = copiesFiles.length > 1 ? ", which overrides the other files" : "";
  const inFile = isPinned && copiesFiles.length > 0 ? ` in ${copiesFiles.at(-1)}${overrides}` : "";
  const removal = `remove the label ${COPIES_LABEL} from ${copiesFiles.join(" or ") || "its files"}`;
  const labelStays = isPinned && !(hasDomain && (dataPath !== undefined || hasReadOnlyMount));
  if (dataPath !== undefined)
    return say`To use both, each with its own data, give them ${MANY}${inFile}. If it only reads ${dataPath}, mount that with \`:ro\` on all hosts${labelStays ? `, and ${removal}` : ""}`;
  if (labelStays) return say`It has no data here, so to use both, ${removal} on all hosts`;
  return say`It has no data here, so to use both, give it the same mounts and labels on the other host`;
}

const answering = ({ others }: Placed, entry: Ownership): ProjectOnHost[] =>
  others.filter((part) => part.copies.has(entry.name) && answersForOthers(entry, entry.name, part.node, part));

/** A spare doesn't take over, so only a person ends this. */
function ofDownOwner(context: PlacementContext, placed: Placed, entry: Ownership): Diagnostic | undefined {
  const { project, here } = placed;
  const { name, owner } = entry;
  const copy = here.copies.get(name);
  const isDown = (node: string): boolean => context.cluster!.distances(true).get(node) === Number.POSITIVE_INFINITY;
  if (!here.mayDeploy || owner === here.node || copy?.role === "copy") return undefined;
  if (answering(placed, entry).some(({ node }) => !isDown(node))) return undefined;
  const warn = diagnostic("owner-down", `${project}/${name}`);
  const restore = `start ${name} here, restore a backup into it, and then`;
  // The warning about a running spare already says this.
  if (owner !== "" && context.cluster!.node(owner) === undefined && !copy?.isRunning)
    return warn`${project}/${name} can't be reached, because its data was on a host that has left the cluster: ${remedy`${TO_GET_BACK}. Otherwise ${restore} ${moveStep(project, name, here.name)}`}`;
  // If only encrypted traffic fails, another warning names the port, and the data mustn't be moved by force.
  if (context.cluster!.distances().get(owner) !== Number.POSITIVE_INFINITY || !isDown(owner)) return undefined;
  return warn`${project}/${name} can't be reached, because its data is on host ${hostName(context, owner)}, which is down or unreachable: ${remedy`start that host. If it is gone for good, ${restore} ${moveStep(project, name, here.name, "--force ")}`}`;
}

/** For copies that have answered side by side since before the upgrade. */
function ofCopies(context: PlacementContext, placed: Placed, entry: Ownership): Diagnostic | undefined {
  const { project, here } = placed;
  const { name } = entry;
  const { role, hasData, copies = "true" } = here.copies.get(name) ?? {};
  const hosts = answering(placed, entry);
  if ((role !== "owner" && role !== "copy") || !hasData || copies === "true" || hosts.length === 0) return undefined;
  const path = containerOf(context, project, name)?.dataPath ?? "data";
  const warn = diagnostic("copies-differ", `${project}/${name}`);
  const choices = say`To use all copies, each with its own data, give it ${MANY}. If it only reads ${path}, mount that with \`:ro\``;
  return warn`the clients of ${project}/${name} see different data, because it runs here and on ${namesOf(hosts)}, each with its own ${path}: ${remedy`back up all copies. To keep only this host's in use, ${moveStep(project, name, here.name)}. ${choices}`}`;
}

/** Weft can't make a copy a spare if the owner's is out of reach. */
function ofLocalData({ project, others, here }: Placed): Diagnostic[] {
  return here.local.flatMap(({ name, copies }) => {
    const hosts = others.filter((part) => part.mayDeploy && part.membership === "member" && part.local.some((one) => one.name === name));
    if (hosts.length === 0 || copies === "true" || !here.mayDeploy) return [];
    const warn = diagnostic("data-split", `${project}/${name}`);
    return warn`the visitors of ${project} may see different data, because ${name} runs here and on ${namesOf(hosts)}, on networks that don't span the hosts: ${remedy`add \`ipam: { driver: weft }\` to its network, first on the host with the right data, and recreate that network. To use all copies, each with its own data, give it ${MANY}`}`;
  });
}
