// Reports this host's spares, and the services whose visitors or clients may reach different data.

import { shellWord } from "../../../base/shell-word.ts";
import { someOf } from "../../../base/text.ts";
import { command, type Diagnostic, diagnostic, label, type Phrase, remedy, say } from "../../../diagnostics/diagnostic.ts";
import type { ListedContainer } from "../../../projects/claim.ts";
import { answersForOthers } from "../../../projects/data/answering.ts";
import { overlap, type ProjectOnHost } from "../../../projects/data/hosts.ts";
import type { OwnPlacement, Placement } from "../../../projects/data/placement.ts";
import type { Ownership } from "../../../projects/data-records.ts";
import { COPIES_LABEL } from "../../../projects/labels.ts";
import { hostFor, placedProjects, placementOf, roleHere, sharedContainers } from "../../plan/placements.ts";
import type { ViewContext } from "../../state/context.ts";
import { projectsOf } from "../../state/projects.ts";
import { toReclaimElsewhere } from "./lost-owners.ts";

type Records = Pick<ViewContext, "state" | "cluster" | "features">;

/** A project that has containers on the cluster's networks here. */
export interface Placed extends Placement {
  readonly project: string;
  readonly here: OwnPlacement;
}

/** How long a note tells of a move that no command has asked for. */
const MOVED_MS = 24 * 3600_000;

const ONE = label(COPIES_LABEL, "false");
const MANY = label(COPIES_LABEL, "true");

export const placedHere = (context: Records): Placed[] =>
  placedProjects(context).flatMap((project) => {
    const placement = placementOf(context, project);
    return placement.here === null ? [] : { ...placement, project, here: placement.here };
  });

export const hostName = ({ cluster }: Pick<Records, "cluster">, node: string): string => cluster?.node(node)?.name ?? "a former host";
const namesOf = (parts: readonly ProjectOnHost[]): string => someOf(parts.map(({ name }) => name).sort());

/** "run `weft project move shop/db b` on a manager" */
export const moveStep = (project: string, service: string, host: string): Phrase =>
  say`run ${command(`weft project move ${shellWord(`${project}/${service}`)} ${host}`)} on a manager`;

export const dataWarnings = (context: Records): Diagnostic[] => [
  ...ofSpares(context),
  ...placedHere(context).flatMap((placed) => [
    ...placed.owners.flatMap((entry) => ofCopies(context, placed, entry) ?? []),
    ...placed.owners.flatMap((entry) => ofDownOwner(context, placed, entry) ?? []),
    ...ofLocalData(placed),
  ]),
];

function ofSpares(context: Records): Diagnostic[] {
  return sharedContainers(context).flatMap(({ sandbox, project, composeName: name }) => {
    if (roleHere(context, { project, composeName: name }) !== "spare") return [];
    const { id, owners, others, here } = placementOf(context, project);
    const listed = listedOf(context, project, name);
    const entry = owners.find((one) => one.name === name)!;
    const owner = hostName(context, entry.owner);
    const warn = diagnostic("second-copy", sandbox.name);
    const what = `container ${sandbox.name} is a spare copy of ${project}/${name}${listed === undefined || listed.dataPath !== undefined ? ` with data of its own in ${listed?.dataPath ?? "a volume"}` : ""}, so the name ${name}`;
    const stop = command(`docker stop ${sandbox.name}`);
    if (!here!.part.mayDeploy)
      return warn`${what} stays with the one on ${owner}: ${remedy`run ${stop}. To use this copy's data instead, run ${command(`weft project separate ${shellWord(project)}`)}`}`;
    const move = moveStep(project, name, here!.part.name);
    const toUse = say`check that it has the right data, and ${move}`;
    if (context.cluster?.node(entry.owner) === undefined) {
      const toRestoreHere = say`check that it has the right data or restore a backup into it, and then ${move}`;
      return warn`${what} doesn't lead to it. The data in use was on a host that has left the cluster: ${remedy`${toGetBack(context, project, entry)}. To use this copy instead, ${toRestoreHere}`}`;
    }
    if (!others.some(({ node, copies }) => node === entry.owner && copies.has(name)))
      return warn`${what} doesn't lead to it. The data in use is on ${owner}, which has no container of ${name} now: ${remedy`start ${name} on ${owner}. To use this copy instead, ${toUse}`}`;
    if (entry.moved?.from === here!.part.node && !entry.moved.isChosen)
      return warn`${what} leads to the one on ${owner}, which took over while this host had no container of it: ${remedy`if you didn't mean to move the data, back up both copies, stop the other one, and ${move}. If you did, run ${stop}`}`;
    return warn`${what} stays with the one on ${owner}: ${remedy`run ${stop}. To use this copy's data instead, stop the other one, and ${move}. ${toAnswerToo(listed, id !== undefined)}`}`;
  });
}

const listedOf = (context: Records, project: string, name: string): ListedContainer | undefined =>
  projectsOf(context).listed?.find((one) => one.project === project && one.composeName === name);

/** How a spare gets clients too. Of several Compose files, the last one that has a label decides. */
function toAnswerToo(spare: ListedContainer | undefined, hasId: boolean): Phrase {
  const { dataPath, copies, copiesFiles = [], domains = [] } = spare ?? {};
  const isPinned = copies === "false";
  const inFile =
    isPinned && copiesFiles.length > 0
      ? ` in ${copiesFiles.at(-1)}${copiesFiles.length > 1 ? ", which overrides the other files" : ""}`
      : "";
  const toCopy = say`To use both, each with its own data, give them ${MANY}${inFile}`;
  const removal = `remove the label ${COPIES_LABEL} from ${copiesFiles.join(" or ") || "its files"}`;
  const labelStays = isPinned && !(hasId && domains.length > 0 && (dataPath !== undefined || spare?.hasReadOnlyMount));
  if (dataPath !== undefined)
    return say`${toCopy}. If it only reads ${dataPath}, mount that with \`:ro\` on all hosts${labelStays ? `, and ${removal}` : ""}`;
  if (labelStays) return say`It has no data here, so to use both, ${removal} on all hosts`;
  return say`It has no data here, so to use both, give it the same mounts and labels on the other host`;
}

/** This comes first, because a backup lacks the latest changes. Other hosts don't see a copy on a host-only network. */
const toGetBack = (context: Records, project: string, entry: Ownership): Phrase =>
  toReclaimElsewhere(context, project, entry) ?? say`if that host still has the data, let it join again, and follow its warnings`;

/** Without an id, a new copy takes over from a host that has left as soon as it starts, and the apps would set up its empty database. */
function toRestore({ id, project }: Placed, name: string, move: Phrase): Phrase {
  if (id !== undefined) return say`start ${name} here, restore a backup into it, and then ${move}`;
  return say`stop the apps of ${project} on all hosts. Then start ${name} here, restore a backup into it, ${move}, and start the apps again`;
}

/** On the hosts that run a part of the project. A spare doesn't take over, so only a person ends this. */
function ofDownOwner(context: Records, placed: Placed, entry: Ownership): Diagnostic | undefined {
  const { project, here, others } = placed;
  const { name, owner } = entry;
  const isDown = (node: string): boolean => context.cluster!.distances(true).get(node) === Number.POSITIVE_INFINITY;
  const isNeeded =
    here.part.mayDeploy && !here.part.isKeptApart && here.sharing.uses.includes(name) && (here.roles.get(name) ?? "spare") === "spare";
  const hasCopy = others.some((part) => part.copies.has(name) && answersForOthers(entry, name, part.node, part) && !isDown(part.node));
  if (!isNeeded || hasCopy || owner === here.part.node) return undefined;
  const warn = diagnostic("owner-down", `${project}/${name}`);
  // The warning about a running spare already says this.
  if (owner !== "" && context.cluster!.node(owner) === undefined && !here.part.copies.get(name)?.isRunning)
    return warn`${project}/${name} can't be reached, because its data was on a host that has left the cluster: ${remedy`${toGetBack(context, project, entry)}. Otherwise ${toRestore(placed, name, moveStep(project, name, here.part.name))}`}`;
  // If only encrypted traffic fails, another warning names the port, and the data mustn't be moved by force.
  if (context.cluster!.distances().get(owner) !== Number.POSITIVE_INFINITY || !isDown(owner)) return undefined;
  const host = hostName(context, owner);
  const move = command(`weft project move --force ${shellWord(`${project}/${name}`)} ${here.part.name}`);
  return warn`${project}/${name} can't be reached, because its data is on host ${host}, which is down or unreachable: ${remedy`start that host. If it is gone for good, ${toRestore(placed, name, say`run ${move} on a manager`)}`}`;
}

/** For a service whose copy on this host answers. */
function ofCopies(context: Records, { project, others, here }: Placed, entry: Ownership): Diagnostic | undefined {
  const { name } = entry;
  const copy = here.part.copies.get(name);
  if (!["owner", "copy"].includes(here.roles.get(name) ?? "") || copy === undefined) return undefined;
  const service = `${project}/${name}`;
  const answering = others.filter((part) => part.mayDeploy && part.copies.has(name) && answersForOthers(entry, name, part.node, part));
  if (!copy.hasData || copy.copies === "true" || copy.copies === undefined) return undefined;
  const path = listedOf(context, project, name)?.dataPath ?? "a volume";
  const choices = say`To use all copies, each with its own data, give it ${MANY}. If it only reads ${path}, mount that with \`:ro\``;
  const owner = hostName(context, entry.owner);
  if (copy.copies === "implied" && hasDomain(context, project, name)) {
    if (answering.length > 0) {
      const warn = diagnostic("data-split", service);
      const toMove =
        entry.owner === here.part.node ? "" : say`To keep this host's data instead, first ${moveStep(project, name, here.part.name)}. `;
      return warn`the visitors of ${service} see different data, because it runs here and on ${namesOf(answering)}, each with its own ${path}: ${remedy`give it ${ONE} on all hosts, so that only the copy on ${owner} gets visitors. ${toMove}${choices}`}`;
    }
    if (!context.cluster!.otherNodes().some((node) => hostFor(context, project, node).mayDeploy)) return undefined;
    const warn = diagnostic("copies-undecided", service);
    return warn`${service} has data in ${path}, and a copy on another host would get a part of its visitors without that data: ${remedy`give it ${ONE}. ${choices}`}`;
  }
  if (answering.length === 0 || copy.copies === "implied") return undefined;
  const warn = diagnostic("copies-differ", service);
  return warn`${service} runs here and on ${namesOf(answering)}, each with its own ${path}, and this host's containers use the one here: ${remedy`back up all copies. To keep only this host's in use, ${moveStep(project, name, here.part.name)}. ${choices}`}`;
}

const hasDomain = (context: Records, project: string, name: string): boolean =>
  projectsOf(context)
    .claims.get(project)
    ?.services.some(({ composeName, domains }) => composeName === name && domains?.length !== 0) ?? false;

/** Weft can't make a copy a spare if the owner's is out of reach. */
function ofLocalData({ project, others, here }: Placed): Diagnostic[] {
  const isSameDeployment = ({ id, domains }: ProjectOnHost): boolean =>
    here.part.id === undefined ? !here.part.isKeptApart && overlap(domains, here.part.domains) : id === here.part.id;
  return here.part.local.flatMap(({ name, copies }) => {
    const hosts = others.filter((part) => part.mayDeploy && part.local.some((one) => one.name === name) && isSameDeployment(part));
    if (hosts.length === 0 || copies === "true" || !here.part.mayDeploy) return [];
    const warn = diagnostic("data-split", `${project}/${name}`);
    return warn`the visitors of ${project} may see different data, because ${name} runs here and on ${namesOf(hosts)}, on networks that don't span the hosts: ${remedy`add \`ipam: { driver: weft }\` to its network, first on the host with the right data, and recreate that network. To use all copies, each with its own data, give it ${MANY}`}`;
  });
}

export function dataNotes(context: Records & Pick<ViewContext, "clock">): Diagnostic[] {
  const nowMs = Date.parse(context.clock.nowIso());
  // A former owner that keeps its own data says that itself.
  const isApart = ({ here, others }: Placed, name: string, node: string): boolean =>
    [here.part, ...others].some((part) => part.node === node && part.own.includes(name));
  return placedHere(context).flatMap((placed) =>
    placed.owners.flatMap(({ name, owner, moved }) => {
      const { project } = placed;
      if (moved === undefined || moved.isChosen || !(nowMs - Date.parse(moved.at) < MOVED_MS) || !context.cluster?.node(moved.from))
        return [];
      if (isApart(placed, name, moved.from) || !context.cluster.node(owner)) return [];
      const from = hostName(context, moved.from);
      const to = hostName(context, owner);
      const tell = diagnostic("data-moved", `${project}/${name}`);
      return tell`${project}/${name} now uses the data on ${to}, because it started there after its container on ${from} was removed: ${remedy`if that was a slip, stop it on ${to}, and ${moveStep(project, name, from)}`}`;
    }),
  );
}
