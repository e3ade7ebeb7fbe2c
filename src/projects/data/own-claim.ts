// Describes this host's containers of a project for the field `data` of its claim.
//
// Docker's list is the only source that has mounts, and containers that haven't started. While it is unknown, the last claim counts.
import type { ListedContainer } from "../claim.ts";
import type { ClaimedData, ServiceCopy } from "../data-records.ts";
import { copiesAskedBy, type Labels } from "../labels.ts";
import { CLAIM_LIMITS } from "../records.ts";
import { sorted } from "./hosts.ts";

export interface OwnContainers {
  /** The labels of those that run on the cluster's networks, by their service. */
  readonly running: ReadonlyMap<string, Labels>;
  /** Null: Docker's list is unknown or outdated. */
  readonly listed: readonly ListedContainer[] | null;
  readonly isOfCluster: (network: string) => boolean;
  /** From the last claim, if the project has had containers on the cluster's networks since then without a break. */
  readonly before: ClaimedData | undefined;
}

/** The result is sorted by name, and has the roles of the last claim. */
export function describeOwn(containers: OwnContainers): ServiceCopy[] {
  const { running, listed, before } = containers;
  const known = listed === null ? (before?.services ?? []) : fromList(containers, listed);
  const all = new Map(known.map((copy) => [copy.name, copy]));
  for (const [name, labels] of running)
    if (!all.has(name) || all.get(name)!.isLocal) all.set(name, { name, copies: copiesAskedBy(labels) });
  return sorted(all.keys())
    .slice(0, CLAIM_LIMITS.services)
    .map((name) => {
      const role = before?.services.find((one) => one.name === name)?.role;
      return { ...all.get(name)!, ...(role !== undefined && { role }) };
    });
}

function fromList(containers: OwnContainers, listed: readonly ListedContainer[]): ServiceCopy[] {
  const services = Map.groupBy(listed, ({ composeName }) => composeName);
  return [...services].flatMap(([name, replicas]): ServiceCopy | [] => {
    const hasData = replicas.some(({ dataPath }) => dataPath !== undefined);
    const copies = copiesOf(containers, name, replicas);
    // Version 0.7.0 wrote "false" into the files of sites with data. That mustn't outlast the data.
    const isReadOnly = copies === "false" && !hasData && replicas.some((one) => one.hasDomain && one.hasReadOnlyMount);
    const sources = sorted(replicas.flatMap(({ dataSources }) => dataSources ?? []));
    const copy: ServiceCopy = {
      name,
      hasData,
      ...(copies !== undefined && { copies: isReadOnly ? "implied" : copies }),
      ...(sources.length > 0 && { sources }),
    };
    if (replicas.some(({ networks }) => networks.some(containers.isOfCluster))) return copy;
    return hasData ? { ...copy, isLocal: true } : [];
  });
}

/** A container that Docker has just created doesn't say yet which labels are the user's, so those of its predecessor count. */
function copiesOf({ running, before }: OwnContainers, name: string, replicas: readonly ListedContainer[]): string | undefined {
  const labels = running.get(name);
  const listed = replicas.find((one) => one.copies !== undefined)?.copies;
  return listed ?? (labels === undefined ? before?.services.find((one) => one.name === name)?.copies : copiesAskedBy(labels));
}
