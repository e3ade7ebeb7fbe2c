// Decides whether this host's copy of a project is a part of the cluster's project with that name:
//
//   member     it started the project first, owns some of its data, or has run `weft project share`
//   separate   it has run `weft project separate`
//   other      its files have another id, which counts as `separate`
//   waiting    nobody has chosen yet, so its new containers don't start on the cluster's networks
import type { ClaimedData, OwnerDecision, Sharing } from "../data-records.ts";

export type Membership = ClaimedData["membership"];

export interface ClusterProject {
  /** Whether it has a row, or a member on another host. */
  readonly exists: boolean;
  /** The host that started it first, as its row says. */
  readonly host: string | undefined;
  readonly id: string | undefined;
  readonly owners: readonly OwnerDecision[];
}

/** Reports whether the project is where this host is: the host has some of its data, or has started it if there is none. */
export const isHome = ({ host, owners }: Pick<ClusterProject, "host" | "owners">, node: string): boolean =>
  owners.length === 0 ? host === node : owners.some(({ owner }) => owner === node);

/** `isUp`: the host has had containers as a member since its last `down`. */
export function membershipOf(project: ClusterProject, node: string, sharing: Sharing, isUp: boolean): Membership {
  if (sharing.choice === "separate") return "separate";
  if (sharing.own !== undefined && project.owners.some(({ owner }) => owner !== node)) return "waiting";
  if (!project.exists || isHome(project, node) || hasShared(project, node, sharing, isUp)) return "member";
  if (sharing.id !== undefined && sharing.id !== project.id) return "other";
  return project.host === node ? "member" : "waiting";
}

/**
 * A choice isn't for another cluster, nor for a new project with the name of a removed one. But a restored backup can also change the
 * project's host, and running containers mustn't lose their database by that.
 */
function hasShared({ host }: ClusterProject, node: string, sharing: Sharing, isUp: boolean): boolean {
  const isSameProject = isUp || host === undefined || host === (sharing.host ?? host);
  return sharing.choice === "shared" && node === (sharing.node ?? node) && isSameProject;
}

/** The record of a member. `node` undefined: it isn't in a cluster yet. */
export function asMember(sharing: Sharing, node: string | undefined, host: string | undefined): Sharing {
  const { own: _own, keepsVisitors: _keeps, node: _node, host: _host, ...rest } = sharing;
  return { ...rest, choice: "shared", ...(node !== undefined && { node }), ...(host !== undefined && { host }) };
}

/** The record after the host's networks have got this id. Another one than the project's ends an earlier `share`. */
export function withOwnId({ id: before, ...sharing }: Sharing, id: string | undefined, project: ClusterProject): Sharing {
  if (id === undefined) return sharing;
  const { choice, ...withoutChoice } = sharing;
  const isLeaving = choice === "shared" && project.exists && id !== before && id !== project.id;
  return { ...(isLeaving ? withoutChoice : sharing), id };
}
