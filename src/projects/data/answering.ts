// Which copies of a service with data answer its clients. Each copy has one role:
//
//   owner     it has the service's name and visitors           spare     it runs, but the owner's copy answers, also on this host
//   copy      it answers beside the owner's, as labels ask     own       it may be another deployment's, so it only answers on this host
//   pending   neither answers here until Docker has listed the project's containers
import type { Ownership, Sharing } from "../data-records.ts";
import { asksForCopies, type ProjectOnHost } from "./hosts.ts";

export type Role = "owner" | "copy" | "spare" | "own" | "pending";

export interface Roles {
  /** For the services that have an owner, and for which this host has a container or keeps to its own. */
  readonly roles: ReadonlyMap<string, Role>;
  /** The services whose names only lead to this host's containers here. */
  readonly keptHere: readonly string[];
  /** Those of them that other hosts have too, and mustn't reach here. */
  readonly contested: readonly string[];
  /** What this host has to remember from now on. */
  readonly sharing: Sharing;
}

/** Reports whether a host's copy answers beside the owner's. Both have to ask for that. */
export function isWantedCopy(entry: Ownership, { copies, mayDeploy, domains }: ProjectOnHost): boolean {
  const copy = copies.get(entry.name);
  if (copy === undefined || !asksForCopies(entry, entry.isReplicated)) return false;
  // A laptop needs labels, and the managers keep it out of projects with domains.
  return mayDeploy ? asksForCopies(copy, entry.isReplicated) : asksForCopies(copy) && domains.length === 0;
}

/** Reports whether the service's name leads other hosts to this host's containers. `part`: undefined if its claim hasn't arrived. */
export function answersForOthers(entry: Ownership | undefined, service: string, node: string, part: ProjectOnHost | undefined): boolean {
  if (entry?.owner === node) return true;
  if (part?.own.includes(service) || part?.copies.get(service)?.role === "second") return false;
  return entry === undefined || (part !== undefined && isWantedCopy(entry, part));
}
