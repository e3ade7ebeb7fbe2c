// Opens the sandboxes and services that an egress list names, without a lookup: programs also know them by links, aliases and addresses.
// Other names in the list open with the DNS answer (apply/open-names.ts).

import { isOfHost } from "../../cluster/rows.ts";
import type { Declaration } from "../../datapath/declarations.ts";
import { asEnforced } from "../../policy/audit.ts";
import { addressRule } from "../../policy/rules.ts";
import { hasName } from "../../policy/stations.ts";
import { isComposeName } from "../../policy/words.ts";
import type { EndpointRecord, Id, SandboxRecord } from "../../records/records.ts";
import { isEgress, policyOf } from "../../records/roles.ts";
import type { PlanContext } from "../state/plan-context.ts";
import { listsOf, withoutDuplicates } from "./allowlists.ts";
import { withoutFalseDoor } from "./door-name.ts";
import { type EndpointView, viewEndpoint } from "./endpoints.ts";
import { addressesOf, composeStations } from "./policies.ts";

type Records = Pick<PlanContext, "cluster" | "drivers" | "state">;
type Named = Pick<EndpointRecord, "name" | "aliases">;

/** The rules for the neighbours that the endpoint's egress lists name. Null: there are none. */
export function neighbourDeclaration(context: Records, endpoint: EndpointRecord, sandbox: SandboxRecord): Declaration | null {
  const view = viewEndpoint(context, endpoint);
  if (isEgress(view.network) || !policyOf(view.network).resolvesNames) return null;
  const rules = listsOf(context, asEnforced(sandbox), view).flatMap(({ list, allowed }) =>
    allowed.flatMap((one) => {
      const addresses = one.kind === "name" && !one.below ? addressesListed(context, view, one.name) : [];
      return addresses.map((to) => addressRule(endpoint.id, list, to, one));
    }),
  );
  return rules.length === 0 ? null : { rules: withoutDuplicates(rules) };
}

function addressesListed(context: Records, view: EndpointView, listed: string): string[] {
  if (isComposeName(listed)) return composeStations(context, view.network, listed).flatMap(({ addresses }) => addresses);
  const name = neighbourName(view, listed);
  return name === null ? [] : addressesNamed(context, view.network.id, name);
}

/**
 * Whom `db` or `db.NETWORK` means at the endpoint. Null: it is another name with dots. Those are nearly always outside, and following them
 * here would make each new sandbox cost time for all others that have a list.
 */
function neighbourName({ endpoint, network }: EndpointView, listed: string): string | null {
  const suffix = `.${network.name.toLowerCase()}`;
  const name = listed.endsWith(suffix) ? listed.slice(0, -suffix.length) : listed;
  if (name.includes(".")) return null;
  return endpoint.links.find(({ alias }) => hasName([alias], name))?.target ?? name;
}

/** As in DNS, a service doesn't share its name with sandboxes outside it, and its VIP stands for its members. */
function addressesNamed(context: Records, network: Id, name: string): string[] {
  const { state, cluster } = context;
  const isNamed = (one: Named): boolean => hasName([one.name], name) || hasName(one.aliases, name);
  const endpoints = state.endpointsOfNetwork(network);
  const [named] = endpoints.flatMap((endpoint) => {
    const service = endpoint.service && !endpoint.service.entrance ? state.services.get(endpoint.service.id) : undefined;
    return service !== undefined && isNamed(service) ? { service, endpoint } : [];
  });
  const mayBeMeant = (one: Named): boolean => isNamed(one) || (named !== undefined && named.service.mode !== "vip");
  const counts = (service: Id | undefined): boolean => named === undefined || service === named.service.id;
  const here = endpoints.filter(mayBeMeant).filter(({ sandboxId }) => {
    const sandbox = state.sandboxes.get(sandboxId ?? "");
    return sandbox !== undefined && counts(sandbox.service?.id);
  });
  const elsewhere = (cluster?.endpointsOf(network) ?? [])
    .filter((row) => !isOfHost(row) && mayBeMeant(row))
    .map((row) => withoutFalseDoor(context, row))
    .filter((row) => mayBeMeant(row) && counts(row.member?.service));
  return [...(named?.service.mode === "vip" ? [named.endpoint] : []), ...here, ...elsewhere].flatMap(addressesOf);
}
