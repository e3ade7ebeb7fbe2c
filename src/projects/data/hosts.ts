// What one host runs of a project on the cluster's networks, read from its claim.
import type { ClaimedData, ServiceCopy } from "../data-records.ts";

export interface Host {
  readonly node: string;
  readonly name: string;
  /** In the order of joining. */
  readonly number: number;
  readonly mayDeploy: boolean;
  /** Whether it still runs the previous release. */
  readonly awaitsUpgrade: boolean;
}

export interface ProjectOnHost extends Host, Omit<ClaimedData, "services"> {
  /** The services that have containers on the cluster's networks there, whether these run or not. */
  readonly copies: ReadonlyMap<string, ServiceCopy>;
  /** Its other services with data. */
  readonly local: readonly ServiceCopy[];
}

export const overlap = (one: readonly string[], other: readonly string[]): boolean => one.some((text) => other.includes(text));
export const sorted = (texts: Iterable<string>): string[] => [...new Set(texts)].sort();

export function projectOnHost(host: Host, { membership, id, services }: ClaimedData): ProjectOnHost {
  return {
    ...host,
    membership,
    ...(id !== undefined && { id }),
    copies: new Map(services.filter(({ isLocal }) => !isLocal).map((copy) => [copy.name, copy])),
    local: services.filter(({ isLocal }) => isLocal),
  };
}
