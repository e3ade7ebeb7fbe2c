// Keeps a spare from taking work: it opens no connections to its project's other containers and VIPs, on any of Weft's networks.
//
// That is one more egress list of each endpoint, which allows all other addresses. Every list has to allow a connection, so the user's own
// lists never get wider. Other spares are closed too, because no name leads to them. Sidecars have their service's sandbox, so they share
// its rules. port-restrictions.ts closes a spare's published ports, and apply/spares.ts finds the spares.

import type { RuleDeclaration } from "../../datapath/declarations.ts";
import { addressBits, parseAddress } from "../../net/address.ts";
import { formatPrefix, parsePrefix, prefixOf, prefixWithout } from "../../net/prefix.ts";
import { everywhere } from "../../policy/rules.ts";
import { composeNamesOf } from "../../records/projects.ts";
import type { EndpointRecord, Id, SandboxRecord } from "../../records/records.ts";
import type { PlanContext } from "../state/plan-context.ts";
import { addressesOf } from "./policies.ts";

type SpareRuleContext = Pick<PlanContext, "cluster" | "spares" | "state">;

/** The addresses on the endpoint's network to which it may not connect. Empty: its sandbox is no spare. */
export function closedAddresses({ cluster, spares, state }: SpareRuleContext, { sandboxId, networkId }: EndpointRecord): string[] {
  const project = spares.get(sandboxId ?? "");
  if (project === undefined) return [];
  const ownSandbox = (id: Id | null): SandboxRecord | undefined => {
    const sandbox = state.sandboxes.get(id ?? "");
    return sandbox !== undefined && composeNamesOf(sandbox)?.project === project ? sandbox : undefined;
  };
  const endpoints = state.endpointsOfNetwork(networkId);
  const here = endpoints.filter((one) => one.sandboxId !== sandboxId && ownSandbox(one.sandboxId) !== undefined);
  const elsewhere = (cluster?.endpointsOf(networkId) ?? []).filter((row) => (row.project ?? row.withheld?.project) === project);
  // A service of the label `weft.service` belongs to no project, but its members do.
  const joined = [...here.map((one) => ownSandbox(one.sandboxId)!.service?.id), ...elsewhere.map(({ member }) => member?.service)];
  const vips = endpoints.filter(
    ({ service }) => service && (joined.includes(service.id) || state.services.get(service.id)?.project === project),
  );
  return [...here, ...elsewhere, ...vips].flatMap(addressesOf);
}

/** The rules of a spare's list. `list`: its number at the endpoint. */
export function spareRules(context: SpareRuleContext, endpoint: EndpointRecord, list: number): RuleDeclaration[] {
  const holes = closedAddresses(context, endpoint)
    .map((text) => parseAddress(text))
    .map((address) => prefixOf(address, addressBits(address.family)));
  return everywhere(endpoint.id, list).flatMap((rule) =>
    prefixWithout(parsePrefix(rule.prefix), holes).map((part) => ({ ...rule, prefix: formatPrefix(part) })),
  );
}
