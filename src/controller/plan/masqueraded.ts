// The targets of published ports at which clients from this host's other networks get the gateway's address, because the target's network
// has the option `weft.ports.masquerade` (nat/other-networks.ts).
//
// The engine only sees a packet after the host has translated it. So a server whose allowlist or policy asks who the client is keeps the
// client's address, also while its list is only audited. The same goes for the front door, which may restrict a domain's visitors,
// and for a placeholder, unless its container is known to have no such rules.
import { asEnforced } from "../../policy/audit.ts";
import { isDoor } from "../../records/doors.ts";
import type { SandboxRecord, ServiceRecord } from "../../records/records.ts";
import type { PlanContext } from "../state/plan-context.ts";
import { isGuarded } from "./allowlists.ts";
import type { PublishTarget } from "./publications.ts";

type Records = Pick<PlanContext, "state" | "drivers">;

function needsRealClients(context: Records, server: SandboxRecord): boolean {
  const { asleep } = server;
  return (asleep?.lent !== undefined && asleep.isGuarded !== false) || isGuarded(context, asEnforced(server));
}

/** `owner`: the sandbox or service that publishes ports. `targets`: where these lead. */
export function masqueradedTargets(context: Records, owner: SandboxRecord | ServiceRecord, targets: readonly PublishTarget[]): string[] {
  const addresses = targets.filter(({ masqueradesClients }) => masqueradesClients).map(({ address }) => address);
  if (addresses.length === 0 || isDoor(owner)) return [];
  const servers = "namespacePath" in owner ? [owner] : context.state.membersOfService(owner.id);
  return servers.some((server) => needsRealClients(context, server)) ? [] : addresses;
}
