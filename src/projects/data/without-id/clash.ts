// Tells whether a project that has run on this host alone may merge with the cluster's project of that name.
import type { Outline, Ownership } from "../../data-records.ts";
import { areOtherSites, overlap, type ProjectOnHost, sorted } from "../hosts.ts";

/** What the project has on the other hosts that may deploy, including data that has no container at the moment. */
export function namesakeOf(self: string, others: readonly ProjectOnHost[], owners: readonly Ownership[]): Outline {
  const servers = others.filter(({ mayDeploy }) => mayDeploy);
  const foreign = owners.filter(({ owner }) => owner !== self);
  return {
    names: sorted([...servers.flatMap(({ copies }) => [...copies.keys()]), ...foreign.map(({ name }) => name)]),
    data: foreign.flatMap(({ name, copies }) => (copies === "true" ? [] : name)),
    domains: sorted([...servers, ...foreign].flatMap(({ domains }) => domains)),
  };
}

/** Returns why both are probably different deployments, to follow "because". Null: nothing says so. */
export function whyClashing(here: Outline, there: Outline): string | null {
  // Through an app that both have, each would also reach a database that only the other has.
  if (here.data.length > 0 && there.data.length > 0 && overlap(here.names, there.names)) return "both have data";
  return areOtherSites(here.domains, there.domains) ? "they have different domains" : null;
}
