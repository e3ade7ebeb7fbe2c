// Reduces a host's containers to one claim for each project.
//
// Running containers say what they ask for, and the newest of a service counts. What stopped ones ask for is only known from the last
// claim. It stays until their engine lists its containers without them, so an engine that doesn't answer removes nothing. That only applies
// to Compose: other containers have no name that lasts, so their claim ends when they stop.

import { compareText } from "../base/text.ts";
import { domainText } from "../net/domain.ts";
import type { ComposeNames } from "../records/projects.ts";
import type { Id } from "../records/records.ts";
import { whyClosedAmong } from "./access.ts";
import { CLAIM_LIMITS, type Claim, type ServiceClaim } from "./records.ts";

export interface RunningContainer {
  readonly project: string;
  readonly composeName?: string;
  readonly networks: readonly Id[];
  readonly engine: string;
  /** Null: its labels ask for no service. */
  readonly asks: ServiceClaim | null;
  /** Whether it is starting, and may have further labels. */
  readonly isProvisional?: boolean;
}

/** A Compose container in Docker's list, whether it runs or not. */
export interface ListedContainer extends ComposeNames {
  /** Weft's networks. Empty: it is on none, or has never started. */
  readonly networks: readonly Id[];
  readonly isRunning?: boolean;
  /** Where it has data (data/mounts.ts), as a path in the container. Absent: it has none. */
  readonly dataPath?: string;
  /** See `DataFound`. */
  readonly dataSources?: readonly string[];
  /** See `copiesAskedBy`. Absent: it hasn't started yet, so its labels may be its image's. */
  readonly copies?: string;
  /** The names of its Compose files, if it has the label `weft.copies`. The last one that has the label decides. */
  readonly copiesFiles?: readonly string[];
  readonly hasDomain?: boolean;
  readonly hasReadOnlyMount?: boolean;
  /** See `dependsOnOf`. */
  readonly dependsOn?: Readonly<Record<string, string>>;
  /** The values of the label `weft-project-id` on its project's networks. */
  readonly projectIds?: readonly string[];
}

export interface Containers {
  readonly running: readonly RunningContainer[];
  /** Null: Docker hasn't answered since a container last started. */
  readonly listed: readonly ListedContainer[] | null;
  readonly exists: (network: Id) => boolean;
  /** Reports whether a service's container was stopped because it sleeps. */
  readonly isAsleep: (claim: ServiceClaim) => boolean;
}

/** The only engine that lists its stopped containers. */
const LISTS = "docker";

const sorted = (texts: Iterable<string>): string[] => [...new Set(texts)].sort();
const keyOf = ({ composeName = "" }: Pick<ServiceClaim, "composeName">): string => composeName;

const byProject = <T extends { readonly project: string }>(all: readonly T[]): Map<string, T[]> =>
  Map.groupBy(all, ({ project }) => project);

/** `before`: the last claims, by project. */
export function claimsOf(containers: Containers, before: ReadonlyMap<string, Claim>): Map<string, Claim> {
  const { running, listed } = containers;
  const [runningOf, listedOf] = [byProject(running), listed && byProject(listed)];
  const claims = new Map<string, Claim>();
  for (const project of sorted([...before.keys(), ...runningOf.keys()])) {
    const own = { running: runningOf.get(project) ?? [], listed: listedOf && (listedOf.get(project) ?? []) };
    const claim = claimOf({ ...containers, ...own }, before.get(project));
    if (claim.names.length + claim.services.length > 0) claims.set(project, claim);
  }
  return claims;
}

/** Restarts and updates don't change since when a service asks for a domain. Nor does a typo that makes its label unreadable. */
function withAskedAt(next: ServiceClaim, last: ServiceClaim): ServiceClaim {
  const known = { ...Object.fromEntries((last.domains ?? []).map((one) => [domainText(one), last.startedAt])), ...last.askedAt };
  const isAsked = (text: string): boolean => next.domains?.some((one) => domainText(one) === text) ?? true;
  const earlier = Object.entries(known).filter(([text, at]) => isAsked(text) && at !== next.startedAt);
  return earlier.length === 0 ? next : { ...next, askedAt: Object.fromEntries(earlier) };
}

function claimOf({ running, listed, exists, isAsleep }: Containers, before: Claim | undefined): Claim {
  const services = new Map<string, ServiceClaim>();
  for (const { asks } of running)
    if (asks !== null && asks.startedAt >= (services.get(keyOf(asks))?.startedAt ?? "")) services.set(keyOf(asks), asks);
  for (const [key, newest] of services) {
    const replicas = running.flatMap(({ asks }) => (asks !== null && keyOf(asks) === key ? asks : []));
    const closed = whyClosedAmong(replicas);
    const inheritsAccess = replicas.some((one) => one.inheritsAccess);
    services.set(key, { ...newest, ...(closed !== null && { closed }), ...(inheritsAccess && { inheritsAccess }) });
  }
  for (const last of before?.services ?? []) {
    const next = services.get(keyOf(last));
    if (next !== undefined) services.set(keyOf(last), withAskedAt(next, last));
    // A running container without the labels has replaced it.
    if (running.some((one) => keyOf(one) === keyOf(last) && !one.isProvisional) && !isAsleep(last)) continue;
    if (services.has(keyOf(last))) continue;
    const isListed = last.engine === LISTS && last.composeName !== undefined && (listed?.some((one) => keyOf(one) === keyOf(last)) ?? true);
    const networks = last.networks.filter(exists);
    if (networks.length > 0 && (isListed || isAsleep(last))) services.set(keyOf(last), { ...last, networks, isStopped: true });
  }
  // A claim only begins with a container that has started, because a refused copy of the project has stopped ones too.
  const ofCompose = running.filter(({ composeName }) => composeName !== undefined);
  const wasListed = before?.isListed === true;
  const stays = (network: Id): boolean => wasListed && (listed?.some(({ networks }) => networks.includes(network)) ?? true);
  const networks = sorted([...ofCompose.flatMap((one) => one.networks), ...(before?.networks ?? []).filter(stays)]).filter(exists);
  const stopped = listed?.filter((one) => one.networks.some(exists)).map(keyOf) ?? (wasListed ? before.names : []);
  return {
    names: networks.length === 0 ? [] : sorted([...ofCompose.map(keyOf), ...stopped]).slice(0, CLAIM_LIMITS.services),
    networks,
    ...((running.length > 0 || [...services.values()].some(isAsleep)) && { isRunning: true }),
    ...((wasListed || ofCompose.some(({ engine }) => engine === LISTS)) && { isListed: true }),
    services: [...services.values()].sort((a, b) => compareText(keyOf(a), keyOf(b))).slice(0, CLAIM_LIMITS.services),
  };
}
