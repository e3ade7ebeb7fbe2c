// Records the connections that the engine has refused, or would have in audit mode.

import type { Refusal } from "../../datapath/datapath-api.ts";
import { PROTOCOL_NAMES, type Protocol, protocolName } from "../../net/port-spec.ts";
import { auditedBy } from "../../policy/audit.ts";
import type { Destination } from "../../policy/refusals.ts";
import type { EndpointRecord, Id } from "../../records/records.ts";
import { holderOf } from "../plan/address-owners.ts";
import { opensPort } from "../plan/allowlists.ts";
import { isInside } from "../plan/dns-rebinding.ts";
import { viewEndpoint } from "../plan/endpoints.ts";
import { hasPolicies } from "../plan/policies.ts";
import { allowlistsOf } from "../state/allowlists.ts";
import type { ApplyContext } from "../state/context.ts";
import { judgedOf, refusedBy, sidesAt, stepsAt } from "../views/explain.ts";
import { noteOneOff } from "../views/one-offs.ts";
import { reportAttempt } from "./refused-attempts.ts";

type RefusedContext = Pick<
  ApplyContext,
  "clock" | "attached" | "cluster" | "drivers" | "leases" | "names" | "openNames" | "overShare" | "features" | "pending" | "state"
>;

/** The name that the sandbox's programs have for the address, because its list may contain it. */
function nameFor(context: RefusedContext, id: Id, address: string): string | undefined {
  const { names, openNames, state } = context;
  const { askedNames } = allowlistsOf(context);
  const sandbox = state.sandboxes.get(id);
  const given = sandbox === undefined ? [] : (names.extraHosts?.(sandbox) ?? []);
  const found = askedNames.of(id, address) ?? given.find((one) => one.address === address)?.name;
  // These survive the daemon.
  return found ?? openNames.of(id).find((one) => one.address === address && (one.isLocal || !isInside(context, address)))?.name;
}

interface Wanted {
  readonly protocol: Protocol | "other";
  readonly number: number;
}

/** What a sandbox tried to reach, in the words of the list or policy that refuses it. */
function destinationOf(context: RefusedContext, endpoint: EndpointRecord, address: string, wanted: Wanted): Destination {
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

const suffixOf = ({ protocol }: Wanted): string => (protocol === "other" || protocol === "tcp" ? "" : `/${protocol}`);

/** Reports whether a listed neighbour had the address before it was stopped or recreated. Its clients try there until they notice. */
function isOldAddress(context: RefusedContext, endpoint: EndpointRecord, address: string, name: string, wanted: Wanted): boolean {
  const sandbox = context.state.sandboxes.get(endpoint.sandboxId!);
  if (sandbox === undefined || name === "" || !isInside(context, address)) return false;
  // A policy may refuse an address that is still open and in use.
  const isOld = context.openNames.find(sandbox.id, name, address) === undefined || holderOf(context, endpoint.networkId, address) === null;
  return isOld && opensPort(context, sandbox, viewEndpoint(context, endpoint), name, wanted);
}

/** Notes what the engine has refused, for `weft drops` and for the user who started the program. */
export function noteRefused(context: RefusedContext, refused: readonly Refusal[]): void {
  for (const { port, address, isCaller, isAudit = false, protocol, destinationPort } of refused) {
    const endpoint = context.state.endpoints.get(port);
    if (endpoint === undefined || endpoint.sandboxId === null) continue;
    const wanted: Wanted = { protocol: PROTOCOL_NAMES.get(protocol) ?? "other", number: destinationPort };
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
    if (!isCaller && isOldAddress(context, endpoint, address, name, wanted)) continue;
    const guesses = isCaller
      ? []
      : allowlistsOf(context).askedNames.guesses(endpoint.sandboxId, address, Date.parse(context.clock.nowIso()));
    const attempt = { isCaller, isAudit, address, name, guesses, protocol: protocolName(protocol), port: destinationPort };
    reportAttempt(context, endpoint.sandboxId, endpoint.networkId, attempt);
  }
}
