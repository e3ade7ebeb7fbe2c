// Applies src/projects/data to this host: who owns each project's data, and what this host's containers are.
//
// It is computed on demand from the containers and the rows. So a spare has no name from its Join on, before anything is stored.

import { isAdmitted, mayDeploy } from "../../cluster/deploy.ts";
import type { EndpointRow, NodeRow } from "../../cluster/rows.ts";
import { awaitsUpgrade } from "../../previous-release/hosts.ts";
import { type Host, projectOnHost } from "../../projects/data/hosts.ts";
import type { OwnContainers } from "../../projects/data/own-claim.ts";
import { type Placement, type PlacementFacts, partsOf, placementFrom } from "../../projects/data/placement.ts";
import { answersForOthers, type Role } from "../../projects/data/roles.ts";
import type { OwnerDecision, Owners } from "../../projects/data-records.ts";
import type { Claim } from "../../projects/records.ts";
import { replicaNamesOf } from "../../records/compose-references.ts";
import { type ComposeNames, composeNamesOf } from "../../records/projects.ts";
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
  /** The projects of these containers, and of those of `docker compose run`. */
  readonly present: ReadonlySet<string | undefined>;
  readonly claims: ReadonlyMap<string, readonly { readonly claim: Claim }[]>;
  readonly rows: ReadonlyMap<string, Owners>;
  readonly placements: Map<string, Placement>;
}

const NOWHERE: Placement = { exists: false, host: undefined, id: undefined, owners: [], others: [], membership: "member", here: null };
const cacheOf = featureState((): { survey?: Survey } => ({}));

export const isOfCluster = ({ state }: Pick<ViewContext, "state">, network: Id): boolean => state.networks.get(network)?.cluster === true;

const isOnCluster = (context: Pick<ViewContext, "state">, { id }: SandboxRecord): boolean =>
  context.state.endpointsOfSandbox(id).some(({ networkId }) => isOfCluster(context, networkId));

/** The Compose containers that run on the cluster's networks here. */
export function sharedContainers(context: Pick<ViewContext, "state">): SharedContainer[] {
  return [...context.state.sandboxes.values()].flatMap((sandbox) => {
    const names = replicaNamesOf(sandbox);
    return names !== null && isOnCluster(context, sandbox) ? { ...names, sandbox } : [];
  });
}

function surveyOf(context: PlacementContext): Survey {
  const { state, cluster } = context;
  const cache = cacheOf(context);
  const key = `${state.generation} ${projectsOf(context).generation} ${cluster?.self?.id} ${cluster?.isConnected}`;
  if (cache.survey?.key === key) return cache.survey;
  const ofCompose = cluster?.self ? [...state.sandboxes.values()].filter((one) => composeNamesOf(one) && isOnCluster(context, one)) : [];
  cache.survey = {
    key,
    containers: Map.groupBy(cluster?.self ? sharedContainers(context) : [], ({ project }) => project),
    present: new Set(ofCompose.map((one) => composeNamesOf(one)?.project)),
    claims: Map.groupBy(otherClaims(context), ({ project }) => project),
    rows: cluster?.projectRows?.owners() ?? new Map(),
    placements: new Map(),
  };
  return cache.survey;
}

/** The names of the projects that are on the cluster's networks on any host, or that have a row. */
export function placedProjects(context: PlacementContext): string[] {
  const { containers, claims, rows } = surveyOf(context);
  const own = [...projectsOf(context).claims].flatMap(([project, { networks }]) =>
    networks.some((id) => isOfCluster(context, id)) ? project : [],
  );
  return [...new Set([...containers.keys(), ...claims.keys(), ...rows.keys(), ...own])].sort();
}

export const placementOf = (context: PlacementContext, project: string): Placement =>
  surveyOf(context).placements.getOrInsertComputed(project, () => {
    const facts = placementFacts(context, project);
    return facts === null ? NOWHERE : placementFrom(facts);
  });

/** A host that has served a part of the project since before there was a permission to deploy has that for this project. */
export function hostFor({ cluster }: Pick<ViewContext, "cluster">, project: string, node: NodeRow): Host {
  const serves = (): boolean =>
    cluster?.services()?.some(({ service }) => service.project === project && isAdmitted(node, service)) ?? false;
  return {
    node: node.id,
    name: node.name,
    number: node.number,
    mayDeploy: mayDeploy(node) || serves(),
    awaitsUpgrade: awaitsUpgrade(node),
  };
}

/** Reports whether a manager answers that keeps the row of owners. A cluster of Kubernetes has none. */
export const mayStoreOwners = (context: Pick<ViewContext, "cluster">): boolean =>
  context.cluster?.isConnected === true && projectRows(context) !== undefined;

/** The owners that this host remembers. They only count if it may deploy. */
export function ownersSeenHere(context: PlacementContext, project: string): readonly OwnerDecision[] {
  const { seen } = sharingOf(context, project);
  const node = context.cluster?.node(context.cluster.self?.id ?? "");
  return node !== undefined && seen?.node === node.id && hostFor(context, project, node).mayDeploy ? seen.owners : [];
}

/** Null: this host isn't in a cluster. */
export function placementFacts(context: PlacementContext, project: string): PlacementFacts | null {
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
    self: hostFor(context, project, node),
    others: claims.flatMap(({ claim: { names, data }, host }) => (names.length === 0 || !data ? [] : projectOnHost(host, data))),
    containers: ownContainers(context, project, survey.containers.get(project) ?? []),
    sharing: sharingOf(context, project),
    isUpgrading: [...cluster.otherNodes()].some(awaitsUpgrade),
  };
}

/** Null: none runs on the cluster's networks, and none that has is left. */
function ownContainers(context: PlacementContext, project: string, shared: readonly SharedContainer[]): OwnContainers | null {
  const book = projectsOf(context);
  const isShared = (network: Id): boolean => isOfCluster(context, network);
  const last = book.emptied.has(project) ? undefined : book.claims.get(project);
  const before = last?.networks.some(isShared) ? last : undefined;
  const running = new Map(shared.map(({ composeName, sandbox }) => [composeName, sandbox.labels]));
  const all = book.listed?.filter((one) => one.project === project) ?? null;
  const isOutdated = shared.some(
    ({ composeName, sandbox }) => sandbox.engine === "docker" && !all?.some((one) => one.composeName === composeName),
  );
  const listed = isOutdated ? null : all;
  const hasStopped = before?.isListed === true && (listed?.some(({ networks }) => networks.some(isShared)) ?? true);
  if (running.size === 0 && !hasStopped) return null;
  return { running, listed, isOfCluster: isShared, before: before?.data };
}

/** Undefined: the service has no container on this host, or that answers like any without data. */
export function roleHere(context: PlacementContext, { project, composeName }: ComposeNames): Role | undefined {
  const role = placementOf(context, project).here?.copies.get(composeName)?.role;
  // A clone's data is old, and its rows may still name it as the owner.
  return context.cluster?.self?.isClone && (role === "owner" || role === "copy") ? "spare" : role;
}

/** Reports whether the service's name only leads to this host's containers here, because this host's copy isn't a member. */
export function isKeptHere(context: PlacementContext, { project, composeName }: ComposeNames): boolean {
  const { membership, here } = placementOf(context, project);
  const isPresent = here !== null || surveyOf(context).present.has(project);
  return membership !== "member" && isPresent && (sharingOf(context, project).own?.includes(composeName) ?? true);
}

/** Reports whether this host's containers of the service may be members of the cluster's services. */
export function mayServe(context: PlacementContext, names: ComposeNames): boolean {
  const role = roleHere(context, names);
  if (role !== "own") return role !== "spare";
  // Services without data that had the cluster's visitors at the upgrade keep them until the user chooses.
  const hasOwner = placementOf(context, names.project).owners.some(({ name }) => name === names.composeName);
  return sharingOf(context, names.project).own !== undefined && !hasOwner;
}

/** Reports whether this host's containers of the service can't ask the cluster for domains and options. */
export const isKeptApart = (context: PlacementContext, names: ComposeNames): boolean =>
  roleHere(context, names) === "own" && !mayServe(context, names);

/** Reports whether no name leads to this host's containers of the service, not even here. */
export const isNameless = (context: PlacementContext, names: ComposeNames): boolean => roleHere(context, names) === "spare";

/** Reports whether names lead this host's clients to another host's container. */
export function answersHere(context: PlacementContext, row: EndpointRow): boolean {
  const { project, composeName } = { ...row, ...row.withheld };
  if (project === undefined || composeName === undefined) return true;
  if (isKeptHere(context, { project, composeName })) return false;
  const placement = placementOf(context, project);
  const entry = placement.owners.find(({ name }) => name === composeName);
  // The managers don't count a laptop's container as the project's, but it has the same aliases.
  const isOnServer = partsOf(placement).some(({ mayDeploy, copies }) => mayDeploy && copies.has(composeName));
  if (row.withheld?.project !== undefined && entry?.owner !== row.node && (isOnServer || entry !== undefined)) return false;
  const part = placement.others.find(({ node }) => node === row.node);
  return answersForOthers(entry, composeName, row.node, part);
}

/** The containers whose aliases other hosts don't get, so that a host doesn't use them before it has their claim. */
export const unpublishedContainers = (context: PlacementContext): SandboxRecord[] =>
  [...surveyOf(context).containers.values()].flat().flatMap((one) => (mayServe(context, one) ? [] : one.sandbox));
