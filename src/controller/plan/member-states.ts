// The current state of a service's members, on this host and on others.

import { type EndpointRow, sandboxOf } from "../../cluster/rows.ts";
import { laptopOf } from "../../records/laptops.ts";
import type { Id, SandboxRecord, ServiceRecord } from "../../records/records.ts";
import type { Context, ViewContext } from "../state/context.ts";
import type { MemberStatus } from "../state/member-events.ts";
import { awayOn } from "./host-paths.ts";
import { hasOlderRules } from "./older-sandboxes.ts";
import { hasUnreadableDomain } from "./port-restrictions.ts";
import { publishTargets } from "./publications.ts";

/** Reports whether a member on another host has announced that it is leaving, which the cluster's rows may not have yet. */
export const leaves = ({ leavingElsewhere }: Pick<ViewContext, "leavingElsewhere">, { id, member }: EndpointRow): boolean =>
  (leavingElsewhere.get(id) ?? 0) > (member?.since ?? 0);

export function statusHere(
  { members, cluster }: Pick<ViewContext, "members" | "cluster">,
  service: ServiceRecord,
  sandbox: SandboxRecord,
): MemberStatus {
  const self = cluster?.self?.id ?? null;
  const laptop = laptopOf(sandbox);
  return {
    sandbox,
    host: self === null ? null : (cluster!.node(self)?.name ?? null),
    hostId: self,
    isHere: true,
    state: members.state(sandbox, service.health),
    failure: members.failure(sandbox.id),
    weight: sandbox.service?.weight ?? 0,
    ...(service.sleep && members.sleep(sandbox.id)),
    ...(laptop && { laptop }),
  };
}

/** What other hosts are told about a member on this one. Null: the sandbox isn't a member of a cluster's service. */
export function memberPart(
  context: Pick<ViewContext, "drivers" | "grandfathering" | "members" | "state"> & Partial<Pick<Context, "door">>,
  sandbox: SandboxRecord,
): NonNullable<EndpointRow["member"]> | null {
  const { state, members } = context;
  const service = state.services.get(sandbox.service?.id ?? "");
  if (sandbox.service === null || !service?.cluster) return null;
  const failure = members.failure(sandbox.id);
  const { keptAwakeBy: _, ...sleep } = members.sleep(sandbox.id);
  const domainPorts = context.door?.host?.domainPorts?.(sandbox.id);
  const laptop = laptopOf(sandbox);
  return {
    ...{ service: service.id, weight: sandbox.service.weight },
    ...{ state: members.state(sandbox, service.health), since: members.since(sandbox, service.health) },
    reach: publishTargets(context, sandbox).map(({ family }) => family),
    ...(failure === null ? {} : { failure }),
    ...sleep,
    ...(domainPorts && { domainPorts }),
    ...(laptop && { laptop }),
    ...(!hasOlderRules(context, sandbox) && { restrictsPorts: true }),
    ...(hasUnreadableDomain(sandbox) && { hasUnreadableDomain: true }),
  };
}

export interface MemberElsewhere {
  readonly status: MemberStatus;
  /** Its endpoints. */
  readonly rows: readonly EndpointRow[];
}

/** The members on other hosts. */
export function membersElsewhere(
  context: Pick<ViewContext, "cluster" | "drivers" | "leavingElsewhere" | "state">,
  service: Id,
): MemberElsewhere[] {
  const { cluster } = context;
  const bySandbox = Map.groupBy(cluster?.membersOf(service) ?? [], sandboxOf);
  if (cluster === undefined || bySandbox.size === 0) return [];
  const isAway = awayOn(context);
  return Array.from(bySandbox.values(), (rows) => {
    const { sandboxId: id, name, node, member } = rows[0]!;
    const { state, failure = null, weight, asleepSince, wokenBy, domainPorts, laptop } = member!;
    const isDown = rows.every((row) => isAway(node, row.networkId));
    const isLeaving = rows.some((row) => leaves(context, row));
    const status: MemberStatus = {
      sandbox: { id, name },
      host: cluster.node(node)?.name ?? node,
      hostId: node,
      isHere: false,
      state: state !== "serving" ? state : isDown ? "unreachable" : isLeaving ? "draining" : "serving",
      failure: isDown ? "its host is down, or can't be reached from here" : failure,
      weight,
      ...(asleepSince && { asleepSince }),
      ...(wokenBy && { wokenBy }),
      ...(domainPorts && { domainPorts }),
      ...(laptop && { laptop }),
    };
    return { status, rows };
  });
}
