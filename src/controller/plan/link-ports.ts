// The ports that links open between sandboxes on `bridge` if sandboxes can't reach each other there (bridge.icc off): those that the target
// exposes or publishes.
import { compareText } from "../../base/text.ts";
import type { Declaration } from "../../datapath/declarations.ts";
import type { LinkPair } from "../../drivers/driver.ts";
import type { Exposed } from "../../net/port-spec.ts";
import type { EndpointRecord, SandboxRecord } from "../../records/records.ts";
import { policyOf } from "../../records/roles.ts";
import type { PlanContext } from "../state/plan-context.ts";
import { viewEndpoint } from "./endpoints.ts";

/** Null: the endpoint's links open no ports. */
export function linkDeclaration(context: Pick<PlanContext, "absent" | "drivers" | "state">, client: EndpointRecord): Declaration | null {
  const { state } = context;
  if (client.links.length === 0) return null;
  const { network, driver } = viewEndpoint(context, client);
  if (policyOf(network).resolvesNames || driver.declareLinks === undefined) return null;
  const pairs = client.links.flatMap(({ target }): LinkPair[] => {
    const sandbox = state.sandboxes.get(target);
    const server = state.endpointsOfSandbox(target).find(({ networkId }) => networkId === network.id);
    return sandbox === undefined || server === undefined || server.id === client.id || context.absent.has(server.id)
      ? []
      : [{ client, server, ports: servedRanges(sandbox) }];
  });
  const declaration = driver.declareLinks(network, pairs);
  return (declaration.rules ?? []).length === 0 ? null : declaration;
}

/** The exposed and the published ports, merged into as few ranges as possible. */
function servedRanges({ exposed, ports }: SandboxRecord): Exposed[] {
  const all = [
    ...exposed,
    ...ports.map(({ protocol, port, count }) => ({ protocol, ports: { first: port, last: port + count - 1 } })),
  ].sort((a, b) => compareText(a.protocol, b.protocol) || a.ports.first - b.ports.first);
  const merged: Exposed[] = [];
  for (const one of all) {
    const last = merged.at(-1);
    if (last === undefined || last.protocol !== one.protocol || one.ports.first > last.ports.last + 1) merged.push(one);
    else if (one.ports.last > last.ports.last)
      merged[merged.length - 1] = { ...one, ports: { first: last.ports.first, last: one.ports.last } };
  }
  return merged;
}
