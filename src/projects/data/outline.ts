// Sums up what a project has run on this host outside the cluster's networks.
import type { ListedContainer } from "../claim.ts";
import type { Outline } from "../data-records.ts";
import { sorted } from "./hosts.ts";

/** Data that the label `weft.copies` calls replicated doesn't count, on either side. */
export const outlineOf = (containers: readonly ListedContainer[]): Outline => ({
  names: sorted(containers.map(({ composeName }) => composeName)),
  data: sorted(containers.flatMap(({ composeName, dataPath, copies }) => (dataPath !== undefined && copies !== "true" ? composeName : []))),
  domains: sorted(containers.flatMap(({ domains = [] }) => domains)),
});

export const united = (one: Outline, other: Outline | undefined): Outline => ({
  names: sorted([...one.names, ...(other?.names ?? [])]),
  data: sorted([...one.data, ...(other?.data ?? [])]),
  domains: sorted([...one.domains, ...(other?.domains ?? [])]),
});
