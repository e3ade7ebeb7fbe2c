// Where a sandbox's default routes lead, and on which of Docker's bridges it may only reach its neighbours (nat/bridge-guard.ts).
import type { ConfinedPort } from "../../nat/bridge-guard.ts";
import { isIpv6 } from "../../net/text.ts";
import { type Direction, policiesOn } from "../../policy/policies.ts";
import type { ForeignNetwork, SandboxRecord } from "../../records/records.ts";
import { isEgress } from "../../records/roles.ts";
import type { PlanContext } from "../state/plan-context.ts";
import { listSetters } from "./allowlists.ts";
import { type EndpointView, viewEndpoints } from "./endpoints.ts";
import { sandboxInterfaces } from "./interfaces.ts";
import { closingPolicies, ownStation } from "./policies.ts";

type Records = Pick<PlanContext, "state" | "drivers">;

export type Exit = { readonly own: EndpointView; readonly foreign?: never } | { readonly foreign: ForeignNetwork; readonly own?: never };

/** Null: the sandbox has no default route in this family. */
export function exitOf(context: Records, sandbox: SandboxRecord, family: 4 | 6): Exit | null {
  const foreign = sandbox.foreign?.find(({ defaultRoutes }) => defaultRoutes.includes(family));
  if (foreign !== undefined) return { foreign };
  const views = viewEndpoints(context, sandbox);
  const isDefault = ({ destination }: { readonly destination: string }): boolean =>
    destination.endsWith("/0") && isIpv6(destination) === (family === 6);
  const routed = sandboxInterfaces(views).find(({ routes }) => routes.some(isDefault));
  const own = views.find(({ endpoint }) => endpoint.id === routed?.endpointId);
  return own === undefined ? null : { own };
}

/** The lists and policies that restrict an endpoint: "policy web-db". A container that has no name yet is closed by "policies". */
export function restrictionsAt(context: Records, sandbox: SandboxRecord, view: EndpointView, direction: Direction): string[] {
  const { network, endpoint } = view;
  // The view's policies may not be stored yet.
  const closing =
    sandbox.isUnnamed || isEgress(network)
      ? closingPolicies(context, sandbox, view, direction).map(({ policies }) => policies)
      : [policiesOn(network.policies ?? [], direction, ownStation(context, sandbox, endpoint))].filter(({ length }) => length > 0);
  return [
    ...listSetters(context, sandbox, view, direction),
    ...closing.flatMap((policies) => (policies.length === 0 ? "policies" : policies.map(({ name }) => `policy ${name}`))),
  ];
}

/** The rules that the guard upholds on a network of another driver. None: the container isn't confined there. */
export function confiningRules(context: Records, sandbox: SandboxRecord, { driver, defaultRoutes }: ForeignNetwork): string[] {
  if (driver !== "bridge" || defaultRoutes.length > 0) return [];
  const exits = ([4, 6] as const).flatMap((family) => exitOf(context, sandbox, family)?.own ?? []);
  return [...new Set(exits.flatMap((view) => restrictionsAt(context, sandbox, view, "egress")))];
}

export const confinedPorts = (context: Records, sandbox: SandboxRecord): ConfinedPort[] =>
  (sandbox.foreign ?? []).flatMap((one) =>
    one.hostEnd === undefined || confiningRules(context, sandbox, one).length === 0
      ? []
      : { interfaceName: one.hostEnd, addresses: one.addresses },
  );
