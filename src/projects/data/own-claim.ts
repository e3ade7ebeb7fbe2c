// Describes this host's containers of a project for the field `data` of its claim.
//
// Docker's list is the only source that has mounts, and containers that haven't started. While it is unknown, the last claim counts.
import type { ListedContainer } from "../claim.ts";
import type { ClaimedData, ListedCopy, Sharing } from "../data-records.ts";
import { copiesAskedBy, type Labels } from "../labels.ts";
import { CLAIM_LIMITS, type Claim } from "../records.ts";
import { domainsByService, labelledDomainTexts } from "./domains.ts";
import { domainsIn, sorted } from "./hosts.ts";

export interface OwnContainers {
  /** Those that run on the cluster's networks, by their service. */
  readonly running: ReadonlyMap<string, { readonly startedAt: string; readonly labels: Labels }>;
  /** Null: Docker's list is unknown or outdated. */
  readonly listed: readonly ListedContainer[] | null;
  readonly isOfCluster: (network: string) => boolean;
  /** The last claim, if the project has had containers on the cluster's networks since then without a break. */
  readonly before: Claim | undefined;
  readonly sharing: Sharing;
}

/** Also returns the record without what only concerns a project that isn't on the cluster's networks yet. */
export function describeOwn(containers: OwnContainers): { readonly data: ClaimedData; readonly sharing: Sharing } {
  const { running, listed, before } = containers;
  const known = listed === null ? lastKnown(containers) : fromList(containers, listed);
  const unlisted = [...running].filter(([name]) => !known.some((one) => one.name === name && !one.isLocal));
  const all = [
    ...known.filter(({ name }) => !unlisted.some(([other]) => other === name)),
    ...unlisted.map(([name, { labels }]): ListedCopy => fromLabels(name, labels)),
  ];
  const names = sorted(all.map(({ name }) => name)).slice(0, CLAIM_LIMITS.services);
  const sharing = withPast(containers.sharing, names, listed !== null);
  const services = names.map((name): ListedCopy => {
    const { past: _, ...copy } = all.find((one) => one.name === name)!;
    const past = sharing.past.find((one) => one.name === name)?.how;
    return { ...copy, ...(past !== undefined && { past }) };
  });
  const upAt = before === undefined ? sorted(Array.from(running.values(), ({ startedAt }) => startedAt))[0] : before.data?.upAt;
  const first = (before?.data?.first ?? (listed === null ? undefined : names))?.filter((name) => names.includes(name));
  const domains = listed?.flatMap((one) => one.domains ?? []) ?? (before === undefined ? [] : domainsIn(before));
  const data = { ...(upAt !== undefined && { upAt }), ...(first && { first }), services, domains: sorted(domains), own: sharing.own };
  return { data: sharing.spares === undefined ? data : { ...data, spares: sharing.spares }, sharing };
}

function fromLabels(name: string, labels: Labels): ListedCopy {
  const domains = labelledDomainTexts(labels);
  return { name, copies: copiesAskedBy(labels), ...(domains !== undefined && { domains }) };
}

function lastKnown({ before, running }: OwnContainers): readonly ListedCopy[] {
  if (before?.data !== undefined) return before.data.services;
  // In a claim of version 0.5.0, only services with data have a role.
  return (before?.names ?? []).map((name) => {
    const hasData = before?.copies?.some((one) => one.name === name);
    const labels = running.get(name)?.labels;
    return { name, ...(hasData && { hasData }), ...(labels !== undefined && { copies: copiesAskedBy(labels) }) };
  });
}

/** A container that Docker has just created doesn't say yet which labels are the user's, so those of its predecessor count. */
function fromList(containers: OwnContainers, listed: readonly ListedContainer[]): ListedCopy[] {
  return Array.from(
    Map.groupBy(listed, ({ composeName }) => composeName),
    ([name, replicas]): ListedCopy | [] => {
      const labels = containers.running.get(name)?.labels;
      const hasData = replicas.some(({ dataPath }) => dataPath !== undefined);
      const copies =
        replicas.find((one) => one.copies !== undefined)?.copies ??
        (labels === undefined ? lastKnown(containers).find((one) => one.name === name)?.copies : copiesAskedBy(labels));
      const domains = domainsByService(replicas)[name];
      const sources = sorted(replicas.flatMap(({ dataSources }) => dataSources ?? []));
      const copy: ListedCopy = {
        name,
        hasData,
        ...(copies !== undefined && { copies }),
        ...(domains !== undefined && { domains }),
        ...(sources.length > 0 && { sources }),
        ...(replicas.some(({ hasReadOnlyMount }) => hasReadOnlyMount) && { hasReadOnlyMount: true }),
      };
      if (replicas.some(({ networks }) => networks.some(containers.isOfCluster))) return copy;
      return hasData ? { ...copy, isLocal: true } : [];
    },
  ).flat();
}

function withPast({ alone, wasDown, hasClashed: _, ...rest }: Sharing, names: readonly string[], isListed: boolean): Sharing {
  const added = [
    ...(alone?.data ?? []).map((name) => ({ name, how: "alone" })),
    ...(wasDown ? names : []).map((name) => ({ name, how: "down" })),
  ];
  const past = [...rest.past, ...added].filter((one, at, all) => all.findIndex(({ name }) => name === one.name) === at);
  return { ...rest, past, ...(wasDown && !isListed && { wasDown }) };
}
