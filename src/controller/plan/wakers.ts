// Who may wake a service whose members sleep, besides the host itself.

import { bareAddress, isIpv6 } from "../../net/text.ts";
import type { NetworkRecord, ServiceRecord, SleepSettings } from "../../records/records.ts";
import type { PlanContext } from "../state/plan-context.ts";

type WakerContext = Pick<PlanContext, "state" | "cluster" | "drivers">;

export function wakersOf(
  context: WakerContext,
  { wakeBy }: SleepSettings,
): { readonly subnets: readonly string[]; readonly hosts: readonly string[] } {
  const inside = [...context.state.networks.values()].flatMap((network) => sandboxesOn(context, network));
  return { subnets: [...inside, ...wakeBy], hosts: (context.cluster?.otherNodes() ?? []).flatMap(({ addresses }) => addresses) };
}

/** The prefixes of a network's sandboxes. Those of macvlan and ipvlan share their subnet with other machines. */
function sandboxesOn({ state, cluster, drivers }: WakerContext, network: NetworkRecord): string[] {
  if (network.configOnly) return [];
  if (drivers.get(network.driver).parentOf === undefined) return network.ipam.map(({ subnet }) => subnet);
  const endpoints = [...state.endpointsOfNetwork(network.id), ...(cluster?.endpointsOf(network.id) ?? [])];
  const addresses = endpoints.flatMap(({ ipv4, ipv6 }) => [ipv4, ipv6].flatMap((text) => (text === null ? [] : bareAddress(text))));
  return addresses.map((address) => `${address}/${isIpv6(address) ? 128 : 32}`);
}

/**
 * The subnets of the only IPv6 clients that may be relayed to the service; undefined: all. The engine can't tell relayed clients from the
 * host's own, so the relay has to refuse strangers while no member serves.
 */
export function relayedWakers(context: WakerContext & Pick<PlanContext, "members">, service: ServiceRecord): string[] | undefined {
  const { state, cluster, members } = context;
  if (service.sleep === undefined) return undefined;
  if (state.membersOfService(service.id).some((sandbox) => members.state(sandbox, service.health) === "serving")) return undefined;
  if (cluster?.membersOf(service.id).some(({ member }) => member?.state === "serving")) return undefined;
  const { subnets, hosts } = wakersOf(context, service.sleep);
  return [...subnets.filter(isIpv6), ...hosts.filter(isIpv6).map((address) => `${address}/128`)];
}
