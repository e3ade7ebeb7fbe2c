// The addresses that this host's own programs, such as a tunnel, have at a door when they connect to a loopback address.
import { isIpv6 } from "../../net/text.ts";
import { isAtLoopback } from "../../records/doors.ts";
import type { ServiceRecord } from "../../records/records.ts";
import { relaysOf } from "../plan/publications.ts";
import { entranceTargets } from "../plan/service-ports.ts";
import { entranceGateways } from "../plan/stand-ins.ts";
import type { ViewContext } from "../state/context.ts";

/** Reports whether IPv6 visitors from outside are relayed to the door, which then takes them for the host. */
export function hidesVisitors(context: ViewContext, service: ServiceRecord | null): boolean {
  const outer = service?.ports.filter((port) => !isAtLoopback(port)) ?? [];
  if (service === null || outer.length === 0) return false;
  return context.attached.addresses.some(isIpv6) && relaysOf(outer, entranceTargets(context, service)).length > 0;
}

export const loopbackAtDoor = (context: ViewContext, service: ServiceRecord | null): string[] =>
  service === null ? [] : entranceGateways(context, service);
