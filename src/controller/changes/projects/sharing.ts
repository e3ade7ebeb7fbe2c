// Keeps what this host remembers about each project's data (src/projects/data-records.ts), and stores a user's `share` or `separate`.
import { notFound } from "../../../base/errors.ts";
import { groupBy } from "../../../base/group-by.ts";
import { render } from "../../../base/phrase.ts";
import type { ListedContainer } from "../../../projects/claim.ts";
import { outlineOf, united } from "../../../projects/data/outline.ts";
import { inheritedSharing } from "../../../projects/data/without-id/roles.ts";
import { NO_SHARING, type Sharing } from "../../../projects/data-records.ts";
import { CLAIM_LIMITS } from "../../../projects/records.ts";
import { isOfCluster, placedProjects, placementOf, sharedContainers } from "../../plan/placements.ts";
import type { Context } from "../../state/context.ts";
import { enginesOf } from "../../state/engines.ts";
import { changeSharing, projectsOf, sharingOf } from "../../state/projects.ts";
import { localNetworksOf, whyClashingHere } from "../../views/namesakes.ts";
import { listProjects } from "../../views/projects.ts";
import { afterChoice } from "../../views/sharing-warnings.ts";

/** Notes what an earlier version has run on the cluster's networks. Call this at the daemon's start, before any name is looked up. */
export function inheritSharing(context: Context): void {
  const book = projectsOf(context);
  const running = groupBy(sharedContainers(context), ({ project }) => project);
  for (const project of new Set([...book.claims.keys(), ...running.keys(), ...book.projects.keys()])) {
    const stored = book.claims.get(project);
    const claim = stored?.networks.some((id) => isOfCluster(context, id)) ? stored : undefined;
    const isKnown = book.sharing.has(project) && (claim === undefined || claim.data !== undefined);
    const isUp = claim !== undefined || running.has(project);
    if (isKnown || (!isUp && book.projects.get(project)?.domains === undefined)) continue;
    const names = running.get(project)?.map(({ composeName }) => composeName) ?? [];
    book.sharing.set(
      project,
      isUp ? { ...sharingOf(context, project), ...inheritedSharing(claim, names) } : { ...NO_SHARING, wasDown: true },
    );
    book.unstored.add(project);
  }
}

/** Brings Docker's list up to date, and remembers what it shows. Compose creates all of a project's containers before it starts one. */
export async function refreshProjects(context: Context, project: string, service?: string): Promise<void> {
  // After a reboot, Docker only answers once its containers have started.
  const isKnown =
    projectsOf(context)
      .claims.get(project)
      ?.names.includes(service ?? "") ?? false;
  await Promise.all(enginesOf(context).plugins.map((one) => one.listProjects?.(!isKnown)));
  await rememberAlone(context, project, projectsOf(context).listed?.filter((one) => one.project === project) ?? []);
}

/** Stores what follows from the containers as they are now. */
export async function followSharing(context: Context): Promise<void> {
  const book = projectsOf(context);
  for (const project of [...book.unstored]) await changeSharing(context, project, (before) => before);
  for (const project of placedProjects(context)) {
    if (placementOf(context, project).here !== null)
      await changeSharing(context, project, (before) => placementOf(context, project).here?.sharing ?? before);
  }
  const listed = groupBy(book.listed ?? [], ({ project }) => project);
  for (const [project, containers] of listed) await rememberAlone(context, project, containers);
  for (const [project, { alone, hasClashed }] of [...book.sharing]) {
    if (alone?.hasIpam && !hasClashed && whyClashingHere(context, project) !== null)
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
  await changeSharing(context, project, ({ hasClashed: _, ...before }) => ({ ...before, choice, ...(choice === "shared" && { own: [] }) }));
  context.log("info", choice === "shared" ? "project shared with the cluster" : "project separated from the cluster", { name: project });
  book.changed();
  return afterChoice(context, project).map((phrase) => render(phrase));
}
