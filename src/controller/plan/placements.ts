// Applies src/projects/data to this host: who owns each project's data, and what this host's containers are.
//
// It is computed on demand from the containers and the rows. So a spare has no name from its Join on, before anything is stored.

import { isAdmitted, mayDeploy } from "../../cluster/deploy.ts";
import { type EndpointRow, isOfHost, type NodeRow } from "../../cluster/rows.ts";
import { answersForOthers, type Role } from "../../projects/data/answering.ts";
import { type Host, projectOnHost } from "../../projects/data/hosts.ts";
import type { OwnContainers } from "../../projects/data/own-claim.ts";
import { type Placement, type PlacementFacts, placementFrom } from "../../projects/data/placement.ts";
import type { OwnerDecision, Owners } from "../../projects/data-records.ts";
import type { Claim } from "../../projects/records.ts";
import { replicaNamesOf } from "../../records/compose-references.ts";
import { DOOR } from "../../records/doors.ts";
import type { ComposeNames } from "../../records/projects.ts";
import type { Id, SandboxRecord } from "../../records/records.ts";
import type { ViewContext } from "../state/context.ts";
import { featureState } from "../state/features.ts";
import { otherClaims, projectRows, projectsOf, sharingOf } from "../state/projects.ts";

export type PlacementContext = Pick<ViewContext, "state" | "cluster" | "features">;

export interface SharedContainer extends ComposeNames {
  readonly sandbox: SandboxRecord;
}

/** What all projects are computed from, and the results so far. */
interface Survey {
  readonly key: string;
  readonly containers: ReadonlyMap<string, readonly SharedContainer[]>;
  readonly claims: ReadonlyMap<string, readonly { readonly claim: Claim }[]>;
  readonly rows: ReadonlyMap<string, Owners>;
  readonly placements: Map<string, Placement>;
}

const NOWHERE: Placement = { owners: [], others: [], here: null };
const cacheOf = featureState((): { survey?: Survey } => ({}));

export const isOfCluster = ({ state }: Pick<ViewContext, "state">, network: Id): boolean => state.networks.get(network)?.cluster === true;

/** The Compose containers that run on the cluster's networks here. */
export function sharedContainers(context: Pick<ViewContext, "state">): SharedContainer[] {
  return [...context.state.sandboxes.values()].flatMap((sandbox) => {
    const names = replicaNamesOf(sandbox);
    const isShared = names !== null && context.state.endpointsOfSandbox(sandbox.id).some((one) => isOfCluster(context, one.networkId));
    return isShared ? { ...names, sandbox } : [];
  });
}

function surveyOf(context: PlacementContext): Survey {
  const { state, cluster } = context;
  const cache = cacheOf(context);
  const key = `${state.generation} ${projectsOf(context).generation} ${cluster?.self?.id} ${cluster?.isConnected}`;
  if (cache.survey?.key === key) return cache.survey;
  cache.survey = {
    key,
    containers: Map.groupBy(cluster?.self ? sharedContainers(context) : [], ({ project }) => project),
    claims: Map.groupBy(otherClaims(context), ({ project }) => project),
    rows: cluster?.projectRows?.owners() ?? new Map(),
    placements: new Map(),
  };
  return cache.survey;
}

/** The names of the projects that are on the cluster's networks on any host, or that have owners. */
export function placedProjects(context: PlacementContext): string[] {
  const { containers, claims, rows } = surveyOf(context);
  const own = [...projectsOf(context).claims].flatMap(([project, { networks }]) =>
    networks.some((id) => isOfCluster(context, id)) ? project : [],
  );
  return [...new Set([...containers.keys(), ...claims.keys(), ...rows.keys(), ...own])].sort();
}

export function placementOf(context: PlacementContext, project: string): Placement {
  const { placements } = surveyOf(context);
  return placements.getOrInsertComputed(project, () => computePlacement(context, project, ""));
}

/** A host that has served a part of the project since before there was a permission to deploy is no laptop. */
export function hostFor({ cluster }: Pick<ViewContext, "cluster">, project: string, node: NodeRow): Host {
  const serves = (): boolean =>
    cluster?.services()?.some(({ service }) => service.project === project && isAdmitted(node, service)) ?? false;
  return { node: node.id, name: node.name, number: node.number, mayDeploy: mayDeploy(node) || serves() };
}

/** Reports whether a manager answers that keeps the row of owners. A cluster of Kubernetes has none. */
export const mayStoreOwners = (context: Pick<ViewContext, "cluster">): boolean =>
  context.cluster?.isConnected === true && projectRows(context) !== undefined;

/** The owners that this host remembers. A laptop's don't count. */
export function ownersSeenHere(context: PlacementContext, project: string): readonly OwnerDecision[] {
  const { seen } = sharingOf(context, project);
  const node = context.cluster?.node(context.cluster.self?.id ?? "");
  return node !== undefined && seen?.node === node.id && hostFor(context, project, node).mayDeploy ? seen.owners : [];
}

/** Null: this host isn't in a cluster. `now`: the time of a move that this finds. */
export function placementFacts(context: PlacementContext, project: string, now: string): PlacementFacts | null {
  const { cluster } = context;
  const node = cluster?.node(cluster.self?.id ?? "");
  if (cluster === undefined || node === undefined) return null;
  const survey = surveyOf(context);
  const claims = (survey.claims.get(project) ?? []).flatMap(({ claim }) => {
    const other = cluster.node(claim.node!);
    return other === undefined ? [] : { claim, host: hostFor(context, project, other) };
  });
  const reported = claims.flatMap(({ claim, host }) => (host.mayDeploy ? (claim.newerOwners ?? []) : []));
  return {
    row: survey.rows.get(project),
    seen: [...ownersSeenHere(context, project), ...reported],
    host: hostFor(context, project, node),
    others: claims.flatMap(({ claim, host }) => (claim.names.length === 0 ? [] : projectOnHost(host, claim))),
    containers: ownContainers(context, project, survey.containers.get(project) ?? []),
    listed: projectsOf(context).listed?.filter((one) => one.project === project) ?? [],
    sharing: sharingOf(context, project),
    mayMove: mayStoreOwners(context) && !cluster.projectRows!.hasUnreadableClaim(project),
    isMember: (id) => cluster.node(id) !== undefined,
    hasNetwork: (id) => hasIdleNetwork(cluster, project, id),
    now,
  };
}

export function computePlacement(context: PlacementContext, project: string, now: string): Placement {
  const facts = placementFacts(context, project, now);
  return facts === null ? NOWHERE : placementFrom(facts);
}

/** A network that another project's container is on also outlasts `down`, so it says nothing. */
function hasIdleNetwork(cluster: NonNullable<PlacementContext["cluster"]>, project: string, node: string): boolean {
  const name = cluster.node(node)?.name ?? "";
  const isContainer = (row: EndpointRow): boolean => row.node === node && !isOfHost(row) && !row.aliases.includes(DOOR);
  return (cluster.networks() ?? []).some(
    (network) =>
      network.project === project &&
      cluster.networkClaims?.claimants(network.name).includes(name) &&
      ![...cluster.endpointsOf(network.id), ...cluster.publishedOn(network.id)].some(isContainer),
  );
}

/** Null: none runs on the cluster's networks, and none that has is left. */
function ownContainers(context: PlacementContext, project: string, shared: readonly SharedContainer[]): OwnContainers | null {
  const book = projectsOf(context);
  const isShared = (network: Id): boolean => isOfCluster(context, network);
  const last = book.emptied.has(project) ? undefined : book.claims.get(project);
  const before = last?.networks.some(isShared) ? last : undefined;
  const running = new Map<string, { startedAt: string; labels: SandboxRecord["labels"] }>();
  for (const { composeName, sandbox } of shared) {
    const [startedAt = ""] = [sandbox.createdAt, running.get(composeName)?.startedAt].sort();
    running.set(composeName, { startedAt, labels: sandbox.labels });
  }
  const all = book.listed?.filter((one) => one.project === project) ?? null;
  const isOutdated = shared.some(
    ({ composeName, sandbox }) => sandbox.engine === "docker" && !all?.some((one) => one.composeName === composeName),
  );
  const listed = isOutdated ? null : all;
  const hasStopped = before?.isListed === true && (listed?.some(({ networks }) => networks.some(isShared)) ?? true);
  if (running.size === 0 && !hasStopped) return null;
  return { running, listed, isOfCluster: isShared, before, sharing: sharingOf(context, project) };
}

/** Undefined: the service has no owner, or nothing on this host. */
export const roleHere = (context: PlacementContext, { project, composeName }: ComposeNames): Role | undefined =>
  placementOf(context, project).here?.roles.get(composeName);

/** Reports whether the name of the cluster's service mustn't lead this host's clients to it, because it has another deployment's data. */
export const isForeignService = (context: PlacementContext, names: ComposeNames): boolean =>
  roleHere(context, names) === "own" || placementOf(context, names.project).here?.part.isKeptApart === true;

/** Reports whether an id keeps this host's containers of the service from asking the cluster for domains and options. */
export const isKeptApart = (context: PlacementContext, names: ComposeNames): boolean =>
  roleHere(context, names) === "own" && placementOf(context, names.project).membership !== undefined;

/** Reports whether no name leads to this host's containers of the service, not even here. */
export function isNameless(context: PlacementContext, names: ComposeNames): boolean {
  const role = roleHere(context, names);
  return role === "spare" || role === "pending";
}

/** Reports whether this host's containers of the service may be members of the cluster's services. */
export function mayServe(context: PlacementContext, names: ComposeNames): boolean {
  const { here } = placementOf(context, names.project);
  const role = here?.roles.get(names.composeName);
  if (role !== undefined) return role === "owner" || role === "copy";
  // On servers, labels have asked for load balancing, and the user hasn't said yet that these are different deployments.
  return !here?.contested.includes(names.composeName) || (here.part.mayDeploy && here.sharing.choice !== "separate");
}

/** Reports whether names lead this host's clients to another host's container. */
export function answersHere(context: PlacementContext, row: EndpointRow): boolean {
  const { project, composeName } = { ...row, ...row.withheld };
  if (project === undefined || composeName === undefined) return true;
  const { owners, others, here } = placementOf(context, project);
  if (here?.sharing.choice === "separate" || here?.part.isKeptApart || here?.keptHere.includes(composeName)) return false;
  const entry = owners.find(({ name }) => name === composeName);
  const part = others.find(({ node }) => node === row.node);
  // The managers don't count a laptop's container as the project's, but it has the same aliases.
  const isOnServer = [...others, ...(here ? [here.part] : [])].some(({ mayDeploy, copies }) => mayDeploy && copies.has(composeName));
  if (row.withheld?.project !== undefined && entry?.owner !== row.node && (isOnServer || entry !== undefined)) return false;
  return answersForOthers(entry, composeName, row.node, part);
}

/** The containers whose aliases other hosts don't get, so that a host doesn't use them before it has their claim. */
export const unpublishedContainers = (context: PlacementContext): SandboxRecord[] =>
  [...surveyOf(context).containers.values()].flat().flatMap((one) => {
    const isOnLaptop = roleHere(context, one) === "own" && !placementOf(context, one.project).here!.part.mayDeploy;
    return isOnLaptop || isKeptApart(context, one) || isNameless(context, one) ? one.sandbox : [];
  });
