// Reports changes of services' members: as events, and to the cluster's other hosts.
import type { Id, ServiceRecord } from "../../records/records.ts";
import { memberPart, membersElsewhere, statusHere } from "../plan/member-states.ts";
import type { ApplyContext } from "../state/context.ts";

/** Reports what has happened to the service's members since the last call. Called whenever they may have changed. */
export function reportMembers(
  context: Pick<ApplyContext, "state" | "pending" | "drivers" | "members" | "cluster" | "leavingElsewhere" | "memberEvents" | "records">,
  id: Id,
): void {
  const service = context.state.services.get(id);
  if (service === undefined) {
    context.memberEvents.forget(id);
    return;
  }
  const here = context.state.membersOfService(id).filter((sandbox) => !context.pending.has(sandbox.id));
  context.memberEvents.compare(service, [
    ...here.map((sandbox) => statusHere(context, service, sandbox)),
    ...membersElsewhere(context, id).map(({ status }) => status),
  ]);
  // No call follows its removal.
  if (context.records.isHidden(id)) context.memberEvents.forget(id);
}

/** What the cluster was last told about each service's members on this host. */
const told = new WeakMap<ServiceRecord, string>();

/** Has this host's members published if they have changed. Most changes of a large service are about the members of other hosts. */
export function publishMembers(context: Pick<ApplyContext, "cluster" | "drivers" | "grandfathering" | "members" | "state">, id: Id): void {
  const { cluster, state } = context;
  const service = state.services.get(id);
  if (!service?.cluster) return;
  const here = state.membersOfService(id);
  const text = JSON.stringify(here.map((sandbox) => [sandbox.id, memberPart(context, sandbox)]));
  if (here.length > 0 && told.get(service) !== text) cluster?.membersChanged();
  told.set(service, text);
}
