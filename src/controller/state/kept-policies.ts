// The policies of a project's networks between `docker compose down` and `up`.
//
// A host keeps those of every such network that it had, and the cluster those of its own. So they also last when a file moves a network
// from one host to the cluster, or back.
import type { KeptNetwork, Project } from "../../projects/records.ts";
import type { PolicyRecord } from "../../records/policies.ts";
import type { ComposeNames } from "../../records/projects.ts";
import type { NetworkRecord } from "../../records/records.ts";
import type { Context } from "./context.ts";
import { allProjects, changeProject, damageOf, type HasProjects, projectRows } from "./projects.ts";

/** Call this before the network goes. `onlyHere`: it only goes from this host. */
export async function keepPolicies(context: Context, network: NetworkRecord, onlyHere = false): Promise<void> {
  const { project, composeName: name, createdAt, policies = [], cluster } = network;
  if (project === undefined || name === undefined) return;
  const keep = (entry: KeptNetwork) => (before: Project) => {
    const others = before.networks.filter((one) => one.name !== name);
    const isOlder = before.networks.some((one) => one.name === name && one.isOfCluster === entry.isOfCluster && one.createdAt > createdAt);
    return isOlder ? before : { ...before, networks: policies.length === 0 ? others : [...others, entry] };
  };
  const entry = { name, createdAt, policies: [...policies] };
  const isInRows = cluster && projectRows(context) !== undefined;
  if (isInRows && !onlyHere && context.cluster?.whyNoManager() === null) await changeProject(context, project, true, keep(entry));
  await changeProject(context, project, false, keep({ ...entry, ...(isInRows && !isLeaving(context) && { isOfCluster: true }) }));
}

/** Reports whether this host loses the cluster's networks because it leaves, or was removed. */
export const isLeaving = ({ cluster }: Pick<Context, "cluster">): boolean => cluster?.projectRows?.isLeaving === true;

/** Networks with `name:` can have the same name in several projects, and then have the same policies. */
function keptFor(context: HasProjects, { project, composeName }: ComposeNames, isShared: boolean): KeptNetwork | undefined {
  const damage = damageOf(context, project);
  if (damage !== undefined) throw damage;
  const all = allProjects(context).flatMap((one) => (one.isShared === isShared ? (one.project?.networks ?? []) : []));
  return all
    .filter(({ name }) => name === composeName)
    .sort((a, b) => a.createdAt.localeCompare(b.createdAt))
    .at(-1);
}

/** What this host has kept of a network that was its own, for the cluster's network that replaces it. */
export function ownPolicies(context: HasProjects, names: ComposeNames): readonly PolicyRecord[] {
  const kept = keptFor(context, names, false);
  return kept === undefined || kept.isOfCluster ? [] : kept.policies;
}

/** The policies of a new network. `isOwn`: it is for this host's Docker. Throws if they may have been lost. */
export function policiesFor(context: HasProjects, names: ComposeNames, isShared: boolean, isOwn: boolean): readonly PolicyRecord[] {
  if (!isShared) return keptFor(context, names, false)?.policies ?? [];
  const ofCluster = keptFor(context, names, true)?.policies ?? [];
  const own = isOwn ? ownPolicies(context, names) : [];
  return [...own, ...ofCluster.filter(({ name }) => !own.some((one) => one.name === name))];
}
