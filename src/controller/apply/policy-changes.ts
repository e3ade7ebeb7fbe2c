// Finds the sandboxes that a policy change affects. Everything on a network reads its record, but most policies close only a few
// sandboxes, and on most hosts of a cluster none. So such a change isn't an input of the record's readers (state/tracked-records.ts).

import type { Id } from "../../records/records.ts";
import { hasPolicies, sandboxesClosedBy } from "../plan/policies.ts";
import type { ApplyContext } from "../state/context.ts";
import { FAULTS, groupOwner, serviceOwner } from "../state/declared.ts";

/** Marks the owners as due that depend on changed policies. */
export function followPolicies(context: Pick<ApplyContext, "inputs" | "records" | "state">): void {
  const { inputs, records, state } = context;
  const concerned = new Set<Id>();
  for (const [id, before] of records.formerPolicies) {
    inputs.due.add(groupOwner(id)).add(FAULTS);
    for (const policies of [...before, state.networks.get(id)?.policies ?? []])
      for (const sandbox of sandboxesClosedBy(context, id, policies)) concerned.add(sandbox);
  }
  records.formerPolicies.clear();
  // Policies select members by their service's names, which an owner hasn't read if the network had no policies then.
  const prefix = serviceOwner("");
  for (const key of records.changedKeys) {
    if (!key.startsWith(prefix)) continue;
    for (const member of state.membersOfService(key.slice(prefix.length))) if (hasPolicies(context, member)) concerned.add(member.id);
  }
  // The same goes for containers whose doubtful labels name a service.
  if ([...records.changedKeys].some((key) => key.startsWith(prefix))) {
    for (const one of state.sandboxes.values()) if (one.doubtful?.names.length && hasPolicies(context, one)) concerned.add(one.id);
  }
  for (const id of concerned) records.touch(id);
}
