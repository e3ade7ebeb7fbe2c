// The addresses with which this host's own programs, such as a tunnel, arrive at a door when they connect to a loopback address.
import { bareAddress, isIpv6 } from "../../net/text.ts";
import { isAtLoopback } from "../../records/doors.ts";
import type { ServiceRecord } from "../../records/records.ts";
import { relaysOf } from "../plan/publications.ts";
import { entranceTargets } from "../plan/service-ports.ts";
import type { ViewContext } from "../state/context.ts";

/** Reports whether visitors from outside are relayed to the door, which then takes them for the host. */
export function hidesVisitors(context: ViewContext, service: ServiceRecord | null): boolean {
  const outer = service?.ports.filter((port) => !isAtLoopback(port)) ?? [];
  if (service === null || outer.length === 0) return false;
  if (process.env.WEFT_ROOTLESS !== undefined) return true;
  return context.attached.addresses.some(isIpv6) && relaysOf(outer, entranceTargets(context, service)).length > 0;
}

/** Null: visitors from outside have these addresses too, because they are relayed. */
export function loopbackAtDoor(context: ViewContext, service: ServiceRecord | null): string[] | null {
  const { state, drivers } = context;
  const network = service && state.networks.get(state.endpointsOfService(service.id).find((one) => one.service?.entrance)?.networkId ?? "");
  if (!service || !network) return [];
  if (hidesVisitors(context, service)) return null;
  return drivers
    .get(network.driver)
    .hostInterfaces(network)
    .flatMap(({ addresses = [] }) => addresses.map(bareAddress));
}
