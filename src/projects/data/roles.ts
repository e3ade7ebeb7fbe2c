// Which copies of a service answer its clients. Each copy of a service with data has a role:
//
//   owner   it has the service's name and visitors             spare   it runs, but the owner's copy answers, also on its host
//   copy    it answers beside the owner's, as labels ask       own     its host isn't a member, so it only answers there
//
// A service without data only has a role if that is `own`.
import type { Ownership, ServiceCopy, Sharing } from "../data-records.ts";
import type { ProjectOnHost } from "./hosts.ts";

export type Role = NonNullable<ServiceCopy["role"]>;

export interface RoleFacts {
  readonly self: ProjectOnHost;
  /** The other hosts that are members. */
  readonly members: readonly ProjectOnHost[];
  readonly owners: readonly Ownership[];
  readonly sharing: Sharing;
}

/** The role of one of this host's copies. */
export function roleOf({ self, members, owners, sharing }: RoleFacts, copy: ServiceCopy): Role | undefined {
  const { name } = copy;
  const entry = owners.find((one) => one.name === name);
  if (entry?.owner === self.node) return "owner";
  if (self.membership !== "member" && (sharing.own?.includes(name) ?? true)) {
    const isElsewhere = entry !== undefined || members.some(({ mayDeploy, copies }) => mayDeploy && copies.has(name));
    return isElsewhere || !sharing.keepsVisitors ? "own" : undefined;
  }
  if (entry === undefined) return undefined;
  const isWanted = copy.copies === "true" && entry.copies === "true";
  return isWanted || isReplica(sharing, entry, copy) ? "copy" : "spare";
}

/** Copies that answered side by side before the upgrade go on, until `weft project move` or the label "false" chooses one. */
function isReplica({ replicas = [] }: Sharing, entry: Ownership, copy: ServiceCopy): boolean {
  const isMarked = replicas.some(({ name, movedAt }) => name === entry.name && movedAt === (entry.moved?.at ?? ""));
  return isMarked && entry.copies !== "false" && copy.copies !== "false";
}

/** Reports whether the service's name leads other hosts to this host's containers. `part`: undefined if its claim hasn't arrived. */
export function answersForOthers(entry: Ownership | undefined, service: string, node: string, part: ProjectOnHost | undefined): boolean {
  if (entry?.owner === node) return true;
  const copy = part?.copies.get(service);
  if (copy?.role === "own" || copy?.role === "spare") return false;
  if (entry === undefined || (copy?.copies === "true" && entry.copies === "true")) return true;
  // Any other host only has a say where labels ask for load balancing.
  return copy?.role === "copy" && (part!.mayDeploy || entry.copies === "implied");
}
