// Tells whether this host may give its id to a project that runs without one. That mustn't change which data any container uses.
import type { Ownership } from "../../data-records.ts";
import { answersForOthers, type Roles } from "../answering.ts";
import { type ClusterDomains, domainsOn, type OtherDomains, otherDomains } from "../domains.ts";
import type { ProjectOnHost } from "../hosts.ts";

export type IdObstacle =
  /**
   * Copies of a service are in use on these hosts, beside the owner's:
   *
   *   own          each only answers on its host
   *   balanced     all answer, because the service has a domain or `weft.service`
   *   replicated   all answer, as they did before the upgrade from version 0.5.0
   */
  | { readonly kind: "own" | "balanced" | "replicated"; readonly service: string; readonly hosts: readonly string[] }
  /** A user may have typed the id to make this host's copy another project. */
  | { readonly kind: "not-owner" }
  | ({ readonly kind: "other-domains" } & OtherDomains);

interface RunningProject extends ClusterDomains {
  readonly owners: readonly Ownership[];
}

export function obstacleToId(project: RunningProject, here: Roles & { readonly part: ProjectOnHost }): IdObstacle | undefined {
  const { owners, members } = project;
  const inUse = copiesInUse(owners, [here.part, ...members]);
  if (inUse !== undefined || here.sharing.choice === "shared") return inUse;
  if (owners.length > 0) return owners.some(({ owner }) => owner === here.part.node) ? undefined : { kind: "not-owner" };
  const differing = otherDomains(domainsOn(here.part), {}, project);
  return differing && { kind: "other-domains", ...differing };
}

/** Undefined: there are none, or `weft.copies: "true"` asks for them. */
export function copiesInUse(owners: readonly Ownership[], hosts: readonly ProjectOnHost[]): IdObstacle | undefined {
  const servers = hosts.filter(({ mayDeploy, isSeparate, isKeptApart }) => mayDeploy && !isSeparate && !isKeptApart);
  const apart = servers.filter(({ own }) => own.length > 0);
  if (apart.length > 0) {
    const own = apart.flatMap((host) => host.own);
    const service = own.find((name) => owners.some((entry) => entry.name === name)) ?? own[0]!;
    return { kind: "own", service, hosts: apart.map(({ name }) => name) };
  }
  for (const entry of owners.filter(({ hasData, copies }) => hasData !== false && copies !== "true")) {
    const { name, owner, isReplicated } = entry;
    const answering = servers.filter(
      (host) => host.node !== owner && host.copies.has(name) && answersForOthers(entry, name, host.node, host),
    );
    if (answering.length > 0)
      return { kind: isReplicated ? "replicated" : "balanced", service: name, hosts: answering.map((host) => host.name) };
  }
  return undefined;
}
