// Keeps what this host remembers about each project's data (src/projects/data-records.ts), and stores a user's `share` or `separate`.

import { forbidden, notFound, WeftError } from "../../../base/errors.ts";
import { render } from "../../../base/phrase.ts";
import { domainText } from "../../../net/domain.ts";
import type { ListedContainer } from "../../../projects/claim.ts";
import { domainsByService } from "../../../projects/data/domains.ts";
import { idOrMistake, withOwnId } from "../../../projects/data/ids.ts";
import { outlineOf, united } from "../../../projects/data/outline.ts";
import { inheritedSharing } from "../../../projects/data/without-id/roles.ts";
import { NO_SHARING, type Sharing } from "../../../projects/data-records.ts";
import { CLAIM_LIMITS } from "../../../projects/records.ts";
import { ID_LABEL } from "../../../records/project-ids.ts";
import { isOfCluster, placedProjects, placementOf, sharedContainers } from "../../plan/placements.ts";
import type { Context } from "../../state/context.ts";
import { enginesOf } from "../../state/engines.ts";
import { changeSharing, projectsOf, sharingOf } from "../../state/projects.ts";
import { localNetworksOf, whyClashingHere } from "../../views/project-data/namesakes.ts";
import { afterChoice } from "../../views/project-data/sharing-warnings.ts";
import { listProjects } from "../../views/projects.ts";

/** Notes what an earlier version has run on the cluster's networks. Call this at the daemon's start, before any name is looked up. */
export function inheritSharing(context: Context): void {
  const book = projectsOf(context);
  const running = Map.groupBy(sharedContainers(context), ({ project }) => project);
  for (const project of new Set([...book.claims.keys(), ...running.keys(), ...book.projects.keys()])) {
    const stored = book.claims.get(project);
    const claim = stored?.networks.some((id) => isOfCluster(context, id)) ? stored : undefined;
    const isKnown = book.sharing.has(project) && (claim === undefined || claim.data !== undefined);
    const isUp = claim !== undefined || running.has(project);
    const inherit = (sharing: Sharing): void => {
      book.sharing.set(project, sharing);
      book.unstored.add(project);
    };
    const names = running.get(project)?.map(({ composeName }) => composeName) ?? [];
    if (!isKnown && isUp) inherit({ ...sharingOf(context, project), ...inheritedSharing(claim, names) });
    if (!isKnown && !isUp && book.projects.get(project)?.domains !== undefined) inherit({ ...NO_SHARING, wasDown: true });
    // The project may have got its id while this host had a version that ignores ids.
    const sharing = sharingOf(context, project);
    const isApart = claim?.data?.membership !== undefined || sharing.isApart || sharing.choice === "separate";
    if (claim === undefined || sharing.joined !== undefined || isApart) continue;
    const asked = claim.services.map(({ composeName = "", domains }) => ({ composeName, domains: domains?.map(domainText) ?? [] }));
    inherit({
      ...sharing,
      joined: "",
      domains: domainsByService([...claim.names.map((composeName) => ({ composeName, domains: [] })), ...asked]),
    });
  }
}

/** Call this before a project's network is claimed, after `refreshProjects`. `given`: that network's label. Throws if an id is invalid. */
export async function takeId(context: Context, project: string, given: string | undefined): Promise<void> {
  // Outside a cluster, nobody waits for Docker's list, so it may be outdated.
  const others = context.cluster?.self ? listedIds(listedOf(context, project)) : [];
  const id = idOrMistake(project, [given ?? "", ...others]);
  if (id instanceof WeftError) throw id;
  await rememberId(context, project, id);
}

const listedOf = (context: Context, project: string): ListedContainer[] =>
  projectsOf(context).listed?.filter((one) => one.project === project) ?? [];

const listedIds = (listed: readonly ListedContainer[]): string[] => listed.flatMap(({ projectIds = [] }) => projectIds);

async function rememberId(context: Context, project: string, id: string | undefined): Promise<void> {
  if (id === sharingOf(context, project).id) return;
  await changeSharing(context, project, (before) => withOwnId(before, id, placementOf(context, project).id));
}

/** An earlier version may have claimed the networks, and ignored their label. */
async function rememberListed(context: Context, project: string, listed: readonly ListedContainer[]): Promise<void> {
  const id = idOrMistake(project, listedIds(listed));
  if (typeof id === "string") await rememberId(context, project, id);
  await rememberAlone(context, project, listed);
}

/** Brings Docker's list up to date, and remembers what it shows. Compose creates all of a project's containers before it starts one. */
export async function refreshProjects(context: Context, project: string, service?: string): Promise<void> {
  // After a reboot, Docker only answers once its containers have started.
  const isKnown =
    projectsOf(context)
      .claims.get(project)
      ?.names.includes(service ?? "") ?? false;
  await Promise.all(enginesOf(context).plugins.map((one) => one.listProjects?.(!isKnown)));
  await rememberListed(context, project, listedOf(context, project));
}

/** Stores what follows from the containers as they are now. */
export async function followSharing(context: Context): Promise<void> {
  const book = projectsOf(context);
  for (const project of [...book.unstored]) await changeSharing(context, project, (before) => before);
  const listed = Map.groupBy(book.listed ?? [], ({ project }) => project);
  for (const [project, containers] of listed) await rememberListed(context, project, containers);
  for (const project of placedProjects(context)) {
    if (placementOf(context, project).here !== null)
      await changeSharing(context, project, (before) => placementOf(context, project).here?.sharing ?? before);
  }
  for (const [project, { alone, hasClashed }] of [...book.sharing]) {
    if (
      alone?.hasIpam &&
      !hasClashed &&
      placementOf(context, project).membership === undefined &&
      whyClashingHere(context, project) !== null
    )
      await changeSharing(context, project, (before) => ({ ...before, hasClashed: true }));
  }
  if (book.listed !== null) await forgetUnused(context, new Set(listed.keys()));
}

/** Also notes projects on Docker's own networks, which may be converted after a namesake has started in the cluster. */
async function rememberAlone(context: Context, project: string, listed: readonly ListedContainer[]): Promise<void> {
  const maySpan = listed.some(({ networks, awaitsNetwork }) => awaitsNetwork || networks.some((id) => isOfCluster(context, id)));
  const running = listed.filter(({ isRunning }) => isRunning);
  if (maySpan || running.length === 0) return;
  const hasIpam = localNetworksOf(context, project).some(({ id }) => running.some(({ networks }) => networks.includes(id)));
  const outline = outlineOf(running);
  if (!hasIpam && outline.data.length + outline.domains.length === 0 && sharingOf(context, project).alone === undefined) return;
  await changeSharing(context, project, (before) => ({ ...before, alone: { ...united(outline, before.alone), hasIpam } }));
}

/** A CI runner has a new project for each job. Records that only say that a project has run on other networks go first. */
async function forgetUnused(context: Context, listed: ReadonlySet<string>): Promise<void> {
  const { sharing } = projectsOf(context);
  const excess = sharing.size - CLAIM_LIMITS.projects;
  if (excess <= 0) return;
  const worth = ({ uses, own, past, hasClashed, alone }: Sharing): number =>
    Number(uses.length + own.length + past.length > 0 || hasClashed === true) + Number(alone?.hasIpam === true);
  const unused = [...sharing].filter(([project, { choice }]) => choice === undefined && !listed.has(project));
  for (const [project] of unused.sort(([, a], [, b]) => worth(a) - worth(b)).slice(0, excess))
    await changeSharing(context, project, () => null);
}

/** Returns what the user still has to do. */
export async function chooseSharing(context: Context, project: string, choice: NonNullable<Sharing["choice"]>): Promise<string[]> {
  const book = projectsOf(context);
  const isHere = book.sharing.has(project) || book.listed?.some((one) => one.project === project);
  if (!isHere && !listProjects(context).some(({ name }) => name === project))
    throw notFound(`project ${project} not found; list all projects with \`weft project ls\``);
  const { id } = placementOf(context, project);
  const ownId = sharingOf(context, project).id;
  if (choice === "shared" && id !== undefined && ownId !== undefined && ownId !== id)
    throw forbidden(
      `project ${project} has the id ${ownId} here, but ${id} in the cluster, so it is another project: to make them one, set ${ID_LABEL} to ${id} in its files, and run \`weft project apply\``,
    );
  const accepted = domainsByService(listedOf(context, project));
  await changeSharing(context, project, ({ hasClashed: _, ...before }) =>
    choice === "shared" ? { ...before, choice, own: [], domains: accepted } : { ...before, choice },
  );
  context.log("info", choice === "shared" ? "project shared with the cluster" : "project separated from the cluster", { name: project });
  book.changed();
  return afterChoice(context, project).map((phrase) => render(phrase));
}
