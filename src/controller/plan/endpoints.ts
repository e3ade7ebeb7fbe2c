// Endpoints with their networks and drivers.

import type { Driver } from "../../drivers/driver.ts";
import type { EndpointRecord, NetworkRecord, SandboxRecord } from "../../records/records.ts";
import { byName } from "../state/names.ts";
import type { PlanContext } from "../state/plan-context.ts";

/** An endpoint with its network and that network's driver. */
export interface EndpointView {
  readonly endpoint: EndpointRecord;
  readonly network: NetworkRecord;
  readonly driver: Driver;
}

/** The sandbox's endpoints, sorted by the names of their networks. */
export function viewEndpoints(context: Pick<PlanContext, "state" | "drivers">, sandbox: Pick<SandboxRecord, "id">): EndpointView[] {
  const endpoints = context.state.endpointsOfSandbox(sandbox.id).map((endpoint) => viewEndpoint(context, endpoint));
  return endpoints.sort((a, b) => byName(a.network, b.network));
}

export function viewEndpoint({ state, drivers }: Pick<PlanContext, "state" | "drivers">, endpoint: EndpointRecord): EndpointView {
  const network = state.networks.get(endpoint.networkId)!;
  return { endpoint, network, driver: drivers.get(network.driver) };
}
