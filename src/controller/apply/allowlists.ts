// Records the connections that the engine has refused, or would have in audit mode.

import type { Refusal } from "../../datapath/datapath-api.ts";
import { PROTOCOL_NAMES, protocolName } from "../../net/port-spec.ts";
import { auditedBy } from "../../policy/audit.ts";
import type { Destination } from "../../policy/refusals.ts";
import type { EndpointRecord } from "../../records/records.ts";
import { holderOf } from "../plan/address-owners.ts";
import { opensPort } from "../plan/allowlists.ts";
import { viewEndpoint } from "../plan/endpoints.ts";
import { hasPolicies } from "../plan/policies.ts";
import { closedAddresses } from "../plan/spare-rules.ts";
import { allowlistsOf } from "../state/allowlists.ts";
import type { ApplyContext } from "../state/context.ts";
import { absentServer, nameFor, type WantedPort } from "../views/absent-servers.ts";
import { judgedOf, refusedBy, sidesAt, stepsAt } from "../views/explain.ts";
import { noteOneOff } from "../views/one-offs.ts";
import { reportAttempt } from "./refused-attempts.ts";

type RefusedContext = Pick<
  ApplyContext,
  | "clock"
  | "attached"
  | "cluster"
  | "drivers"
  | "leases"
  | "names"
  | "openNames"
  | "overShare"
  | "features"
  | "grandfathering"
  | "pending"
  | "spares"
  | "state"
>;

/** What a sandbox tried to reach, in the words of the list or policy that refuses it. */
function destinationOf(context: RefusedContext, endpoint: EndpointRecord, address: string, wanted: WantedPort): Destination {
  const [sandbox, view] = [context.state.sandboxes.get(endpoint.sandboxId!), viewEndpoint(context, endpoint)];
  const name = nameFor(context, endpoint.sandboxId!, address);
  const refusing = stepsAt(context, endpoint, "egress", address, wanted).flatMap(({ by, isAllowed }) => (isAllowed ? [] : by));
  const policy = refusing.find((by) => by.startsWith("policy "));
  // The steps are about the address, but a list may contain the name.
  const isListed = sandbox !== undefined && name !== undefined && opensPort(context, sandbox, view, name, wanted);
  const by = (isListed ? policy : undefined) ?? refusing[0] ?? "";
  const known = by === policy ? address : (name ?? address);
  const place = wanted.number === 0 ? known : `${known.includes(":") ? `[${known}]` : known}:${wanted.number}`;
  return { destination: `${place}${suffixOf(wanted)}`, by };
}

const suffixOf = ({ protocol }: WantedPort): string => (protocol === "other" || protocol === "tcp" ? "" : `/${protocol}`);

/** Notes what the engine has refused, for `weft drops` and for the user who started the program. */
export function noteRefused(context: RefusedContext, refused: readonly Refusal[]): void {
  for (const { port, address, isCaller, isAudit = false, protocol, destinationPort } of refused) {
    const endpoint = context.state.endpoints.get(port);
    if (endpoint === undefined || endpoint.sandboxId === null) continue;
    // No list lacks anything, and the spare has its own warning.
    if (!isCaller && closedAddresses(context, endpoint).includes(address)) continue;
    const wanted: WantedPort = { protocol: PROTOCOL_NAMES.get(protocol) ?? "other", number: destinationPort };
    if (!isCaller && absentServer(context, endpoint, address, wanted) !== null) continue;
    if (isCaller) {
      const by = isAudit ? auditedBy("ingress", false) : refusedBy(context, endpoint, "ingress", address, wanted);
      const holder = holderOf(context, endpoint.networkId, address) ?? "";
      const called = destinationPort === 0 ? "" : `${destinationPort}${suffixOf(wanted)}`;
      allowlistsOf(context).refusedCallers.add(endpoint.sandboxId, { address, holder, port: called, by });
    } else {
      const { destination, by } = destinationOf(context, endpoint, address, wanted);
      allowlistsOf(context).refusals.add(endpoint.sandboxId, { destination, by: isAudit ? auditedBy("egress", false) : by });
    }
    if (!isAudit && hasPolicies(context, { id: endpoint.sandboxId })) {
      const sides = sidesAt(context, endpoint, isCaller ? "ingress" : "egress", address, wanted);
      for (const judged of sides.flatMap((side) => judgedOf(side) ?? [])) noteOneOff(context, judged);
    }
    const name = (isCaller ? undefined : nameFor(context, endpoint.sandboxId, address)) ?? "";
    const guesses = isCaller
      ? []
      : allowlistsOf(context).askedNames.guesses(endpoint.sandboxId, address, Date.parse(context.clock.nowIso()));
    const attempt = { isCaller, isAudit, address, name, guesses, protocol: protocolName(protocol), port: destinationPort };
    reportAttempt(context, endpoint.sandboxId, endpoint.networkId, attempt);
  }
}
