// Whom faults can affect (src/faults): the sandboxes on this host's networks, wherever they are, and the host itself.
import { type EndpointRow, isOfHost } from "../../cluster/rows.ts";
import { domainOf } from "../../datapath/declarations.ts";
import { HOST, type PlacedStation } from "../../policy/stations.ts";
import { composeLabel } from "../../records/compose-references.ts";
import { labelKeys } from "../../records/policies.ts";
import type { NetworkRecord } from "../../records/records.ts";
import { isProgram } from "../../records/roles.ts";
import { networkOwner } from "../state/declared.ts";
import type { PlanContext } from "../state/plan-context.ts";
import { networkDeclaration } from "./networks.ts";
import { addressesOf, ownStation, remoteStation } from "./policies.ts";

type StationContext = Pick<
  PlanContext,
  "absent" | "attached" | "cluster" | "declared" | "drivers" | "grandfathering" | "keys" | "state" | "underlay"
>;

/** One entry for each endpoint. */
export const placedStations = (context: StationContext): PlacedStation[] =>
  [...context.state.networks.values()].flatMap((network) => [
    ...stationsHere(context, network),
    ...(context.cluster?.endpointsOf(network.id) ?? []).flatMap((row) => (isOfHost(row) ? [] : stationElsewhere(context, network, row))),
    ...hostStation(context, network),
  ]);

const stationsHere = ({ absent, state }: StationContext, { id: network }: NetworkRecord): PlacedStation[] =>
  state.endpointsOfNetwork(network).flatMap((endpoint) => {
    const sandbox = state.sandboxes.get(endpoint.sandboxId ?? "");
    if (sandbox === undefined) return [];
    const hasPort = endpoint.interfaceName !== null && !absent.has(endpoint.id);
    return {
      station: ownStation({ state }, sandbox, endpoint),
      network,
      endpoint: hasPort ? endpoint.id : null,
      isProgram: isProgram(sandbox),
    };
  });

/** On overlays, frames have the sender's MAC. On routed networks, packets arrive through the host. */
function stationElsewhere({ cluster, drivers, state }: StationContext, network: NetworkRecord, row: EndpointRow): PlacedStation[] {
  const driver = drivers.get(network.driver);
  const host = cluster?.node(row.node)?.name;
  if (host === undefined || driver.domain === undefined) return [];
  const addresses = driver.declareRemote === undefined ? addressesOf(row) : row.mac === null ? [] : [row.mac];
  const told = remoteStation(row, state.services.get(row.member?.service ?? ""));
  // Its host would have told a label that the network's policies use.
  const label = (key: string): string | null | undefined =>
    told.label(key) ?? composeLabel(key, row) ?? (labelKeys(network.policies ?? []).includes(key) ? null : told.label(key));
  const station = { ...told, label };
  const elsewhere = { node: row.node, host, domain: driver.domain(network, row), addresses };
  return [{ station, network: network.id, endpoint: null, isProgram: row.isProgram, elsewhere }];
}

function hostStation(context: StationContext, network: NetworkRecord): PlacedStation[] {
  if (context.declared.isMissing(networkOwner(network.id))) return []; // it couldn't be restored
  const port = networkDeclaration(context, network).ports?.find(({ id }) => id === `${network.id}/gateway`);
  const gateway = port === undefined ? null : domainOf(port);
  return gateway === null ? [] : [{ station: HOST, network: network.id, endpoint: port!.id, gateway }];
}
