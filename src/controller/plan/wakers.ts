// Who may wake a service whose members sleep, besides the host itself.
import { isIpv6 } from "../../net/text.ts";
import type { ServiceRecord, SleepSettings } from "../../records/records.ts";
import type { ViewContext } from "../state/context.ts";

export function wakersOf(
  { state, cluster }: Pick<ViewContext, "state" | "cluster">,
  { wakeBy }: SleepSettings,
): { readonly subnets: readonly string[]; readonly hosts: readonly string[] } {
  const inside = [...state.networks.values()].flatMap(({ ipam }) => ipam.map(({ subnet }) => subnet));
  return { subnets: [...inside, ...wakeBy], hosts: (cluster?.otherNodes() ?? []).flatMap(({ addresses }) => addresses) };
}

/**
 * The subnets of the only IPv6 clients that may be relayed to the service; undefined: all. The engine can't tell relayed clients from the
 * host's own, so the relay has to refuse strangers while no member serves.
 */
export function relayedWakers(context: Pick<ViewContext, "state" | "cluster" | "members">, service: ServiceRecord): string[] | undefined {
  const { state, cluster, members } = context;
  if (service.sleep === undefined) return undefined;
  if (state.membersOfService(service.id).some((sandbox) => members.state(sandbox, service.health) === "serving")) return undefined;
  if (cluster?.membersOf(service.id).some(({ member }) => member?.state === "serving")) return undefined;
  const { subnets, hosts } = wakersOf(context, service.sleep);
  return [...subnets.filter(isIpv6), ...hosts.filter(isIpv6).map((address) => `${address}/128`)];
}
